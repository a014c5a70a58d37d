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
    - name: Check that the cluster is healthy
      ansible.builtin.command:
        argv: [rusty-kv, wait, --healthy]
      register: power_before
      changed_when: false
      failed_when: false

    - name: Report what is missing
      ansible.builtin.fail:
        msg: >-
          {{ power_before.stderr | default('', true) or power_before.msg }}. The test needs a healthy cluster, and a machine that is logged in to it: the playbook site
          logs in the hosts of the group rusty_kv_clients.
      when: power_before.rc | default(1) != 0

    - name: Prompt for the power cuts
      ansible.builtin.pause:
        prompt: >-
          Press Enter, and for {{ power_time | default('10m') }} unplug one board, several, or all at once, and plug them in again

    - name: Write, and record the acknowledged writes
      ansible.builtin.command:
        argv: [rusty-kv, powertest, run, --ledger, "{{ power_file }}", --for, "{{ power_time | default('10m') }}"]
      register: power_run
      changed_when: true
      # 6: something was lost. The keys are listed below.
      failed_when: power_run.rc not in [0, 6]

    - name: Wait until all boards are up and healthy
      ansible.builtin.command:
        argv: [rusty-kv, --timeout, 10m, wait, --healthy]
      changed_when: false

    - name: Verify every acknowledged write
      ansible.builtin.command:
        argv: [rusty-kv, powertest, verify, --delete, "{{ power_file }}"]
      register: power_verdict
      changed_when: false

    - name: Show the verdict
      ansible.builtin.debug:
        msg: "{{ power_verdict.stdout_lines + power_verdict.stderr_lines }}"
