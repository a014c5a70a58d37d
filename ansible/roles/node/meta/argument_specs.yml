---
argument_specs:
  main:
    short_description: Package, configuration and service of a node
    description:
      - Brings one board to the desired state. A member is touched only if something has to change and the cluster can spare it.
      - Members must be changed one at a time. The playbook site does that, the leader last.
    options: &options
      node_cluster_name:
        description: Name of the cluster, the same on all of its boards.
        type: str
        default: rusty-kv
      node_voters:
        description: The number of voters; further boards are learners. Read when the cluster is created.
        type: int
        default: 3
        choices: [1, 2, 3, 4, 5, 6, 7]
      node_version:
        description: Version of the package. Empty keeps what is installed, V(latest) is the newest that the repository has.
        type: str
        default: ""
      node_config:
        description: Settings by section, as C(/etc/rusty-kv/rusty-kv.toml) explains them.
        type: dict
        default: {}
      node_shared_name:
        description:
          - A name for the whole cluster, the same on all boards.
          - V(cams) is announced by mDNS as C(cams.local). Empty leaves it to C(rusty-kv cluster set).
        type: str
        default: ""
      node_shared_address:
        description:
          - An IPv4 address that moves to a working board, the same on all boards. Empty leaves it to C(rusty-kv cluster set).
          - It must be in the boards' subnet, free, and outside the router's DHCP range. The role installs keepalived for it.
        type: str
        default: ""
      node_reconnect:
        description: Whether NetworkManager keeps trying to connect, so that the board returns to its Wi-Fi after a restart of the router.
        type: bool
        default: true
      node_allow_interruption:
        description: Whether the cluster may be briefly unavailable. Needed for changes to clusters of one or two voters.
        type: bool
        default: false
      node_backup_dir:
        description:
          - Directory of this board for a nightly backup of the whole cluster. The timers of other directories are disabled.
          - If it is unset or null, the board's backup timers are left alone. An empty string disables them all.
          - Its disk belongs in C(/etc/fstab), so that nothing is written to the card while it is missing.
          - Seven backups are kept, or as many as C(rusty-kv backup DIR --keep N) last asked for. The role does not change that.
        type: str
      node_mirrors:
        description:
          - Mirrors by name, each with C(prefix), C(to) and optionally C(options). Those of earlier runs that are missing here are stopped.
          - The cluster alerts about a stopped mirror until C(rusty-kv mirror remove NAME).
        type: dict
        default: {}
      node_rclone_config:
        description: The text of the mirrors' C(rclone.conf). If it is empty, the file is left as it is.
        type: str
        default: ""
      node_patience_s:
        description: Seconds to wait for the cluster to become healthy after each board. The wait is repeated while a board is catching up and advances.
        type: int
        default: 300
  look:
    short_description: Inspects each board, and changes nothing
    options: *options
  enter:
    short_description: Creates the cluster if there is none, and joins the boards that belong to none
    options: *options
  join:
    short_description: Joins a board to the cluster that other boards of the play belong to
    options: *options
  address:
    short_description: Enables the service of the shared address if one is configured
    options: *options
  reconnect:
    short_description: Enables or disables the service that keeps NetworkManager trying to connect
    options: *options
  backup:
    short_description: Enables the timer of the configured nightly backup, and disables any others, unless node_backup_dir is unset
    options: *options
