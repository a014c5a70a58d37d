---
# ansible-playbook rusty_kv.cluster.publish -i inventory.yml -e repo_packages=$PWD/target/dist
- name: Find the host that serves them
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Make sure that there is one
      ansible.builtin.assert:
        that: groups['rusty_kv_repository'] | default([]) | length > 0
        quiet: true
        fail_msg: The inventory names no host in the group rusty_kv_repository. One of the boards will do, or any other machine with Debian that they can reach.

- name: Serve packages to the boards
  hosts: rusty_kv_repository
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    - name: Make a signed repository and serve it
      ansible.builtin.include_role:
        name: rusty_kv.cluster.repo
        tasks_from: publish
