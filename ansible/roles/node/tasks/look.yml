---
- name: Refuse settings that belong to no section
  ansible.builtin.assert:
    that: node_config.values() | reject('mapping') | length == 0
    quiet: true
    fail_msg: "Settings are written by section, as in node_config: {storage: {block_cache_mib: 64}}"

- name: Inspect the node
  rusty_kv.cluster.node_info:
    upgrade_to: "{{ node_version }}"
    config: "{{ node_config_text }}"
    config_file: "{{ node_config_file }}"
  register: node_seen

# The member would start there as a new, empty node.
- name: Refuse a data directory without the member's data
  when: node_config.node.data_dir is defined and not node_seen.blank
  block:
    - name: Look for the data
      ansible.builtin.stat:
        path: "{{ node_config.node.data_dir }}/anchor"
      register: node_anchor

    - name: Make sure that it is there
      ansible.builtin.assert:
        that: node_anchor.stat.exists
        quiet: true
        fail_msg: >-
          {{ node_config.node.data_dir }} on {{ inventory_hostname }} holds no data, and setting data_dir moves none. Remove that setting; the playbook
          move_data moves the data to another disk.

- name: Refuse another name for a cluster that has one
  ansible.builtin.assert:
    that: node_seen.blank or node_seen.cluster_name in ['', node_cluster_name]
    quiet: true
    fail_msg: >-
      {{ inventory_hostname }} belongs to the cluster {{ node_seen.cluster_name }}, and the inventory calls it {{ node_cluster_name }}. A cluster keeps its name: write
      node_cluster_name: {{ node_seen.cluster_name }}

- name: Refuse boards of two clusters in one inventory
  ansible.builtin.assert:
    that: node_clusters | length < 2
    quiet: true
    fail_msg: >-
      These boards belong to {{ node_clusters | length }} clusters. Give each cluster an inventory and a name of its own; to move a board to another cluster,
      first wipe it with the playbook reset.
  vars:
    node_clusters: "{{ node_members | map('extract', hostvars, ['node_seen', 'cluster_id']) | select | unique }}"
  run_once: true

# Nodes accept only their own protocol version. A single board may switch to any.
- name: Refuse a version that the others would not understand
  ansible.builtin.assert:
    that: node_protocols | length < 2
    quiet: true
    fail_msg: >-
      Version {{ node_seen.wanted }} speaks another protocol between boards than the cluster does (protocols {{ node_protocols | join(' and ') }}), so the boards could
      not be upgraded one at a time. Nothing was changed. Upgrade to a version in between first; its release notes say which.
  vars:
    node_protocols: "{{ node_members | difference([inventory_hostname]) | map('extract', hostvars, ['node_seen', 'protocols', 'installed'])
      | union([node_seen.protocols.wanted]) | select | unique | sort }}"

- name: Check the feature level
  ansible.builtin.import_tasks: floor.yml

- name: Make sure that there is a package
  ansible.builtin.assert:
    that: node_seen.wanted | length > 0
    quiet: true
    fail_msg: >-
      apt on {{ inventory_hostname }} knows no package rusty-kv for {{ board_seen.architecture | default('it') }}. `cargo xtask dist --arch` builds packages for
      boards (arm64) and PCs (amd64), and the playbook publish serves them. To use another repository, set repo_url.
  # In check mode, the apt source has not been added yet.
  when: not ansible_check_mode

# A member that is down comes first, because the cluster cannot spare a second one. The leader comes last, so that leadership moves only once.
# The rest keep the inventory's order, so that a run does what check mode showed (`difference` would shuffle them).
- name: Order the members
  ansible.builtin.add_host:
    name: "{{ item }}"
    groups: rusty_kv_in_turn
  loop: "{{ node_down + node_following + node_leading }}"
  loop_control:
    label: "{{ item }}"
  vars:
    node_all: "{{ node_members | map('extract', hostvars) }}"
    node_down: "{{ node_all | rejectattr('node_seen.running') | map(attribute='inventory_hostname') }}"
    node_leading: "{{ node_all | selectattr('node_seen.leads') | map(attribute='inventory_hostname') }}"
    node_following: "{{ node_members | reject('in', node_down + node_leading) }}"
  changed_when: false
