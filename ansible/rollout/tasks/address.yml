---
# The cluster stores the address, and not the boards' files, so that `rusty-kv cluster set` can change it later.
- name: Prepare the boards to hold the address
  ansible.builtin.include_role:
    name: rusty_kv.cluster.node
    tasks_from: address
  vars:
    node_shared_address: "{{ address }}"

- name: Store the settings
  when: inventory_hostname == ansible_play_hosts | first and not ansible_check_mode
  block:
    - name: Wait for the feature level that stores them
      ansible.builtin.command:
        argv: [rusty-kv, --output, json, status]
      register: rollout_level
      until: (rollout_level.stdout | default('{}', true) | from_json).feature_level | default(0) >= 9
      retries: 30
      delay: 2
      changed_when: false

    - name: Read the cluster's settings
      ansible.builtin.command:
        argv: [rusty-kv, --output, json, cluster, set]
      register: rollout_settings
      changed_when: false

    - name: Set the address, and FTP on request
      ansible.builtin.command:
        argv: "{{ ['rusty-kv', '--quiet', '--timeout', '1m', 'cluster', 'set', '--shared-address', address]
          + (['--ftp', ftp | string] if ftp is defined else []) }}"
      vars:
        rollout_stored: "{{ rollout_settings.stdout | from_json }}"
      register: rollout_set
      changed_when: true
      when: address != rollout_stored.shared_address or (ftp is defined and ftp | string != (rollout_stored.ftp_port or 'off') | string)

- name: Check the address
  ansible.builtin.include_role:
    name: rusty_kv.cluster.node
    tasks_from: held
  vars:
    node_shared_address: "{{ address }}"
