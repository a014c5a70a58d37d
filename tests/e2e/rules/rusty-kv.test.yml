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
      - {series: 'rusty_kv_leader_changes_total{instance="pi1"}', values: "0x60 1x59"}
      # Fetched within minutes.
      - {series: 'rusty_kv_blobs_missing{instance="pi1"}', values: "0x20 5x10 0x89"}
      # A board restarts.
      - {series: 'rusty_kv_alert{instance="pi1",alert="board-down",subject="pi2",severity="warning"}', values: "_x60 1 stale"}
      - {series: 'rusty_kv_certificate_left_seconds{instance="pi1"}', values: "20000000x120"}
    promql_expr_test:
      - {expr: 'count by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2h]))', eval_time: 2h, exp_samples: []}

  # Everything that can go wrong does: each alert comes, and two of them in full, with the next step in them.
  - interval: 1m
    input_series:
      - {series: 'up{job="rusty-kv",instance="pi5"}', values: "0x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="no-quorum",subject="home",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="data-lost",subject="home",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="states-differ",subject="home",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="member-suspect",subject="pi2",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="disk-full",subject="pi2",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="data-in-memory",subject="pi2",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="cluster-split",subject="home",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="card-cloned",subject="pi2",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="snapshot-no-space",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="snapshot-too-slow",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="disk-crowded",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="history-shortened",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="board-down",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="disk-damaged",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="disk-nearly-full",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="disk-slow",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="under-voltage",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="camera-silent",subject="",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="retention-short",subject="cams",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="trash-purged",subject="cams",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="mirror-behind",subject="offsite",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="mirror-broken",subject="offsite",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="backup-old",subject="home",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="backup-damaged",subject="home",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="backup-protected",subject="backup-3",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="uploads-failing",subject="home",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="address-unheld",subject="home",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="member-behind",subject="pi3",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="certificate-invalid",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="certificate-expiring",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="settings-forgotten",subject="home",severity="critical"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="cannot-take-over",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="setting-unusable",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="address-contested",subject="home",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="name-unannounced",subject="home",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="camera-refused",subject="",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_alert{instance="pi1",alert="camera-clock-wrong",subject="",severity="warning"}', values: "1x60"}
      # Two boards report it, and it fires once.
      - {series: 'rusty_kv_alert{instance="pi3",alert="board-down",subject="pi2",severity="warning"}', values: "1x60"}
      - {series: 'rusty_kv_member{instance="pi4"}', values: "0x60"}
      - {series: 'rusty_kv_leader_changes_total{instance="pi1"}', values: "0+1x60"}
      - {series: 'rusty_kv_blobs_missing{instance="pi1"}', values: "5x60"}
      - {series: 'rusty_kv_certificate_left_seconds{instance="pi1"}', values: "864000x70"}
    promql_expr_test:
      - expr: 'count by (alertname) (ALERTS{alertstate="firing"})'
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="RustyKvScrapeFails"}', value: 1}
          - {labels: '{alertname="RustyKvNoLeader"}', value: 1}
          - {labels: '{alertname="RustyKvUploadsFailing"}', value: 1}
          - {labels: '{alertname="RustyKvAddressUnheld"}', value: 1}
          - {labels: '{alertname="RustyKvMemberSilent"}', value: 1}
          - {labels: '{alertname="RustyKvMemberBehind"}', value: 1}
          - {labels: '{alertname="RustyKvMemberSuspect"}', value: 1}
          - {labels: '{alertname="RustyKvStatesDiffer"}', value: 1}
          - {labels: '{alertname="RustyKvOutside"}', value: 1}
          - {labels: '{alertname="RustyKvDiskLow"}', value: 1}
          - {labels: '{alertname="RustyKvDiskFull"}', value: 1}
          - {labels: '{alertname="RustyKvDataInMemory"}', value: 1}
          - {labels: '{alertname="RustyKvClusterSplit"}', value: 1}
          - {labels: '{alertname="RustyKvCardCloned"}', value: 1}
          - {labels: '{alertname="RustyKvSnapshotNoSpace"}', value: 1}
          - {labels: '{alertname="RustyKvSnapshotTooSlow"}', value: 1}
          - {labels: '{alertname="RustyKvDiskCrowded"}', value: 1}
          - {labels: '{alertname="RustyKvHistoryShortened"}', value: 1}
          - {labels: '{alertname="RustyKvSyncSlow"}', value: 1}
          - {labels: '{alertname="RustyKvLeaderUnstable"}', value: 1}
          - {labels: '{alertname="RustyKvBlobsMissing"}', value: 1}
          - {labels: '{alertname="RustyKvBlobsLost"}', value: 1}
          - {labels: '{alertname="RustyKvCardWearsOut"}', value: 1}
          - {labels: '{alertname="RustyKvCertificateEnds"}', value: 1}
          - {labels: '{alertname="RustyKvBackupOld"}', value: 1}
          - {labels: '{alertname="RustyKvBackupDamaged"}', value: 1}
          - {labels: '{alertname="RustyKvBackupProtected"}', value: 1}
          - {labels: '{alertname="RustyKvUnderVoltage"}', value: 1}
          - {labels: '{alertname="RustyKvCameraSilent"}', value: 1}
          - {labels: '{alertname="RustyKvRetentionShort"}', value: 1}
          - {labels: '{alertname="RustyKvTrashPurged"}', value: 1}
          - {labels: '{alertname="RustyKvMirrorBehind"}', value: 1}
          - {labels: '{alertname="RustyKvMirrorBroken"}', value: 1}
          - {labels: '{alertname="RustyKvHttpsCertificateInvalid"}', value: 1}
          - {labels: '{alertname="RustyKvHttpsCertificateExpiring"}', value: 1}
          - {labels: '{alertname="RustyKvSettingsForgotten"}', value: 1}
          - {labels: '{alertname="RustyKvCannotTakeOver"}', value: 1}
          - {labels: '{alertname="RustyKvSettingUnusable"}', value: 1}
          - {labels: '{alertname="RustyKvAddressContested"}', value: 1}
          - {labels: '{alertname="RustyKvNameUnannounced"}', value: 1}
          - {labels: '{alertname="RustyKvCameraRefused"}', value: 1}
          - {labels: '{alertname="RustyKvCameraClockWrong"}', value: 1}
    alert_rule_test:
      - alertname: RustyKvMemberSilent
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, subject: pi2}
            exp_annotations:
              summary: "pi2 is down: the cluster can lose fewer boards"
              description: >-
                Check its power and its network, then run `sudo rusty-kv doctor` on it. If it is gone for good, `sudo rusty-kv alerts` shows the
                command that replaces it.
      - alertname: RustyKvMemberBehind
        eval_time: 1h
        exp_alerts:
          - exp_labels: {severity: warning, subject: pi3}
            exp_annotations:
              summary: "pi3 stays behind the other boards"
              description: >-
                `sudo rusty-kv doctor` on that board shows whether its disk is full or slow. If not, its network is probably too slow.
