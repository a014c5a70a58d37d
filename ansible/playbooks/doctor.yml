---
# Reports problems, and changes nothing.
- name: Examine every board
  hosts: rusty_kv
  become: true
  gather_facts: false
  ignore_unreachable: true
  tasks:
    - name: Examine the board
      ansible.builtin.import_tasks: tasks/doctor.yml

    - name: Show its findings
      ansible.builtin.debug:
        msg: "{{ doctor_found.stdout_lines | default([]) + doctor_found.stderr_lines | default([]) or doctor_found.msg }}"

    - name: Fail where something is wrong
      ansible.builtin.assert:
        that: doctor_found.rc | default(1) == 0
        quiet: true
        fail_msg: "{{ 'Something needs attention; see above.' if doctor_found.rc is defined else 'This board is unreachable. Is it on?' }}"
