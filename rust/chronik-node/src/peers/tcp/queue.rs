//! The messages that wait to be written to one peer, in two priority classes.
//!
//! Urgent messages, such as heartbeats and votes, overtake appends and snapshots. A heartbeat that waited
//! behind megabytes of records would let followers time out and start elections. The exception is a heartbeat
//! whose own Raft group has messages in the normal queue. Raft takes the heartbeat response to mean that all
//! earlier appends have arrived or were lost, and would send them again, so such a heartbeat queues behind
//! them.
//!
//! Consecutive queued appends of one group are merged into one, so the follower acknowledges them once.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use chronik_broker::PeerMessage;
use chronik_wire::types::PartitionKey;

use crate::limits;
use crate::network::connection::output::FrameWriter;
use crate::peers::SendMode;

/// An urgent and a normal queue, each in FIFO order.
#[derive(Default)]
pub(super) struct SendQueue {
    urgent: VecDeque<PeerMessage>,
    normal: VecDeque<QueuedMessage>,
    /// The total number of messages dequeued from `normal`. Subtracting it from an absolute position gives an
    /// index into `normal`.
    normal_dequeued: u64,
    normal_bytes: usize,
    /// The absolute position of each partition's last message in `normal`.
    last_of_partition: BTreeMap<PartitionKey, u64>,
    /// Whether a `SendMode::Immediate` message has been added to `normal` since it was last empty.
    has_immediate: bool,
}

struct QueuedMessage {
    message: PeerMessage,
    bytes: usize,
}

impl SendQueue {
    /// Queues a message. Drops it and returns false if its queue is full or it exceeds the frame limit.
    pub(super) fn push(&mut self, mut message: PeerMessage, send_mode: SendMode) -> bool {
        let partition = partition_of(&message);
        let last = partition.and_then(|key| self.last_of_partition.get(&key).copied());
        if message.is_urgent() && !(message.is_raft_heartbeat() && last.is_some()) {
            let full = self.urgent.len() >= limits::PEER_QUEUE_MESSAGES_MAX;
            if !full {
                self.urgent.push_back(message);
            }
            return !full;
        }
        let bytes = size_bytes(&message);
        let full = self.normal.len() >= limits::PEER_QUEUE_MESSAGES_MAX
            || (self.normal_bytes + bytes > limits::PEER_QUEUE_BYTES_MAX && !self.normal.is_empty());
        if bytes > limits::PEER_FRAME_BYTES_MAX {
            tracing::error!(
                ?partition,
                bytes,
                limit = limits::PEER_FRAME_BYTES_MAX,
                "dropping a message that exceeds the peer frame limit; send smaller requests"
            );
            return false;
        }
        if full {
            return false;
        }
        self.normal_bytes += bytes;
        self.has_immediate |= send_mode == SendMode::Immediate;
        if !last.is_some_and(|position| self.try_merge_into(position, &mut message, bytes)) {
            if let Some(key) = partition {
                self.last_of_partition.insert(key, self.normal_dequeued + self.normal.len() as u64);
            }
            self.normal.push_back(QueuedMessage { message, bytes });
        }
        true
    }

    fn try_merge_into(&mut self, position: u64, message: &mut PeerMessage, bytes: usize) -> bool {
        let queued = &mut self.normal[(position - self.normal_dequeued) as usize];
        let fits = queued.bytes + bytes <= limits::PEER_WRITE_BYTES || message.is_empty_append();
        let merged = match (&mut queued.message, message) {
            (PeerMessage::Replica(_, first), PeerMessage::Replica(_, next)) => {
                fits && first.try_merge_append(next)
            }
            _ => false,
        };
        if merged {
            queued.bytes += bytes;
        }
        merged
    }

    /// Returns the number of queued messages.
    pub(super) fn len(&self) -> usize {
        self.urgent.len() + self.normal.len()
    }

    /// Whether the write can be deferred: every queued message may linger, and together they are smaller than
    /// one write.
    pub(super) fn can_linger(&self) -> bool {
        self.urgent.is_empty() && !self.has_immediate && self.normal_bytes < limits::PEER_WRITE_BYTES
    }

    /// Moves messages to `output`, urgent ones first, until it holds enough for one write. An urgent message
    /// that arrives later waits for at most that amount plus the rest of the last message.
    pub(super) fn dequeue_into(&mut self, output: &mut FrameWriter) {
        while output.pending_bytes() < limits::PEER_WRITE_BYTES {
            let Some(message) = self.urgent.pop_front().or_else(|| self.pop_normal()) else { return };
            output.push(message.encode());
        }
    }

    fn pop_normal(&mut self) -> Option<PeerMessage> {
        let QueuedMessage { message, bytes } = self.normal.pop_front()?;
        if let Some(key) = partition_of(&message)
            && self.last_of_partition.get(&key) == Some(&self.normal_dequeued)
        {
            self.last_of_partition.remove(&key);
        }
        self.normal_dequeued += 1;
        self.normal_bytes -= bytes;
        self.has_immediate &= !self.normal.is_empty();
        Some(message)
    }
}

fn partition_of(message: &PeerMessage) -> Option<PartitionKey> {
    match message {
        PeerMessage::Replica(key, _) => Some(*key),
        PeerMessage::Node(_) => None,
    }
}

fn size_bytes(message: &PeerMessage) -> usize {
    match message {
        PeerMessage::Replica(_, message) => message.size_bytes(),
        PeerMessage::Node(_) => message.encode().iter().map(Bytes::len).sum(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use SendMode::{Immediate, Linger};
    use chronik_broker::NodeMessage;
    use chronik_log::{Index, Term};
    use chronik_replica::ReplicaMessage;
    use chronik_wire::types::{PartitionIndex, TopicId};

    fn key(partition: i32) -> PartitionKey {
        PartitionKey { topic: TopicId(7), partition: PartitionIndex(partition) }
    }

    /// Returns an append for `partition` with `entries` entries of `bytes` bytes each, following `index`.
    fn append_message(partition: i32, index: u64, entries: u64, bytes: usize) -> PeerMessage {
        let mut message = raft::eraftpb::Message { index, ..Default::default() };
        message.set_msg_type(raft::eraftpb::MessageType::MsgAppend);
        let entry = |index| raft::eraftpb::Entry { index, data: vec![7; bytes].into(), ..Default::default() };
        message.set_entries((index + 1..=index + entries).map(entry).collect());
        PeerMessage::Replica(key(partition), ReplicaMessage::Raft(message))
    }

    #[track_caller]
    fn assert_drains_to(queue: &mut SendQueue, expected: &[PeerMessage]) {
        let taken: Vec<_> =
            std::iter::from_fn(|| queue.pop_normal()).map(|message| message.encode()).collect();
        assert!(taken == expected.iter().map(PeerMessage::encode).collect::<Vec<_>>());
        assert!(queue.can_linger() && queue.normal_bytes == 0 && queue.last_of_partition.is_empty());
    }

    #[test]
    fn consecutive_queued_appends_of_a_group_are_merged() {
        let mut queue = SendQueue::default();
        for message in [
            append_message(0, 4, 0, 9),
            append_message(1, 4, 1, 9),
            append_message(0, 4, 2, 9),
            append_message(0, 6, 1, 9),
        ] {
            assert!(queue.push(message, Linger));
        }
        assert_drains_to(&mut queue, &[append_message(0, 4, 3, 9), append_message(1, 4, 1, 9)]);
        // Appends are not merged with one that was already sent, across an index gap or another message, or
        // beyond the size of a write.
        let hibernate = PeerMessage::Replica(
            key(0),
            ReplicaMessage::Hibernate { term: Term(1), index: Index(10), checksum: None },
        );
        let large = append_message(0, 11, 1, limits::PEER_WRITE_BYTES);
        let unmergeable = [
            append_message(0, 7, 1, 9),
            append_message(0, 9, 1, 9),
            hibernate,
            append_message(0, 10, 1, 9),
            large,
        ];
        unmergeable.iter().for_each(|message| assert!(queue.push(message.clone(), Immediate)));
        assert_drains_to(&mut queue, &unmergeable);
    }

    #[test]
    fn queue_lingers_until_a_message_is_immediate_or_fills_a_write() {
        let large = append_message(1, 0, 1, limits::PEER_WRITE_BYTES);
        for (message, send_mode) in
            [(append_message(0, 1, 1, 9), Immediate), (heartbeat(), Immediate), (large, Linger)]
        {
            let mut queue = SendQueue::default();
            assert!(queue.push(append_message(0, 0, 1, 9), Linger) && queue.can_linger());
            assert!(queue.push(message, send_mode) && !queue.can_linger());
        }
    }

    fn large_message() -> PeerMessage {
        PeerMessage::Node(NodeMessage::ForwardRequest {
            call_id: 1,
            client: None,
            frame: Bytes::from(vec![7; 200 << 10]),
        })
    }

    fn heartbeat() -> PeerMessage {
        PeerMessage::Node(NodeMessage::Heartbeat { incarnation: 1, leadership_version: 2, levels: None })
    }

    #[test]
    fn heartbeats_overtake_large_messages() {
        let mut queue = SendQueue::default();
        (0..9).for_each(|_| assert!(queue.push(large_message(), Immediate)));
        let mut output = FrameWriter::default();
        queue.dequeue_into(&mut output);
        let (pending, write_bytes) = (output.pending_bytes(), limits::PEER_WRITE_BYTES);
        assert!(pending >= write_bytes && pending < 2 * write_bytes, "{pending} bytes");
        assert!(queue.push(heartbeat(), Immediate));
        queue.dequeue_into(&mut FrameWriter::default());
        assert_eq!(
            (queue.urgent.len(), queue.normal.len()),
            (0, 5),
            "the heartbeat is part of the next write"
        );
    }

    #[test]
    fn heartbeat_is_accepted_when_the_normal_queue_is_full() {
        let mut queue = SendQueue::default();
        while queue.push(large_message(), Immediate) {}
        assert!(queue.normal_bytes <= limits::PEER_QUEUE_BYTES_MAX);
        assert!(queue.push(heartbeat(), Immediate));
    }

    #[test]
    fn heartbeat_does_not_overtake_messages_of_its_own_group() {
        let heartbeat = |partition| {
            let mut message = raft::eraftpb::Message::default();
            message.set_msg_type(raft::eraftpb::MessageType::MsgHeartbeat);
            PeerMessage::Replica(key(partition), ReplicaMessage::Raft(message))
        };
        let mut queue = SendQueue::default();
        let hibernate = ReplicaMessage::Hibernate { term: Term(1), index: Index(1), checksum: None };
        assert!(queue.push(PeerMessage::Replica(key(0), hibernate), Immediate));
        assert!(queue.push(heartbeat(0), Immediate) && queue.push(heartbeat(1), Immediate));
        assert_eq!((queue.urgent.len(), queue.normal.len()), (1, 2));
        queue.dequeue_into(&mut FrameWriter::default());
        assert!(queue.len() == 0 && queue.last_of_partition.is_empty() && queue.normal_bytes == 0);
    }
}
