//! The messages that wait to be written to one peer.
//!
//! Urgent messages, such as heartbeats and votes, overtake appends and snapshots. A heartbeat that waited behind
//! megabytes of records would let followers time out and start elections.
//!
//! The other messages form one *flow* per Raft group, and one for the node. The flows take turns, a message at a time.
//! A *light* flow, which has few queued bytes, goes first, as in the FQ-CoDel scheduler (RFC 8290). It therefore waits
//! for one large message however many partitions are busy.
//!
//! Consecutive queued appends of one group are merged into one, so the follower acknowledges them once.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use chronik_broker::{BrokerConfig, NodeMessage, PeerMessage};
use chronik_replica::{Charge, MemoryUse};
use chronik_wire::types::{NodeId, PartitionKey};

use super::{Framing, SendMode};
use crate::frames::FrameWriter;
use crate::limits;

/// A partition, or `None` for the node.
type FlowKey = Option<PartitionKey>;

/// The urgent messages and the flows.
#[derive(Default)]
pub struct SendQueue {
    urgent: VecDeque<PeerMessage>,
    /// The flows that have messages. Each is listed once, in `light` or in `heavy`.
    flows: BTreeMap<FlowKey, Flow>,
    light: VecDeque<FlowKey>,
    heavy: VecDeque<FlowKey>,
    /// The bytes that light flows have sent since a heavy one had its turn.
    light_bytes_sent: usize,
    /// The number and the size of the messages in all flows.
    data_messages: usize,
    data_bytes: usize,
    /// The part of `data_bytes` that counts toward the memory of peer queues; see [`charged_size`].
    charged_bytes: usize,
    /// Whether a `SendMode::Immediate` message has been added to a flow since there was none.
    has_immediate: bool,
    /// The node whose memory the flows use. `None` on the simulated links of a test cluster.
    owner: Option<Owner>,
}

struct Owner {
    node: Arc<BrokerConfig>,
    charge: Charge,
    /// The destination of the messages.
    peer: NodeId,
}

/// The queued messages of one flow with their sizes, in FIFO order.
#[derive(Default)]
struct Flow {
    messages: VecDeque<(PeerMessage, usize)>,
    bytes: usize,
}

impl Flow {
    /// Adds a message, and returns false if it was merged into the previous one.
    fn push(&mut self, mut message: PeerMessage, bytes: usize) -> bool {
        self.bytes += bytes;
        if let Some((PeerMessage::Replica(_, last), last_bytes)) = self.messages.back_mut()
            && let PeerMessage::Replica(_, next) = &mut message
            && (*last_bytes + bytes <= limits::PEER_WRITE_BYTES || next.is_empty_append())
            && last.try_merge_append(next)
        {
            *last_bytes += bytes;
            return false;
        }
        // Most flows never have a second message, but the first `push_back` would allocate space for four.
        self.messages.reserve_exact(usize::from(self.messages.is_empty()));
        self.messages.push_back((message, bytes));
        true
    }

    fn is_light(&self) -> bool {
        self.bytes <= limits::LIGHT_FLOW_BYTES_MAX
    }
}

impl SendQueue {
    pub fn charged_to(node: &Arc<BrokerConfig>, peer: NodeId) -> SendQueue {
        let charge = node.memory.charge(MemoryUse::PeerQueues, 0);
        SendQueue { owner: Some(Owner { node: Arc::clone(node), charge, peer }), ..SendQueue::default() }
    }

    /// Drops all messages and returns their number.
    pub fn clear(&mut self) -> usize {
        self.set_charged_bytes(0);
        let empty = SendQueue { owner: self.owner.take(), ..SendQueue::default() };
        std::mem::replace(self, empty).len()
    }

    fn set_charged_bytes(&mut self, bytes: usize) {
        self.charged_bytes = bytes;
        self.owner.iter_mut().for_each(|owner| owner.charge.set_rounded(bytes / limits::PEER_QUEUE_SHARING));
    }

    /// Returns the bytes that all queues of the node together may still add.
    fn available_bytes(&self) -> usize {
        self.owner.as_ref().map_or(usize::MAX, |owner| {
            owner.node.memory.available(MemoryUse::PeerQueues) * limits::PEER_QUEUE_SHARING
        })
    }

    /// Queues a message. Drops it and returns false if its queue is full or it exceeds the frame limit.
    pub fn push(&mut self, message: PeerMessage, send_mode: SendMode) -> bool {
        if message.is_urgent() {
            let full = self.urgent.len() >= limits::PEER_QUEUE_MESSAGES_MAX;
            if !full {
                self.urgent.push_back(message);
            }
            return !full;
        }
        let (partition, bytes) = (partition_of(&message), size_bytes(&message));
        if bytes > limits::PEER_FRAME_BYTES_MAX {
            tracing::error!(
                ?partition,
                bytes,
                limit = limits::PEER_FRAME_BYTES_MAX,
                "dropping a message that exceeds the peer frame limit; send smaller requests"
            );
            return false;
        }
        if !self.has_space(&message, bytes) {
            if let Some(Owner { node, peer, .. }) = &self.owner {
                node.reached_limits.record(
                    "peer_queue",
                    format_args!(
                        "dropping a message for node {peer}, which has {} bytes queued; check that node and \
                         the network, or raise --memory-limit",
                        self.data_bytes
                    ),
                );
            }
            return false;
        }
        self.data_bytes += bytes;
        self.set_charged_bytes(self.charged_bytes + charged_size(&message, bytes));
        self.has_immediate |= send_mode == SendMode::Immediate;
        let flow = self.flows.entry(partition).or_default();
        let is_new = flow.messages.is_empty();
        self.data_messages += usize::from(flow.push(message, bytes));
        if is_new {
            if flow.is_light() { &mut self.light } else { &mut self.heavy }.push_back(partition);
        }
        true
    }

    /// Whether a message fits. A nearly empty queue admits any size. Light flows have space of their own, so that busy
    /// partitions cannot crowd them out.
    fn has_space(&self, message: &PeerMessage, bytes: usize) -> bool {
        let key = partition_of(message);
        let fits = |bytes_max| self.data_bytes + bytes <= bytes_max;
        let stays_light =
            || self.flows.get(&key).map_or(0, |flow| flow.bytes) + bytes <= limits::LIGHT_FLOW_BYTES_MAX;
        // A queue leaves as much memory as it holds, so a slow peer cannot take that of the others.
        let has_memory = || charged_size(message, bytes) == 0 || self.charged_bytes < self.available_bytes();
        self.data_messages < limits::PEER_QUEUE_MESSAGES_MAX
            && (!self.fills_a_write()
                || (fits(limits::PEER_QUEUE_BYTES_MAX) && has_memory())
                || (stays_light()
                    && self.available_bytes() > 0
                    && fits(limits::PEER_QUEUE_BYTES_MAX + limits::LIGHT_FLOWS_RESERVE_BYTES)))
    }

    /// Returns the number of queued messages.
    pub fn len(&self) -> usize {
        self.urgent.len() + self.data_messages
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Whether the queued messages fill at least one write.
    pub fn fills_a_write(&self) -> bool {
        self.data_bytes >= limits::PEER_WRITE_BYTES
    }

    /// Whether so much is queued that leaders should hold further appends back.
    pub fn is_congested(&self) -> bool {
        self.fills_a_write()
            && self.data_bytes >= limits::PEER_CONGESTED_BYTES.min(self.available_bytes() / 8)
    }

    /// Whether the write can be deferred: every queued message may linger, and together they are smaller than
    /// one write.
    pub fn can_linger(&self) -> bool {
        self.urgent.is_empty() && !self.has_immediate && !self.fills_a_write()
    }

    /// Moves messages to `output`, urgent ones first, until it holds enough for one write. An urgent message
    /// that arrives later waits for at most that amount plus the rest of the last message.
    pub fn dequeue_into(&mut self, output: &mut FrameWriter, framing: Framing) {
        while output.pending_bytes() < limits::PEER_WRITE_BYTES {
            let Some(message) = self.urgent.pop_front().or_else(|| Some(self.pop_data()?.0)) else { return };
            output.push(framing.encode(&message));
        }
    }

    /// Removes the next message of the flow whose turn it is, and returns it with its size.
    pub fn pop_data(&mut self) -> Option<(PeerMessage, usize)> {
        // Many light flows could fill the link by themselves, so they yield after each write.
        let is_light = !self.light.is_empty()
            && (self.light_bytes_sent < limits::PEER_WRITE_BYTES || self.heavy.is_empty());
        let key = if is_light { &mut self.light } else { &mut self.heavy }.pop_front()?;
        let Entry::Occupied(mut entry) = self.flows.entry(key) else { return None };
        let flow = entry.get_mut();
        let (message, bytes) = flow.messages.pop_front()?;
        flow.bytes -= bytes;
        if flow.messages.is_empty() {
            entry.remove();
        } else {
            if flow.is_light() { &mut self.light } else { &mut self.heavy }.push_back(key);
        }
        self.light_bytes_sent =
            if is_light && !self.heavy.is_empty() { self.light_bytes_sent + bytes } else { 0 };
        self.data_messages -= 1;
        self.data_bytes -= bytes;
        self.set_charged_bytes(self.charged_bytes - charged_size(&message, bytes));
        self.has_immediate &= !self.flows.is_empty();
        Some((message, bytes))
    }
}

fn partition_of(message: &PeerMessage) -> Option<PartitionKey> {
    match message {
        PeerMessage::Replica(key, _) => Some(*key),
        PeerMessage::Node(_) => None,
    }
}

/// Returns how many of a message's `bytes` the queue charges. The response to a forwarded request already counts
/// toward the memory of responses until it is written.
fn charged_size(message: &PeerMessage, bytes: usize) -> usize {
    if matches!(message, PeerMessage::Node(NodeMessage::ForwardReply { .. })) { 0 } else { bytes }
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
            std::iter::from_fn(|| queue.pop_data()).map(|(message, _)| message.encode()).collect();
        assert!(taken == expected.iter().map(PeerMessage::encode).collect::<Vec<_>>());
        assert!(queue.can_linger() && queue.data_bytes == 0 && queue.flows.is_empty());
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
            fence: None,
            order: None,
            client: None,
            frame: Bytes::from(vec![7; 200 << 10]),
        })
    }

    fn heartbeat() -> PeerMessage {
        PeerMessage::Node(chronik_broker::testing::heartbeat())
    }

    #[test]
    fn heartbeats_overtake_large_messages() {
        let mut queue = SendQueue::default();
        (0..9).for_each(|_| assert!(queue.push(large_message(), Immediate)));
        let mut output = FrameWriter::default();
        queue.dequeue_into(&mut output, Framing::Checked);
        let (pending, write_bytes) = (output.pending_bytes(), limits::PEER_WRITE_BYTES);
        assert!(pending >= write_bytes && pending < 2 * write_bytes, "{pending} bytes");
        assert!(queue.push(heartbeat(), Immediate));
        queue.dequeue_into(&mut FrameWriter::default(), Framing::Checked);
        assert_eq!(
            (queue.urgent.len(), queue.data_messages),
            (0, 5),
            "the heartbeat is part of the next write"
        );
    }

    #[test]
    fn full_queue_accepts_heartbeats_and_light_flows() {
        let mut queue = SendQueue::default();
        while queue.push(large_message(), Immediate) {}
        while queue.push(append_message(0, 0, 1, 1_000), Immediate) {}
        assert!(
            queue.is_congested()
                && queue.data_bytes <= limits::PEER_QUEUE_BYTES_MAX + limits::LIGHT_FLOW_BYTES_MAX
        );
        assert!(queue.push(heartbeat(), Immediate) && queue.push(append_message(1, 0, 1, 1_000), Immediate));
    }

    fn node_with_little_memory() -> Arc<BrokerConfig> {
        let (id, memory) = (NodeId(1), chronik_replica::MemoryBudget::new(256 << 20));
        Arc::new(BrokerConfig { memory, ..chronik_broker::testing::broker_config(id, &[id], 1, 1_000) })
    }

    #[test]
    fn responses_do_not_use_the_memory_of_peer_queues() {
        let node = node_with_little_memory();
        let mut queue = SendQueue::charged_to(&node, NodeId(2));
        let frame = Some(Bytes::from(vec![7; 10_000_000]));
        let response = PeerMessage::Node(NodeMessage::ForwardReply { call_id: 1, frame });
        while queue.push(response.clone(), Immediate) {}
        assert_eq!(queue.len(), limits::PEER_QUEUE_BYTES_MAX / 10_000_000);
        assert_eq!(node.memory.used(MemoryUse::PeerQueues), 0);
        assert!(queue.push(large_message(), Immediate));
        while queue.pop_data().is_some() {}
        assert_eq!((queue.data_bytes, queue.charged_bytes), (0, 0));
    }

    #[test]
    fn slow_peer_leaves_memory_for_other_queues() {
        let node = node_with_little_memory();
        let mut queues = [2, 3].map(|peer| SendQueue::charged_to(&node, NodeId(peer)));
        for queue in &mut queues {
            while queue.push(append_message(0, 0, 1, 200_000), Immediate) {}
            assert!(queue.is_congested() && queue.len() > 10 && queue.available_bytes() > 0);
        }
        assert!(queues.iter_mut().all(|queue| queue.clear() > 0));
        assert_eq!(node.memory.used(MemoryUse::PeerQueues), 0);
    }

    #[test]
    fn the_warning_about_a_full_queue_names_the_peer() {
        let node = node_with_little_memory();
        let mut queue = SendQueue::charged_to(&node, NodeId(7));
        // A single burst is not reported as a problem.
        for now_ms in [0, 5_000] {
            while queue.push(append_message(0, 0, 1, 200_000), Immediate) {}
            node.reached_limits.sample(now_ms);
        }
        let (limit, message) = node.reached_limits.lasting(5_000).remove(0);
        assert!(limit == "peer_queue" && message.starts_with("dropping a message for node 7,"), "{message}");
    }

    #[test]
    fn heartbeat_overtakes_the_appends_of_its_own_group() {
        let mut queue = SendQueue::default();
        let mut heartbeat = raft::eraftpb::Message::default();
        heartbeat.set_msg_type(raft::eraftpb::MessageType::MsgHeartbeat);
        assert!(queue.push(append_message(0, 0, 1, 9), Immediate));
        assert!(queue.push(PeerMessage::Replica(key(0), ReplicaMessage::Raft(heartbeat)), Immediate));
        assert_eq!((queue.urgent.len(), queue.data_messages), (1, 1));
    }

    fn pop_partitions(queue: &mut SendQueue, count: usize) -> Vec<i32> {
        (0..count).map(|_| partition_of(&queue.pop_data().unwrap().0).unwrap().partition.0).collect()
    }

    #[test]
    fn busy_groups_take_turns_and_a_light_one_goes_first() {
        let mut queue = SendQueue::default();
        for (partition, index) in [(0, 0), (0, 1), (0, 2), (1, 0), (1, 1), (2, 0)] {
            assert!(queue.push(append_message(partition, index, 1, 1 << 20), Immediate));
        }
        assert_eq!(pop_partitions(&mut queue, 1), [0]);
        assert!(queue.push(append_message(9, 0, 1, 100), Immediate));
        assert_eq!(pop_partitions(&mut queue, 6), [9, 1, 2, 0, 1, 0]);
    }

    #[test]
    fn light_groups_do_not_starve_a_busy_one() {
        let mut queue = SendQueue::default();
        assert!(queue.push(append_message(0, 0, 1, 1 << 20), Immediate));
        (1..100)
            .for_each(|partition| assert!(queue.push(append_message(partition, 0, 1, 32 << 10), Immediate)));
        assert!(pop_partitions(&mut queue, 10).contains(&0));
    }
}
