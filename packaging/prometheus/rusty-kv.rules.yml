# What the owner of a cluster has to act on. Each alert says what to do next.
#
# Name this file under rule_files in prometheus.yml. docs/monitoring.md in the repository explains the rest and what each figure means.
# The leader reports the metrics of its peers; `max by` keeps an alert firing when the leader changes.
groups:
  - name: rusty-kv
    rules:
      # All other alerts are silent about a node whose metrics do not arrive.
      - alert: RustyKvScrapeFails
        expr: up{job="rusty-kv"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus has not been able to scrape {{ $labels.instance }} for 5 minutes"
          description: >-
            Check its power and its network, then `systemctl status rusty-kv` on it. If the node runs,
            `network.metrics` of its configuration must name an address that Prometheus reaches. Prometheus must know
            the board by its address, or by a name that DNS resolves: names that end in .local do not work.

      - alert: RustyKvNoLeader
        expr: rusty_kv_has_leader == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} knows no leader: nothing can be read or written there"
          description: >-
            More than half of the voters must be up and reach each other. `rusty-kv status` names those that do not answer: check their power
            and their network. If a majority is gone for good, follow docs/recovery.md.

      - alert: RustyKvMemberSilent
        expr: max by (peer, name) (rusty_kv_peer_silent_seconds) > 60
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} has not been heard for {{ $value | humanizeDuration }}: the cluster can lose fewer boards"
          description: >-
            Check its power and its network, then `systemctl status rusty-kv` on it. If the board is gone for good, replace it:
            `rusty-kv member replace {{ $labels.peer }} NEW`.

      - alert: RustyKvMemberBehind
        expr: >-
          max by (peer, name) (rusty_kv_peer_lag_entries) > 1000
          unless max by (peer, name) (rusty_kv_peer_silent_seconds) > 60
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.name }} lacks {{ $value }} entries and does not catch up"
          description: >-
            Its disk or its network is too slow, or its disk is full. `journalctl -xu rusty-kv` on it says more; `rusty-kv status` shows the free space of all.

      - alert: RustyKvMemberSuspect
        expr: max by (peer, name) (rusty_kv_peer_suspect) == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.name }} has lost what it had stored: the node is not counted any more"
          description: >-
            Replace its card if this was not your doing. The board comes back as a new node, which `rusty-kv member list` shows; let it
            replace the old one: `rusty-kv member replace {{ $labels.peer }} NEW`.

      - alert: RustyKvStatesDiffer
        expr: rusty_kv_states_differ == 1
        labels: {severity: critical}
        annotations:
          summary: "The nodes' data differ, and no majority agrees on what is right"
          description: >-
            Stop writing, and keep every data directory as it is. `rusty-kv status` says from which entry on they differ. Report this: it is a
            fault of the program or of memory.

      - alert: RustyKvOutside
        expr: rusty_kv_member == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} belongs to no cluster"
          description: >-
            `rusty-kv status` on it says what it waits for. `rusty-kv cluster join TOKEN` there takes it into a cluster, `rusty-kv token new` on a
            member makes the token.

      - alert: RustyKvDiskLow
        expr: rusty_kv_disk_free_bytes < 2 * rusty_kv_disk_low_mark_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B of disk left"
          description: >-
            Before long it takes no new data. Delete values (`rusty-kv delete --prefix`), whose space is free again after about ten minutes, or
            whatever else fills the disk.

      - alert: RustyKvDiskFull
        expr: rusty_kv_disk_free_bytes < rusty_kv_disk_low_mark_bytes
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is out of disk space and takes no new data"
          description: >-
            Delete values (`rusty-kv delete --prefix`; deleting still works), whose space is free again after about ten minutes, or whatever else
            fills the disk.

      - alert: RustyKvSyncSlow
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(rusty_kv_log_sync_duration_seconds_bucket[10m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} takes {{ $value | humanizeDuration }} for a write"
          description: >-
            Worn cards become slow before they fail, and so do boards with a weak power supply (`dmesg` speaks of under-voltage). Replace the card,
            or use an SSD.

      - alert: RustyKvLeaderUnstable
        expr: increase(rusty_kv_leader_changes_total[1h]) > 5
        labels: {severity: warning}
        annotations:
          summary: "The leader has changed {{ $value | humanize }} times in an hour, says {{ $labels.instance }}"
          description: >-
            Nothing is written while it changes. Wi-Fi or cards that stall for longer than timing.election_min_ms are the usual reason: `rusty-kv
            doctor` checks both; raise the timing on all nodes.

      - alert: RustyKvBlobsMissing
        expr: rusty_kv_blobs_missing > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} lacks {{ $value }} large values and cannot fetch them"
          description: >-
            It fetches them from other nodes while it has disk space and they are up. `rusty-kv status` shows both.

      - alert: RustyKvBlobsLost
        expr: max(rusty_kv_blobs_lost) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} large values are on no node"
          description: >-
            If a board that was taken away may still have them, bring it back. Else `rusty-kv status` names their keys: upload them again, or delete
            them.

      - alert: RustyKvCardWearsOut
        expr: rusty_kv_blobs_damaged_total > 1 or rusty_kv_values_repaired_total > 1
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} has damaged {{ $value }} values"
          description: >-
            They are fetched again from other nodes. Replace the card before it damages more, and let the board join as a new node.

      - alert: RustyKvBackupOld
        expr: min(rusty_kv_backup_age_seconds) > 3 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The last complete backup is {{ $value | humanizeDuration }} old"
          description: >-
            `systemctl list-units 'rusty-kv-backup@*'` on the board with the disk shows what became of the nightly ones; `rusty-kv backup DIR` makes
            one now.

      - alert: RustyKvCertificateEnds
        expr: rusty_kv_certificate_left_seconds < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}; the node then drops out of the cluster"
          description: >-
            Nodes renew theirs by themselves when a third of its lifetime is left, so renewal is failing: `journalctl -u rusty-kv` on the board
            shows the cause.
