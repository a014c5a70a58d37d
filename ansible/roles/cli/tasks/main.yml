---
- name: Install the command line
  ansible.builtin.import_tasks: install.yml

- name: See whether the user is logged in
  ansible.builtin.command:
    argv: [rusty-kv, --cluster, "{{ cli_cluster_name }}", --timeout, 10s, wait, --ready]
  become: "{{ cli_user | length > 0 }}"
  become_user: "{{ cli_user or omit }}"
  register: cli_login
  changed_when: false
  failed_when: false
  check_mode: false

- name: Log in
  ansible.builtin.import_tasks: login.yml
  when: cli_login.rc != 0
