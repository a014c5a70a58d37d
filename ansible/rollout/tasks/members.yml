---
# Changes nothing. Sets node_seen, node_allow_interruption, rollout_is_new and rollout_old_address, and the group rollout_new_cards.
- name: Read the settings of earlier runs
  ansible.builtin.slurp:
    src: /etc/rusty-kv/conf.d/50-ansible.toml
  register: rollout_earlier
  failed_when: false

- name: Make sure that no inventory manages the board
  ansible.builtin.assert:
    that: rollout_earlier.content is undefined or 'rollout.yml' in rollout_earlier.content | b64decode
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }} was set up from an inventory, whose settings and mirrors the rollout would remove. Nothing was changed.
      Use the playbooks publish and site with that inventory.

- name: Inspect the node
  rusty_kv.cluster.node_info:
  register: node_seen

- name: Ask for the members
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, status]
  register: rollout_status
  changed_when: false
  failed_when: false
  check_mode: false
  when: node_seen.running and not node_seen.blank

- name: Compare them with the boards
  vars:
    rollout_nodes: "{{ ansible_play_hosts | map('extract', hostvars, 'node_seen') }}"
    rollout_answers: "{{ ansible_play_hosts | map('extract', hostvars, 'rollout_status') | selectattr('rc', 'defined') | selectattr('rc', 'equalto', 0) }}"
    rollout_members: "{{ (rollout_answers[0].stdout | from_json).members if rollout_answers else [] }}"
    rollout_voters: "{{ rollout_members | selectattr('voter') }}"
    rollout_learners: "{{ rollout_members | rejectattr('voter') | map(attribute='node_id') }}"
    # A voter that is only stopped must not be replaced by a board of the same name. Without an id, a board with data may be that voter.
    rollout_unidentified: "{{ rollout_nodes | rejectattr('blank') | rejectattr('node_id') | map(attribute='hostname') }}"
    rollout_missing: "{{ rollout_voters | rejectattr('reachable') | rejectattr('node_id', 'in', rollout_nodes | map(attribute='node_id') | list)
      | map(attribute='name') | reject('in', rollout_unidentified) }}"
    rollout_unlisted: "{{ rollout_missing | difference(rollout_nodes | map(attribute='hostname')) }}"
  block:
    # The board would join as a learner, and site would wait in vain for a healthy cluster.
    - name: Make sure that no voter is missing before a board is added
      ansible.builtin.assert:
        that: not node_seen.blank or rollout_unlisted | length == 0
        quiet: true
        fail_msg: >-
          {{ inventory_hostname }} cannot be added while {{ rollout_unlisted | join(', ') }} is down. Nothing was changed. Switch that board on.
          If it is gone for good, run `sudo rusty-kv member remove NAME` on a member. Then repeat the rollout.

    # A new card is a learner already if an earlier run was interrupted.
    - name: Find boards with a new card
      ansible.builtin.group_by:
        key: rollout_new_cards
      changed_when: false
      when:
        - node_seen.hostname in rollout_missing
        - node_seen.blank or node_seen.node_id in rollout_learners

    - name: Allow restarts in a cluster that never has a board to spare
      ansible.builtin.set_fact:
        node_allow_interruption: "{{ (rollout_voters or rollout_nodes | rejectattr('blank') | list) | length < 3 }}"

    # The address is empty if the cluster has none, or if no member runs.
    - name: Note whether there is a cluster, and its address
      ansible.builtin.set_fact:
        rollout_is_new: "{{ rollout_nodes | rejectattr('blank') | length == 0 }}"
        rollout_old_address: "{{ (rollout_answers[0].stdout | from_json).shared.address | default('') if rollout_answers else '' }}"
