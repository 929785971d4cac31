//! What a node remembers of the requests that other nodes have forwarded to it.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

use chronik_replica::{BatchOrder, BatchStatus};
use chronik_wire::types::NodeId;

use super::peer_calls::Departure;
use crate::limits;

/// The sender of a call, and its call id.
type CallKey = (NodeId, u64);

#[derive(Default)]
pub(super) struct ServedCalls {
    /// The last calls, each with the departure of its reply.
    recent: BTreeMap<CallKey, Option<Departure>>,
    arrival_order: VecDeque<CallKey>,
    /// The requests that are being served. Each ends by its deadline, and a sender awaits at most
    /// [`limits::PENDING_CALLS_MAX`] at a time.
    running: BTreeSet<CallKey>,
    /// The batches that no later one has followed yet, by id. When this has [`limits::FORWARDED_BATCHES_MAX`] of them, it
    /// replaces `older_batches`.
    batches: HashMap<u64, BatchStatus>,
    older_batches: HashMap<u64, BatchStatus>,
}

impl ServedCalls {
    /// Records a call. Returns false if it is a duplicate.
    pub(super) fn insert(&mut self, from: NodeId, call_id: u64) -> bool {
        if self.recent.contains_key(&(from, call_id)) || self.is_running((from, call_id)) {
            return false;
        }
        self.recent.insert((from, call_id), None);
        self.arrival_order.push_back((from, call_id));
        if self.arrival_order.len() > limits::FORWARDS_REMEMBERED_MAX
            && let Some(oldest) = self.arrival_order.pop_front()
        {
            self.recent.remove(&oldest);
        }
        true
    }

    pub(super) fn on_started(&mut self, call: CallKey) {
        self.running.insert(call);
    }

    pub(super) fn on_replied(&mut self, call: CallKey, reply: Departure) {
        self.running.remove(&call);
        if let Some(route) = self.recent.get_mut(&call) {
            *route = Some(reply);
        }
    }

    pub(super) fn is_running(&self, call: CallKey) -> bool {
        self.running.contains(&call)
    }

    pub(super) fn reply_to(&self, call: CallKey) -> Option<Departure> {
        *self.recent.get(&call)?
    }

    /// Records a batch, and links it to the one before it. That one counts as missing if it has not arrived here.
    pub(super) fn link_batch(&mut self, id: u64, previous: Option<u64>) -> BatchOrder {
        let find =
            |id| self.batches.remove(&id).or_else(|| self.older_batches.remove(&id)).unwrap_or_default();
        let order = BatchOrder { previous: previous.map(find), own: BatchStatus::default() };
        if self.batches.len() >= limits::FORWARDED_BATCHES_MAX {
            self.older_batches = std::mem::take(&mut self.batches);
        }
        self.batches.insert(id, order.own.clone());
        order
    }
}

#[cfg(test)]
mod tests {
    use chronik_replica::BatchState;

    use super::*;

    #[test]
    fn duplicates_are_detected_in_bounded_memory() {
        let mut served = ServedCalls::default();
        assert!(served.insert(NodeId(1), 7) && served.insert(NodeId(2), 7));
        assert!(!served.insert(NodeId(1), 7), "the same call id from the same node is a duplicate");
        for call_id in 0..2 * limits::FORWARDS_REMEMBERED_MAX as u64 {
            served.insert(NodeId(3), call_id);
        }
        assert_eq!(served.recent.len(), limits::FORWARDS_REMEMBERED_MAX);
    }

    #[test]
    fn a_forgotten_batch_counts_as_missing() {
        let (mut served, count) = (ServedCalls::default(), 3 * limits::FORWARDED_BATCHES_MAX as u64);
        (0..count).for_each(|id| served.link_batch(id, None).own.set(BatchState::Stored));
        assert_eq!(served.link_batch(count, Some(count - 1)).previous_state(), BatchState::Stored);
        assert_eq!(served.link_batch(count + 1, Some(0)).previous_state(), BatchState::Missing);
    }
}
