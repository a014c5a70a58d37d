---
node_config_file: /etc/rusty-kv/conf.d/50-ansible.toml
node_config_text: "{{ lookup('ansible.builtin.template', 'ansible.toml.j2') }}"

# The version that this board is to run. The rollout overrides it, because apt does not know its packages yet.
node_next_version: "{{ node_seen.wanted }}"

# The package would restart the node itself. We restart it once, after the configuration is written too.
node_quietly:
  RUSTY_KV_RESTART: "no"

# Boards of this play that belong to a cluster, as of their last inspection.
node_members: "{{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('node_seen.blank', 'defined')
  | rejectattr('node_seen.blank') | map(attribute='inventory_hostname') }}"

# The member that issues join tokens.
node_host: "{{ (node_members | map('extract', hostvars) | selectattr('node_seen.running') | map(attribute='inventory_hostname') | list
  + node_members + [inventory_hostname]) | first }}"

# Other running members that report their cluster id.
node_others: "{{ node_members | reject('in', [inventory_hostname]) | map('extract', hostvars) | selectattr('node_seen.running')
  | selectattr('node_seen.cluster_id') | map(attribute='inventory_hostname') }}"

# The member to ask about this board: another running one if possible, because its view matters more than the board's own.
node_witness: "{{ (node_members | reject('in', [inventory_hostname]) | map('extract', hostvars) | selectattr('node_seen.running')
  | map(attribute='inventory_hostname') | list + [inventory_hostname]) | first }}"

# The timers of nightly backups, and their template if there is a package that has it.
node_backup_timers: "{{ node_backup_found.files | map(attribute='path') | map('basename') }}"

# What the firewalls of all boards close, as of their last inspection.
node_firewalls: "{{ ansible_play_hosts_all | map('extract', hostvars) | selectattr('node_firewall', 'defined') | map(attribute='node_firewall') | flatten }}"
