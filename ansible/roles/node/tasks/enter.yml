---
- name: Create a cluster if there is none
  ansible.builtin.include_tasks: create.yml
  when:
    - node_members | length == 0
    - inventory_hostname == ansible_play_hosts | first

- name: Find ports that could keep a board from joining
  ansible.builtin.import_tasks: firewall.yml

# Here, because a closed port can make any of the next tasks fail.
- name: Show the closed ports
  ansible.builtin.debug:
    msg: "{{ node_firewall }}"
  when: node_firewall | default([]) | length > 0

- name: Join the other boards
  ansible.builtin.include_tasks: join.yml
  when: node_seen.blank

- name: Wait until every board has its final role
  rusty_kv.cluster.cluster_wait:
    patience_s: "{{ node_patience_s }}"
  delegate_to: "{{ node_host }}"
  run_once: true
  when:
    - not ansible_check_mode
    - ansible_play_hosts | map('extract', hostvars) | selectattr('node_joined.changed', 'defined') | selectattr('node_joined.changed') | length > 0

- name: Make sure that every board belongs to it
  ansible.builtin.include_tasks: belong.yml
