---
argument_specs:
  main:
    short_description: Package, configuration and service of a node
    description:
      - Brings one board into the wanted state. A member of a cluster is only touched if something is to change and the cluster can spare it.
      - Members have to come one at a time. The playbook site does that, the leader last.
    options: &options
      node_cluster_name:
        description: Name of the cluster, the same on all of its boards.
        type: str
        default: rusty-kv
      node_voters:
        description: So many boards vote; further ones are learners. Read when the cluster is made.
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
      node_allow_interruption:
        description: Whether the cluster may stop serving for a moment. Needed for changes to clusters of one or two voters.
        type: bool
        default: false
      node_backup_dir:
        description:
          - Directory of this board for a nightly backup of the whole cluster. If it is empty, the timer of an earlier one is removed.
          - Its disk belongs in C(/etc/fstab), so that nothing is written to the card while it is not there.
          - Seven backups stay, or as many as C(rusty-kv backup DIR --keep N) last asked for. The role does not change that.
        type: str
        default: ""
      node_patience_s:
        description: Seconds that the cluster is given to be well again after each board.
        type: int
        default: 300
  look:
    short_description: Learns what each board is, and changes nothing
    options: *options
  enter:
    short_description: Makes the cluster if there is none, and takes the boards in that belong to none
    options: *options
  join:
    short_description: Takes a board into the cluster that other boards of the play belong to
    options: *options
  backup:
    short_description: Enables the timer of the wanted nightly backup, and disables those of others
    options: *options
