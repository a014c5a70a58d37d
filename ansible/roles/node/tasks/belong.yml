---
# A board with data of an earlier node is not blank, so it was not joined. The missing vote would only show at the next power cut.
- name: Get the node's id
  rusty_kv.cluster.node_info:
  register: node_itself
  until: node_itself.node_id | length > 0
  retries: 5
  delay: 2
  failed_when: false
  when: not ansible_check_mode

- name: Make sure that it has one
  ansible.builtin.assert:
    that: node_itself.node_id | length > 0
    quiet: true
    fail_msg: >-
      The node of {{ inventory_hostname }} does not report its id. On that board, `sudo rusty-kv status` and
      `sudo journalctl -u rusty-kv -n 50` show why. If it was removed from the cluster, wipe it:
      `remove_node -e node={{ inventory_hostname }}`, then `reset --tags reset --limit {{ inventory_hostname }}`.
  when: not ansible_check_mode

- name: Ask another member whether the board is one
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, status]
  # Ansible needs a host even if there is no other member.
  delegate_to: "{{ (node_others + [inventory_hostname]) | first }}"
  register: node_counted_in
  until: node_counted_in.rc == 0 and node_itself.node_id in (node_counted_in.stdout | from_json).members | map(attribute='node_id')
  retries: 5
  delay: 2
  changed_when: false
  failed_when: false
  when:
    - not ansible_check_mode
    - node_others | length > 0

- name: Make sure that it is
  ansible.builtin.assert:
    that: node_itself.node_id in (node_counted_in.stdout | from_json).members | map(attribute='node_id')
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }} is not a member of the cluster, and holds the data of an earlier node. To add it as a new node, wipe it:
      `remove_node -e node={{ inventory_hostname }}`, then `reset --tags reset --limit {{ inventory_hostname }}`; then run this playbook again.
  # A failed query does not prove that it is not a member.
  when: node_counted_in.rc | default(1) == 0
