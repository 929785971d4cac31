//! Resolves the topic names and ids in requests to partitions.
//!
//! The local image may be stale, so a partition is reported as unknown only after passing the read gate of
//! the metadata group.

use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::types::{PartitionIndex, PartitionKey};

use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::metadata::topics::find_topic;
use crate::state::metadata::MetadataState;

/// A partition that was found in the metadata.
#[derive(Debug, Clone)]
pub(crate) struct ResolvedPartition {
    pub(crate) key: PartitionKey,
    pub(crate) topic: Arc<Topic>,
}

/// Looks up a partition in `image`, without passing the read gate.
pub(crate) fn find_partition(
    image: &MetaImage,
    topic: &TopicNameOrId,
    partition: i32,
) -> Option<ResolvedPartition> {
    let topic = find_topic(image, topic)?;
    let index = usize::try_from(partition).ok()?;
    topic.partitions.get(index)?;
    Some(ResolvedPartition {
        key: PartitionKey::new(topic.id, PartitionIndex(partition)),
        topic: Arc::clone(topic),
    })
}

/// Why a partition was not found.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartitionLookupError {
    /// The partition does not exist. The error code depends on whether the request used a topic name or a
    /// topic id.
    Unknown(ErrorCode),
    /// The partition is not in the local image, and the read gate could not be passed to confirm that it does
    /// not exist.
    Unconfirmed,
}

/// Resolves the partitions that a request refers to.
pub(crate) struct TopicLookup {
    metadata: Arc<MetadataState>,
    controller: Rc<ControllerClient>,
}

impl TopicLookup {
    pub(crate) fn new(metadata: Arc<MetadataState>, controller: Rc<ControllerClient>) -> TopicLookup {
        TopicLookup { metadata, controller }
    }

    /// Looks up each partition and calls `on_found` with its position in `requested`. Returns one result per
    /// partition.
    ///
    /// Partitions in the current image are passed to `on_found` in order, before the first `await`. The
    /// others are looked up again after the metadata read gate. An unknown topic therefore neither delays the
    /// start of the other partitions of the request nor makes them fail.
    pub(crate) async fn resolve_partitions<T>(
        &self,
        deadline_ms: u64,
        requested: &[(TopicNameOrId, i32)],
        mut on_found: impl FnMut(usize, &Arc<MetaImage>, ResolvedPartition) -> T,
    ) -> Vec<Result<T, PartitionLookupError>> {
        let image = self.metadata.image();
        let mut missing = Vec::new();
        let mut results = Vec::with_capacity(requested.len());
        for (position, (topic, partition)) in requested.iter().enumerate() {
            results.push(match find_partition(&image, topic, *partition) {
                Some(resolved) => Ok(on_found(position, &image, resolved)),
                None => {
                    missing.push(position);
                    Err(PartitionLookupError::Unconfirmed)
                }
            });
        }
        // The future is boxed because this path is rare, and it would otherwise enlarge the future of every
        // request.
        if missing.is_empty() || Box::pin(self.controller.pass_metadata_gate(deadline_ms)).await.is_err() {
            return results;
        }
        let image = self.metadata.image();
        for position in missing {
            let (Some((topic, partition)), Some(result)) =
                (requested.get(position), results.get_mut(position))
            else {
                continue;
            };
            *result = match find_partition(&image, topic, *partition) {
                Some(resolved) => Ok(on_found(position, &image, resolved)),
                None => Err(PartitionLookupError::Unknown(topic.unknown_topic_error())),
            };
        }
        results
    }
}
