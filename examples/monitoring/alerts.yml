# Alert rules for Prometheus. Each cluster is one job, whose name begins with "chronik".
groups:
  - name: chronik
    rules:
      - alert: ChronikNodeDown
        expr: up{job=~"chronik.*"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          description: Check that the node runs and that Prometheus reaches its port.

      - alert: ChronikNodeNotReady
        expr: chronik_ready == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} is not ready."
          description: Its /readyz says why.

      - alert: ChronikNoController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"chronik.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no controller."
          description: Check that a majority of the nodes runs and that they reach each other.

      - alert: ChronikOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job=~"chronik.*"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader."
          description: Bring back a majority of their replicas.

      - alert: ChronikUnderReplicatedPartitions
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions{job=~"chronik.*"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions have a replica that is out of sync."
          description: Look for a node that is down, cut off or slow.

      - alert: ChronikReplicasStopped
        expr: kafka_server_replicamanager_offlinereplicacount{job=~"chronik.*"} > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} has stopped {{ $value }} replicas after a fault."
          description: Its log names the partitions and the cause.

      - alert: ChronikDiskAlmostFull
        expr: chronik_disk_free_bytes / chronik_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} has less than a tenth of its disk free."
          description: Add space, shorten retention or move replicas.

      - alert: ChronikDiskFull
        expr: increase(chronik_disk_full_refusals_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} refuses writes because its disk is full."
          description: Add space or delete topics.

      - alert: ChronikDiskFaults
        expr: increase(chronik_disk_sync_failures_total[15m]) + increase(chronik_disk_damaged_reads_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} failed to sync or met damaged data."
          description: Read its log and check the disk.

      - alert: ChronikSlowDisk
        expr: histogram_quantile(0.99, rate(chronik_disk_sync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} takes over half a second for its slowest syncs."
          description: Take other load off the disk, or use a faster one.

      - alert: ChronikLeadersKeepChanging
        expr: sum by (job) (rate(chronik_raft_leaderships_lost_total[5m])) > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "Partitions have kept losing their leaders for 20 minutes."
          description: Unless nodes are being restarted, check the network between them and their load.

      - alert: ChronikReadGateTimeouts
        expr: rate(chronik_read_gate_timeouts_total[5m]) > 0.01 * rate(chronik_read_gate_passes_total[5m])
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} cannot confirm over 1% of its reads in time."
          description: Check its connections to the other nodes.

      - alert: ChronikGroupFallsBehind
        expr: |
          max by (job, consumergroup) (chronik_group_lag_records) > 10000
          and max by (job, consumergroup) (deriv(chronik_group_lag_records[10m])) >= 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value }} records behind and does not catch up."
          description: Check that its consumers run and commit, or add some.
