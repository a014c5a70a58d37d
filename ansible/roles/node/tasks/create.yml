---
# A board that is left out might already belong to a cluster, and creating another would split it in two.
- name: Make sure that no board is left out
  ansible.builtin.assert:
    that: ansible_limit is not defined
    quiet: true
    fail_msg: >-
      None of these boards belongs to a cluster, and another board of the inventory might. Run the playbook for all of them, without --limit.

# `cluster create` checks only its own board for leftover data, and the others would delete theirs when they join.
- name: Make sure that no board holds leftover data of a cluster
  ansible.builtin.assert:
    that: node_remains | length == 0
    quiet: true
    fail_msg: >-
      The disks of {{ node_remains | join(', ') }} have lost data of a cluster, and a new cluster would delete the files that are left there. See "All
      boards lost data at once" in docs/recovery.md of rusty-kv. To start over anyway, run the playbook reset.
  vars:
    node_remains: "{{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('node_seen.forgot') | map(attribute='inventory_hostname') }}"

- name: Look for a cluster of this name in the network
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, discover]
  register: node_in_sight
  changed_when: false
  # Finding no node is fine.
  failed_when: node_in_sight.rc not in [0, 3]
  when: not ansible_check_mode

- name: Make sure that the name is free
  ansible.builtin.assert:
    that: node_formed | length == 0
    quiet: true
    fail_msg: >-
      There is a cluster called {{ node_cluster_name }} already: {{ node_formed | map(attribute='name') | join(', ') }}. Add its boards to the inventory, or give the
      new cluster another node_cluster_name.
  vars:
    node_formed: "{{ node_in_sight.stdout_lines | map('from_json') | selectattr('state', 'equalto', 'formed')
      | selectattr('cluster_name', 'equalto', node_cluster_name) }}"
  when: not ansible_check_mode

- name: Create the cluster
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, cluster, create, --voters, "{{ node_voters }}"]
  register: node_created
  # It prints a join token.
  no_log: true
  changed_when: node_created.rc == 0 and (node_created.stdout | from_json).result == 'done'
  failed_when: false
  when: not ansible_check_mode

- name: Report why the cluster was not created
  ansible.builtin.fail:
    msg: "{{ node_created.stderr }}"
  when: not ansible_check_mode and node_created.rc != 0

- name: Revoke the token that came with it
  ansible.builtin.command:
    argv: [rusty-kv, token, revoke, "{{ (node_created.stdout | from_json).token_id }}"]
  changed_when: true
  when: not ansible_check_mode and node_created is changed

- name: Inspect the node again
  rusty_kv.cluster.node_info:
  register: node_seen

- name: Report what check mode skips
  ansible.builtin.debug:
    msg: The cluster {{ node_cluster_name }} would be created on this board
  changed_when: true
  when: ansible_check_mode
