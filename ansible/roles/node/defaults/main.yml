---
# The same on all boards of a cluster.
node_cluster_name: rusty-kv

# The number of voters, an odd number from 1 to 7. Further boards are learners, which also hold all data. Read only when the cluster is created.
node_voters: 3

# Version of the package: empty keeps what is installed, "latest" is the newest in the repository.
node_version: ""

# Settings by section, as /etc/rusty-kv/rusty-kv.toml explains them: {storage: {block_cache_mib: 64}}
node_config: {}

# A name for the whole cluster, the same on all boards: "cams" is announced as cams.local. Empty leaves it to `rusty-kv cluster set`.
node_shared_name: ""

# A free IPv4 address in the boards' subnet, the same on all boards, which moves to a working one. Empty leaves it to `rusty-kv cluster set`.
node_shared_address: ""

# Keep NetworkManager trying to connect, so that the board returns to its Wi-Fi after a restart of the router.
node_reconnect: true

# Changing a cluster of one or two boards briefly interrupts it. Set this to allow that.
node_allow_interruption: false

# A directory for a nightly backup of the whole cluster, such as /mnt/usb/home. Set it only for the board that has the disk.
# Unset or null leaves the board's backup timers alone, and "" disables them all.
node_backup_dir: null

# Mirrors by name, such as {offsite: {prefix: cams/, to: "offsite:cams", options: "--bwlimit 500k"}}. Set them for all boards.
node_mirrors: {}

# The text of the mirrors' rclone.conf. It has secrets, so keep it in a vault. Empty: the file is left as it is.
node_rclone_config: ""

# Seconds to wait for the cluster to become healthy after each board. The wait is repeated while a board is catching up and advances.
node_patience_s: 300
