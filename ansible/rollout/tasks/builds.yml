---
# Sets repo_files, and rollout_kept if the boards have another build of this version.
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
