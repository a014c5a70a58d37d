---
# Writes while the user pulls plugs, with the ledger power_file. Sets power_run and power_verdict, and fails if a write is lost.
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
