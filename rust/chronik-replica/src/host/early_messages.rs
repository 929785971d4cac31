//! Briefly buffers messages for groups that do not exist on this host yet.
//!
//! Nodes create the replicas of a new partition at slightly different times. Without this buffer, the
//! messages of the first election would be lost, and the group would have to wait for an election timeout.
//! Dropping a message is safe, because Raft retries.

use std::collections::BTreeMap;

use chronik_wire::types::{NodeId, PartitionKey};

use crate::counters::ReplicaCounters;
use crate::limits;
use crate::message::ReplicaMessage;

#[derive(Debug)]
struct EarlyMessage {
    from: NodeId,
    message: ReplicaMessage,
    bytes: usize,
    /// The time of the first tick after the message arrived. A host that was not getting ticks has a stale
    /// clock until then.
    kept_since_ms: Option<u64>,
}

/// The buffered messages of each group, in order of arrival.
#[derive(Debug, Default)]
pub(super) struct EarlyMessages {
    kept: BTreeMap<PartitionKey, Vec<EarlyMessage>>,
    count: usize,
    bytes: usize,
}

impl EarlyMessages {
    /// Buffers a message, or drops it if the buffer is full.
    pub(super) fn push(
        &mut self,
        key: PartitionKey,
        from: NodeId,
        message: ReplicaMessage,
        counters: &ReplicaCounters,
    ) {
        let bytes = message.size_bytes();
        if self.count >= limits::EARLY_MESSAGES_MAX || self.bytes + bytes > limits::EARLY_BYTES_MAX {
            return counters.early_messages_dropped.increment();
        }
        counters.early_messages_kept.increment();
        self.count += 1;
        self.bytes += bytes;
        self.kept.entry(key).or_default().push(EarlyMessage { from, message, bytes, kept_since_ms: None });
    }

    /// Removes and returns the messages of a group.
    pub(super) fn take(&mut self, key: PartitionKey) -> Vec<(NodeId, ReplicaMessage)> {
        let messages = self.kept.remove(&key).unwrap_or_default();
        self.count -= messages.len();
        self.bytes -= messages.iter().map(|early| early.bytes).sum::<usize>();
        messages.into_iter().map(|early| (early.from, early.message)).collect()
    }

    /// Drops the expired messages.
    pub(super) fn drop_expired(&mut self, now_ms: u64, counters: &ReplicaCounters) {
        let (mut count, mut bytes) = (self.count, self.bytes);
        self.kept.retain(|_, messages| {
            messages.retain_mut(|early| {
                let since_ms = *early.kept_since_ms.get_or_insert(now_ms);
                let is_fresh = now_ms.saturating_sub(since_ms) < limits::EARLY_AGE_MS_MAX;
                if !is_fresh {
                    count -= 1;
                    bytes -= early.bytes;
                    counters.early_messages_dropped.increment();
                }
                is_fresh
            });
            !messages.is_empty()
        });
        (self.count, self.bytes) = (count, bytes);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.kept.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_wire::types::{PartitionIndex, TopicId};

    fn key(partition: i32) -> PartitionKey {
        PartitionKey::new(TopicId(9), PartitionIndex(partition))
    }

    fn read_index_request(request_id: u64) -> ReplicaMessage {
        ReplicaMessage::ReadIndexRequest { request_id, wait_ms: 1 }
    }

    #[test]
    fn messages_are_buffered_in_order_and_expire_after_a_second() {
        let counters = ReplicaCounters::default();
        let mut early = EarlyMessages::default();
        early.push(key(1), NodeId(1), read_index_request(1), &counters);
        early.push(key(2), NodeId(1), read_index_request(2), &counters);
        early.push(key(1), NodeId(2), read_index_request(3), &counters);
        assert_eq!(
            early.take(key(1)),
            vec![(NodeId(1), read_index_request(1)), (NodeId(2), read_index_request(3))]
        );
        early.drop_expired(500, &counters);
        early.drop_expired(1_499, &counters);
        assert!(!early.is_empty());
        early.drop_expired(1_500, &counters);
        assert!(early.is_empty());
        assert_eq!((early.count, early.bytes), (0, 0));
    }

    #[test]
    fn the_buffer_is_bounded() {
        let counters = ReplicaCounters::default();
        let mut early = EarlyMessages::default();
        for id in 0..=limits::EARLY_MESSAGES_MAX as u64 {
            early.push(key(1), NodeId(1), read_index_request(id), &counters);
        }
        assert_eq!(early.take(key(1)).len(), limits::EARLY_MESSAGES_MAX);
        assert_eq!(counters.early_messages_dropped.get(), 1);
    }
}
