---
# Sets node_firewall to the ports that ufw closes, and the commands that open them. Its rules may be narrow on purpose, so nothing fails.
- name: Check the firewall
  when: board_seen.ufw | default(false) and not ansible_check_mode
  block:
    - name: Ask doctor for the closed ports
      ansible.builtin.command:
        argv: [rusty-kv, --output, json, doctor]
      register: node_doctor
      changed_when: false
      failed_when: false

    - name: Note the closed ports
      ansible.builtin.set_fact:
        node_firewall: "{{ node_closed | map(attribute='detail') | map('regex_replace', '^(.+)$', 'On ' ~ inventory_hostname ~ ', \\1. To open that, run there:')
          | zip(node_closed | map(attribute='next')) | flatten }}"
      vars:
        node_closed: "{{ (node_doctor.stdout | default('{}', true) | from_json).checks | default([]) | selectattr('name', 'equalto', 'firewall')
          | selectattr('next', 'defined') | selectattr('next', 'match', 'sudo ufw') }}"
