---
# Sets doctor_found, and never fails.
- name: Run rusty-kv doctor
  ansible.builtin.command:
    argv: [rusty-kv, --output, "{{ doctor_output | default('text') }}", doctor]
  register: doctor_found
  changed_when: false
  check_mode: false
  # 10: something needs attention, 11: something is broken.
  failed_when: false
