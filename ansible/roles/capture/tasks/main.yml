---
- name: Check the cameras
  ansible.builtin.assert:
    that:
      - capture_name is match('[A-Za-z0-9][A-Za-z0-9_-]{0,22}$')
      - capture_camera.every is defined and capture_camera.command | default(none) is string
      - capture_camera | difference(['every', 'command', 'prefix', 'options']) | length == 0
    quiet: true
    fail_msg: >-
      The camera {{ capture_name }} needs a name of up to 23 letters, digits, - and _, and the settings every and command (one string).
      It may also have prefix and options.
  loop: "{{ capture_cameras | list }}"
  loop_control:
    loop_var: capture_name

- name: Install the command line
  ansible.builtin.include_role:
    name: rusty_kv.cluster.cli
    tasks_from: install

- name: Make the directory for the settings
  ansible.builtin.file:
    path: "{{ capture_dir }}"
    state: directory
    owner: root
    group: root
    mode: "0755"

- name: Find the cameras of earlier runs
  ansible.builtin.find:
    paths: "{{ capture_dir }}"
    patterns: "*.conf"
    contains: "{{ capture_header }}"
  register: capture_found

- name: Remove those that are no longer listed
  ansible.builtin.include_tasks: remove.yml
  loop: "{{ capture_found.files | map(attribute='path') | map('basename') | map('splitext') | map('first') | difference(capture_cameras | list) }}"
  loop_control:
    loop_var: capture_name

- name: Set up each camera
  ansible.builtin.include_tasks: camera.yml
  loop: "{{ capture_cameras | list }}"
  loop_control:
    loop_var: capture_name
