---
- name: Install the command line
  ansible.builtin.apt:
    name: rusty-kv-cli{{ '=' ~ cli_version if cli_version not in ['', 'latest'] else '' }}
    state: "{{ 'latest' if cli_version == 'latest' else 'present' }}"
    allow_downgrade: "{{ cli_version not in ['', 'latest'] }}"
    lock_timeout: 300
  become: true
  register: cli_installed
  # In check mode, the apt source has not been added yet.
  changed_when: cli_installed is changed or cli_installed is failed
  failed_when: cli_installed is failed and not ansible_check_mode
