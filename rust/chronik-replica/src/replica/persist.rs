//! From a ready to durable bytes, and only then to the promises that rest on them.
//!
//! A follower's acknowledgements and votes wait here until the log says that their ready is synced, in the order
//! of the readies. A ready that needs no sync of its own still waits behind one that does: its messages may speak
//! of entries that are not synced yet.

use std::collections::VecDeque;

use chronik_log::{EntryKind, HardState, Index, LogError, PartitionLog, SyncBatch, SyncDone, Term};
use chronik_mutants::{Mutant, is_injected};
use raft::Ready;
use raft::eraftpb::{Message, MessageType};

use super::disk_budget::is_disk_full;
use super::raft_member::RaftMember;
use crate::config::SyncMode;
use crate::entry;
use crate::limits;
use crate::shared::{Environment, Outbox, WorkQueues};

/// A ready that is written and waits for its sync.
#[derive(Debug)]
struct UnsyncedReady {
    number: u64,
    needs_sync: bool,
    messages: Vec<Message>,
}

/// Readies on their way to the disk.
#[derive(Default)]
pub(super) struct PendingReadies {
    unsynced: VecDeque<UnsyncedReady>,
    /// Number of the newest ready covered by the sync in flight.
    syncing: Option<u64>,
    /// A ready the full disk did not take. Raft stands still until it does.
    stalled: Option<Box<Ready>>,
}

impl PendingReadies {
    /// Whether everything is written and synced.
    pub(super) fn is_idle(&self) -> bool {
        self.unsynced.is_empty() && self.stalled.is_none()
    }

    /// Whether the full disk holds raft up.
    pub(super) fn is_stalled(&self) -> bool {
        self.stalled.is_some()
    }

    /// The full disk did not take this one.
    pub(super) fn stall(&mut self, ready: Ready) {
        self.stalled = Some(Box::new(ready));
    }

    /// The ready to try again.
    pub(super) fn take_stalled(&mut self) -> Option<Ready> {
        self.stalled.take().map(|ready| *ready)
    }

    /// The replica has stopped: nothing of this leaves.
    pub(super) fn clear(&mut self) {
        self.unsynced.clear();
        self.stalled = None;
    }

    pub(super) fn free_buffers(&mut self) {
        self.unsynced.shrink_to_fit();
    }

    /// The log was just opened, and its last vote may not be on the disk: nothing that rests on it leaves before.
    pub(super) fn sync_recovered_state(
        &mut self,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), LogError> {
        if member.log().is_dirty() && env.config.sync != SyncMode::Inline {
            self.unsynced.push_back(UnsyncedReady { number: 0, needs_sync: true, messages: Vec::new() });
        }
        sync_or_schedule(member, env, queues)
    }

    /// Tells raft that a ready is written, and syncs it or leaves it to the next sync job.
    ///
    /// # Errors
    /// The sync failed: the replica must stop.
    pub(super) fn finish(
        &mut self,
        mut ready: Ready,
        member: &mut RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) -> Result<(), LogError> {
        let number = ready.number();
        let installed = (!ready.snapshot().is_empty()).then(|| ready.snapshot().get_metadata().index);
        let mut messages = ready.take_persisted_messages();
        if chronik_mutants::AVAILABLE {
            let (early, kept) = messages.into_iter().partition(is_sent_early_by_mutant);
            member.send_all(early, env, outbox);
            messages = kept;
        }
        // A log that never syncs (durability `os`) is never dirty: written is persisted there.
        let mut needs_sync = ready.must_sync() && member.log().is_dirty();
        if is_injected(Mutant::WrittenCountsAsPersisted) {
            needs_sync = false;
        }
        member.on_written(ready);
        self.unsynced.push_back(UnsyncedReady { number, needs_sync, messages });
        let inline = env.config.sync == SyncMode::Inline || installed.is_some();
        if inline && member.log().is_dirty() {
            member.log_mut().sync_now().inspect_err(|_| env.counters.sync_failures.increment())?;
            env.counters.syncs.increment();
        }
        if inline || env.config.sync == SyncMode::Never {
            self.on_persisted(number, member, env, outbox);
        } else {
            if member.log().is_dirty() {
                queues.unsynced.insert(member.key());
            }
            self.release_synced(member, env, outbox);
        }
        if let Some(index) = installed {
            member.advance_apply(Index(index));
        }
        Ok(())
    }

    /// Everything up to ready `number` is durable.
    fn on_persisted(&mut self, number: u64, member: &mut RaftMember, env: &Environment, outbox: &mut Outbox) {
        for unsynced in &mut self.unsynced {
            if unsynced.number <= number {
                unsynced.needs_sync = false;
            }
        }
        self.release_synced(member, env, outbox);
    }

    /// Lets go of the promises at the front that wait for nothing.
    fn release_synced(&mut self, member: &mut RaftMember, env: &Environment, outbox: &mut Outbox) {
        let mut newest = None;
        while self.unsynced.front().is_some_and(|unsynced| !unsynced.needs_sync) {
            let Some(unsynced) = self.unsynced.pop_front() else { break };
            newest = Some(unsynced.number);
            member.send_all(unsynced.messages, env, outbox);
        }
        if let Some(number) = newest {
            member.on_persisted(number);
        }
    }

    /// The host builds a sync job: this replica's part, if it has one.
    pub(super) fn take_sync(&mut self, member: &mut RaftMember) -> Option<SyncBatch> {
        let batch = member.log_mut().take_sync()?;
        self.syncing = self.unsynced.back().map(|unsynced| unsynced.number);
        Some(batch)
    }

    /// The sync in flight has ended well.
    pub(super) fn on_synced(
        &mut self,
        done: SyncDone,
        member: &mut RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        member.log_mut().on_synced(done);
        env.counters.syncs.increment();
        if let Some(number) = self.syncing.take() {
            self.on_persisted(number, member, env, outbox);
        }
    }
}

/// Writes a ready's entries and hard state, in this order.
pub(super) fn write_entries_and_state(
    ready: &Ready,
    member: &mut RaftMember,
    env: &Environment,
    outbox: &mut Outbox,
) -> Result<(), LogError> {
    if !ready.entries().is_empty() {
        let entries: Vec<_> = ready.entries().iter().map(entry::to_log).collect();
        let truncates = entries.first().is_some_and(|first| first.index <= member.log().last_index());
        member.log_mut().append(&entries)?;
        env.counters.log_truncations.add(u64::from(truncates));
        member.disk_budget.record_entries_written(env);
        outbox.disk_activity.has_written = true;
        if entries.iter().any(|entry| entry.kind == EntryKind::Batch) {
            // That is how a follower learns of it.
            member.hibernation.mark_in_use();
        }
    }
    if let Some(state) = ready.hs() {
        let state = HardState { term: Term(state.term), vote: state.vote, commit: Index(state.commit) };
        write_hard_state(member.log_mut(), state)?;
    }
    if ready.entries().iter().any(entry::is_member_change) {
        let committed = member.committed();
        persist_commit_index(member.log_mut(), committed)?;
    }
    Ok(())
}

/// Who holds a change of members knows durably that the one before it is committed. Else it could start again with
/// members of long ago and win an election among them.
pub(super) fn persist_commit_index(log: &mut PartitionLog, commit: Index) -> Result<(), LogError> {
    if commit <= log.commit_marked_for_sync() || is_injected(Mutant::MembersForgotten) {
        return Ok(());
    }
    let written = log.hard_state();
    log.set_hard_state(HardState { commit: commit.max(written.commit), ..written }, true)
}

/// Term and vote are promises: written and synced. The commit index is only a help for the next start, which learns the
/// rest from the leader, so it is written now and then and never synced for its own sake.
fn write_hard_state(log: &mut PartitionLog, mut state: HardState) -> Result<(), LogError> {
    if is_injected(Mutant::VoteForgotten) {
        state.vote = raft::INVALID_ID;
    }
    let written = log.hard_state();
    let must_sync = (state.term, state.vote) != (written.term, written.vote);
    if must_sync || state.commit.0.saturating_sub(written.commit.0) >= limits::COMMIT_WRITE_LAG {
        log.set_hard_state(state, must_sync)?;
    }
    Ok(())
}

/// Every tick: writes down how far the group has come. A full disk is met by whoever writes next.
pub(super) fn write_commit_index(member: &mut RaftMember) -> Result<(), LogError> {
    let (written, applied) = (member.log().hard_state(), member.applied());
    if applied <= written.commit {
        return Ok(());
    }
    match member.log_mut().set_hard_state(HardState { commit: applied, ..written }, false) {
        Err(error) if !is_disk_full(&error) => Err(error),
        _ => Ok(()),
    }
}

/// Syncs what was promised outside a ready, or leaves it to the next sync job.
pub(super) fn sync_or_schedule(
    member: &mut RaftMember,
    env: &Environment,
    queues: &mut WorkQueues,
) -> Result<(), LogError> {
    if !member.log().is_dirty() {
        return Ok(());
    }
    if env.config.sync != SyncMode::Inline {
        queues.unsynced.insert(member.key());
        return Ok(());
    }
    member.log_mut().sync_now().inspect_err(|_| env.counters.sync_failures.increment())
}

/// The planted bugs that let a promise leave before its sync.
fn is_sent_early_by_mutant(message: &Message) -> bool {
    match message.get_msg_type() {
        MessageType::MsgAppendResponse => is_injected(Mutant::AckBeforeSync),
        MessageType::MsgRequestPreVoteResponse | MessageType::MsgRequestVoteResponse => {
            is_injected(Mutant::VoteBeforeSync)
        }
        _ => false,
    }
}
