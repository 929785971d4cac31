//! Warns when the memory limit is too small for a server's shards and replicas, or for the largest batch that its topics
//! allow. The server still opens all replicas, and rejects only the requests that do not fit.

use std::sync::Arc;
use std::time::Duration;

use chronik_broker::limits::BATCH_BYTES_MAX;
use chronik_broker::{BrokerConfig, NodeState};
use chronik_metadata::{MetaImage, Topic};
use chronik_replica::{MemoryBudget, MemoryUse};
use chronik_wire::limits::MAX_BATCH_BYTES;

use crate::limits;

/// Checks the limit at the start and whenever the metadata has changed.
pub(super) async fn run(node: Arc<NodeState>) {
    let config = &node.config;
    let limit_mib = config.memory.limit_bytes() >> 20;
    let mut reported_mib = [limit_mib; 2];
    loop {
        let image = node.image();
        let replicas = need_of_replicas(&image, config);
        let batches = need_of_batches(&image, config, replicas.0);
        for ((needed_bytes, cause), reported_mib) in [replicas, batches].into_iter().zip(&mut reported_mib) {
            let needed_mib = needed_bytes.div_ceil(1 << 20);
            if needed_mib > *reported_mib {
                *reported_mib = needed_mib;
                config.reached_limits.record(
                    "memory_limit",
                    format_args!(
                        "the memory limit of {limit_mib} MiB is too small for {cause}; set --memory-limit to at least \
                         {needed_mib}MiB"
                    ),
                );
            }
        }
        while node.image().offset == image.offset {
            tokio::time::sleep(Duration::from_millis(limits::MEMORY_CHECK_INTERVAL_MS)).await;
        }
    }
}

/// Returns the limit at which the fixed costs fit into the part that no use has a share of, and a description.
fn need_of_replicas(image: &MetaImage, config: &BrokerConfig) -> (usize, String) {
    let (shards, replicas) = (config.shards, image.partitions_on_node(config.node).count());
    let fixed =
        limits::SERVER_BASE_BYTES + shards * limits::SHARD_BASE_BYTES + replicas * limits::REPLICA_BASE_BYTES;
    let needed = fixed / (100 - MemoryUse::ALL.iter().map(|usage| usage.percent()).sum::<usize>()) * 100;
    (needed, format!("{replicas} replicas on {shards} shards, so the node may exceed it under load"))
}

/// Returns the limit that the largest `max.message.bytes` needs, and a description.
fn need_of_batches(image: &MetaImage, config: &BrokerConfig, fixed_need: usize) -> (usize, String) {
    let batch_bytes = |topic: &Topic| {
        let resolved =
            image.resolve_topic_config(topic, "max.message.bytes", config.node, &config.broker_config)?;
        resolved.value?.trim().parse::<usize>().ok()
    };
    let largest = image.topics().filter_map(|topic| Some((batch_bytes(topic)?, &*topic.name))).max();
    let (bytes, topic) = largest.unwrap_or_default();
    let limit_bytes = config.memory.limit_bytes();
    let (for_one, for_all_shards) = (
        MemoryBudget::limit_for_entry(bytes.min(BATCH_BYTES_MAX)),
        limits::SHARD_BATCHES_MAX * config.shards * bytes.min(BATCH_BYTES_MAX),
    );
    let effect = if for_one > limit_bytes {
        "rejects the largest batches"
    } else {
        "may exceed it with several such batches"
    };
    // The fixed costs include batches of the default size.
    let needed = if bytes > MAX_BATCH_BYTES { for_one.max(fixed_need + for_all_shards) } else { 0 };
    (needed, format!("max.message.bytes={bytes} of topic {topic}, so the node {effect}"))
}
