---
# The cluster to log in to, and the user's role: read, write or admin. An existing login keeps its role: to change it,
# delete its file in ~/.config/rusty-kv/logins first.
cli_cluster_name: rusty-kv
cli_role: write

# Restricts the login to this key prefix. Empty: all keys.
cli_prefix: ""

# The local user to log in. Empty: the user that Ansible connects as.
cli_user: ""

# Version of the package: empty keeps what is installed, "latest" is the newest in the repository.
cli_version: ""
