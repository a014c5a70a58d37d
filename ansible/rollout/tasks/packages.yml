---
# Changes nothing. Sets node_version, rollout_version and rollout_files, and in a dry run rollout_is_current.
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

- name: Make sure that they are not older
  ansible.builtin.assert:
    that: rollout_compared.rc == 0
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }} has version {{ node_seen.installed }}, and these packages are older ({{ rollout_version }}). Nothing was changed.
      Update the clone, and build them again.

- name: Refuse an incomplete package
  ansible.builtin.fail:
    msg: "{{ item }} is incomplete or damaged. Nothing was changed. Build or copy the packages again."
  loop: "{{ rollout_files }}"
  when: not item | is_complete_package

- name: Find out how far a dry run can go
  when: ansible_check_mode
  block:
    - name: Look for the board's repository
      ansible.builtin.stat:
        path: "{{ rollout_repository }}/rusty-kv.asc"
      register: rollout_signed

    - name: Note whether the board is a member with this version
      ansible.builtin.set_fact:
        rollout_is_current: "{{ rollout_signed.stat.exists and not node_seen.blank and node_seen.installed == rollout_version }}"
