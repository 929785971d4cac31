//! Holds the messages that wait on links with an injected bandwidth limit.
//!
//! A limited link has the same queue as a TCP connection, and carries one message at a time for as long as its size
//! requires. Urgent messages, such as heartbeats, are not limited: between servers they overtake the records and need
//! almost no bandwidth.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use chronik_broker::PeerMessage;
use chronik_wire::types::NodeId;
use parking_lot::Mutex;

use super::SendMode;
use super::queue::SendQueue;

/// How far a link may catch up on time in which its shard did not run, in microseconds. Timers have a resolution of a
/// millisecond, which would otherwise limit a link to 1,000 messages per second.
const CATCH_UP_US: u64 = 5_000;

/// The bandwidth of one direction of a link. Its clones, one per shard, share that bandwidth.
#[derive(Clone, Debug)]
pub struct Bandwidth {
    bytes_per_second: NonZeroU64,
    /// The time until which the link is reserved, in monotonic microseconds.
    reserved_until_us: Arc<Mutex<u64>>,
}

impl Bandwidth {
    pub fn new(bytes_per_second: NonZeroU64) -> Bandwidth {
        Bandwidth { bytes_per_second, reserved_until_us: Arc::default() }
    }

    /// Reserves the link for a message that could have started at `ready_us`, and returns when it has been carried.
    fn reserve(&self, bytes: usize, ready_us: u64) -> u64 {
        let mut until_us = self.reserved_until_us.lock();
        *until_us =
            ready_us.max(*until_us) + (bytes as u64 * 1_000_000).div_ceil(self.bytes_per_second.get());
        *until_us
    }
}

#[derive(Default)]
struct LimitedLink {
    /// `None` once the limit has been removed. The link then exists until its queue is empty.
    bandwidth: Option<Bandwidth>,
    queue: SendQueue,
    /// The message that is being carried, and when it will have been.
    carried: Option<(PeerMessage, u64)>,
}

impl LimitedLink {
    fn start_next(&mut self, ready_us: u64) {
        self.carried = self.queue.pop_data().map(|(message, bytes)| {
            (message, self.bandwidth.as_ref().map_or(0, |bandwidth| bandwidth.reserve(bytes, ready_us)))
        });
    }
}

/// The limited links of one shard, by sender and receiver.
#[derive(Default)]
pub struct LimitedLinks(BTreeMap<(NodeId, NodeId), LimitedLink>);

impl LimitedLinks {
    /// Sets or removes the limit from `from` to `to`. The message that is being carried arrives immediately.
    pub fn set(&mut self, from: NodeId, to: NodeId, bandwidth: Option<Bandwidth>) {
        let link = self.0.entry((from, to)).or_default();
        link.bandwidth = bandwidth;
        link.carried.iter_mut().for_each(|(_, done_us)| *done_us = 0);
        self.forget_unlimited();
    }

    /// Removes all limits.
    pub fn clear(&mut self) {
        for (from, to) in self.0.keys().copied().collect::<Vec<_>>() {
            self.set(from, to, None);
        }
    }

    pub fn has_limits(&self) -> bool {
        self.0.values().any(|link| link.bandwidth.is_some())
    }

    /// Whether a message must wait on its link.
    pub fn applies_to(&self, from: NodeId, to: NodeId, message: &PeerMessage) -> bool {
        !self.0.is_empty() && self.0.contains_key(&(from, to)) && !message.is_urgent()
    }

    /// Queues a message to which a limit applies. Drops it and returns false if the queue is full.
    pub fn push(&mut self, from: NodeId, to: NodeId, message: PeerMessage, now_us: u64) -> bool {
        let link = self.0.entry((from, to)).or_default();
        let is_queued = link.queue.push(message, SendMode::Immediate);
        if link.carried.is_none() {
            link.start_next(now_us);
        }
        is_queued
    }

    /// Returns when the next message will have been carried, in monotonic milliseconds.
    pub fn next_due_ms(&self) -> Option<u64> {
        self.0.values().filter_map(|link| Some(link.carried.as_ref()?.1.div_ceil(1_000))).min()
    }

    /// Removes a message that has been carried, and returns it with its sender and receiver.
    pub fn pop_due(&mut self, now_us: u64) -> Option<(NodeId, NodeId, PeerMessage)> {
        let due = self.0.iter_mut().find_map(|((from, to), link)| {
            let (message, _) = link.carried.take_if(|(_, done_us)| *done_us <= now_us)?;
            link.start_next(now_us.saturating_sub(CATCH_UP_US));
            Some((*from, *to, message))
        })?;
        self.forget_unlimited();
        Some(due)
    }

    /// Returns the nodes for which `from` has a long queue.
    pub fn congested_peers(&self, from: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        self.0
            .iter()
            .filter(move |(ends, link)| ends.0 == from && link.queue.is_congested())
            .map(|(ends, _)| ends.1)
    }

    /// Discards the messages from and to a node that has stopped, as its closed connections would.
    pub fn discard_messages_of(&mut self, node: NodeId) {
        for (_, link) in self.0.iter_mut().filter(|((from, to), _)| [*from, *to].contains(&node)) {
            (link.queue, link.carried) = (SendQueue::default(), None);
        }
        self.forget_unlimited();
    }

    fn forget_unlimited(&mut self) {
        self.0.retain(|_, link| link.bandwidth.is_some() || link.carried.is_some());
    }
}

#[cfg(test)]
mod tests {
    use chronik_broker::NodeMessage;

    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    /// Returns a message of 1,000 bytes.
    fn message() -> PeerMessage {
        PeerMessage::Node(NodeMessage::ForwardRequest {
            call_id: 1,
            fence: None,
            order: None,
            client: None,
            frame: vec![0; 991].into(),
        })
    }

    #[test]
    fn shards_share_the_bandwidth_until_the_limit_is_removed() {
        let bandwidth = Bandwidth::new(NonZeroU64::new(10_000).unwrap());
        let [mut first, mut second] = [(); 2].map(|()| LimitedLinks::default());
        for links in [&mut first, &mut second] {
            links.set(A, B, Some(bandwidth.clone()));
            assert!(links.applies_to(A, B, &message()) && !links.applies_to(B, A, &message()));
            assert!(links.push(A, B, message(), 0) && links.push(A, B, message(), 0));
        }
        assert_eq!((first.next_due_ms(), second.next_due_ms()), (Some(100), Some(200)));
        assert!(first.pop_due(99_999).is_none() && first.pop_due(100_000).is_some());
        assert_eq!(first.next_due_ms(), Some(300));
        second.clear();
        assert_eq!(std::iter::from_fn(|| second.pop_due(0)).count(), 2);
        assert!(!second.applies_to(A, B, &message()));
    }
}
