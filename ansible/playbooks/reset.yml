---
# Deletes the boards' data: ansible-playbook rusty_kv.cluster.reset -i inventory.yml --tags reset
# To wipe a single board with --limit, run remove_node for it first. In scripts: -e reset_sure=delete
- name: Wipe boards
  hosts: rusty_kv
  become: true
  gather_facts: false
  any_errors_fatal: true
  tags: [never, reset]
  tasks:
    - name: Inspect the nodes
      rusty_kv.cluster.node_info:
      register: node_seen

    - name: Make sure that no running cluster loses a member
      ansible.builtin.assert:
        that: not node_seen.running or node_seen.blank or groups['rusty_kv'] | difference(ansible_play_hosts_all) | length == 0
        quiet: true
        fail_msg: >-
          {{ inventory_hostname }} is an active member of the cluster {{ node_seen.cluster_name }}. Nothing was deleted. Remove it first:
          remove_node -e node={{ inventory_hostname }}

    - name: Ask
      ansible.builtin.pause:
        prompt: >-
          All rusty-kv data on {{ ansible_play_hosts_all | join(', ') }} will be deleted permanently. Type delete to continue
      run_once: true
      register: reset_answer
      when: reset_sure is not defined

    - name: Check the confirmation
      ansible.builtin.assert:
        that: reset_sure | default(reset_answer.user_input) == 'delete'
        quiet: true
        fail_msg: Nothing was deleted.

    - name: Stop the node
      ansible.builtin.systemd_service:
        name: rusty-kv
        state: stopped
      when: node_seen.installed | length > 0

    # The directory itself may be a mount point.
    - name: Delete its data
      ansible.builtin.command:
        argv: [find, /var/lib/rusty-kv, -mindepth, "1", -delete]
        removes: /var/lib/rusty-kv
      changed_when: true

    - name: Start it as a new node
      ansible.builtin.systemd_service:
        name: rusty-kv
        state: started
        enabled: true
      when: node_seen.installed | length > 0
