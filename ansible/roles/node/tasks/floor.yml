---
# Changes nothing. Needs node_seen of all boards, and node_next_version, which this board is to run.
# A new node works only beside nodes that support the floor of feature levels, so the first upgraded board would be cut off.
# One board that has seen the floor suffices, because the level never falls.
- name: Refuse to upgrade a cluster below feature level 12 board by board
  ansible.builtin.assert:
    that: true not in node_below_floor or false in node_below_floor
    quiet: true
    fail_msg: >-
      This cluster's feature level is below 12, so it cannot be upgraded to {{ node_next_version }} one board at a time. No package was installed, and no node
      was restarted. To upgrade it, make a backup, install the new packages on all boards, and then run `sudo systemctl restart rusty-kv` on all of them;
      the cluster pauses until a majority has restarted. Then run this playbook again. See "A cluster below feature level 12" in the collection's README.
  vars:
    node_below_floor: "{{ node_members | map('extract', hostvars, ['node_seen', 'below_floor']) }}"
  when:
    - not node_seen.blank
    - node_next_version != node_seen.installed or node_seen.program_replaced
    - not node_seen.alone
