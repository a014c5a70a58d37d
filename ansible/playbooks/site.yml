---
# Brings the boards from any state, including blank, to the closed cluster that the inventory describes. Idempotent.
- name: Prepare the boards
  hosts: rusty_kv
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  roles:
    - role: rusty_kv.cluster.board
    - role: rusty_kv.cluster.repo
  tasks:
    - name: Inspect each board
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: look

    # A stopped member blocks changes to the others, and two of three block the cluster. The next play handles one that fails to start.
    - name: Start members that were stopped
      ansible.builtin.systemd_service:
        name: rusty-kv
        state: started
      when: not node_seen.blank and not node_seen.running and node_seen.installed | length > 0
      failed_when: false

    # Nothing depends on them now, so they are set up in parallel. After `apt remove` on all boards, none could become healthy alone.
    - name: Set up those that belong to no cluster, or lack the package
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
      when:
        - node_seen.blank or not (node_seen.installed or node_seen.running)
        - node_seen.changes | length > 0

# Not any_errors_fatal: with it, Ansible would go on to the next board when one suddenly becomes unreachable. A batch that fails as a whole ends the run.
- name: Change the members, one at a time, the leader last
  hosts: rusty_kv_in_turn
  become: true
  serial: 1
  gather_facts: false
  tasks:
    - name: Bring the board to the desired state
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
      when: node_seen.changes | length > 0

- name: Form the cluster
  hosts: rusty_kv
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    - name: Join every board to the cluster
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: enter

    # Also on boards whose node needed no change.
    - name: Set the shared address
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: address

    - name: Keep the boards connected
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: reconnect

    - name: Set the nightly backups
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: backup

    - name: Set the mirrors
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: mirrors

    - name: Check the shared address
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: held

- name: Let other machines use the cluster
  hosts: rusty_kv_clients
  gather_facts: false
  roles:
    - role: rusty_kv.cluster.repo
      become: true
    - role: rusty_kv.cluster.cli

- name: Capture pictures
  hosts: rusty_kv_capture
  become: true
  gather_facts: false
  roles:
    - role: rusty_kv.cluster.repo
    - role: rusty_kv.cluster.capture
