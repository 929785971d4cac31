//! This node's copy of one peer's statuses, and the requests that refresh it.

use std::collections::{BTreeMap, VecDeque};

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::PartitionKey;

use super::status::{ReplicaStatus, StatusResponse, StatusVersion, Ticket};
use crate::limits;

/// The statuses of one peer's replicas, as they were at one instant.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct PeerStatuses {
    statuses: BTreeMap<PartitionKey, ReplicaStatus>,
    version: StatusVersion,
    /// The ticket of the newest request that the peer has responded to. The copy is from a later instant.
    answered: Ticket,
    /// The newest ticket of a read that needs this peer.
    needed: Ticket,
    /// The tickets of the latest requests without a response, oldest first.
    in_flight: VecDeque<Ticket>,
    last_sent_ms: u64,
}

impl PeerStatuses {
    pub(super) fn get(&self, key: PartitionKey) -> Option<&ReplicaStatus> {
        self.statuses.get(&key)
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = PartitionKey> + '_ {
        self.statuses.keys().copied()
    }

    /// Whether the copy was taken after the reads with this ticket arrived.
    pub(super) fn is_fresh_for(&self, ticket: Ticket) -> bool {
        self.answered >= ticket
            || (is_injected(Mutant::StatusPredatesRead) && self.answered.0 + 1 >= ticket.0)
    }

    /// Records that a read with this ticket waits for the peer.
    pub(super) fn need(&mut self, ticket: Ticket) {
        self.needed = self.needed.max(ticket);
    }

    /// Starts a request with `ticket` if one is due, and returns the version to name in it.
    ///
    /// A read does not wait for the requests that were sent before it arrived, so that it takes one round trip
    /// however many other reads there are. A request is repeated after `retry_ms`, in case it was lost.
    pub(super) fn start_request(
        &mut self,
        ticket: Ticket,
        now_ms: u64,
        retry_ms: u64,
    ) -> Option<StatusVersion> {
        let is_full = self.in_flight.len() >= limits::STATUS_REQUESTS_IN_FLIGHT_MAX;
        let is_requested = self.in_flight.back().is_some_and(|newest| *newest >= self.needed);
        let is_overdue = now_ms >= self.last_sent_ms.saturating_add(retry_ms);
        if self.answered >= self.needed || ((is_requested || is_full) && !is_overdue) {
            return None;
        }
        if is_full {
            self.in_flight.pop_front();
        }
        self.in_flight.push_back(ticket);
        self.last_sent_ms = now_ms;
        Some(self.version)
    }

    /// Applies a response and returns the partitions whose status has changed. Returns `None`, and changes
    /// nothing, if the response is stale, belongs to no request, or has changes that do not continue this copy.
    pub(super) fn apply(&mut self, response: StatusResponse) -> Option<Vec<PartitionKey>> {
        let StatusResponse { ticket, version, since, changes, .. } = response;
        let is_same_incarnation = version.incarnation == self.version.incarnation
            || is_injected(Mutant::StatusVersionOutlivesRestart);
        let continues_copy = since == 0 || (is_same_incarnation && since <= self.version.number);
        // Repetitions push a request out of `in_flight` before a very distant peer can respond to it.
        let is_awaited =
            ticket > self.answered && self.in_flight.back().is_some_and(|newest| ticket <= *newest);
        if !is_awaited || !continues_copy || since > version.number {
            return None;
        }
        self.in_flight.retain(|sent| *sent > ticket);
        self.answered = ticket;
        if is_same_incarnation && version.number < self.version.number {
            // The requests arrived out of order, so the copy is even more recent than this response.
            return Some(Vec::new());
        }
        self.version = version;
        let mut unlisted = if since == 0 { std::mem::take(&mut self.statuses) } else { BTreeMap::new() };
        let mut changed = Vec::new();
        for (key, status) in changes {
            let previous = match &status {
                Some(status) => self.statuses.insert(key, status.clone()),
                None => self.statuses.remove(&key),
            };
            if previous.or_else(|| unlisted.remove(&key)) != status {
                changed.push(key);
            }
        }
        changed.extend(unlisted.into_keys());
        Some(changed)
    }
}
