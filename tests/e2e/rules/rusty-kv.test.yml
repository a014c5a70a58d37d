# Tests of the alerts, for `promtool test rules`. One sample a minute.
rule_files:
  - ../../../packaging/prometheus/rusty-kv.rules.yml

evaluation_interval: 1m

tests:
  # A healthy cluster of three, busy, for two hours: no alert fires.
  - interval: 1m
    input_series:
      # One scrape fails now and then, as while the board restarts.
      - {series: 'up{job="rusty-kv",instance="pi1"}', values: "1x60 0x2 1x57"}
      # Not ours.
      - {series: 'up{job="printer",instance="printer"}', values: "0x120"}
      - {series: 'rusty_kv_member{instance="pi1"}', values: "1x120"}
      - {series: 'rusty_kv_has_leader{instance="pi1"}', values: "1x120"}
      - {series: 'rusty_kv_leader_changes_total{instance="pi1"}', values: "0x60 1x59"}
      - {series: 'rusty_kv_peer_silent_seconds{instance="pi1",peer="2",name="pi2"}', values: "0x120"}
      - {series: 'rusty_kv_peer_lag_entries{instance="pi1",peer="2",name="pi2"}', values: "0+7x120"}
      - {series: 'rusty_kv_peer_suspect{instance="pi1",peer="2",name="pi2"}', values: "0x120"}
      - {series: 'rusty_kv_states_differ{instance="pi1"}', values: "0x120"}
      - {series: 'rusty_kv_disk_free_bytes{instance="pi1"}', values: "20000000000x120"}
      - {series: 'rusty_kv_disk_low_mark_bytes{instance="pi1"}', values: "1600000000x120"}
      - {series: 'rusty_kv_log_sync_duration_seconds_bucket{instance="pi1",le="0.05"}', values: "0+100x120"}
      - {series: 'rusty_kv_log_sync_duration_seconds_bucket{instance="pi1",le="+Inf"}', values: "0+100x120"}
      # Fetched within minutes.
      - {series: 'rusty_kv_blobs_missing{instance="pi1"}', values: "0x20 5x10 0x89"}
      - {series: 'rusty_kv_blobs_lost{instance="pi1"}', values: "0x120"}
      # One of them may be chance.
      - {series: 'rusty_kv_blobs_damaged_total{instance="pi1"}', values: "0x60 1x59"}
      - {series: 'rusty_kv_certificate_left_seconds{instance="pi1"}', values: "20000000x120"}
      - {series: 'rusty_kv_backup_age_seconds{instance="pi1"}', values: "80000+60x120"}
    promql_expr_test:
      - {expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2h]))', eval_time: 2h, exp_samples: []}

  # Everything that can go wrong does: each alert comes, and two of them in full, with the next step in them.
  - interval: 1m
    input_series:
      - {series: 'up{job="rusty-kv",instance="pi5"}', values: "0x60"}
      - {series: 'rusty_kv_has_leader{instance="pi1"}', values: "0x60"}
      - {series: 'rusty_kv_member{instance="pi4"}', values: "0x60"}
      - {series: 'rusty_kv_leader_changes_total{instance="pi1"}', values: "0+1x60"}
      - {series: 'rusty_kv_peer_silent_seconds{instance="pi1",peer="2",name="pi2"}', values: "0+60x60"}
      - {series: 'rusty_kv_peer_lag_entries{instance="pi1",peer="2",name="pi2"}', values: "5000x60"}
      - {series: 'rusty_kv_peer_silent_seconds{instance="pi1",peer="3",name="pi3"}', values: "0x60"}
      - {series: 'rusty_kv_peer_lag_entries{instance="pi1",peer="3",name="pi3"}', values: "5000x60"}
      - {series: 'rusty_kv_peer_suspect{instance="pi1",peer="3",name="pi3"}', values: "1x60"}
      - {series: 'rusty_kv_states_differ{instance="pi1"}', values: "1x60"}
      - {series: 'rusty_kv_disk_free_bytes{instance="pi1"}', values: "1000000000x60"}
      - {series: 'rusty_kv_disk_low_mark_bytes{instance="pi1"}', values: "1600000000x60"}
      - {series: 'rusty_kv_log_sync_duration_seconds_bucket{instance="pi1",le="1"}', values: "0+10x60"}
      - {series: 'rusty_kv_log_sync_duration_seconds_bucket{instance="pi1",le="5"}', values: "0+100x60"}
      - {series: 'rusty_kv_log_sync_duration_seconds_bucket{instance="pi1",le="+Inf"}', values: "0+100x60"}
      - {series: 'rusty_kv_blobs_missing{instance="pi1"}', values: "5x60"}
      - {series: 'rusty_kv_blobs_lost{instance="pi1"}', values: "2x60"}
      - {series: 'rusty_kv_blobs_damaged_total{instance="pi1"}', values: "2x60"}
      - {series: 'rusty_kv_certificate_left_seconds{instance="pi1"}', values: "864000x70"}
      - {series: 'rusty_kv_backup_age_seconds{instance="pi1"}', values: "345600x70"}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="RustyKvScrapeFails"}', value: 1}
          - {labels: '{alertname="RustyKvNoLeader"}', value: 1}
          - {labels: '{alertname="RustyKvMemberSilent"}', value: 1}
          - {labels: '{alertname="RustyKvMemberBehind"}', value: 1}
          - {labels: '{alertname="RustyKvMemberSuspect"}', value: 1}
          - {labels: '{alertname="RustyKvStatesDiffer"}', value: 1}
          - {labels: '{alertname="RustyKvOutside"}', value: 1}
          - {labels: '{alertname="RustyKvDiskLow"}', value: 1}
          - {labels: '{alertname="RustyKvDiskFull"}', value: 1}
          - {labels: '{alertname="RustyKvSyncSlow"}', value: 1}
          - {labels: '{alertname="RustyKvLeaderUnstable"}', value: 1}
          - {labels: '{alertname="RustyKvBlobsMissing"}', value: 1}
          - {labels: '{alertname="RustyKvBlobsLost"}', value: 1}
          - {labels: '{alertname="RustyKvCardWearsOut"}', value: 1}
          - {labels: '{alertname="RustyKvCertificateEnds"}', value: 1}
          - {labels: '{alertname="RustyKvBackupOld"}', value: 1}
    alert_rule_test:
      - alertname: RustyKvMemberSilent
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, peer: "2", name: pi2}
            exp_annotations:
              summary: "pi2 has not been heard for 10m 0s: the cluster can lose fewer boards"
              description: >-
                Check its power and its network, then `systemctl status rusty-kv` on it. If the board is gone for good, replace it:
                `rusty-kv member replace 2 NEW`.
      # The one that is silent has an alert of its own.
      - alertname: RustyKvMemberBehind
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, peer: "3", name: pi3}
            exp_annotations:
              summary: "pi3 lacks 5000 entries and does not catch up"
              description: >-
                Its disk or its network is too slow, or its disk is full. `journalctl -xu rusty-kv` on it says more; `rusty-kv status` shows the free space of all.

  # The nightly backups fail from the second night on, and work again after four days. pi2 was off meanwhile, and still knows
  # an older one.
  - interval: 1m
    input_series:
      - {series: 'rusty_kv_backup_age_seconds{instance="pi1"}', values: "0+60x5759 0+60x120"}
      - {series: 'rusty_kv_backup_age_seconds{instance="pi2"}', values: "_x5700 600000+60x180"}
    alert_rule_test:
      # The third night may still be at work.
      - {alertname: RustyKvBackupOld, eval_time: 3d30m, exp_alerts: []}
      - alertname: RustyKvBackupOld
        eval_time: 3d1h1m
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "The last complete backup is 3d 1h 1m 0s old"
              description: >-
                `systemctl list-units 'rusty-kv-backup@*'` on the board with the disk shows what became of the nightly ones; `rusty-kv backup DIR` makes
                one now.
      - {alertname: RustyKvBackupOld, eval_time: 4d5m, exp_alerts: []}

  # A cluster that never had a backup may have copies elsewhere.
  - interval: 1m
    input_series:
      - {series: 'rusty_kv_has_leader{instance="pi1"}', values: "1x120"}
    promql_expr_test:
      - {expr: 'count by (alertname) (count_over_time(ALERTS[2h]))', eval_time: 2h, exp_samples: []}
