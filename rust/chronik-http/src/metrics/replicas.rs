//! Gauges for a node's replicas, leaderships, disk and background tasks. The controller also reports
//! cluster-wide totals.

use std::cmp::Reverse;

use chronik_broker::BackgroundTaskKind;
use chronik_broker::inspection::{Inventory, ReplicaSummary};
use chronik_metadata::Topic;

use super::exposition::{Exposition, Metric};
use crate::context::RequestContext;
use crate::leaders::effective_controller;
use crate::node::run_on_shard;
use crate::{limits, partitions};

const CONTROLLER: Metric = (
    "kafka_controller_kafkacontroller_activecontrollercount",
    "1 if this node is the controller, otherwise 0.",
);
const BROKERS: Metric =
    ("kafka_controller_kafkacontroller_activebrokercount", "Live nodes. Reported by the controller.");
const DOWN: Metric = (
    "kafka_controller_kafkacontroller_fencedbrokercount",
    "Registered nodes that are down. Reported by the controller.",
);
const TOPICS: Metric = (
    "kafka_controller_kafkacontroller_globaltopiccount",
    "Topics in the cluster. Reported by the controller.",
);
const PARTITIONS: Metric = (
    "kafka_controller_kafkacontroller_globalpartitioncount",
    "Partitions in the cluster. Reported by the controller.",
);
const OFFLINE: Metric = (
    "kafka_controller_kafkacontroller_offlinepartitionscount",
    "Partitions without a leader. Reported by the controller.",
);
const IMBALANCE: Metric = (
    "kafka_controller_kafkacontroller_preferredreplicaimbalancecount",
    "Partitions whose leader is not their preferred replica. Reported by the controller.",
);
const LEADERS: Metric = ("kafka_server_replicamanager_leadercount", "Partitions that this node leads.");
const UNDER_REPLICATED: Metric = (
    "kafka_server_replicamanager_underreplicatedpartitions",
    "Partitions that this node leads and whose ISR is smaller than their replication factor.",
);
const AT_MIN_ISR: Metric = (
    "kafka_server_replicamanager_atminisrpartitioncount",
    "Partitions that this node leads and whose ISR is just large enough for acks=all.",
);
const UNDER_MIN_ISR: Metric = (
    "kafka_server_replicamanager_underminisrpartitioncount",
    "Partitions that this node leads and whose ISR is too small for acks=all.",
);
const REASSIGNING: Metric = (
    "kafka_server_replicamanager_reassigningpartitions",
    "Partitions that this node leads and that are being reassigned.",
);
const TWO_REPLICAS: Metric = (
    "chronik_topics_with_two_replicas",
    "Topics in the cluster that have a partition with replication factor 2, which tolerates no failure.",
);
const REPLICAS: Metric = ("kafka_server_replicamanager_partitioncount", "Replicas on this node.");
const STOPPED: Metric = (
    "kafka_server_replicamanager_offlinereplicacount",
    "Replicas on this node that are offline after a failure.",
);
const AWAKE: Metric = ("chronik_raft_groups_awake", "Replicas whose Raft group is not hibernating.");
const LOG_BYTES: Metric =
    ("chronik_log_bytes", "Total size of the topic logs on this node, with their snapshots.");
const COMPACTION_BACKLOG: Metric =
    ("chronik_compaction_backlog_bytes", "Bytes that the due compactions on this node have yet to process.");
const PRODUCER_IDS: Metric = ("chronik_producer_ids", "Producer ids, summed over the replicas on this node.");
const DISK_BYTES: Metric = ("chronik_disk_size_bytes", "Size of the volume that holds the data directory.");
const DISK_FREE: Metric =
    ("chronik_disk_free_bytes", "Free space on the volume that holds the data directory.");
const DISK_FULL: Metric =
    ("chronik_disk_full", "1 if this node avoids leadership because its disk is full, otherwise 0.");
const SIZE: Metric = ("kafka_log_log_size", "Size of a replica's log in bytes.");
const START: Metric = ("kafka_log_log_logstartoffset", "Log start offset of a replica.");
const END: Metric = ("kafka_log_log_logendoffset", "Log end offset of a replica.");
const HIGH_WATERMARK: Metric =
    ("kafka_topic_partition_current_offset", "High watermark of a partition. Reported by its leader.");
const OPEN_TRANSACTIONS: Metric =
    ("chronik_open_transactions", "Open transactions, summed over the partitions that this node leads.");
const PARTITION_TRANSACTIONS: Metric =
    ("chronik_partition_open_transactions", "Open transactions in a partition. Reported by its leader.");
const STABLE_OFFSET: Metric =
    ("chronik_partition_last_stable_offset", "Last stable offset of a partition. Reported by its leader.");
const STABLE_OFFSET_LAG: Metric = (
    "kafka_cluster_partition_laststableoffsetlag",
    "High watermark minus last stable offset of a partition. Reported by its leader.",
);
const BACKGROUND_TASKS: Metric = (
    "chronik_work_in_progress",
    "Running background tasks by kind: opening, moving, catching_up or compacting.",
);
const BACKGROUND_TASKS_DONE: Metric =
    ("chronik_work_done_ratio", "Completed fraction of the running background tasks; 1 if there are none.");

pub(super) async fn write(out: &mut Exposition, context: &RequestContext<'_>) {
    write_leadership_metrics(out, context);
    let tasks = match run_on_shard(context.node, async |broker| {
        (broker.inventory().await, broker.background_task_progress().await)
    })
    .await
    {
        Some((inventory, tasks)) => {
            write_inventory_metrics(out, context, &inventory);
            write_min_isr_metrics(out, context, &inventory.replicas);
            tasks
        }
        None => context.state().background_tasks.progress(context.node_id(), &context.image),
    };
    for kind in BackgroundTaskKind::ALL {
        let (count, done, total) = kind.summarize(&tasks);
        out.add_with_labels(BACKGROUND_TASKS, &[("kind", kind.name())], &count);
        out.add_with_labels(
            BACKGROUND_TASKS_DONE,
            &[("kind", kind.name())],
            &if total > 0 { done as f64 / total as f64 } else { 1.0 },
        );
    }
}

fn write_leadership_metrics(out: &mut Exposition, context: &RequestContext<'_>) {
    let all: Vec<_> =
        context.image.topics().flat_map(|topic| partitions::statuses_for_topic(context, topic)).collect();
    let led = || all.iter().filter(|partition| partition.leader == Some(context.node_id()));
    out.add(LEADERS, led().count());
    out.add(UNDER_REPLICATED, led().filter(|partition| partition.is_under_replicated()).count());
    out.add(REASSIGNING, led().filter(|partition| partition.assignment.is_reassigning()).count());
    let has_two_replicas =
        |topic: &Topic| topic.partitions.iter().any(|partition| partition.replication_factor() == 2);
    out.add(TWO_REPLICAS, context.image.topics().filter(|topic| has_two_replicas(topic)).count());
    let is_controller = effective_controller(context.state()) == Some(context.node_id());
    out.add(CONTROLLER, u8::from(is_controller));
    if is_controller {
        let (live, registered) = (context.live_nodes(), &context.image.brokers);
        let down = registered.keys().filter(|node| !live.contains(node)).count();
        out.add(BROKERS, registered.len() - down);
        out.add(DOWN, down);
        out.add(TOPICS, context.image.topic_count());
        out.add(PARTITIONS, all.len());
        out.add(OFFLINE, all.iter().filter(|partition| partition.leader.is_none()).count());
        out.add(IMBALANCE, all.iter().filter(|partition| partition.has_non_preferred_leader()).count());
    }
}

fn write_min_isr_metrics(out: &mut Exposition, context: &RequestContext<'_>, replicas: &[ReplicaSummary]) {
    let (mut at_minimum, mut under_minimum) = (0, 0);
    for replica in replicas {
        let isr_size = replica.isr_size(context.state());
        at_minimum += usize::from(isr_size == Some(replica.min_isr));
        under_minimum += usize::from(isr_size.is_some_and(|size| size < replica.min_isr));
    }
    out.add(AT_MIN_ISR, at_minimum);
    out.add(UNDER_MIN_ISR, under_minimum);
}

fn write_inventory_metrics(out: &mut Exposition, context: &RequestContext<'_>, inventory: &Inventory) {
    let Inventory { replicas, volume, .. } = inventory;
    out.add(REPLICAS, replicas.len());
    out.add(STOPPED, replicas.iter().filter(|replica| replica.is_stopped).count());
    out.add(AWAKE, replicas.iter().filter(|replica| !replica.is_hibernating).count());
    out.add(LOG_BYTES, replicas.iter().map(|replica| replica.bytes + replica.snapshot_bytes).sum::<u64>());
    out.add(COMPACTION_BACKLOG, replicas.iter().map(|replica| replica.compaction_backlog_bytes).sum::<u64>());
    out.add(PRODUCER_IDS, replicas.iter().map(|replica| replica.producers).sum::<usize>());
    let led = replicas.iter().filter(|replica| replica.is_leader);
    out.add(OPEN_TRANSACTIONS, led.map(|replica| replica.open_transactions).sum::<usize>());
    if let Some((bytes, free_bytes)) = *volume {
        out.add(DISK_BYTES, bytes);
        out.add(DISK_FREE, free_bytes);
        out.add(DISK_FULL, u8::from(inventory.is_disk_full));
    }
    let named = replicas
        .iter()
        .filter_map(|replica| Some((&*context.image.topic_by_id(replica.key.topic)?.name, replica)));
    let mut named: Vec<_> = named.filter(|(topic, _)| context.visibility.may_describe_topic(topic)).collect();
    // The partitions in which a transaction holds back the most records come first, because an alert depends on them.
    // Otherwise the same partitions are left out of each scrape, and internal topics before user topics.
    named.sort_unstable_by_key(|(topic, replica)| {
        let held_back = (replica.is_leader && replica.open_transactions > 0)
            .then(|| replica.high_watermark.0 - replica.last_stable_offset.0);
        (Reverse(held_back), topic.starts_with("__"), *topic, replica.key.partition)
    });
    out.add_omitted_count("partitions", named.len().saturating_sub(limits::PARTITION_SERIES_MAX));
    for (topic, replica) in named.into_iter().take(limits::PARTITION_SERIES_MAX) {
        let labels = [("topic", topic), ("partition", &replica.key.partition.to_string())];
        out.add_with_labels(SIZE, &labels, &replica.bytes);
        out.add_with_labels(START, &labels, &replica.log_start.0);
        out.add_with_labels(END, &labels, &replica.log_end.0);
        if replica.is_leader {
            out.add_with_labels(HIGH_WATERMARK, &labels, &replica.high_watermark.0);
            out.add_with_labels(PARTITION_TRANSACTIONS, &labels, &replica.open_transactions);
            out.add_with_labels(STABLE_OFFSET, &labels, &replica.last_stable_offset.0);
            let lag = replica.high_watermark.0 - replica.last_stable_offset.0;
            out.add_with_labels(STABLE_OFFSET_LAG, &labels, &lag);
        }
    }
}
