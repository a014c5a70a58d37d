---
# The unit does not start without NetworkManager, and check mode has not installed the package that has it.
- name: Find NetworkManager and the unit that keeps it trying
  ansible.builtin.find:
    paths: [/usr/bin, /usr/lib/systemd/system]
    patterns: [nmcli, rusty-kv-reconnect.service]
  register: node_reconnect_found

- name: Set whether NetworkManager keeps trying to connect
  ansible.builtin.systemd_service:
    name: rusty-kv-reconnect
    state: "{{ node_reconnect | bool | ternary('started', 'stopped') }}"
    enabled: "{{ node_reconnect | bool }}"
  when: node_reconnect_found.matched == 2
