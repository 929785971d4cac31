//! DescribeLogDirs (key 35), versions 1-5.
//!
//! Describes this node's only log directory: its replicas, their sizes in bytes, and how far each log end is
//! behind the high watermark. As in Kafka, requested partitions that this node does not host are omitted. A
//! node that stores its records in memory reports -1 as the size of its volume.
//!
//! With `include_progress`, a chronik extension, the response also contains the high watermark and log start
//! offset of each replica, and the progress of background tasks. `include_diagnosis` adds the reports of
//! `health::diagnosis`.
//!
//! Versions:
//!
//! - 2: flexible.
//! - 3: top-level error code.
//! - 4: total and usable bytes of the volume.
//! - 5: cordoned directories.
//!
//! Tests: tests/administration/log_dirs.rs.

use std::collections::{BTreeMap, BTreeSet};

use chronik_security::Operation;
use chronik_wire::messages::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse, DescribeLogDirsResult,
    DescribeLogDirsTopic,
};

use super::{Context, HandlerResult};
use crate::api::health::diagnosis;
use crate::api::inspection::{
    Inventory, ReplicaSummary, collect_inventory, collect_task_and_follower_progress,
};

pub(crate) async fn handle(
    context: Context,
    request: DescribeLogDirsRequest,
) -> HandlerResult<DescribeLogDirsResponse> {
    let requested: Option<BTreeSet<(&str, i32)>> = request.topics.as_ref().map(|topics| {
        let pairs = topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|partition| (&*topic.topic, *partition)));
        pairs.collect()
    });
    let broker = &context.broker;
    let image = broker.node.image();
    let Inventory { replicas, volume, .. } = collect_inventory(&broker.hosts).await;
    let mut topics: BTreeMap<&str, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for replica in &replicas {
        let Some(topic) = image.topic_by_id(replica.key.topic) else { continue };
        if requested
            .as_ref()
            .is_none_or(|requested| requested.contains(&(&topic.name, replica.key.partition.0)))
        {
            topics.entry(&topic.name).or_default().push(describe_replica(replica, request.include_progress));
        }
    }
    let topic = |(name, mut partitions): (&str, Vec<DescribeLogDirsPartition>)| {
        partitions.sort_by_key(|partition| partition.partition_index);
        DescribeLogDirsTopic { name: name.to_owned(), partitions }
    };
    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let (total_bytes, usable_bytes) = volume.map_or((-1, -1), |(total, free)| (bytes(total), bytes(free)));
    let directory = DescribeLogDirsResult {
        total_bytes,
        usable_bytes,
        log_dir: context.broker.node.config.log_dir(),
        topics: topics.into_iter().map(topic).collect(),
        ..DescribeLogDirsResult::default()
    };
    let progress = if request.include_progress {
        collect_task_and_follower_progress(&broker.node, &broker.hosts).await
    } else {
        Vec::new()
    };
    let mut response = DescribeLogDirsResponse { results: vec![directory], progress, ..Default::default() };
    if request.include_diagnosis {
        response.diagnosed_by = broker.node.config.node.0;
        let may_see_settings = context.permissions.allows_on_cluster(Operation::DescribeConfigs);
        response.findings = diagnosis::findings(broker, may_see_settings);
        response.findings.extend(diagnosis::rejections(broker, &replicas));
        response.replica_reports = diagnosis::replica_reports(broker).await;
    }
    Ok(Some(response))
}

fn describe_replica(replica: &ReplicaSummary, with_offsets: bool) -> DescribeLogDirsPartition {
    DescribeLogDirsPartition {
        partition_index: replica.key.partition.0,
        partition_size: i64::try_from(replica.bytes).unwrap_or(i64::MAX),
        offset_lag: (replica.high_watermark.0 - replica.log_end.0).max(0),
        is_future_key: false,
        high_watermark: if with_offsets { replica.high_watermark.0 } else { -1 },
        log_start_offset: if with_offsets { replica.log_start.0 } else { -1 },
    }
}
