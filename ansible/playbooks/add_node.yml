---
# ansible-playbook rusty_kv.cluster.add_node -i inventory.yml -e node=pi4.local
# Like site, but the other boards are only inspected. Some of them may be down.
- name: Inspect all boards
  hosts: rusty_kv
  become: true
  gather_facts: false
  ignore_unreachable: true
  tasks:
    - name: Inspect the cluster
      ansible.builtin.import_tasks: tasks/look.yml

    # The new card may be a copy of one of theirs.
    - name: Read the boards' identities
      rusty_kv.cluster.board_info:
      register: board_seen

- name: Prepare the new board
  hosts: "{{ node | default('nobody') }}"
  become: true
  gather_facts: false
  roles:
    - role: rusty_kv.cluster.board
    - role: rusty_kv.cluster.repo
  tasks:
    - name: Set it up
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
      when: node_seen.blank

- name: Add it to the cluster
  hosts: rusty_kv
  become: true
  gather_facts: false
  tasks:
    - name: Join the new board
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: join
      when: inventory_hostname == node and node_seen.blank

    - name: Make sure that it belongs to the cluster
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: belong
      when: inventory_hostname == node

    - name: Set its nightly backup
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: backup
      when: inventory_hostname == node

    - name: Set its mirrors
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: mirrors
      when: inventory_hostname == node
