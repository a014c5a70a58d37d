---
- name: Make sure that Ansible is new enough
  ansible.builtin.assert:
    that: ansible_version.full is version('2.15', '>=')
    quiet: true
    fail_msg: The rollout needs Ansible 2.15 or newer, which `pipx install ansible-core` installs.

# Without -i, Ansible reads its default inventory, whose hosts are not meant.
- name: Make sure that the boards are named
  ansible.builtin.assert:
    that:
      - groups['all'] | length > 0
      - ansible_inventory_sources | reject('search', ',') | length == 0
    quiet: true
    fail_msg: >-
      Name all boards, as in `-i pi1.local,pi2.local,pi3.local`. A single board needs a comma too: `-i pi1.local,`.
      With an inventory file, use the playbooks publish and site.

- name: Make sure that the other arguments are given
  ansible.builtin.assert:
    that:
      - packages | default('') | length > 0
      - address is undefined or address | string is match('[0-9]+([.][0-9]+){3}$')
      - ftp | default('off') | string is match('(off|[0-9]+)$')
    quiet: true
    fail_msg: >-
      Give the directory of the packages, and for a new cluster a free address of the boards' network, as in `-e packages=target/dist -e address=192.168.1.50`.
      FTP is optional, and takes a port or off: `-e ftp=50021`.

- name: Refuse a missing directory
  ansible.builtin.fail:
    msg: There is no directory {{ packages }}. Check `-e packages`, or build the packages as docs/building.md describes.
  when: packages | expanduser is not directory

# Each board is its own repository, so its apt depends on neither this computer nor another board.
- name: List the boards
  ansible.builtin.add_host:
    name: "{{ item }}"
    ansible_python_interpreter: auto_silent
    ansible_pipelining: true
    ansible_ssh_timeout: 60
    # Without a keepalive, SSH waits two hours for a board that has lost power. The user's options come first, and so prevail.
    ansible_ssh_extra_args: "{{ rollout_own_ssh_args | default('', true) }} -o ServerAliveInterval=15"
    board_journal_persistent: true
    node_by_rollout: true
    repo_packages: "{{ packages | expanduser | realpath }}"
    repo_url: file://{{ rollout_public }}
    rollout_repository: "{{ rollout_public }}"
  vars:
    rollout_own_ssh_args: "{{ lookup('ansible.builtin.config', 'ssh_extra_args', plugin_type='connection', plugin_name='ssh') }}"
    rollout_public: /var/lib/rusty-kv-repo/public
  loop: "{{ groups['all'] }}"
  changed_when: false
