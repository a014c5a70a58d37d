---
# The spool stays, because it may have the only copy of a picture.
- name: Stop the capture
  ansible.builtin.systemd_service:
    name: rusty-kv-capture@{{ capture_name }}
    state: stopped
    enabled: false

- name: Delete its settings and its login
  ansible.builtin.file:
    path: "{{ item }}"
    state: absent
  loop:
    - "{{ capture_home }}/.config/rusty-kv/logins"
    - "{{ capture_dir }}/{{ capture_name }}.conf"
