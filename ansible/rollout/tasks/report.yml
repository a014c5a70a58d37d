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

- name: Warn of a rebuild
  ansible.builtin.debug:
    msg: >-
      These packages were NOT installed: all boards keep the earlier build of version {{ rollout_version }}.
      To install changed code, raise `version` in Cargo.toml, and build again.
  run_once: true
  when: rollout_kept

# After a typo in the address, this is the only sign that the cameras have lost the cluster.
- name: Show the warnings about the settings
  ansible.builtin.debug:
    msg: "{{ rollout_set.stderr_lines }}"
  when: rollout_set.stderr | default('') | length > 0

- name: Show the next steps
  ansible.builtin.debug:
    msg:
      - The cluster runs at {{ address }}. Add the first camera, log your phone in, and see what else is missing.
      - "{{ rollout_on_board }} camera add front"
      - "{{ rollout_on_board }} page --device phone"
      - "{{ rollout_on_board }} doctor"
  vars:
    rollout_on_board: ssh -t {{ ansible_user ~ '@' if ansible_user | default('') else '' }}{{ inventory_hostname }} sudo rusty-kv
  run_once: true
