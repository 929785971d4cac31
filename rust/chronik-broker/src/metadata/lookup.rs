//! From a name or an id in a request to a partition. "There is no such topic" is a claim about the metadata log and
//! passes its gate first.

use std::rc::Rc;
use std::sync::Arc;

use chronik_metadata::{MetaImage, Topic};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::types::{PartitionIndex, PartitionKey};

use super::state::MetadataState;
use crate::internal_rpc::controller::ControllerClient;
use crate::metadata::topics::find_topic;

/// A partition that exists.
#[derive(Debug, Clone)]
pub(crate) struct ResolvedPartition {
    /// Its key.
    pub(crate) key: PartitionKey,
    /// Its topic.
    pub(crate) topic: Arc<Topic>,
}

/// Looks a partition up in an image.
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
    /// It does not exist; the code says whether a name or an id is unknown.
    Unknown(ErrorCode),
    /// This node does not know it, and could not find out whether it exists.
    Unconfirmed,
}

/// Finds the partitions that requests name.
pub(crate) struct TopicLookup {
    metadata: Arc<MetadataState>,
    controller: Rc<ControllerClient>,
}

impl TopicLookup {
    pub(crate) fn new(metadata: Arc<MetadataState>, controller: Rc<ControllerClient>) -> TopicLookup {
        TopicLookup { metadata, controller }
    }

    /// Finds each partition and hands it to `on_found` with its place in `requested`. Those that are known already are
    /// handed over before the first suspension, in order; the others after the metadata gate, if they turn out to
    /// exist. So a name that nobody knows neither holds back nor spoils the partitions beside it.
    pub(crate) async fn find<T>(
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
        // Boxed, as it is rare and every request's future would have room for it.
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
