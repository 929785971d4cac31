//! The requests and responses of the share coordinator. Each request concerns one share-partition.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::delivery::StateBatch;

/// Identifies a share-partition: a share group and a topic partition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ShareKey {
    pub group: Arc<str>,
    pub topic: TopicId,
    pub partition: PartitionIndex,
}

impl ShareKey {
    /// Returns the coordinator key, `group:topic-id:partition`, with the topic ID in Kafka's Base64 form.
    pub fn to_coordinator_key(&self) -> String {
        format!("{}:{}:{}", self.group, self.topic.to_base64(), self.partition)
    }

    /// Parses a coordinator key. The group ID may contain colons.
    pub fn from_coordinator_key(name: &str) -> Option<ShareKey> {
        let (rest, partition) = name.rsplit_once(':')?;
        let (group, topic) = rest.rsplit_once(':')?;
        let partition = PartitionIndex(partition.parse().ok().filter(|partition| *partition >= 0)?);
        let topic = TopicId::from_base64(topic)?;
        (!group.is_empty()).then(|| ShareKey { group: Arc::from(group), topic, partition })
    }
}

/// A request to the share coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareRequest {
    pub key: ShareKey,
    pub call: ShareCall,
}

/// An operation on the state of one share-partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareCall {
    /// Initializes or resets the state. A reset discards all state batches.
    Initialize {
        /// The epoch of the new state, or -1 to keep the current one.
        state_epoch: i32,
        /// The start offset. -1 lets the partition leader choose it, and leaves an existing state unchanged.
        start: Offset,
    },
    /// Reads the state for a new partition leader.
    Read {
        /// The reader's leader epoch. Leaders with a lower epoch are fenced from now on; -1 fences none.
        leader_epoch: LeaderEpoch,
    },
    /// Persists a partition leader's changes.
    Write {
        /// The state epoch that the leader read.
        state_epoch: i32,
        /// The writer's leader epoch.
        leader_epoch: LeaderEpoch,
        /// The new start offset, or -1 if it is unchanged.
        start: Offset,
        /// The changed delivery states at or after `start`.
        batches: Vec<StateBatch>,
    },
    /// Reads a summary of the group's progress.
    Summarize,
    /// Deletes the state.
    Delete,
}

/// The persisted state from which a partition leader restores a share-partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SharePartitionState {
    /// The state epoch, which the leader must send with its writes.
    pub state_epoch: i32,
    /// The first record that is not complete, or -1 if the start offset has not been chosen yet.
    pub start: Offset,
    /// The delivery states at or after `start`.
    pub batches: Vec<StateBatch>,
}

/// A share group's progress in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareSummary {
    /// The state epoch, or 0 if there is no state.
    pub state_epoch: i32,
    /// The highest leader epoch that has read the state.
    pub leader_epoch: LeaderEpoch,
    /// The first record that is not complete, or -1 if there is no state or the start offset has not been
    /// chosen yet.
    pub start: Offset,
    /// The number of complete records at or after `start`, or -1 if there is no start offset.
    pub complete_count: i32,
}

/// The result of a successful [`ShareCall`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShareResponse {
    /// The result of `Initialize`, `Write` and `Delete`.
    Done,
    /// The result of `Read`.
    State(SharePartitionState),
    /// The result of `Summarize`.
    Summary(ShareSummary),
}

/// The result of a [`ShareCall`], or a Kafka error code.
pub type ShareReply = Result<ShareResponse, ErrorCode>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_name_round_trips_and_invalid_names_are_rejected() {
        for group in ["readers", "a:b:c"] {
            let key =
                ShareKey { group: Arc::from(group), topic: TopicId(7 << 70), partition: PartitionIndex(3) };
            assert_eq!(ShareKey::from_coordinator_key(&key.to_coordinator_key()), Some(key));
        }
        for invalid in
            ["", "readers", "readers:x:1", ":AAAAAAAAAAAAAAAAAAAAAQ:1", "r:AAAAAAAAAAAAAAAAAAAAAQ:-1"]
        {
            assert_eq!(ShareKey::from_coordinator_key(invalid), None, "{invalid}");
        }
    }
}
