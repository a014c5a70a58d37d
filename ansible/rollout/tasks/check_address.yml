---
# Changes nothing. `cluster set` decides later whether another device has the address.
- name: Refuse a new cluster without an address
  ansible.builtin.fail:
    msg: >-
      None of these boards belongs to a cluster, and no address is given. Nothing was changed. To add a board or replace a card, name all boards after -i.
      For a new cluster, add `-e address=IP` with a free address of the boards' subnet.
  when: rollout_is_new and address is undefined

- name: Refuse an address that the board cannot hold
  ansible.builtin.fail:
    msg: >-
      {{ rollout_problem }}. Nothing was changed.
      {{ "Give a free address of the boards' subnet, outside the router's DHCP range." if rollout_is_new else "Leave out `-e address` to keep the cluster's address." }}
  vars:
    rollout_problem: "{{ address | address_problem(board_seen.addresses, inventory_hostname) }}"
  when:
    - address is defined and address != rollout_old_address
    - rollout_problem | length > 0

# Site looks for a cluster only by mDNS, which some networks drop.
- name: Look for a cluster at the address
  ansible.builtin.wait_for:
    host: "{{ address }}"
    port: 50051
    connect_timeout: 3
    timeout: 3
  register: rollout_probe
  failed_when: false
  check_mode: false
  when: rollout_is_new

- name: Refuse to create a second cluster there
  ansible.builtin.fail:
    msg: >-
      A node already answers at {{ address }}, and none of these boards belongs to a cluster. Nothing was changed.
      To add a board or replace a card, name all boards after -i. A new cluster needs a free address.
  when: rollout_probe.state | default('') == 'started'
