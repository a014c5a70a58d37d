---
# Mirrors that were set up by hand are left alone.
- name: Find the mirrors of earlier runs
  ansible.builtin.find:
    paths: /etc/rusty-kv
    recurse: true
    patterns: "*.conf"
    contains: "^# A mirror that Ansible manages"
  register: node_mirror_found

- name: Remove the mirrors that are no longer wanted
  vars:
    node_mirror_unwanted: >-
      {{ node_mirror_found.files | map(attribute='path') | map('basename') | map('splitext') | map('first') | reject('in', node_mirrors) }}
  block:
    - name: Stop the other mirrors
      ansible.builtin.systemd_service:
        name: rusty-kv-mirror@{{ item }}
        state: stopped
        enabled: false
      loop: "{{ node_mirror_unwanted }}"

    - name: Remove their settings
      ansible.builtin.file:
        path: /etc/rusty-kv/mirror/{{ item }}.conf
        state: absent
      loop: "{{ node_mirror_unwanted }}"

- name: Set up the mirrors
  when: node_mirrors | length > 0
  block:
    - name: Find rclone
      ansible.builtin.stat:
        path: /usr/bin/rclone
      register: node_rclone

    - name: Prepare apt for rclone
      ansible.builtin.include_role:
        name: rusty_kv.cluster.repo
        tasks_from: refresh
      vars:
        repo_needed: [rclone]
      when: not node_rclone.stat.exists

    - name: Install rclone
      ansible.builtin.apt:
        name: rclone
        install_recommends: false
        lock_timeout: 300
      when: not node_rclone.stat.exists

    - name: Create the directory of the mirrors
      ansible.builtin.file:
        path: /etc/rusty-kv/mirror
        state: directory
        mode: "0700"

    - name: Write the remotes
      rusty_kv.cluster.rclone_config:
        content: "{{ node_rclone_config }}"
        path: /etc/rusty-kv/mirror/rclone.conf
      when: node_rclone_config | length > 0

    - name: Write the settings of the mirrors
      ansible.builtin.copy:
        content: |
          # A mirror that Ansible manages.
          PREFIX={{ item.value.prefix | quote }}
          TO={{ item.value.to | quote }}
          OPTIONS={{ item.value.options | default('') | quote }}
        dest: /etc/rusty-kv/mirror/{{ item.key }}.conf
        mode: "0600"
      loop: "{{ node_mirrors | dict2items }}"
      loop_control:
        label: "{{ item.key }}"
      register: node_mirror_written

    - name: Run the mirrors
      ansible.builtin.systemd_service:
        name: rusty-kv-mirror@{{ item.item.key }}
        state: "{{ 'restarted' if item.changed else 'started' }}"
        enabled: true
      loop: "{{ node_mirror_written.results }}"
      loop_control:
        label: "{{ item.item.key }}"
      # Check mode may not have installed the package that has the unit.
      when: not ansible_check_mode
