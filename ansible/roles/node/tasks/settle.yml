---
- name: Wait until the cluster is healthy
  rusty_kv.cluster.cluster_wait:
    command: [wait, --healthy]
    patience_s: "{{ node_patience_s }}"
  delegate_to: "{{ node_witness }}"

- name: Make sure that the board runs what it should, and has caught up
  rusty_kv.cluster.node_info:
    upgrade_to: "{{ node_seen.wanted }}"
    config: "{{ node_config_text }}"
    config_file: "{{ node_config_file }}"
  register: node_after
  until: node_after.changes | length == 0 and node_after.applied_index >= node_seen.applied_index
  retries: 10
  delay: 2

# If another member could be stopped now, this one counts again: it responds, has caught up, and all agree on the membership.
- name: Make sure that the board counts towards the quorum again
  ansible.builtin.command:
    argv: [rusty-kv, can-stop, "{{ hostvars[node_witness].node_seen.node_id }}"]
  delegate_to: "{{ node_witness }}"
  register: node_counted
  until: node_counted.rc == 0
  retries: 10
  delay: 2
  changed_when: false
  when: not node_allow_interruption | bool
