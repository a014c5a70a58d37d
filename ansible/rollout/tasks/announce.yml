---
# Sets rollout_moves. The pause has a timeout, so that scripts go on.
- name: Announce that the address changes
  run_once: true
  when: address is defined and rollout_old_address not in ['', address] and rollout_moves is undefined
  block:
    - name: Warn of the new address
      ansible.builtin.debug:
        msg: >-
          THE ADDRESS WILL CHANGE from {{ rollout_old_address }} to {{ address }}, which cuts off every camera and phone that uses the old one.
          To keep it, press Ctrl+C and then A, and leave out `-e address`.

    - name: Leave time to stop
      ansible.builtin.pause:
        seconds: 30
      when: not ansible_check_mode

    - name: Note that the change is announced
      ansible.builtin.set_fact:
        rollout_moves: true
