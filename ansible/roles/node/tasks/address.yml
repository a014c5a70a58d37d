---
# The unit starts and stops with the node, and waits until that runs with the address. It is never disabled here:
# without the variable, the address may come from `rusty-kv cluster set`.
- name: Set up the shared address
  when: node_shared_address | length > 0
  block:
    - name: Find keepalived
      ansible.builtin.stat:
        path: /usr/sbin/keepalived
      register: node_keepalived

    - name: Prepare apt for keepalived
      ansible.builtin.include_role:
        name: rusty_kv.cluster.repo
        tasks_from: refresh
      vars:
        repo_needed: [keepalived]
      when: not node_keepalived.stat.exists

    - name: Install keepalived
      ansible.builtin.apt:
        name: keepalived
        install_recommends: false
        lock_timeout: 300
      when: not node_keepalived.stat.exists

    - name: Find the unit of the shared address
      ansible.builtin.stat:
        path: /usr/lib/systemd/system/rusty-kv-address.service
      register: node_address_unit

    - name: Enable the shared address
      ansible.builtin.systemd_service:
        name: rusty-kv-address
        state: started
        enabled: true
      # Check mode has not installed the package that has the unit.
      when: node_address_unit.stat.exists or not ansible_check_mode
