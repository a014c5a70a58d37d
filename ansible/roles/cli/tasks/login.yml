---
# The role capture uses this too, and names the home directory in cli_environment.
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
  environment: "{{ cli_environment | default({}) }}"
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
  environment: "{{ cli_environment | default({}) }}"
  changed_when: false
  when: not ansible_check_mode
