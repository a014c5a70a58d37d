---
- name: Inspect the board
  rusty_kv.cluster.board_info:
    own_files: "{{ (board_files + board_links) | map(attribute='path') }}"
  register: board_seen

# A board without a battery boots with its clock in the past, and apt then refuses every repository with a misleading error.
- name: Check the clock
  when: (board_seen.time - now().timestamp()) | abs >= board_clock_tolerance_s | int
  block:
    - name: Wait until the board's clock is right
      rusty_kv.cluster.board_info:
      register: board_later
      until: (board_later.time | default(0) - now().timestamp()) | abs < board_clock_tolerance_s | int
      retries: "{{ (board_clock_patience_s | int / 5) | int }}"
      delay: 5
  rescue:
    - name: Report the wrong clock
      ansible.builtin.fail:
        msg: >-
          The clock of {{ inventory_hostname }} says {{ '%Y-%m-%d %H:%M' | strftime(board_seen.time) }}, that of this machine
          {{ '%Y-%m-%d %H:%M' | strftime }}. Nothing was installed. The board gets its time by NTP: check `timedatectl` on it, and that the router allows
          UDP port 123. Or set it once, `sudo date -s "$(ssh ANOTHER_BOARD date -R)"`, and run the playbook again.

- name: Make sure that the system is new enough
  ansible.builtin.assert:
    that:
      - board_seen.architecture | length > 0
      - board_seen.systemd
      - board_seen.glibc | default('0', true) is version('2.36', '>=')
    quiet: true
    fail_msg: >-
      The system of {{ inventory_hostname }} is older than Debian 12, or lacks apt or systemd. Upgrade it, or flash another card with the current
      64-bit Raspberry Pi OS.

- name: Make sure that there are packages for it
  ansible.builtin.assert:
    that: board_seen.architecture in ['arm64', 'amd64']
    quiet: true
    fail_msg: >-
      The system of {{ inventory_hostname }} is for {{ board_seen.architecture }}, and rusty-kv needs 64 bits. Reflash its card with the 64-bit version of
      the system. Every Raspberry Pi from the 3 on can run it.

- name: Make sure that no card is a copy of another
  ansible.builtin.assert:
    that: board_twins | length == 1
    quiet: true
    fail_msg: >-
      {{ board_twins | sort | join(' and ') }} have the same {{ item.key }}: one card was copied to the other after its first start. The cluster would mistake them for
      one board. Flash each card by itself, or on one of them: sudo rm /etc/machine-id /etc/ssh/ssh_host_*; sudo systemd-machine-id-setup; sudo ssh-keygen -A; sudo reboot
  vars:
    board_twins: "{{ groups['rusty_kv'] | default([]) | union(ansible_play_hosts) | map('extract', hostvars) | selectattr('board_seen.identity', 'defined')
      | selectattr('board_seen.identity.' ~ item.key, 'equalto', item.value) | map(attribute='inventory_hostname') }}"
  loop: "{{ board_seen.identity | dict2items | selectattr('value') }}"
  loop_control:
    label: "{{ item.key }}"
