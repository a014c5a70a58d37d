---
# Runs doctor, a benchmark and a failover, and writes a report for an issue to -e check_report=FILE.
# It stops no node, unless -e check_kill_leader=true. -e check_power=true adds the test of power_test.yml, with its power_time and power_desk.
- name: Examine and measure the boards
  hosts: rusty_kv
  become: true
  gather_facts: false
  # Whatever goes wrong belongs in the report.
  ignore_unreachable: true
  ignore_errors: true
  vars:
    doctor_output: json
    check_running: "{{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('node_seen.cluster_id', 'defined')
      | selectattr('node_seen.cluster_id') | selectattr('node_seen.running') | list }}"
    check_leaders: "{{ check_running | selectattr('node_seen.leads') | map(attribute='inventory_hostname') | list }}"
    check_followers: "{{ check_running | rejectattr('node_seen.leads') | map(attribute='inventory_hostname') | list }}"
  tasks:
    - name: Examine the board
      ansible.builtin.import_tasks: tasks/doctor.yml

    - name: Describe the board
      rusty_kv.cluster.hardware_info:
      register: check_hardware
      when: doctor_found is not unreachable

    - name: Find the leader
      rusty_kv.cluster.node_info:
      register: node_seen
      when: doctor_found is not unreachable

    # On a follower, so that the requests cross the network. With async, a test finishes and cleans up even after Ctrl+C.
    - name: Run the benchmark
      rusty_kv.cluster.load_test:
        test: benchmark
      async: 900
      poll: 3
      register: check_benchmark
      when: not ansible_check_mode and [inventory_hostname] == (check_followers + check_leaders)[:1]

    # The benchmark has also shown that the disks have space.
    - name: Decide whether to go on
      ansible.builtin.set_fact:
        check_measured: "{{ 'passed' in check_running | map(attribute='check_benchmark.outcome', default='') }}"

    - name: Find the leader again
      rusty_kv.cluster.node_info:
      register: check_node
      when: check_measured and doctor_found is not unreachable

    - name: Fail over under load
      rusty_kv.cluster.load_test:
        test: "{{ 'kill' if check_kill_leader | default(false) | bool else 'transfer' }}"
      async: 900
      poll: 3
      register: check_failover
      when: "[inventory_hostname] == (check_running | selectattr('check_node.leads', 'defined') | selectattr('check_node.leads')
        | map(attribute='inventory_hostname') | list)[:1]"

- name: Pull plugs
  hosts: "{{ power_desk | default('localhost') }}"
  gather_facts: false
  ignore_unreachable: true
  tasks:
    # The failover writes the same keys, so it has checked what this test needs.
    - name: Test power cuts, if asked
      when:
        - check_power | default(false) | bool
        - "'passed' in groups.rusty_kv | map('extract', hostvars) | map(attribute='check_failover.outcome', default='')"
      block:
        - name: Choose a new ledger
          ansible.builtin.set_fact:
            power_file: "~/rusty-kv-check-{{ 1000000000 | random }}.ledger"

        - name: Say how to clean up
          ansible.builtin.debug:
            msg: "If you interrupt this test, `rusty-kv powertest verify --delete {{ power_file }}` deletes its keys."

        - name: Test power cuts
          ansible.builtin.import_tasks: tasks/power.yml
      rescue:
        - name: Go on to the report
          ansible.builtin.debug:
            msg: The power test did not pass.

- name: Report
  hosts: rusty_kv
  gather_facts: false
  vars:
    # Ansible would resolve a relative path in the collection's folder.
    check_path: "{{ [lookup('env', 'PWD') or lookup('env', 'HOME'), check_report | default('rusty-kv-check.md') | expanduser] | path_join }}"
  tasks:
    - name: Write the report once
      run_once: true
      block:
        - name: Compose the report
          ansible.builtin.set_fact:
            check_text: "{{ lookup('template', 'check.md.j2') }}"

        - name: Show the errors that the report omits
          ansible.builtin.debug:
            msg: "{{ check_errors }}"
          vars:
            check_boards: "{{ ansible_play_hosts_all | map('extract', hostvars) | list }}"
            check_errors: "{{ (check_boards | map(attribute='check_benchmark.detail', default='') | list
              + check_boards | map(attribute='check_failover.detail', default='') | list) | select | list }}"
          when: check_errors | length > 0

        - name: Show the report
          ansible.builtin.debug:
            msg: "{{ check_text.splitlines() }}"

        - name: Save the report
          ansible.builtin.copy:
            content: "{{ check_text }}"
            dest: "{{ check_path }}"
            mode: "0644"
          delegate_to: localhost
          become: false
          check_mode: false

        - name: Give the verdict
          ansible.builtin.assert:
            that: "'**Result: failed**' not in check_text"
            success_msg: "The report is in {{ check_path }}."
            fail_msg: "The check failed. The report is in {{ check_path }}; the playbook doctor says what to do."
