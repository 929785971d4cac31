//! Buffers the peer messages that arrive for a frozen node.
//!
//! After the thaw, the node processes the backlog gradually, interleaved with new client requests. This
//! imitates a suspended process that resumes with full socket buffers and waiting clients.

use std::collections::{BTreeMap, VecDeque};

use chronik_broker::PeerMessage;
use chronik_wire::types::NodeId;

use crate::limits;

/// A bounded buffer of messages for one node, in FIFO order per sender.
#[derive(Default)]
pub(crate) struct Backlog {
    by_sender: BTreeMap<NodeId, VecDeque<PeerMessage>>,
    length: usize,
}

impl Backlog {
    /// Queues a message. If the backlog is full, drops the oldest message of the same sender. Returns false
    /// if a message was dropped.
    pub(crate) fn push(&mut self, from: NodeId, message: PeerMessage) -> bool {
        let full = self.length >= limits::BACKLOG_MESSAGES_MAX;
        let queue = self.by_sender.entry(from).or_default();
        if full {
            // If this sender has no older message, drop the new one.
            if queue.pop_front().is_none() {
                return false;
            }
            self.length -= 1;
        }
        queue.push_back(message);
        self.length += 1;
        !full
    }

    /// Queues a message and returns the oldest one of its sender. The backlog thus shrinks with every round, even if
    /// peers send more than one message per round.
    pub(crate) fn exchange(&mut self, from: NodeId, message: PeerMessage) -> PeerMessage {
        let Some(queue) = self.by_sender.get_mut(&from) else { return message };
        let Some(oldest) = queue.pop_front() else { return message };
        queue.push_back(message);
        oldest
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Removes and returns the oldest message of each sender.
    pub(crate) fn pop_oldest_per_sender(&mut self) -> Vec<(NodeId, PeerMessage)> {
        let mut round = Vec::with_capacity(self.by_sender.len());
        self.by_sender.retain(|from, queue| {
            round.extend(queue.pop_front().map(|message| (*from, message)));
            !queue.is_empty()
        });
        self.length -= round.len();
        round
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_broker::NodeMessage;

    fn numbered_message(number: u64) -> PeerMessage {
        PeerMessage::Node(NodeMessage::AwaitTopicsReply { call_id: number })
    }

    #[test]
    fn new_messages_keep_their_order_and_do_not_lengthen_the_backlog() {
        let mut backlog = Backlog::default();
        backlog.push(NodeId(1), numbered_message(0));
        for number in 0..3 {
            let oldest = backlog.exchange(NodeId(1), numbered_message(number + 1));
            assert!(
                matches!(oldest, PeerMessage::Node(NodeMessage::AwaitTopicsReply { call_id }) if call_id == number)
            );
        }
        backlog.pop_oldest_per_sender();
        assert!(backlog.is_empty());
    }

    #[test]
    fn each_round_takes_one_message_per_sender() {
        let mut backlog = Backlog::default();
        for number in 0..3 {
            assert!(backlog.push(NodeId(1), numbered_message(number)));
        }
        assert!(backlog.push(NodeId(2), numbered_message(9)));
        let sizes: Vec<usize> = std::iter::from_fn(|| {
            let round = backlog.pop_oldest_per_sender();
            (!round.is_empty()).then_some(round.len())
        })
        .collect();
        assert_eq!(sizes, [2, 1, 1]);
        assert!(backlog.is_empty());
    }

    #[test]
    fn full_backlog_drops_the_oldest_message() {
        let mut backlog = Backlog::default();
        for number in 0..limits::BACKLOG_MESSAGES_MAX as u64 {
            assert!(backlog.push(NodeId(1), numbered_message(number)));
        }
        assert!(!backlog.push(NodeId(1), numbered_message(u64::MAX)));
        assert_eq!(backlog.length, limits::BACKLOG_MESSAGES_MAX);
        let first = backlog.pop_oldest_per_sender().pop().unwrap().1;
        assert!(matches!(first, PeerMessage::Node(NodeMessage::AwaitTopicsReply { call_id: 1 })));
    }
}
