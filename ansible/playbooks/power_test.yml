---
# Checks that power cuts lose no acknowledged write:
#   ansible-playbook rusty_kv.cluster.power_test -i inventory.yml --tags power_test
# For -e power_time=10m this computer writes to the cluster, and records acknowledged writes in -e power_ledger=FILE. It must stay powered and be logged in.
# To use another machine of the inventory: -e power_desk=NAME
- name: Pull plugs
  hosts: "{{ power_desk | default('localhost') }}"
  gather_facts: false
  tags: [never, power_test]
  vars:
    power_file: "{{ power_ledger | default('rusty-kv.ledger') }}"
  tasks:
    - name: Test power cuts
      ansible.builtin.import_tasks: tasks/power.yml

    - name: Show the verdict
      ansible.builtin.debug:
        msg: "{{ power_verdict.stdout_lines + power_verdict.stderr_lines }}"
