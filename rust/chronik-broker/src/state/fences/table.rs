//! The three conditions of the rule in the parent module, as a pure state machine. Times are ticks of the node's
//! logical time.

use std::collections::HashMap;

use chronik_mutants::{Mutant, is_injected};
use chronik_replica::Term;
use chronik_wire::types::PartitionKey;

use super::owners::{ClientConnection, OwnerTable};
use super::subject::{Subjects, hash_of};
use crate::limits;

/// Why a request was rejected. It has changed nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LateRequest {
    /// The same request, or a later one of its sender, has been admitted.
    Overtaken,
    /// The sender may have given up. Otherwise it can send the request again with a newer time.
    Stale,
    /// The client may have continued on a newer connection, so this one must close.
    Superseded,
    /// The coordinator cannot tell whether the client has a newer connection. The client can send the request again.
    Unproven,
}

/// A fence as its receiver checks it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Fence {
    /// A hash of the sender's identity.
    pub(super) sender: u64,
    pub(super) sequence: u64,
    /// When the message arrived. It distinguishes a copy of the message from a further step of its handler.
    pub(super) arrived_at: u64,
    /// A time at which the sender was still waiting.
    pub(super) awaited_at: u64,
    /// `None` unless the sender is a client with a socket.
    pub(super) connection: Option<ClientConnection>,
}

impl Fence {
    pub(super) fn never_stale(self) -> Fence {
        Fence { awaited_at: u64::MAX, ..self }
    }
}

/// The last request that was admitted for a subject.
#[derive(Clone, Copy)]
struct LastRequest {
    fence: Fence,
    admitted_at: u64,
    /// When a request of another sender was last admitted for the subject.
    other_sender_at: u64,
}

#[derive(Default)]
pub(super) struct FenceTable {
    /// The term and the start of each of this node's leaderships.
    leaderships: HashMap<PartitionKey, (Term, u64)>,
    /// When `recent` has [`limits::FENCED_SUBJECTS_MAX`] subjects, it replaces `older`.
    recent: HashMap<u64, LastRequest>,
    older: HashMap<u64, LastRequest>,
    recent_since: u64,
    /// A subject that is in neither map may have changed up to this time.
    forgotten_until: u64,
    owners: OwnerTable,
}

impl FenceTable {
    /// Returns when this node's leadership of `log` in `term` began, which is `now` if it is new.
    pub(super) fn leader_since(&mut self, log: PartitionKey, term: Term, now: u64) -> u64 {
        let known = self.leaderships.entry(log).or_insert((term, now));
        if known.0 != term {
            *known = (term, now);
        }
        known.1
    }

    pub(super) fn end_leadership(&mut self, log: PartitionKey) {
        self.leaderships.remove(&log);
    }

    /// Checks a request to the log that this node leads in the given term, and records it if it passes. `has_history` is
    /// whether earlier leaders have written to the log.
    pub(super) fn admit(
        &mut self,
        (log, term): (PartitionKey, Term),
        has_history: bool,
        fence: Fence,
        subjects: &Subjects,
        now: u64,
    ) -> Result<(), LateRequest> {
        let key_of = |subject: &u64| hash_of((log, subject));
        let leader_since = self.leader_since(log, term, now);
        let owners = || {
            subjects
                .owners
                .iter()
                .filter_map(|(owner, epoch)| Some(((key_of(owner), *epoch), fence.connection?)))
        };
        if owners().any(|(owner, connection)| self.owners.is_superseded(owner, connection)) {
            return Err(LateRequest::Superseded);
        }
        let unknown_until = if has_history { leader_since } else { 0 };
        if !subjects.is_membership
            && owners()
                .any(|((owner, _), connection)| self.owners.is_unproven(owner, connection, unknown_until))
        {
            return Err(LateRequest::Unproven);
        }
        for key in subjects.changed.iter().chain(&subjects.preconditions).map(key_of) {
            if self.is_overtaken(key, fence) && !is_injected(Mutant::OvertakenRequestRuns) {
                return Err(LateRequest::Overtaken);
            }
            if fence.awaited_at < self.other_sender_at(key, fence) && !is_injected(Mutant::StaleRequestRuns) {
                return Err(LateRequest::Stale);
            }
        }
        if fence.awaited_at < leader_since && !is_injected(Mutant::FenceOutlivesLeader) {
            return Err(LateRequest::Stale);
        }
        owners().for_each(|(owner, connection)| self.owners.record(owner, connection, now));
        subjects.changed.iter().for_each(|subject| self.record(key_of(subject), fence, now));
        subjects.shared.iter().for_each(|subject| self.record(key_of(subject), fence.never_stale(), now));
        Ok(())
    }

    fn last_request(&self, key: u64) -> Option<&LastRequest> {
        self.recent.get(&key).or_else(|| self.older.get(&key))
    }

    fn is_overtaken(&self, key: u64, fence: Fence) -> bool {
        self.last_request(key).is_some_and(|LastRequest { fence: last, .. }| {
            last.sender == fence.sender
                && last.arrived_at != fence.arrived_at
                && last.sequence >= fence.sequence
        })
    }

    /// Returns the last time at which a sender other than that of `fence` may have changed the subject.
    fn other_sender_at(&self, key: u64, fence: Fence) -> u64 {
        match self.last_request(key) {
            Some(last) if last.fence.sender == fence.sender => last.other_sender_at,
            Some(last) => last.admitted_at,
            None => self.forgotten_until,
        }
    }

    fn record(&mut self, key: u64, fence: Fence, now: u64) {
        // The request has passed, so only this request itself can have caused a later time, by filling the table.
        let other_sender_at = self.other_sender_at(key, fence).min(fence.awaited_at);
        self.recent.insert(key, LastRequest { fence, admitted_at: now, other_sender_at });
        if self.recent.len() >= limits::FENCED_SUBJECTS_MAX {
            self.older = std::mem::take(&mut self.recent);
            self.forgotten_until = std::mem::replace(&mut self.recent_since, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LateRequest::{Overtaken, Stale};
    use super::*;
    use crate::state::fences::subject::Subject;

    /// Admits a request that arrives at `now`, from `(sender, sequence, awaited_at)`.
    fn admit(
        table: &mut FenceTable,
        from: (u64, u64, u64),
        producer: i64,
        now: u64,
    ) -> Result<(), LateRequest> {
        let fence =
            Fence { sender: from.0, sequence: from.1, awaited_at: from.2, arrived_at: now, connection: None };
        let leadership = (PartitionKey::META, Term(1));
        // The leadership begins before every request.
        table.leader_since(leadership.0, leadership.1, 0);
        table.admit(leadership, true, fence, &Subject::Markers(producer).into(), now)
    }

    #[test]
    fn one_sender_needs_no_new_time_but_keeps_its_order() {
        let table = &mut FenceTable::default();
        assert_eq!(admit(table, (1, 5, 0), 7, 1), Ok(()));
        assert_eq!(admit(table, (1, 7, 0), 7, 2), Ok(()));
        assert_eq!(admit(table, (1, 7, 0), 7, 2), Ok(()), "a further step of the same handler");
        assert_eq!(admit(table, (1, 7, 0), 7, 3), Err(Overtaken), "a copy");
        assert_eq!(admit(table, (1, 6, 3), 7, 4), Err(Overtaken));
        assert_eq!(admit(table, (1, 6, 0), 8, 5), Ok(()), "another subject");
    }

    #[test]
    fn another_senders_request_makes_all_earlier_times_stale() {
        let table = &mut FenceTable::default();
        assert_eq!(admit(table, (2, 1, 0), 7, 10), Ok(()));
        assert_eq!(admit(table, (1, 1, 9), 7, 11), Err(Stale));
        assert_eq!(admit(table, (1, 1, 10), 7, 12), Ok(()));
        assert_eq!(admit(table, (1, 2, 9), 7, 13), Err(Stale));
    }

    #[test]
    fn a_forgotten_subject_stays_fenced() {
        let (table, count) = (&mut FenceTable::default(), 3 * limits::FENCED_SUBJECTS_MAX as u64);
        for now in 1..count {
            assert_eq!(admit(table, (1, now, now - 1), now as i64, now), Ok(()));
        }
        assert!(table.recent.len() + table.older.len() <= 2 * limits::FENCED_SUBJECTS_MAX);
        for sent in 1..count {
            assert!(admit(table, (1, sent, sent - 1), sent as i64, count).is_err());
        }
    }
}
