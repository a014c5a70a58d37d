---
- name: Ask the cluster whether it can spare this board
  when: not node_allow_interruption | bool
  block:
    - name: Wait until it can
      ansible.builtin.command:
        argv: [rusty-kv, --output, json, can-stop, "{{ node_seen.node_id | default(node_seen.hostname, true) }}"]
      delegate_to: "{{ node_witness }}"
      register: node_spare
      until: node_spare.rc == 0
      retries: 10
      delay: 2
      changed_when: false
      check_mode: false
  rescue:
    - name: Leave the board as it is
      ansible.builtin.fail:
        msg: >-
          {{ inventory_hostname }} was left as it is, because the cluster cannot spare it now:
          {{ (node_spare.stdout | default('{}', true) | from_json).why | default([node_spare.stderr | default(node_spare.msg)]) | join('; ') }}.
          `sudo rusty-kv status` shows all boards. Once it says healthy, run the playbook again. A cluster of one or two voters has none to spare: with
          node_allow_interruption it is briefly unavailable.

# Leadership is not a setting: it moves whenever a board goes down. So this does not count as a change.
- name: Transfer leadership to another board
  ansible.builtin.command:
    argv: [rusty-kv, --timeout, 30s, leader, transfer]
  register: node_handover
  changed_when: false
  failed_when: node_handover.rc != 0 and not node_allow_interruption | bool
  when: node_seen.leads
