---
# Replaces a dead member with the same board on a new card, or with another board:
#   ansible-playbook rusty_kv.cluster.replace_node -i inventory.yml -e node=pi2.local
# If several boards are down, give the one to replace, as `rusty-kv status` names it: -e dead=pi2
- name: Add the new board
  ansible.builtin.import_playbook: add_node.yml

- name: Replace the dead member with it
  hosts: "{{ node | default('nobody') }}"
  become: true
  gather_facts: false
  tasks:
    - name: Ask the cluster who is missing
      ansible.builtin.command:
        argv: [rusty-kv, --output, json, status]
      register: replace_status
      changed_when: false
      check_mode: false
      when: not node_seen.blank

    - name: Replace the dead member
      when: not node_seen.blank and not replace_settled
      vars:
        replace_members: "{{ (replace_status.stdout | from_json).members }}"
        replace_missing: "{{ replace_members | selectattr('voter') | rejectattr('reachable') }}"
        replace_itself: "{{ replace_members | selectattr('node_id', 'equalto', node_seen.node_id) | first }}"
        # It is a voter, or will become one because there was a vacancy.
        replace_settled: "{{ replace_itself.voter or (replace_itself.intent == 'promote' and not replace_missing) }}"
        replace_meant: "{{ replace_missing | selectattr('name', 'equalto', dead | default(node_seen.hostname)) }}"
        replace_dead: "{{ replace_meant if replace_meant or dead is defined else replace_missing }}"
      block:
        - name: Make sure that exactly one member matches
          ansible.builtin.assert:
            that: replace_dead | length == 1
            quiet: true
            fail_msg: >-
              Which member should {{ node }} replace? It belongs to the cluster, but is not a voter yet. Of the voters,
              {{ 'all answer, so nobody has to be replaced' if not replace_missing else replace_missing | map(attribute='name') | join(', ') ~ ' do not answer. Say which one
              is dead with -e dead=NAME' }}.

        - name: Replace it
          rusty_kv.cluster.cluster_wait:
            command: [--output, json, member, replace, "{{ (replace_dead | first).node_id }}", "{{ node_seen.node_id }}"]
            patience_s: 900
          register: replace_done
          changed_when: replace_done.rc == 0 and (replace_done.rounds > 1 or (replace_done.stdout | from_json).result == 'done')
