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
  when: cli_login.rc != 0
  block:
    - name: Make a token for the user
      ansible.builtin.command:
        argv: "{{ ['rusty-kv', '--output', 'json', 'token', 'new', '--client', '--role', cli_role, '--uses', '1', '--ttl', '10m']
          + (['--prefix', cli_prefix] if cli_prefix else []) }}"
      delegate_to: "{{ groups['rusty_kv'] | first }}"
      become: true
      register: cli_token
      no_log: true
      changed_when: true
      when: not ansible_check_mode

    - name: Use it
      ansible.builtin.command:
        argv: [rusty-kv, --cluster, "{{ cli_cluster_name }}", login, "-"]
        stdin: "{{ (cli_token.stdout | from_json).token }}"
      become: "{{ cli_user | length > 0 }}"
      become_user: "{{ cli_user or omit }}"
      register: cli_used
      no_log: true
      changed_when: cli_used.rc == 0
      failed_when: false
      when: not ansible_check_mode

    # A token that was used has no uses left.
    - name: Revoke the token
      ansible.builtin.command:
        argv: [rusty-kv, token, revoke, "{{ (cli_token.stdout | from_json).id }}"]
      delegate_to: "{{ groups['rusty_kv'] | first }}"
      become: true
      changed_when: true
      when: not ansible_check_mode and cli_used.rc != 0

    - name: Report why the login failed
      ansible.builtin.fail:
        msg: "{{ cli_used.stderr }}"
      when: not ansible_check_mode and cli_used.rc != 0

    - name: Make sure that the login works
      ansible.builtin.command:
        argv: [rusty-kv, --cluster, "{{ cli_cluster_name }}", --timeout, 30s, wait, --ready]
      become: "{{ cli_user | length > 0 }}"
      become_user: "{{ cli_user or omit }}"
      changed_when: false
      when: not ansible_check_mode
