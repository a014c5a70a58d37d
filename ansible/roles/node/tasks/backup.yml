---
# The timer's name says which directory it writes to, so a board without a backup has none.
- name: Find the existing backup timers
  ansible.builtin.find:
    paths: [/etc/systemd/system/timers.target.wants, /usr/lib/systemd/system]
    patterns: rusty-kv-backup@*.timer
    file_type: any
  register: node_backup_found

- name: Get the name of the configured timer
  ansible.builtin.command:
    argv: [systemd-escape, --path, --template=rusty-kv-backup@.timer, "{{ node_backup_dir }}"]
  register: node_backup_wanted
  changed_when: false
  check_mode: false
  when: node_backup_dir is truthy

- name: Stop the others
  ansible.builtin.systemd_service:
    name: "{{ item }}"
    state: stopped
    enabled: false
  loop: "{{ node_backup_timers | difference(['rusty-kv-backup@.timer', node_backup_wanted.stdout | default('')]) }}"
  # If the variable is unset, the timers may have been set up by hand.
  when: node_backup_dir is not none

- name: Back up every night
  ansible.builtin.systemd_service:
    name: "{{ node_backup_wanted.stdout }}"
    state: started
    enabled: true
  # Check mode has not installed the package that has the timer.
  when: node_backup_dir is truthy and (not ansible_check_mode or 'rusty-kv-backup@.timer' in node_backup_timers)
