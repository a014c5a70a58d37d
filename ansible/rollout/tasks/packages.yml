---
# Sets node_version and repo_files, and rollout_kept if the boards have another build of that version.
- name: Find the packages for this board
  ansible.builtin.set_fact:
    rollout_files: "{{ query('ansible.builtin.fileglob', repo_packages ~ '/rusty-kv' ~ rollout_suffix, repo_packages ~ '/rusty-kv-cli' ~ rollout_suffix) }}"
  vars:
    rollout_suffix: _*_{{ board_seen.architecture }}.deb

# Docker leaves the packages of earlier builds in its output directory.
- name: Make sure that they are of one version
  ansible.builtin.assert:
    that:
      - rollout_files | length == 2
      - rollout_files | map('basename') | map('split', '_') | map(attribute=1) | unique | length == 1
    quiet: true
    fail_msg: >-
      {{ repo_packages }} must have rusty-kv and rusty-kv-cli for {{ board_seen.architecture }} in one version, but has
      {{ rollout_files | map('basename') | join(', ') or 'neither' }}. Delete older ones, or build them with
      `cargo xtask dist --arch {{ board_seen.architecture }}`.

- name: Take their version
  ansible.builtin.set_fact:
    node_version: "{{ rollout_named }}"
    rollout_version: "{{ rollout_named }}"
  vars:
    rollout_named: "{{ (rollout_files[0] | basename).split('_')[1] }}"

- name: Compare it with the installed one
  ansible.builtin.command:
    argv: [dpkg, --compare-versions, "{{ rollout_version }}", ge, "{{ node_seen.installed or '0' }}"]
  register: rollout_compared
  changed_when: false
  failed_when: rollout_compared.rc not in [0, 1]
  check_mode: false

- name: Refuse the packages of an outdated clone
  ansible.builtin.assert:
    that: rollout_compared.rc == 0
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }} has version {{ node_seen.installed }}, and these packages are older ({{ rollout_version }}). Nothing was changed.
      Update the clone, and build them again.

- name: Compute their checksums
  ansible.builtin.stat:
    path: "{{ item }}"
    follow: true
  delegate_to: localhost
  become: false
  register: rollout_built
  loop: "{{ rollout_files }}"

- name: Check what earlier runs have published
  ansible.builtin.import_tasks: withdraw.yml

- name: Look for an earlier build of this version
  ansible.builtin.stat:
    path: "{{ rollout_repository }}/packages/{{ item | basename }}"
  register: rollout_published
  loop: "{{ rollout_files }}"

# A version is published once. A rebuild must neither stop the rollout, nor give a new card other programs than its peers have.
- name: Fetch that build
  ansible.builtin.fetch:
    src: "{{ item.0.stat.path }}"
    dest: "{{ '~/.cache/rusty-kv/published/' | expanduser }}"
    flat: true
  become: false
  throttle: 1
  register: rollout_fetched
  changed_when: false
  check_mode: false
  loop: "{{ rollout_published.results | zip(rollout_built.results) }}"
  loop_control:
    label: "{{ item.0.item | basename }}"
  when: item.0.stat.exists and item.0.stat.checksum != item.1.stat.checksum

- name: Prefer it to the rebuild
  ansible.builtin.set_fact:
    repo_files: "{{ rollout_files | map('basename') | map('extract', dict(rollout_paths | map('basename') | zip(rollout_paths))) }}"
    rollout_kept: "{{ rollout_copies | length > 0 }}"
  vars:
    rollout_copies: "{{ ansible_play_hosts | map('extract', hostvars, ['rollout_fetched', 'results']) | flatten | selectattr('dest', 'defined')
      | map(attribute='dest') }}"
    # Of two paths with one file name, the later one wins.
    rollout_paths: "{{ rollout_files + rollout_copies }}"
