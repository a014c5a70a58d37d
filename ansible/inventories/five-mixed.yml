---
# Five boards of several kinds, a package repository on a sixth machine, and a laptop that uses the cluster.
rusty_kv:
  hosts:
    # With an SSD and 8 GB: more of the database may stay in memory.
    attic.local:
      node_config:
        storage: {block_cache_mib: 256, write_buffer_mib: 64}
    cellar.local:
      node_config:
        storage: {block_cache_mib: 256, write_buffer_mib: 64}
    # With cards.
    porch.local:
      board_noatime: true
      board_journal_max: 64M
    garden.local:
      board_noatime: true
      board_journal_max: 64M
    # Not a Raspberry Pi, and with another user.
    office.local:
      ansible_user: debian
  vars:
    ansible_user: pi
    ansible_python_interpreter: auto_silent
    # Fewer SSH round trips, and a longer timeout for busy boards.
    ansible_pipelining: true
    ansible_ssh_timeout: 60
    # Notices a board that loses power during a task. This replaces only --ssh-extra-args: add such options here.
    ansible_ssh_extra_args: -o ServerAliveInterval=15
    node_cluster_name: home
    node_voters: 5
    board_journal_persistent: true
    board_watchdog_s: 15

rusty_kv_repository:
  hosts:
    nas.local:

rusty_kv_clients:
  hosts:
    laptop:
      ansible_connection: local
      cli_role: write
      cli_prefix: photos/
  vars:
    cli_cluster_name: home
