---
# The cluster stores the address, and not the boards' files, so that `rusty-kv cluster set` can change it later.
# Sets rollout_address, which is empty if the owner has turned the address off.
- name: Read the cluster's settings
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, cluster, set]
  register: rollout_settings
  run_once: true
  changed_when: false

- name: Choose the address
  ansible.builtin.set_fact:
    rollout_old_address: "{{ rollout_current }}"
    rollout_address: "{{ address | default(rollout_current) }}"
  vars:
    rollout_current: "{{ rollout_old_address or (rollout_settings.stdout | from_json).shared_address or '' }}"

# If no member ran during the checks, the old address is known only now.
- name: Announce a different address
  ansible.builtin.import_tasks: announce.yml

- name: Prepare the boards to hold the address
  ansible.builtin.include_role:
    name: rusty_kv.cluster.node
    tasks_from: address
  vars:
    node_shared_address: "{{ rollout_address }}"

- name: Store the settings that were given
  ansible.builtin.command:
    argv: "{{ ['rusty-kv', '--quiet', '--timeout', '1m', 'cluster', 'set'] + rollout_flags }}"
  vars:
    rollout_stored: "{{ rollout_settings.stdout | from_json }}"
    rollout_flags: "{{ (['--shared-address', address] if address is defined and address != rollout_stored.shared_address else [])
      + (['--ftp', ftp | string] if ftp is defined and ftp | string != (rollout_stored.ftp_port or 'off') | string else []) }}"
  register: rollout_set
  run_once: true
  changed_when: rollout_set.rc == 0
  failed_when: false
  when: rollout_flags | length > 0

- name: Report why they were not stored
  ansible.builtin.fail:
    # The rollout has no --force.
    msg: >-
      {{ rollout_set.stderr_lines | first | regex_replace(',? or add --force', '') }}.
      The boards are set up. Repeat the rollout, with another address or port if this one is taken.
  run_once: true
  when: rollout_set.rc | default(0) != 0

- name: Check the address
  ansible.builtin.include_role:
    name: rusty_kv.cluster.node
    tasks_from: held
  vars:
    node_shared_address: "{{ rollout_address }}"
