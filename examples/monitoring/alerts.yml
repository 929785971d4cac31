# Alert rules for Prometheus. Each cluster is one job with a name that starts with "chronik".
groups:
  - name: chronik
    rules:
      - alert: ChronikNodeDown
        expr: up{job=~"chronik.*"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} is not responding to scrapes."
          description: Check that the node is running and that Prometheus can reach its port.

      - alert: ChronikNodesFenced
        # Unlike ChronikNodeDown, this also covers a node whose scrape target has disappeared.
        expr: max by (job) (kafka_controller_kafkacontroller_fencedbrokercount{job=~"chronik.*"}) > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes are registered, but the controller cannot reach them."
          description: Find them with chronik-server cluster describe. Start them, or remove them if they have failed permanently.

      - alert: ChronikNodeNotReady
        expr: chronik_ready == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} is not ready."
          description: The node's /readyz endpoint reports the reason.

      - alert: ChronikNodeWithoutVote
        expr: chronik_node_has_vote == 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} does not count toward any majority."
          description: Unless the node is being removed, its disk was replaced or restored. Stop no other node, and check its log.

      - alert: ChronikNoController
        expr: sum by (job) (kafka_controller_kafkacontroller_activecontrollercount{job=~"chronik.*"}) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster has no controller."
          description: Check that a majority of the nodes is running and that they can reach each other.

      - alert: ChronikOfflinePartitions
        expr: max by (job) (kafka_controller_kafkacontroller_offlinepartitionscount{job=~"chronik.*"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have no leader."
          description: Restore a majority of the replicas of these partitions.

      - alert: ChronikUnderReplicatedPartitions
        expr: sum by (job) (kafka_server_replicamanager_underreplicatedpartitions{job=~"chronik.*"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions are under-replicated."
          description: Look for a node that is down, unreachable or slow, or that was removed and not replaced.

      - alert: ChronikPartitionsAtMinIsr
        expr: |
          kafka_server_replicamanager_atminisrpartitioncount{job=~"chronik.*"} > 0
          and kafka_server_replicamanager_underreplicatedpartitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} leads {{ $value }} partitions that cannot tolerate another failure."
          description: Restore the missing replicas, and stop no other node until then.

      - alert: ChronikPartitionsUnderMinIsr
        expr: sum by (job) (kafka_server_replicamanager_underminisrpartitioncount{job=~"chronik.*"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} partitions have too few in-sync replicas for writes with acks=all."
          description: Look for nodes that are down, unreachable or slow.

      - alert: ChronikTopicsWithTwoReplicas
        expr: max by (job) (chronik_topics_with_two_replicas) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} topics have replication factor 2, and are offline whenever one of their nodes is down."
          description: >-
            The nodes' logs name the topics. Run chronik-server cluster rebalance --topic NAME --replication-factor 3 for
            each, and set chronik.replication.factor.round.up=true for new topics.

      - alert: ChronikReplicasStopped
        expr: kafka_server_replicamanager_offlinereplicacount{job=~"chronik.*"} > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} has stopped {{ $value }} replicas after a fault."
          description: The node's log names the partitions and the cause.

      - alert: ChronikReplicasDiverged
        expr: chronik_raft_log_conflicts_total > 0 or chronik_raft_replicas_diverged_total > 0
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} has found replicas whose committed logs differ."
          description: Acknowledged records may be lost. The node's log names the partitions. Fires until the node restarts.

      - alert: ChronikDiskRolledBack
        expr: chronik_disk_rollback_recovering == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} runs on an older copy of its disk and does not vote."
          description: It votes again when it has caught up, which requires all other nodes to run.

      - alert: ChronikDiskAlmostFull
        expr: chronik_disk_free_bytes / chronik_disk_size_bytes < 0.1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} has less than 10% free disk space."
          description: Add space, shorten retention or move replicas.

      - alert: ChronikDiskFull
        expr: chronik_disk_full == 1 or increase(chronik_disk_full_refusals_total[5m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} is rejecting writes because its disk is full."
          description: Add space or delete topics.

      - alert: ChronikDiskStalled
        # A stall can begin and end between two evaluations.
        expr: max_over_time(chronik_disk_stalled[5m]) == 1
        labels: { severity: critical }
        annotations:
          summary: "The disk of node {{ $labels.node_id }} has stalled."
          description: Check the volume and the kernel log. The node gives up its leaderships until the disk responds again.

      - alert: ChronikDiskFaults
        expr: increase(chronik_disk_sync_failures_total[15m]) + increase(chronik_disk_damaged_reads_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} had a failed sync or found corrupt data."
          description: Check the node's log and its disk.

      - alert: ChronikScrubFoundFaults
        expr: increase(chronik_scrub_corrupt_files_total[2h]) + increase(chronik_scrub_errors_total[2h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} has found corrupt or unreadable files while scrubbing."
          description: The node's log names the files. Check the disk, even if they were repaired.

      - alert: ChronikCorruptionNotRepaired
        expr: chronik_scrub_corrupt_replicas > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Node {{ $labels.node_id }} has {{ $value }} corrupt replicas that the cluster cannot replace."
          description: Follow the instructions in the node's log before you restart it.

      - alert: ChronikDataSetAside
        expr: chronik_set_aside_bytes > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} keeps {{ $value | humanize1024 }}B of set-aside data ({{ $labels.reason }})."
          description: List it with chronik-server set-aside. It may be the only copy of some records.

      - alert: ChronikSettingsDisagree
        expr: max by (job) (chronik_setting_disagreements) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "The nodes disagree on {{ $value }} cluster settings."
          description: Run chronik-server cluster describe, and restart the nodes with the same values.

      - alert: ChronikCompactionBehind
        expr: chronik_compaction_backlog_bytes > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has {{ $value | humanize1024 }}B left to compact."
          description: If its log says that compaction cannot proceed, free disk space. Otherwise add memory or shards.

      - alert: ChronikClockDeviates
        expr: abs(chronik_clock_deviation_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of node {{ $labels.node_id }} deviates by {{ $value | humanizeDuration }}."
          description: Synchronize it. Nothing expires unless a majority of the clocks agrees.

      - alert: ChronikScrubOverdue
        expr: time() - chronik_scrub_last_pass_timestamp_seconds > 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} has not completed a scrub for 14 days."
          description: Raise chronik.scrub.bytes.per.second, or lower chronik.scrub.interval.ms.

      - alert: ChronikSlowDisk
        expr: histogram_quantile(0.99, rate(chronik_disk_sync_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} has a p99 sync latency above 500 ms."
          description: Reduce other load on the disk, or use a faster disk.

      - alert: ChronikLimitReached
        # The omitted limits cost a well-behaved client nothing.
        expr: |
          increase(chronik_limit_reached_total{limit!~"fetch_session.*|log_lines|memory_limit|producer_evictions|quota_buckets|unread_responses"}[6m]) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} keeps rejecting or delaying work at the limit {{ $labels.limit }}."
          description: Run `chronik-server cluster describe`, which prints the cause and the remedy.

      - alert: ChronikStateAtLimit
        expr: |
          increase(chronik_state_limit_rejections_total[10m]) > 0
          or increase(chronik_raft_snapshots_too_large_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} has coordinator state or metadata at a size limit."
          description: The node's log names the limit. Delete unused groups, offsets or settings.

      - alert: ChronikSeriesLeftOut
        expr: chronik_series_left_out > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} omits the series of {{ $value }} {{ $labels.of }}, so no alert covers them."
          description: Delete unused groups and topics, or silence this alert for the kinds of series that you do not need.

      - alert: ChronikLeadersImbalanced
        expr: |
          max by (job) (kafka_controller_kafkacontroller_preferredreplicaimbalancecount{job=~"chronik.*"})
          > 0.1 * max by (job) (kafka_controller_kafkacontroller_globalpartitioncount)
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions are not led by their preferred replica."
          description: Check that all nodes are running and that auto.leader.rebalance.enable is true, or run a preferred election.

      - alert: ChronikLeadersKeepChanging
        expr: sum by (job) (rate(chronik_raft_leaderships_lost_total[5m])) > 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "Partition leaders have been changing continuously for 20 minutes."
          description: Unless nodes are being restarted, check their load and the network between them.

      - alert: ChronikReadGateTimeouts
        expr: rate(chronik_read_gate_timeouts_total[5m]) > 0.01 * rate(chronik_read_gate_passes_total[5m])
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} has read gate timeouts on more than 1% of its reads."
          description: Check the node's connections to the other nodes.

      - alert: ChronikGroupFallsBehind
        expr: |
          max by (job, consumergroup) (chronik_group_lag_records) > 10000
          and max by (job, consumergroup) (deriv(chronik_group_lag_records[10m])) >= 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Group {{ $labels.consumergroup }} is {{ $value }} records behind and is not catching up."
          description: Check that the group's consumers are running and committing offsets, or add consumers.

      - alert: ChronikTransactionBlocksConsumers
        expr: chronik_partition_open_transactions > 0 and changes(chronik_partition_last_stable_offset[5m]) == 0
        for: 20m
        labels: { severity: warning }
        annotations:
          summary: "An open transaction blocks read_committed consumers of {{ $labels.topic }}-{{ $labels.partition }}."
          description: Find its producer with kafka-transactions.sh describe-producers.

      - alert: ChronikMemoryShort
        expr: chronik_memory_used_bytes{use!~"caches|schemas|compaction"} / chronik_memory_share_bytes > 0.7
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node_id }} is running out of memory for {{ $labels.use }}."
          description: Check the node's log for the clients that cause it, or raise --memory-limit.

      - alert: ChronikCertificateExpiresSoon
        expr: chronik_certificate_expiry_timestamp_seconds - time() < 14 * 86400
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A certificate in the {{ $labels.store }} of listener {{ $labels.listener }} on node {{ $labels.node_id }} expires within 14 days."
          description: Replace the certificate, which the node's log names. The node reloads the file without a restart.
