---
# Otherwise a typo would give a play without hosts, which succeeds.
- name: Make sure that a board is named
  ansible.builtin.assert:
    that: node is defined and node in ansible_play_hosts_all
    quiet: true
    fail_msg: >-
      Which board? Give its inventory name with -e node=NAME. The boards are {{ ansible_play_hosts_all | join(', ') }}.
  run_once: true

- name: Find out who belongs to the cluster
  rusty_kv.cluster.node_info:
  register: node_seen

- name: List the other running members
  ansible.builtin.set_fact:
    look_others: "{{ ansible_play_hosts_all | reject('in', [node]) | map('extract', hostvars) | selectattr('node_seen.running', 'defined')
      | selectattr('node_seen.running') | rejectattr('node_seen.blank') | map(attribute='inventory_hostname') }}"

- name: Make sure that there is one
  ansible.builtin.assert:
    that: look_others | length > 0
    quiet: true
    fail_msg: >-
      No board other than {{ node }} is a reachable, running member of a cluster. Switch the others on; `sudo rusty-kv status` on one of them says more. A first
      cluster is created by the playbook site.
  run_once: true
