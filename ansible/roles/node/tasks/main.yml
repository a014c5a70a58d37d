---
- name: Compare the board with the desired state
  rusty_kv.cluster.node_info:
    upgrade_to: "{{ node_version }}"
    config: "{{ node_config_text }}"
    config_file: "{{ node_config_file }}"
  register: node_seen

- name: Change what differs
  when: node_seen.changes | length > 0
  block:
    - name: Show the pending changes
      ansible.builtin.debug:
        msg: "{{ node_seen.changes }}"

    # If all members were stopped during the inspection, their level is known only now.
    - name: Check the feature level
      ansible.builtin.import_tasks: floor.yml

    - name: Make sure that the cluster can spare the board
      ansible.builtin.include_tasks: spare.yml
      # Stopping a node that is already down costs nothing.
      when: not node_seen.blank and node_seen.running

    - name: Change the board
      ansible.builtin.include_tasks: change.yml
