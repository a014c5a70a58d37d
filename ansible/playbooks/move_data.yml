---
# Moves each board's data to the empty ext4 partition that its variable data_disk names, one board at a time. It formats nothing.
# ansible-playbook rusty_kv.cluster.move_data -i inventory.yml -e data_disk=/dev/sda1
- name: Move the data to another disk
  hosts: rusty_kv
  become: true
  serial: 1
  gather_facts: false
  tasks:
    # Otherwise a typo would skip every board, and succeed.
    - name: Make sure that a disk is named
      ansible.builtin.assert:
        that: ansible_play_hosts_all | map('extract', hostvars) | selectattr('data_disk', 'defined') | list | length > 0
        quiet: true
        fail_msg: Which partition? Add -e data_disk=/dev/sda1, or set data_disk for each board that has a new disk.

    # The command asks whether the cluster can spare the board, and ends when the cluster is healthy again.
    - name: Move the data
      ansible.builtin.command:
        argv: "{{ ['/usr/lib/rusty-kv/move-data'] + (['--allow-interruption'] if node_allow_interruption | default(false) | bool else []) + [data_disk] }}"
      register: move_result
      changed_when: "'moved the data' in move_result.stdout"
      when: data_disk is defined
