---
- name: Create a join token
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, token, new, --ttl, 30m]
  delegate_to: "{{ node_host }}"
  run_once: true
  register: node_token
  no_log: true
  changed_when: node_token.rc == 0
  failed_when: false
  when: not ansible_check_mode

# Reported separately, because no_log hides the output of tasks that handle a token.
- name: Report why no token was created
  ansible.builtin.fail:
    msg: "{{ node_token.stderr }}"
  when: not ansible_check_mode and node_token.rc != 0

# The cluster makes one membership change at a time.
- name: Join the cluster
  ansible.builtin.command:
    argv: [rusty-kv, --output, json, --timeout, 2m, cluster, join, "-"]
    stdin: "{{ (node_token.stdout | from_json).token }}"
  register: node_joined
  no_log: true
  throttle: 1
  changed_when: node_joined.rc == 0 and (node_joined.stdout | from_json).result == 'done'
  failed_when: false
  when: not ansible_check_mode

- name: Revoke the token
  ansible.builtin.command:
    argv: [rusty-kv, token, revoke, "{{ (node_token.stdout | from_json).id }}"]
  delegate_to: "{{ node_host }}"
  run_once: true
  changed_when: true
  when: not ansible_check_mode

- name: Report why a board could not join
  ansible.builtin.fail:
    msg: "{{ [node_joined.stderr] + node_firewalls if node_firewalls else node_joined.stderr }}"
  when:
    - not ansible_check_mode
    - node_joined.rc != 0

- name: Report what check mode skips
  ansible.builtin.debug:
    msg: This board would join the cluster {{ node_cluster_name }}
  changed_when: true
  when: ansible_check_mode

- name: Inspect the node again
  rusty_kv.cluster.node_info:
  register: node_seen
