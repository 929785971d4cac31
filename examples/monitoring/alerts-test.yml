# promtool test rules alerts-test.yml
# In each test, the cluster is healthy for 30 minutes before the problem begins.
rule_files: [alerts.yml]
tests:
  - name: ChronikNodeDown
    interval: 1m
    input_series:
      - series: up{job="chronik"}
        values: 1x29 0x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikNodeDown, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikNodeDown", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikNodesFenced
    interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_fencedbrokercount{job="chronik"}
        values: 0x29 1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikNodesFenced, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikNodesFenced", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikNodeNotReady
    interval: 1m
    input_series:
      - series: chronik_ready{job="chronik"}
        values: 1x29 0x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikNodeNotReady, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikNodeNotReady", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikNodeWithoutVote
    interval: 1m
    input_series:
      - series: chronik_node_has_vote{job="chronik"}
        values: 1x29 0x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikNodeWithoutVote, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikNodeWithoutVote", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikNoController
    interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_activecontrollercount{job="chronik"}
        values: 1x29 0x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikNoController, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikNoController", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikOfflinePartitions
    interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_offlinepartitionscount{job="chronik"}
        values: 0x29 2x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikOfflinePartitions, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikOfflinePartitions", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikUnderReplicatedPartitions
    interval: 1m
    input_series:
      - series: kafka_server_replicamanager_underreplicatedpartitions{job="chronik"}
        values: 0x29 2x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikUnderReplicatedPartitions, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikUnderReplicatedPartitions", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikPartitionsAtMinIsr
    interval: 1m
    input_series:
      - series: kafka_server_replicamanager_atminisrpartitioncount{job="chronik"}
        values: 1x29 5x40
      - series: kafka_server_replicamanager_underreplicatedpartitions{job="chronik"}
        values: 0x29 4x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikPartitionsAtMinIsr, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikPartitionsAtMinIsr", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikPartitionsUnderMinIsr
    interval: 1m
    input_series:
      - series: kafka_server_replicamanager_underminisrpartitioncount{job="chronik"}
        values: 0x29 1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikPartitionsUnderMinIsr, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikPartitionsUnderMinIsr", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikTopicsWithTwoReplicas
    interval: 1m
    input_series:
      # Every node reports the same number, which must result in one alert.
      - series: chronik_topics_with_two_replicas{job="chronik", node_id="1"}
        values: 0x29 2x40
      - series: chronik_topics_with_two_replicas{job="chronik", node_id="2"}
        values: 0x29 2x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikTopicsWithTwoReplicas, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikTopicsWithTwoReplicas", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikReplicasStopped
    interval: 1m
    input_series:
      - series: kafka_server_replicamanager_offlinereplicacount{job="chronik"}
        values: 0x29 2x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikReplicasStopped, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikReplicasStopped", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikReplicasDiverged
    interval: 1m
    input_series:
      - series: chronik_raft_log_conflicts_total{job="chronik"}
        values: 0x29 1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikReplicasDiverged, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikReplicasDiverged", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikDiskRolledBack
    interval: 1m
    input_series:
      - series: chronik_disk_rollback_recovering{job="chronik"}
        values: 0x29 1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikDiskRolledBack, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikDiskRolledBack", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikDiskAlmostFull
    interval: 1m
    input_series:
      - series: chronik_disk_free_bytes{job="chronik"}
        values: 11x29 9x40
      - series: chronik_disk_size_bytes{job="chronik"}
        values: 100x70
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikDiskAlmostFull, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikDiskAlmostFull", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikDiskFull
    interval: 1m
    input_series:
      - series: chronik_disk_full_refusals_total{job="chronik"}
        values: 5x29 5+1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikDiskFull, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikDiskFull", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikDiskFull
    interval: 1m
    input_series:
      - series: chronik_disk_full{job="chronik"}
        values: 0x29 1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikDiskFull, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikDiskFull", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikDiskStalled
    interval: 1m
    input_series:
      - series: chronik_disk_stalled{job="chronik"}
        values: 0x57 1 0x10
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikDiskStalled, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikDiskStalled", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikDiskFaults
    interval: 1m
    input_series:
      - series: chronik_disk_sync_failures_total{job="chronik"}
        values: 0x70
      - series: chronik_disk_damaged_reads_total{job="chronik"}
        values: 0x49 1x20
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikDiskFaults, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikDiskFaults", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikScrubFoundFaults
    interval: 1m
    input_series:
      - series: chronik_scrub_corrupt_files_total{job="chronik"}
        values: 0x29 1x40
      - series: chronik_scrub_errors_total{job="chronik"}
        values: 0x70
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikScrubFoundFaults, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikScrubFoundFaults", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikCorruptionNotRepaired
    interval: 1m
    input_series:
      - series: chronik_scrub_corrupt_replicas{job="chronik"}
        values: 0x29 1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikCorruptionNotRepaired, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikCorruptionNotRepaired", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikDataSetAside
    interval: 1m
    input_series:
      - series: chronik_set_aside_bytes{job="chronik", reason="diverged"}
        values: 0x29 4096x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikDataSetAside, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikDataSetAside", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikSettingsDisagree
    interval: 1m
    input_series:
      - series: chronik_setting_disagreements{job="chronik"}
        values: 0x29 1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikSettingsDisagree, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikSettingsDisagree", alertstate="firing"})
        eval_time: 65m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikCompactionBehind
    interval: 1m
    input_series:
      - series: chronik_compaction_backlog_bytes{job="chronik"}
        values: 1000x29 0 1000x70
    alert_rule_test:
      - { eval_time: 65m, alertname: ChronikCompactionBehind, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikCompactionBehind", alertstate="firing"})
        eval_time: 95m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikClockDeviates
    interval: 1m
    input_series:
      - series: chronik_clock_deviation_seconds{job="chronik"}
        values: 0x29 -90x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikClockDeviates, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikClockDeviates", alertstate="firing"})
        eval_time: 65m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikScrubOverdue
    interval: 1m
    input_series:
      - series: chronik_scrub_last_pass_timestamp_seconds{job="chronik"}
        values: -1207800x70 # 14 days before the problem begins
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikScrubOverdue, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikScrubOverdue", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikSlowDisk
    interval: 1m
    input_series:
      - series: chronik_disk_sync_seconds_bucket{job="chronik", le="0.1"}
        values: 0+9x29 270x40
      - series: chronik_disk_sync_seconds_bucket{job="chronik", le="1"}
        values: 0+9x70
      - series: chronik_disk_sync_seconds_bucket{job="chronik", le="+Inf"}
        values: 0+9x70
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikSlowDisk, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikSlowDisk", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikLimitReached
    interval: 1m
    input_series:
      - series: chronik_limit_reached_total{job="chronik", limit="dead_letters"}
        values: 0x9 1x19 2+1x40
      - series: chronik_limit_reached_total{job="chronik", limit="fetch_sessions"}
        values: 0+1x70
    alert_rule_test:
      - { eval_time: 20m, alertname: ChronikLimitReached, exp_alerts: [] }
      - { eval_time: 29m, alertname: ChronikLimitReached, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikLimitReached", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikStateAtLimit
    interval: 1m
    input_series:
      - series: chronik_state_limit_rejections_total{job="chronik"}
        values: 0x29 1+1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikStateAtLimit, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikStateAtLimit", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikSeriesLeftOut
    interval: 1m
    input_series:
      - series: chronik_series_left_out{job="chronik", of="groups"}
        values: 0x29 5x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikSeriesLeftOut, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikSeriesLeftOut", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikLeadersImbalanced
    interval: 1m
    input_series:
      - series: kafka_controller_kafkacontroller_preferredreplicaimbalancecount{job="chronik"}
        values: 2x29 20x40
      - series: kafka_controller_kafkacontroller_globalpartitioncount{job="chronik"}
        values: 30x70
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikLeadersImbalanced, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikLeadersImbalanced", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikLeadersKeepChanging
    interval: 1m
    input_series:
      - series: chronik_raft_leaderships_lost_total{job="chronik"}
        values: 0x24 50x4 50+1x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikLeadersKeepChanging, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikLeadersKeepChanging", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikReadGateTimeouts
    interval: 1m
    input_series:
      - series: chronik_read_gate_timeouts_total{job="chronik"}
        values: 0+1x29 30+50x40
      - series: chronik_read_gate_passes_total{job="chronik"}
        values: 0+1000x70
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikReadGateTimeouts, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikReadGateTimeouts", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikGroupFallsBehind
    interval: 1m
    input_series:
      - series: chronik_group_lag_records{job="chronik", consumergroup="billing"}
        values: 50000-1000x29 20000x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikGroupFallsBehind, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikGroupFallsBehind", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikTransactionBlocksConsumers
    interval: 1m
    input_series:
      - series: chronik_partition_open_transactions{job="chronik"}
        values: 1x70
      - series: chronik_partition_last_stable_offset{job="chronik"}
        values: 0+10x29 290x40
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikTransactionBlocksConsumers, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikTransactionBlocksConsumers", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikMemoryShort
    interval: 1m
    input_series:
      - { series: 'chronik_memory_used_bytes{job="chronik", use="responses"}', values: 10x29 80x40 }
      - { series: 'chronik_memory_share_bytes{job="chronik", use="responses"}', values: 100x70 }
      - { series: 'chronik_memory_used_bytes{job="chronik", use="caches"}', values: 100x70 }
      - { series: 'chronik_memory_share_bytes{job="chronik", use="caches"}', values: 100x70 }
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikMemoryShort, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikMemoryShort", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]

  - name: ChronikCertificateExpiresSoon
    interval: 1m
    input_series:
      # 14 days and 30 minutes after the start of the test.
      - series: chronik_certificate_expiry_timestamp_seconds{job="chronik", listener="CLIENTS", store="keystore"}
        values: 1211400x70
    alert_rule_test:
      - { eval_time: 29m, alertname: ChronikCertificateExpiresSoon, exp_alerts: [] }
    promql_expr_test:
      - expr: count(ALERTS{alertname="ChronikCertificateExpiresSoon", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{ labels: "{}", value: 1 }]
