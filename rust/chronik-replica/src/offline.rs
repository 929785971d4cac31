//! Changes the log of a stopped replica without its Raft group, to make it the start of a new cluster.
//!
//! The changes are ordinary entries of a new term that are marked as committed, together with all entries before
//! them. A replica therefore needs no special case to start on the log, or to copy it. The log must never meet a
//! member of the old group again, because that member may have committed other entries at the same indexes.

use std::fmt::Display;

use bytes::Bytes;
use chronik_log::{Entry, EntryKind, HardState, Index, LogError, PartitionLog, Snapshot, Term};
use chronik_wire::batch::BatchBuilder;
use chronik_wire::types::{NodeId, Offset};

use crate::batch::{self, ProducerEffect};
use crate::config::StateMachine;
use crate::ids::{MemberId, epoch_of, member_of, raft_id};
use crate::limits;
use crate::members::{MemberChange, Members};
use crate::replica::ProducerState;
use crate::snapshot::{ReplicatedState, RestoreError};

/// A log, and the members, producers and state machine that result from all its entries.
pub struct OfflineReplica {
    log: PartitionLog,
    term: Term,
    members: Members,
    state: ReplicatedState,
}

impl OfflineReplica {
    /// Applies all entries of `log`, committed or not: any of them may have been acknowledged. New entries get
    /// `term`, which must exceed the log's own term.
    ///
    /// # Errors
    /// The log cannot be read or decoded.
    pub fn open(
        log: PartitionLog,
        initial_members: &[NodeId],
        state_machine: Option<Box<dyn StateMachine>>,
        term: Term,
    ) -> Result<OfflineReplica, LogError> {
        let members = Members::from_voters(initial_members.iter().copied().map(MemberId::initial));
        let state = ReplicatedState { state_machine, ..ReplicatedState::default() };
        let mut replica = OfflineReplica { log, term, members, state };
        let mut next = Index(1);
        if let Some(snapshot) = replica.log.newest_snapshot()? {
            replica.state.restore(snapshot.state_machine).map_err(|error| match error {
                RestoreError::Decode(error) => undecodable(&replica.log, error),
                RestoreError::StateMachine(error) => undecodable(&replica.log, error),
            })?;
            replica.members =
                Members::decode(snapshot.conf_state).map_err(|error| undecodable(&replica.log, error))?;
            next = snapshot.index.next();
        }
        let end = replica.log.last_index().next();
        while next < end {
            let entries = replica.log.entries(next, end, limits::APPEND_MESSAGE_BYTES_MAX)?;
            next =
                entries.last().ok_or_else(|| undecodable(&replica.log, "entries are missing"))?.index.next();
            entries.iter().try_for_each(|entry| replica.apply(entry))?;
        }
        Ok(replica)
    }

    pub fn log(&self) -> &PartitionLog {
        &self.log
    }

    pub fn into_log(self) -> PartitionLog {
        self.log
    }

    /// Whether `member` is a voter after all entries of the log.
    pub fn is_voter(&self, member: MemberId) -> bool {
        self.members.is_voter(raft_id(member))
    }

    /// Returns the state of every producer, ordered by id.
    pub fn producers(&self) -> Vec<ProducerState> {
        let producers = self.state.producers.iter();
        producers
            .map(|(id, status, sequence, at_ms)| ProducerState::new(id, status, sequence, at_ms))
            .collect()
    }

    /// Appends and applies a batch that has at least one record.
    ///
    /// # Errors
    /// The disk fails, or the state machine rejects the batch.
    pub fn append_batch(&mut self, batch: BatchBuilder) -> Result<(), LogError> {
        let batch = batch.base_offset(self.log.log_end()).leader_epoch(epoch_of(self.term)).build();
        self.append(EntryKind::Batch, batch.map_err(|error| undecodable(&self.log, error))?)
    }

    /// Makes `own` the only member, and durably commits the whole log. It can be repeated after a crash.
    ///
    /// # Errors
    /// The disk fails.
    pub fn commit_as_sole_voter(mut self, own: MemberId) -> Result<(), LogError> {
        self.append(EntryKind::Noop, Bytes::new())?;
        while let Some(change) = next_change_to_sole_voter(&self.members, own) {
            self.append(EntryKind::ConfigChange, change.encode())?;
        }
        self.log.sync_now()?;
        self.log
            .set_hard_state(HardState { commit: self.log.last_index(), ..self.log.hard_state() }, true)?;
        self.log.sync_now()
    }

    /// Atomically replaces `log` with a snapshot of `state_machine`, in a group that consists of the initial member
    /// `node`. Offsets continue from `end`, which must not be below the end of the log.
    ///
    /// # Errors
    /// The disk fails.
    pub fn replace_with_snapshot(
        mut log: PartitionLog,
        node: NodeId,
        state_machine: Box<dyn StateMachine>,
        term: Term,
        end: Offset,
    ) -> Result<(), LogError> {
        enter_term(&mut log, term)?;
        let state = ReplicatedState { state_machine: Some(state_machine), ..ReplicatedState::default() };
        log.install_snapshot(&Snapshot {
            index: log.last_index().next(),
            term,
            next_offset: end,
            log_start: end,
            conf_state: Members::from_voters([MemberId::initial(node)]).encode(),
            state_machine: state.encode(Some(0)),
            prefix: Bytes::new(),
        })
    }

    fn append(&mut self, kind: EntryKind, data: Bytes) -> Result<(), LogError> {
        enter_term(&mut self.log, self.term)?;
        let entry = Entry::new(self.log.last_index().next(), self.term, kind, data);
        self.apply(&entry)?;
        self.log.append(&[entry])
    }

    fn apply(&mut self, entry: &Entry) -> Result<(), LogError> {
        let Entry { index, base_offset, ref data, .. } = *entry;
        match entry.kind {
            EntryKind::Noop | EntryKind::Control => {}
            EntryKind::ConfigChange => {
                let change =
                    MemberChange::decode(data.clone()).map_err(|error| undecodable(&self.log, error))?;
                self.members.try_apply_change(change);
            }
            EntryKind::Batch => {
                let producers = &mut self.state.producers;
                match batch::parse_fields(data).map(|fields| (fields.effect, fields.timestamp_ms)) {
                    Some((ProducerEffect::Records(batch), at_ms)) => {
                        producers.apply_batch(&batch, base_offset, at_ms, index);
                    }
                    Some((ProducerEffect::TransactionEnd(marker), at_ms)) => {
                        producers.apply_marker(&marker, at_ms, index);
                    }
                    Some((ProducerEffect::Nothing, _)) | None => {}
                }
                if let Some(machine) = &mut self.state.state_machine {
                    machine.apply(data, base_offset, index).map_err(|error| undecodable(&self.log, error))?;
                }
            }
        }
        Ok(())
    }
}

fn enter_term(log: &mut PartitionLog, term: Term) -> Result<(), LogError> {
    if log.hard_state().term < term {
        log.set_hard_state(HardState { term, vote: raft::INVALID_ID, ..log.hard_state() }, true)?;
        log.sync_now()?;
    }
    Ok(())
}

/// Returns the next valid change toward a group whose only member is the voter `own`.
fn next_change_to_sole_voter(members: &Members, own: MemberId) -> Option<MemberChange> {
    let all: Vec<MemberId> = members.ids().filter_map(member_of).collect();
    let is_valid = |change: &MemberChange| members.clone().try_apply_change(*change);
    let mut candidates = vec![MemberChange::Add(own), MemberChange::Promote(own)];
    match all.iter().find(|member| member.node == own.node && **member != own) {
        // The last voter cannot be removed, and a node has only one member. Another member has to vote meanwhile.
        Some(predecessor) if members.voters() == [raft_id(*predecessor)] => {
            candidates.extend(all.iter().copied().map(MemberChange::Promote));
            candidates.push(MemberChange::Add(MemberId::initial(NodeId(i32::MAX - own.node.0))));
        }
        Some(predecessor) => candidates.push(MemberChange::Remove(*predecessor)),
        None => candidates.extend(all.into_iter().filter(|member| *member != own).map(MemberChange::Remove)),
    }
    candidates.into_iter().find(is_valid)
}

fn undecodable(log: &PartitionLog, reason: impl Display) -> LogError {
    LogError::Corrupt { file: log.dir_name().to_owned(), position: 0, reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_membership_is_reduced_to_the_sole_voter() {
        let full = (2..).take(limits::RAFT_MEMBERS_MAX).collect();
        for voters in [vec![1], vec![2], vec![1, 2, 3], vec![2, 3, 4], full] {
            for generation in [0, 7] {
                let own = MemberId { node: NodeId(1), generation };
                let mut members =
                    Members::from_voters(voters.iter().map(|id| MemberId::initial(NodeId(*id))));
                for _ in 0..voters.len() + 5 {
                    let Some(change) = next_change_to_sole_voter(&members, own) else { break };
                    members.try_apply_change(change);
                }
                assert_eq!(members, Members::from_voters([own]), "from {voters:?}");
            }
        }
    }
}
