---
# Turns blank boards into a cluster at one address. When repeated, it upgrades, adds boards, and replaces cards.
#   ansible-playbook ansible/rollout.yml -u pi -i pi1.local,pi2.local,pi3.local -e packages=target/dist -e address=192.168.1.50
# It runs from the clone: Ansible finds the roles and modules through `collections` beside this file.
- name: Read the command line
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Make an inventory of the arguments
      ansible.builtin.import_tasks: rollout/tasks/arguments.yml

- name: Check the boards, before anything changes
  hosts: all
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    # A limit skips the play above.
    - name: Refuse a limit
      ansible.builtin.fail:
        msg: The rollout takes no --limit. It changes only the boards that need it.
      when: ansible_limit is defined

    - name: Check the login and sudo
      ansible.builtin.import_tasks: rollout/tasks/access.yml

    - name: Make sure that a node can work here
      ansible.builtin.include_role:
        name: rusty_kv.cluster.board
        tasks_from: fitness

    - name: Compare the boards with the cluster's members
      ansible.builtin.import_tasks: rollout/tasks/members.yml

    - name: Check the address
      ansible.builtin.import_tasks: rollout/tasks/check_address.yml

    - name: Check the packages
      ansible.builtin.import_tasks: rollout/tasks/packages.yml

    - name: Check the feature level
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: floor
      vars:
        node_next_version: "{{ rollout_version }}"

    - name: Announce a different address
      ansible.builtin.import_tasks: rollout/tasks/announce.yml

    # The other plays take their hosts from these groups. A dry run cannot go on without the programs.
    - name: Go on with these boards
      ansible.builtin.add_host:
        name: "{{ item }}"
        groups: [rusty_kv, rusty_kv_repository]
      loop: "{{ ansible_play_hosts }}"
      changed_when: false
      when: not ansible_check_mode or ansible_play_hosts | map('extract', hostvars, 'rollout_is_current') is all

- name: Choose between builds of one version
  hosts: rusty_kv
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    - name: Prefer the build that the boards have
      ansible.builtin.import_tasks: rollout/tasks/builds.yml

- name: Publish the packages on each board
  ansible.builtin.import_playbook: playbooks/publish.yml
  when: groups['rusty_kv'] is defined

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
  when: groups['rollout_new_cards'] is defined and groups['rusty_kv'] is defined

- name: Set up the cluster
  ansible.builtin.import_playbook: playbooks/site.yml

- name: End a dry run
  hosts: localhost
  gather_facts: false
  tasks:
    - name: Say where it stops
      ansible.builtin.debug:
        msg: >-
          The login, sudo, the systems, the packages and the subnet are fine. --check stops here, because the next step copies the packages
          to the boards. Repeat the command without --check.
      when: ansible_check_mode and groups['rusty_kv'] is undefined

- name: Finish the rollout
  hosts: rusty_kv
  become: true
  any_errors_fatal: true
  max_fail_percentage: 0
  gather_facts: false
  tasks:
    - name: Give the cluster its address
      ansible.builtin.import_tasks: rollout/tasks/address.yml
      when: not ansible_check_mode

    - name: Report the result
      ansible.builtin.import_tasks: rollout/tasks/report.yml
      when: not ansible_check_mode
