//! Holds the messages in flight on links with an injected delay. A message in flight is delivered even if its
//! link is cut in the meantime.

use std::collections::BTreeMap;

use chronik_broker::PeerMessage;
use chronik_wire::types::NodeId;

use crate::limits;

/// A message in flight on a delayed link.
pub(crate) struct DelayedMessage {
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    pub(crate) message: PeerMessage,
}

/// All delayed messages, ordered by arrival time. The messages of one link stay in the order in which they
/// were sent.
#[derive(Default)]
pub(crate) struct DelayQueue {
    by_arrival: BTreeMap<(u64, u64), DelayedMessage>,
    links: BTreeMap<(NodeId, NodeId), InFlightOnLink>,
    next_sequence: u64,
}

/// The number of messages in flight on one link, and the arrival time of the last one.
#[derive(Default)]
struct InFlightOnLink {
    count: usize,
    last_arrival: u64,
}

impl DelayQueue {
    /// Schedules a message to arrive after `delay_ms`, but not before earlier messages on its link. Drops the
    /// message and returns false if the queue is full.
    pub(crate) fn push(&mut self, now_ms: u64, delay_ms: u64, delayed_message: DelayedMessage) -> bool {
        if self.by_arrival.len() >= limits::DELAYED_MESSAGES_MAX {
            return false;
        }
        let link = (delayed_message.from, delayed_message.to);
        let in_flight = self.links.entry(link).or_default();
        let arrival = now_ms.saturating_add(delay_ms).max(in_flight.last_arrival);
        *in_flight = InFlightOnLink { count: in_flight.count + 1, last_arrival: arrival };
        self.by_arrival.insert((arrival, self.next_sequence), delayed_message);
        self.next_sequence += 1;
        true
    }

    /// Makes no message arrive later than `latest_ms` returns for its sender and receiver, so that a delay has no effect
    /// after it has ended. The order on each link stays the same.
    pub(crate) fn limit_arrivals(&mut self, latest_ms: impl Fn(NodeId, NodeId) -> u64) {
        let mut in_flight: Vec<_> = std::mem::take(&mut self.by_arrival).into_iter().collect();
        for ((arrival, _), delayed_message) in &mut in_flight {
            *arrival = latest_ms(delayed_message.from, delayed_message.to).min(*arrival);
        }
        self.by_arrival = in_flight.into_iter().collect();
        for ((from, to), link) in &mut self.links {
            link.last_arrival = latest_ms(*from, *to).min(link.last_arrival);
        }
    }

    /// Whether the link has messages in flight. Later messages must then queue behind them, even if the delay
    /// has been removed.
    pub(crate) fn has_in_flight(&self, from: NodeId, to: NodeId) -> bool {
        !self.links.is_empty() && self.links.contains_key(&(from, to))
    }

    /// Returns the arrival time of the next message, in monotonic milliseconds.
    pub(crate) fn next_arrival_ms(&self) -> Option<u64> {
        self.by_arrival.first_key_value().map(|((arrival, _), _)| *arrival)
    }

    /// Removes and returns the next message whose arrival time is at or before `now_ms`.
    pub(crate) fn pop_due(&mut self, now_ms: u64) -> Option<DelayedMessage> {
        let first = self.by_arrival.first_entry()?;
        if first.key().0 > now_ms {
            return None;
        }
        let delayed_message = first.remove();
        let link = (delayed_message.from, delayed_message.to);
        if let Some(in_flight) = self.links.get_mut(&link) {
            in_flight.count -= 1;
            if in_flight.count == 0 {
                self.links.remove(&link);
            }
        }
        Some(delayed_message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chronik_broker::NodeMessage;

    fn numbered_message(from: i32, to: i32, number: u64) -> DelayedMessage {
        let message = PeerMessage::Node(NodeMessage::AwaitTopicsReply { call_id: number });
        DelayedMessage { from: NodeId(from), to: NodeId(to), message }
    }

    fn message_number(delayed_message: &DelayedMessage) -> u64 {
        match &delayed_message.message {
            PeerMessage::Node(NodeMessage::AwaitTopicsReply { call_id }) => *call_id,
            _ => unreachable!("only replies are sent here"),
        }
    }

    #[test]
    fn link_preserves_order_when_its_delay_decreases() {
        let mut delayed = DelayQueue::default();
        delayed.push(0, 100, numbered_message(1, 2, 1));
        delayed.push(10, 5, numbered_message(1, 2, 2));
        delayed.push(10, 5, numbered_message(2, 1, 3));
        assert!(delayed.has_in_flight(NodeId(1), NodeId(2)));
        assert_eq!(delayed.next_arrival_ms(), Some(15));
        assert_eq!(delayed.pop_due(15).as_ref().map(message_number), Some(3));
        assert!(!delayed.has_in_flight(NodeId(2), NodeId(1)));
        assert!(delayed.pop_due(99).is_none());
        assert_eq!(delayed.pop_due(100).as_ref().map(message_number), Some(1));
        assert!(delayed.has_in_flight(NodeId(1), NodeId(2)));
        assert_eq!(delayed.pop_due(100).as_ref().map(message_number), Some(2));
        assert!(!delayed.has_in_flight(NodeId(1), NodeId(2)));
        assert_eq!(delayed.next_arrival_ms(), None);
    }
}
