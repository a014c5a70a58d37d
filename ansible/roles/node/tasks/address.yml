---
# The unit starts and stops with the node, and waits until that runs with the address.
- name: Set up the shared address
  when: node_shared_address | length > 0
  block:
    - name: Find keepalived
      ansible.builtin.stat:
        path: /usr/sbin/keepalived
      register: node_keepalived

    - name: Install keepalived
      ansible.builtin.apt:
        name: keepalived
        install_recommends: false
        # The package lists of a flashed card may be missing or outdated.
        update_cache: true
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

- name: Remove the shared address
  when: node_shared_address | length == 0
  block:
    - name: Find out whether the shared address is enabled
      ansible.builtin.stat:
        path: /etc/systemd/system/rusty-kv.service.wants/rusty-kv-address.service
      register: node_address_link

    # Another file of the board may set the address.
    - name: Read the effective configuration
      ansible.builtin.command:
        argv: [rusty-kvd, --describe-config]
      register: node_address_config
      changed_when: false
      check_mode: false
      when: node_address_link.stat.exists

    - name: Disable the shared address
      ansible.builtin.systemd_service:
        name: rusty-kv-address
        state: stopped
        enabled: false
      when: node_address_link.stat.exists and 'shared_address' not in node_address_config.stdout
