---
# ansible-playbook rusty_kv.cluster.remove_node -i inventory.yml -e node=pi3.local
# Permanent: the board can return only after a wipe, as a new node. It need not be up. If few voters would be left, confirm with -e sure=true
- name: Remove a board from its cluster
  hosts: rusty_kv
  become: true
  gather_facts: false
  ignore_unreachable: true
  vars:
    remove_seen: "{{ hostvars[node].node_seen }}"
    # A board that is gone, or was wiped, is known by the name that it had.
    remove_which: "{{ remove_seen.node_id if remove_seen.cluster_id | default('') else remove_seen.hostname | default(node | split('.') | first) }}"
  tasks:
    - name: Inspect the cluster
      ansible.builtin.import_tasks: tasks/look.yml

    - name: Remove it from the members
      ansible.builtin.command:
        argv: "{{ ['rusty-kv', '--output', 'json', 'member', 'remove', dead | default(remove_which)] + (['--yes'] if sure | default(false) | bool else []) }}"
      delegate_to: "{{ look_others | first }}"
      run_once: true
      register: remove_done
      changed_when: remove_done.rc == 0 and (remove_done.stdout | from_json).result == 'done'
      failed_when: false

    - name: Report why it was not removed
      ansible.builtin.fail:
        msg: >-
          {{ remove_error.message }}. {{ remove_next[remove_error.kind] | default(remove_error.next) }}
      run_once: true
      vars:
        remove_error: "{{ (remove_done.stderr | from_json).error if remove_done.rc is defined
          else {'kind': '', 'message': remove_done.msg, 'next': 'Run the playbook again'} }}"
        remove_next:
          usage: "To confirm: -e sure=true"
          absent: "Say which one of them is {{ node }}: -e dead=NAME"
      # A reachable board whose name no member has was already removed by an earlier run.
      when:
        - not ansible_check_mode
        - remove_done.rc | default(1) != 0
        - remove_error.kind != 'absent' or remove_seen.hostname is not defined or dead is defined

    - name: Stop its node
      ansible.builtin.systemd_service:
        name: rusty-kv
        state: stopped
        enabled: false
      when: inventory_hostname == node and node_seen.installed | default('') | length > 0

    - name: Disable its nightly backup
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: backup
      vars:
        node_backup_dir: ""
      when: inventory_hostname == node and node_seen.installed | default('') | length > 0

    - name: Disable its mirrors
      ansible.builtin.include_role:
        name: rusty_kv.cluster.node
        tasks_from: mirrors
      vars:
        node_mirrors: {}
      when: inventory_hostname == node and node_seen.installed | default('') | length > 0

    - name: Show the remaining steps
      ansible.builtin.debug:
        msg: >-
          {{ node }} is no longer a member. Remove it from the inventory. Its card still holds the data and the key of the cluster's CA: wipe it, or if you
          no longer have it, run `sudo rusty-kv ca rotate`, `sudo rusty-kv ca rotate --finish` and `sudo rusty-kv ca rotate --https`
          on another board.
      run_once: true
