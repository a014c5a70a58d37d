---
- name: Note that the board is done
  ansible.builtin.set_fact:
    rollout_done: true

# Some of the imported plays go on without a board that has failed.
- name: Make sure that all boards are done
  ansible.builtin.assert:
    that: groups['rusty_kv'] | map('extract', hostvars) | selectattr('rollout_done', 'undefined') | length == 0
    quiet: true
    fail_msg: A board has failed above. Fix the problem, and repeat the rollout.
  run_once: true

# Again, because the settings may need further ports.
- name: Find closed ports
  ansible.builtin.include_role:
    name: rusty_kv.cluster.node
    tasks_from: firewall

- name: Ask for the cameras
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, camera, list]
  register: rollout_cameras
  run_once: true
  changed_when: false
  failed_when: false

- name: Warn of a rebuild
  ansible.builtin.debug:
    msg: >-
      These packages were NOT installed: all boards keep the earlier build of version {{ rollout_version }}.
      To install changed code, raise `version` in Cargo.toml, and build again.
  run_once: true
  when: rollout_kept

- name: Show the warnings about the settings
  ansible.builtin.debug:
    msg: "{{ rollout_set.stderr_lines }}"
  run_once: true
  when: rollout_set.stderr | default('') | length > 0

- name: Show the next steps
  ansible.builtin.debug:
    msg: "{{ [rollout_result] + (rollout_first_camera if rollout_needs_camera else []) + rollout_logins + rollout_firewalls
      + (rollout_way_back if rollout_moves is defined else []) }}"
  vars:
    rollout_on_board: ssh -t {{ rollout_login }} sudo rusty-kv
    rollout_result: The cluster runs version {{ rollout_version }} {{ 'at ' ~ rollout_address if rollout_address else 'without a shared address' }}.
    # A run that finishes an interrupted first one finds a cluster, but no address.
    rollout_needs_camera: "{{ rollout_old_address == '' and address is defined and 'name' not in rollout_cameras.stdout }}"
    rollout_first_camera:
      - Add the first camera.
      - "{{ rollout_on_board }} camera add front"
    rollout_logins:
      - These commands log in a phone, print the login for a PC, and show what is missing.
      - "{{ rollout_on_board }} page --device phone"
      - "{{ rollout_on_board }} token new --client --name pc"
      - "{{ rollout_on_board }} doctor"
    rollout_firewalls: "{{ ansible_play_hosts | map('extract', hostvars) | selectattr('node_firewall', 'defined') | map(attribute='node_firewall') | flatten }}"
    rollout_way_back:
      - THE ADDRESS HAS CHANGED. Enter the new one in every camera, or go back.
      - "{{ rollout_on_board }} cluster set --shared-address {{ rollout_old_address }}"
  run_once: true
