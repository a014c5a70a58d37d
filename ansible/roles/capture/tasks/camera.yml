---
- name: Write the settings
  ansible.builtin.template:
    src: capture.conf.j2
    dest: "{{ capture_dir }}/{{ capture_name }}.conf"
    owner: root
    group: root
    mode: "0600"
  # The command may contain a password.
  diff: false
  register: capture_settings

# The file is looked for first, because root on a board would get in without a login.
- name: See whether the camera is logged in
  ansible.builtin.shell:
    cmd: >-
      test -n "$(ls "$HOME/.config/rusty-kv/logins")" &&
      rusty-kv --cluster {{ capture_cluster_name | quote }} list --limit 1 -- {{ capture_prefix | quote }}
  environment:
    HOME: "{{ capture_home }}"
  register: capture_login
  changed_when: false
  failed_when: false
  check_mode: false

# Also after any change: the old login may be for a wider prefix.
- name: Log in
  ansible.builtin.include_role:
    name: rusty_kv.cluster.cli
    tasks_from: login
  vars:
    cli_cluster_name: "{{ capture_cluster_name }}"
    cli_role: write
    cli_prefix: "{{ capture_prefix }}"
    cli_user: root
    cli_environment:
      HOME: "{{ capture_home }}"
  when: capture_login.rc != 0 or capture_settings is changed

# Not a handler, so that an interrupted play cannot lose the restart.
- name: See whether the service runs with these settings
  ansible.builtin.shell:
    cmd: >-
      pid=$(systemctl show --property MainPID --value rusty-kv-capture@{{ capture_name }}) &&
      grep --null-data --quiet --line-regexp SETTINGS_HASH={{ capture_hash }} "/proc/$pid/environ"
  register: capture_current
  changed_when: false
  failed_when: false
  check_mode: false

- name: Run the capture
  ansible.builtin.systemd_service:
    name: rusty-kv-capture@{{ capture_name }}
    state: "{{ 'restarted' if capture_current.rc != 0 else 'started' }}"
    enabled: true
  # Check mode has not installed the package that has the unit.
  when: not ansible_check_mode or cli_installed is not changed
