---
- name: Create the configuration directories
  ansible.builtin.file:
    path: "{{ item }}"
    state: directory
    owner: root
    group: root
    mode: "0755"
  loop: "{{ board_files | selectattr('wanted') | map(attribute='path') | map('dirname') | unique }}"

- name: Write the enabled settings
  ansible.builtin.copy:
    content: "{{ item.text }}"
    dest: "{{ item.path }}"
    owner: root
    group: root
    mode: "0644"
  loop: "{{ board_files | selectattr('wanted') }}"
  loop_control:
    label: "{{ item.path }}"
  notify: Apply the settings

- name: Enable their units
  ansible.builtin.file:
    src: "{{ item.to }}"
    path: "{{ item.path }}"
    state: link
    # In check mode the unit is not there yet.
    force: "{{ ansible_check_mode }}"
  loop: "{{ board_links | selectattr('wanted') }}"
  loop_control:
    label: "{{ item.path }}"
  notify: Apply the settings

- name: Remove the disabled settings
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop: "{{ board_seen.tuned | reject('in', (board_files + board_links) | selectattr('wanted') | map(attribute='path') | list) }}"
  notify: Apply the settings

# Not a handler, so that the next run retries a unit that failed to start.
- name: Start the enabled units
  ansible.builtin.command:
    argv: [systemctl, start, "{{ item.to | basename }}"]
    creates: /run/{{ item.to | basename | splitext | first }}
  loop: "{{ board_links | selectattr('wanted') }}"
  loop_control:
    label: "{{ item.to | basename }}"

- name: Enable or disable the memory cgroup
  ansible.builtin.lineinfile:
    path: /boot/firmware/cmdline.txt
    regexp: .
    line: "{{ board_cmdline }}"
  # Only a Raspberry Pi has this file.
  when: board_seen.cmdline not in ['', board_cmdline]
  notify: Apply the settings
