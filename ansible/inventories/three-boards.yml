---
# Three Raspberry Pis fresh from the imager. Their addresses do not matter: the boards discover each other.
rusty_kv:
  hosts:
    pi1.local:
    pi2.local:
    pi3.local:
  vars:
    ansible_user: pi
    ansible_python_interpreter: auto_silent
    # Fewer SSH round trips, and a longer timeout for busy boards.
    ansible_pipelining: true
    ansible_ssh_timeout: 60
    # Notices a board that loses power during a task. This replaces only --ssh-extra-args: add such options here.
    ansible_ssh_extra_args: -o ServerAliveInterval=15
    node_cluster_name: home
    # Raspberry Pi OS keeps the journal in memory, where a power cut deletes the log that would explain it.
    board_journal_persistent: true

# This host stores the packages and serves them to the others.
rusty_kv_repository:
  hosts:
    pi1.local:
