//! AlterReplicaLogDirs (key 34), versions 1-2.
//!
//! A node has exactly one log directory. Moving a replica to that directory succeeds and changes nothing. Any
//! other directory gets LOG_DIR_NOT_FOUND, and a replica that this node does not host gets
//! REPLICA_NOT_AVAILABLE.
//!
//! Version 2 is flexible.
//!
//! Tests: tests/administration/log_dirs.rs.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use chronik_wire::types::NodeId;

use super::{Context, HandlerResult};
use crate::api::metadata_view::MetadataView;

pub(crate) async fn handle(
    context: Context,
    request: AlterReplicaLogDirsRequest,
) -> HandlerResult<AlterReplicaLogDirsResponse> {
    let metadata = MetadataView::for_request(&context).await;
    let config = &context.broker.node.config;
    let local_node: NodeId = config.node;
    let directory = config.log_dir();
    let mut results: Vec<AlterReplicaLogDirTopicResult> = Vec::new();
    for requested_dir in request.dirs {
        for topic in requested_dir.topics {
            let known = metadata.image.topic(&topic.name);
            let outcome = |index: &i32| {
                let assignment = known.and_then(|known| known.partitions.get(usize::try_from(*index).ok()?));
                let error_code =
                    if !assignment.is_some_and(|assigned| assigned.replicas.contains(&local_node)) {
                        ErrorCode::REPLICA_NOT_AVAILABLE
                    } else if requested_dir.path == directory {
                        ErrorCode::NONE
                    } else {
                        ErrorCode::LOG_DIR_NOT_FOUND
                    };
                AlterReplicaLogDirPartitionResult { partition_index: *index, error_code }
            };
            let partitions = topic.partitions.iter().map(outcome).collect();
            results.push(AlterReplicaLogDirTopicResult { topic_name: topic.name, partitions });
        }
    }
    Ok(Some(AlterReplicaLogDirsResponse { throttle_time_ms: 0, results }))
}
