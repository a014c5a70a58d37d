# What the owner of a cluster has to act on. Each alert says what to do next.
#
# Name this file under rule_files in prometheus.yml. docs/monitoring.md in the repository explains the rest, and /metrics what each figure means.
# Several boards report the same thing; `max` makes that one alert, which keeps firing when the leader changes.
groups:
  # The conditions of `rusty-kv alerts`. The nodes judge them; docs/alerts.md has the thresholds.
  - name: rusty-kv
    rules:
      - alert: RustyKvNoLeader
        expr: max by (instance, subject) (rusty_kv_alert{alert="no-quorum"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has no quorum: nothing can be read or written there"
          description: >-
            More than half of the voters must be up and reach each other. `sudo rusty-kv alerts` names those that do not answer: check
            their power and their network. If a majority is gone for good, follow docs/recovery.md.

      - alert: RustyKvUploadsFailing
        expr: max by (subject) (rusty_kv_alert{alert="uploads-failing"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Uploads to {{ $labels.subject }} keep failing or hanging"
          description: >-
            `sudo rusty-kv alerts` names the board and the cause. Run `sudo rusty-kv doctor` on that board.

      - alert: RustyKvAddressUnheld
        expr: max by (subject) (rusty_kv_alert{alert="address-unheld"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No board of {{ $labels.subject }} holds the shared address, so cameras cannot upload"
          description: >-
            On each board, `systemctl status rusty-kv-address` says why it does not take the address.

      - alert: RustyKvBlobsLost
        expr: max by (subject) (rusty_kv_alert{alert="data-lost"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Some values of {{ $labels.subject }} have no intact copy on any board"
          description: >-
            `sudo rusty-kv status` lists the keys. Restore them from a backup, upload them again, or delete them.

      - alert: RustyKvStatesDiffer
        expr: max by (subject) (rusty_kv_alert{alert="states-differ"})
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "The boards of {{ $labels.subject }} have different data, and no majority agrees on what is right"
          description: >-
            Stop writing, and keep every data directory as it is. `sudo rusty-kv status` says from which entry on they differ. Report
            this: it is a bug, or faulty memory.

      - alert: RustyKvMemberSuspect
        expr: max by (subject) (rusty_kv_alert{alert="member-suspect"})
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.subject }} has lost data, so the board no longer counts"
          description: >-
            Replace its card, unless you restored it from an image. The board returns as a new node, which `sudo rusty-kv member list`
            shows, with the command that replaces the old one.

      - alert: RustyKvDiskFull
        expr: max by (subject) (rusty_kv_alert{alert="disk-full"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The disk of {{ $labels.subject }} is full, and accepts no new data"
          description: >-
            Delete files, or limit a bucket with `sudo rusty-kv bucket set`. `sudo rusty-kv doctor` on that board shows what fills a full
            disk.

      - alert: RustyKvClusterSplit
        expr: max by (subject) (rusty_kv_alert{alert="cluster-split"})
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "Since a recovery, two clusters named {{ $labels.subject }} store separately"
          description: >-
            `sudo rusty-kv alerts` names the boards that must join the other cluster, and the commands.

      - alert: RustyKvDataInMemory
        expr: max by (subject) (rusty_kv_alert{alert="data-in-memory"})
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "The data of {{ $labels.subject }} is in memory, so a reboot loses what it has stored"
          description: >-
            Make a backup, then turn the overlay file system off in `sudo raspi-config` on that board, or put its data on a disk.

      - alert: RustyKvCardCloned
        expr: max by (subject) (rusty_kv_alert{alert="card-cloned"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Two boards run copies of the card of {{ $labels.subject }}"
          description: >-
            Stopping the wrong board can end the quorum, so check what `sudo rusty-kv alerts` says just before. "A copied card"
            in members.md has the commands.

      - alert: RustyKvSnapshotNoSpace
        expr: max by (subject) (rusty_kv_alert{alert="snapshot-no-space"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} has no space for the snapshot that it needs"
          description: >-
            It cannot stand in for another board, so switch all others on. If it has RustyKvDiskCrowded too, follow that.
            Otherwise, delete other programs' files there, but nothing in its data directory, and restart its node. If that
            is not enough, replace its card with a blank one. Keep the old card until `sudo rusty-kv status` is healthy.

      - alert: RustyKvSnapshotTooSlow
        expr: max by (subject) (rusty_kv_alert{alert="snapshot-too-slow"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.subject }} fills up before it has sent a snapshot"
          description: >-
            Connect the boards by cable, pause the cameras, or free space on that disk. The transfer is repeated by itself.

      - alert: RustyKvDiskCrowded
        expr: max by (subject) (rusty_kv_alert{alert="disk-crowded"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.subject }} is too small or too full, and nothing is evicted for it"
          description: >-
            Until that disk holds all files, the cameras stop whenever the cluster needs it, as when another board is off.
            Check that the board uses the right card, and that its SSD is mounted. Then move other programs' files off
            that disk, or give the board a larger one.

      - alert: RustyKvHistoryShortened
        expr: max by (subject) (rusty_kv_alert{alert="history-shortened"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Other files on {{ $labels.subject }} have cost a tenth of the pictures"
          description: >-
            Find those files with `sudo du -xh -d 2 /` on that board, and delete or move them. If they keep growing, up to
            half of the pictures are evicted.

      - alert: RustyKvMemberSilent
        expr: max by (subject) (rusty_kv_alert{alert="board-down"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} is down: the cluster can lose fewer boards"
          description: >-
            Check its power and its network, then run `sudo rusty-kv doctor` on it. If it is gone for good, `sudo rusty-kv alerts` shows
            the command that replaces it.

      - alert: RustyKvMemberBehind
        expr: max by (subject) (rusty_kv_alert{alert="member-behind"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} stays behind the other boards"
          description: >-
            `sudo rusty-kv doctor` on that board shows whether its disk is full or slow. If not, its network is probably too slow.

      - alert: RustyKvCardWearsOut
        expr: max by (subject) (rusty_kv_alert{alert="disk-damaged"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.subject }} has damaged data"
          description: >-
            The node fetches intact copies from the other boards. Replace its card before it damages more.

      - alert: RustyKvDiskLow
        expr: max by (subject) (rusty_kv_alert{alert="disk-nearly-full"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.subject }} is nearly full"
          description: >-
            Delete files, or limit a bucket with `sudo rusty-kv bucket set`. `sudo rusty-kv doctor` on that board shows what fills a full
            disk.

      - alert: RustyKvSyncSlow
        expr: max by (subject) (rusty_kv_alert{alert="disk-slow"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.subject }} is slow"
          description: >-
            Cards become slow before they fail, and when power is short. Check `sudo dmesg` on that board, and replace the card or
            use an SSD.

      - alert: RustyKvUnderVoltage
        expr: max by (subject) (rusty_kv_alert{alert="under-voltage"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} has had under-voltage within the last hour"
          description: >-
            Use the power supply made for this board, with its own cable.

      - alert: RustyKvHttpsCertificateInvalid
        expr: max by (subject) (rusty_kv_alert{alert="certificate-invalid"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} cannot use the files of its HTTPS certificate"
          description: >-
            `sudo rusty-kv alerts` says why. Fix the files that network.https_certificate and network.https_key name on that board.

      - alert: RustyKvHttpsCertificateExpiring
        expr: max by (subject) (rusty_kv_alert{alert="certificate-expiring"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The HTTPS certificate of {{ $labels.subject }} expires soon, or has expired"
          description: >-
            Renew it, and check why that was not automatic. The node reloads network.https_certificate by itself.

      - alert: RustyKvSettingsForgotten
        expr: max by (subject) (rusty_kv_alert{alert="settings-forgotten"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "The boards of {{ $labels.subject }} have lost settings that cameras rely on"
          description: >-
            `sudo rusty-kv alerts` shows the `sudo rusty-kv cluster set` command that brings them back.

      - alert: RustyKvCannotTakeOver
        expr: max by (subject) (rusty_kv_alert{alert="cannot-take-over"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} could not take the cameras over"
          description: >-
            `sudo rusty-kv alerts` says whether it lacks keepalived or the address service, or has other settings.

      - alert: RustyKvSettingUnusable
        expr: max by (subject) (rusty_kv_alert{alert="setting-unusable"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} cannot use the shared address, the shared name or the FTP port"
          description: >-
            `sudo rusty-kv alerts` says why. Choose another value with `sudo rusty-kv cluster set`.

      - alert: RustyKvAddressContested
        expr: max by (subject) (rusty_kv_alert{alert="address-contested"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Several boards of {{ $labels.subject }} hold the shared address"
          description: >-
            Allow IP protocol 112 (VRRP) to 224.0.0.18 in firewalls and access points.

      - alert: RustyKvNameUnannounced
        expr: max by (subject) (rusty_kv_alert{alert="name-unannounced"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "No board of {{ $labels.subject }} announces the shared name"
          description: >-
            The name needs mDNS: set network.mdns = true.

      - alert: RustyKvCameraRefused
        expr: max (rusty_kv_alert{alert="camera-refused"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Cameras whose uploads are refused: {{ $value }}"
          description: >-
            `sudo rusty-kv alerts` names them, and the cause.

      - alert: RustyKvCameraSilent
        expr: max (rusty_kv_alert{alert="camera-silent"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Silent cameras: {{ $value }}"
          description: >-
            `sudo rusty-kv alerts` names them. Check their power and network, and the address and password that they upload with.

      - alert: RustyKvCameraClockWrong
        expr: max (rusty_kv_alert{alert="camera-clock-wrong"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Cameras with a wrong clock: {{ $value }}"
          description: >-
            `sudo rusty-kv alerts` names them. Set their date and time, and give them a time server.

      - alert: RustyKvRetentionShort
        expr: max by (subject) (rusty_kv_alert{alert="retention-short"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The bucket {{ $labels.subject }} deletes files sooner than its --keep promises"
          description: >-
            Raise `--max` or lower `--keep` with `sudo rusty-kv bucket set`, store less, or use larger disks.

      - alert: RustyKvTrashPurged
        expr: max by (subject) (rusty_kv_alert{alert="trash-purged"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The trash of {{ $labels.subject }} has lost files before their time, because the disks are nearly full"
          description: >-
            Restore what you need now: `sudo rusty-kv trash list`. Then store less, or use larger disks.

      - alert: RustyKvBackupDamaged
        expr: max by (subject) (rusty_kv_alert{alert="backup-damaged"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A backup of {{ $labels.subject }} had damaged files"
          description: >-
            `sudo rusty-kv alerts` names the directory. Check the disk and its cable, and replace it if this recurs.

      - alert: RustyKvBackupProtected
        expr: max by (subject) (rusty_kv_alert{alert="backup-protected"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Many files were deleted or overwritten after {{ $labels.subject }}"
          description: >-
            `sudo rusty-kv alerts` names the directory. Restore what you need, and then run `sudo rusty-kv backup DIR --release N`.

      - alert: RustyKvBackupOld
        expr: max by (subject) (rusty_kv_alert{alert="backup-old"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subject }} has had no backup for more than 3 days"
          description: >-
            Run `sudo rusty-kv backup DIR`. For nightly backups, check `systemctl list-units 'rusty-kv-backup@*'` on the board with the
            disk.

      - alert: RustyKvMirrorBroken
        expr: max by (subject) (rusty_kv_alert{alert="mirror-broken"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The copy of the mirror {{ $labels.subject }} lacks files, or a board cannot find it"
          description: >-
            `sudo rusty-kv alerts` says which, and what to do.

      - alert: RustyKvMirrorBehind
        expr: max by (subject) (rusty_kv_alert{alert="mirror-behind"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The mirror {{ $labels.subject }} is behind, or no board runs it"
          description: >-
            `sudo journalctl -u 'rusty-kv-mirror@*'` on a board says why.

      # The remaining rules exist only here. All other alerts are silent about a node whose metrics do not arrive.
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

      - alert: RustyKvOutside
        expr: rusty_kv_member == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} belongs to no cluster"
          description: >-
            `sudo rusty-kv status` on it says what it waits for. `sudo rusty-kv cluster join TOKEN` there takes it into a cluster, `sudo rusty-kv token new` on a
            member makes the token.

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
            It fetches them from other nodes while it has disk space and they are up. `sudo rusty-kv status` shows both.

      - alert: RustyKvCertificateEnds
        expr: rusty_kv_certificate_left_seconds < 30 * 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}; the node then drops out of the cluster"
          description: >-
            Nodes renew theirs by themselves when a third of its lifetime is left, so renewal is failing: `sudo journalctl -u rusty-kv` on the board
            shows the cause.
