---
argument_specs:
  main:
    short_description: The command line on a machine that is not a board, logged in to the cluster
    options:
      cli_cluster_name:
        description: The cluster to log in to.
        type: str
        default: rusty-kv
      cli_role:
        description: The role of new logins. To get a new login, delete the current one in C(~/.config/rusty-kv/logins).
        type: str
        default: write
        choices: [read, write, admin]
      cli_prefix:
        description: Restricts the login to this key prefix. Empty means all keys.
        type: str
        default: ""
      cli_user:
        description: The local user to log in. Empty means the user that Ansible connects as.
        type: str
        default: ""
      cli_version:
        description: Version of the package. Empty keeps what is installed, V(latest) is the newest that the repository has.
        type: str
        default: ""
