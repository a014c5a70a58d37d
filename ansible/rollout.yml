---
# Turns blank boards into a cluster at one address. When repeated, it upgrades, adds boards, and replaces cards.
#   ansible-playbook ansible/rollout.yml -u pi -i pi1.local,pi2.local,pi3.local -e packages=target/dist -e address=192.168.1.50
# It runs from the clone: Ansible finds the roles and modules through the links in `collections` beside this file.
- name: Read the command line
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Make an inventory of the arguments
      ansible.builtin.import_tasks: rollout/tasks/arguments.yml

# A limit skips the play above, and the rollout would succeed without doing anything.
- name: Refuse a limit
  hosts: all
  gather_facts: false
  tasks:
    - name: Make sure that there is none
      ansible.builtin.assert:
        that: ansible_limit is not defined
        quiet: true
        fail_msg: The rollout takes no --limit. It changes only the boards that need it.

- name: Plan the rollout
  hosts: rusty_kv
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    # Publishing already needs the right time.
    - name: Make sure that a node can work here
      ansible.builtin.include_role:
        name: rusty_kv.cluster.board
        tasks_from: fitness

    - name: Compare the boards with the cluster's members
      ansible.builtin.import_tasks: rollout/tasks/members.yml

    - name: Choose the packages
      ansible.builtin.import_tasks: rollout/tasks/packages.yml

- name: Publish the packages on each board
  ansible.builtin.import_playbook: playbooks/publish.yml

- name: Let each board trust its own repository
  hosts: rusty_kv
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  become: true
  tasks:
    - name: Check what was published
      ansible.builtin.import_tasks: rollout/tasks/withdraw.yml

    - name: Refuse damaged packages
      ansible.builtin.assert:
        that: rollout_damaged is not changed
        quiet: true
        fail_msg: >-
          {{ rollout_damaged.stdout }} is incomplete or damaged, and was not installed. Build or copy the packages again, and repeat the rollout.

    - name: Read its public key
      ansible.builtin.slurp:
        src: "{{ rollout_repository }}/rusty-kv.asc"
      register: rollout_key

    - name: Use that key
      ansible.builtin.set_fact:
        repo_key: "{{ rollout_key.content | b64decode }}"

# Before site, which cannot upgrade the others while a voter is missing.
- name: Replace the member whose board has a new card
  ansible.builtin.import_playbook: playbooks/replace_node.yml
  vars:
    node: "{{ groups['rollout_new_cards'] | default(['nobody']) | first }}"
  when: groups['rollout_new_cards'] is defined

- name: Set up the cluster
  ansible.builtin.import_playbook: playbooks/site.yml

- name: Finish the rollout
  hosts: rusty_kv
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    - name: Give the cluster its address
      ansible.builtin.import_tasks: rollout/tasks/address.yml

    - name: Report the result
      ansible.builtin.import_tasks: rollout/tasks/report.yml
