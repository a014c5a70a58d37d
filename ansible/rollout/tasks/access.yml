---
- name: Note how to log in
  ansible.builtin.set_fact:
    rollout_login: "{{ ansible_user ~ '@' if ansible_user | default('') else '' }}{{ inventory_hostname }}"

- name: Log in and become root
  ansible.builtin.ping:
  register: rollout_access
  ignore_errors: true
  ignore_unreachable: true

- name: Stop without access
  ansible.builtin.fail:
    msg: "{{ rollout_access | access_problem(inventory_hostname, rollout_login) }} Nothing was changed."
  when: rollout_access.ping is undefined
