//! Writes each Raft `Ready` to the log, and holds back the messages that depend on it until it is durable.
//!
//! A follower's votes and acknowledgements wait here until the log reports that their `Ready` is synced, and
//! are released in the order of the `Ready` numbers. A `Ready` that needs no sync of its own still waits
//! behind an earlier one that does, because its messages may refer to entries that are not synced yet.
//!
//! Heartbeats and their responses do not wait, provided that the term and the vote are durable. They acknowledge no
//! entry, and a leader whose followers responded only after each slow sync would step down for lack of a quorum.
//!
//! A `Ready` that truncates the log or installs a snapshot syncs on the shard's own thread. If that sync hung, no client of
//! the shard would get a response, or learn of the new leaders. Such a `Ready` therefore first waits for a *probe*, which is
//! an ordinary sync job that shows that the disk responds.

use std::collections::VecDeque;

use chronik_log::{EntryKind, HardState, Index, LogError, PartitionLog, SyncBatch, SyncDone, Term};
use chronik_mutants::{Mutant, is_injected};
use raft::Ready;
use raft::eraftpb::{Message, MessageType};

use super::disk_budget::is_disk_full_or_transient;
use super::raft_member::RaftMember;
use crate::config::SyncMode;
use crate::entry;
use crate::limits;
use crate::shared::{Environment, Outbox, WorkQueues};

/// A `Ready` that is written, with the messages that must wait for its sync.
#[derive(Debug)]
struct UnsyncedReady {
    number: u64,
    needs_sync: bool,
    messages: Vec<Message>,
}

/// The progress of the probe that the next `Ready` waits for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Probe {
    Requested,
    InFlight,
    Passed,
}

/// Tracks every `Ready` that is not durable yet.
#[derive(Default)]
pub(super) struct PendingReadies {
    unsynced: VecDeque<UnsyncedReady>,
    /// The number of the newest `Ready` that the sync in flight covers.
    syncing: Option<u64>,
    probe: Option<Probe>,
    /// The term and vote that were last written, and the number of the `Ready` that changed them.
    vote: ((Term, u64), u64),
    /// Whether the replica is listed in [`WorkQueues::commit_writes`].
    pub(super) is_commit_write_queued: bool,
}

impl PendingReadies {
    /// Whether every written `Ready` is synced.
    pub(super) fn is_idle(&self) -> bool {
        self.unsynced.is_empty()
    }

    /// Whether Raft is paused, because it accepts no input or too many `Ready`s wait for a sync.
    pub(super) fn is_stalled(&self, member: &RaftMember) -> bool {
        !member.accepts_input() || self.unsynced.len() >= limits::UNSYNCED_READIES_MAX
    }

    /// Whether so many `Ready`s wait for a sync that a response to an empty append would only repeat one of theirs.
    pub(super) fn has_backlog(&self) -> bool {
        self.unsynced.len() >= limits::UNSYNCED_PROBE_RESPONSES_MAX
    }

    /// Whether a sync is pending that heartbeats and their responses may overtake.
    pub(super) fn may_heartbeats_overtake(&self, member: &RaftMember) -> bool {
        let (written, changed_by) = self.vote;
        self.unsynced.front().is_some_and(|oldest| oldest.number > changed_by)
            && written == member.term_and_vote()
            && !is_injected(Mutant::HeartbeatsWaitForSync)
    }

    /// Discards all pending messages unsent, because the replica has stopped.
    pub(super) fn clear(&mut self) {
        self.unsynced.clear();
    }

    pub(super) fn free_buffers(&mut self) {
        self.unsynced.shrink_to_fit();
    }

    /// Syncs a log that was just opened, and holds back votes and acknowledgements until then. The previous
    /// process may have written its last vote without syncing it.
    pub(super) fn sync_recovered_state(
        &mut self,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), LogError> {
        self.vote = (member.term_and_vote(), 0);
        if member.log().needs_sync() && env.config.sync != SyncMode::Inline {
            self.unsynced.push_back(UnsyncedReady { number: 0, needs_sync: true, messages: Vec::new() });
        }
        sync_or_schedule(member, env, queues)
    }

    /// Returns whether `ready` must wait for a probe, and requests the probe the first time.
    pub(super) fn wait_for_probe(
        &mut self,
        ready: &Ready,
        member: &mut RaftMember,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<bool, LogError> {
        let log = member.log_mut();
        let truncates = ready.entries().first().is_some_and(|first| Index(first.index) <= log.last_index());
        let has_sync_jobs = env.config.sync == SyncMode::Deferred && log.config().fsync;
        if !has_sync_jobs || (!truncates && ready.snapshot().is_empty()) {
            return Ok(false);
        }
        if self.probe.is_none() {
            log.set_hard_state(log.hard_state(), true)?;
            queues.unsynced.insert(member.key());
            self.probe = Some(Probe::Requested);
        }
        Ok(self.probe != Some(Probe::Passed))
    }

    /// Reports a written `Ready` to Raft, and either syncs it now or leaves it to the next sync job.
    ///
    /// # Errors
    /// Returns an error if the sync failed. The replica must then stop.
    pub(super) fn on_written(
        &mut self,
        mut ready: Ready,
        member: &mut RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
        queues: &mut WorkQueues,
    ) -> Result<(), LogError> {
        self.probe = None;
        let number = ready.number();
        let installed = (!ready.snapshot().is_empty()).then(|| ready.snapshot().get_metadata().index);
        let mut messages = ready.take_persisted_messages();
        if chronik_mutants::AVAILABLE {
            let (early, kept) = messages.into_iter().partition(is_sent_early_by_mutant);
            member.send_all(early, env, outbox);
            messages = kept;
        }
        // With durability `os` the log never needs a sync, so a written `Ready` counts as persisted.
        let mut needs_sync = ready.must_sync() && member.log().needs_sync();
        if is_injected(Mutant::WrittenCountsAsPersisted) {
            needs_sync = false;
        }
        assert!(
            self.unsynced.back().is_none_or(|previous| previous.number < number),
            "Ready {number} was written out of order"
        );
        if self.vote.0 != member.term_and_vote() {
            self.vote = (member.term_and_vote(), number);
        }
        member.on_written(ready);
        // Only a busy replica has more than one, but the first `push_back` would allocate space for four.
        self.unsynced.reserve_exact(usize::from(self.unsynced.is_empty()));
        self.unsynced.push_back(UnsyncedReady { number, needs_sync, messages });
        let inline = env.config.sync == SyncMode::Inline || installed.is_some();
        if inline && member.log().needs_sync() {
            member.log_mut().sync_now().inspect_err(|_| env.counters.sync_failures.increment())?;
            env.counters.syncs.increment();
        }
        if inline || env.config.sync == SyncMode::Never {
            self.on_persisted(number, member, env, outbox);
        } else {
            if member.log().needs_sync() {
                queues.unsynced.insert(member.key());
            }
            self.send_synced_messages(member, env, outbox);
        }
        if let Some(index) = installed {
            member.advance_apply(Index(index));
        }
        Ok(())
    }

    /// Marks every `Ready` up to `number` as durable and sends the messages that waited for it.
    fn on_persisted(&mut self, number: u64, member: &mut RaftMember, env: &Environment, outbox: &mut Outbox) {
        for unsynced in &mut self.unsynced {
            if unsynced.number <= number {
                unsynced.needs_sync = false;
            }
        }
        self.send_synced_messages(member, env, outbox);
    }

    /// Sends the messages of each `Ready` at the front of the queue that needs no further sync, and reports
    /// it to Raft as persisted.
    fn send_synced_messages(&mut self, member: &mut RaftMember, env: &Environment, outbox: &mut Outbox) {
        let mut newest = None;
        while let Some(unsynced) = self.unsynced.pop_front_if(|unsynced| !unsynced.needs_sync) {
            newest = Some(unsynced.number);
            member.send_all(unsynced.messages, env, outbox);
        }
        if let Some(number) = newest {
            member.on_persisted(number);
        }
    }

    /// Returns this replica's part of the host's next sync job, if it has anything to sync.
    pub(super) fn take_sync_batch(&mut self, member: &mut RaftMember) -> Option<SyncBatch> {
        let batch = member.log_mut().take_sync_batch();
        if self.probe == Some(Probe::Requested) {
            // Without a batch, the log has just been synced on this thread.
            self.probe = Some(if batch.is_some() { Probe::InFlight } else { Probe::Passed });
        }
        let batch = batch?;
        self.syncing = self.unsynced.back().map(|unsynced| unsynced.number);
        Some(batch)
    }

    /// Handles the successful completion of the sync in flight.
    pub(super) fn on_synced(
        &mut self,
        done: SyncDone,
        member: &mut RaftMember,
        env: &Environment,
        outbox: &mut Outbox,
    ) {
        member.log_mut().on_synced(done);
        env.counters.syncs.increment();
        if self.probe == Some(Probe::InFlight) {
            self.probe = Some(Probe::Passed);
        }
        if let Some(number) = self.syncing.take() {
            self.on_persisted(number, member, env, outbox);
        }
    }
}

/// Writes the entries of a `Ready`, and then its hard state.
pub(super) fn write_entries_and_state(
    ready: &Ready,
    member: &mut RaftMember,
    env: &Environment,
    outbox: &mut Outbox,
) -> Result<(), LogError> {
    if !ready.entries().is_empty() {
        let entries: Vec<_> = ready.entries().iter().map(entry::to_log_entry).collect();
        let truncates = entries.first().is_some_and(|first| first.index <= member.log().last_index());
        assert!(entries[0].index > member.applied_index(), "an applied entry must not be replaced");
        let applied = member.applied_index();
        member.log_mut().set_applied(applied);
        member.log_mut().append(&entries)?;
        env.counters.log_truncations.add(u64::from(truncates));
        member.disk_budget.record_entries_written(env);
        outbox.disk_activity.has_written = true;
        if entries.iter().any(|entry| entry.kind == EntryKind::Batch) {
            // A follower does not see produce requests, so new batches are its sign that clients use the
            // group.
            member.mark_in_use(env);
        }
    }
    if let Some(state) = ready.hs() {
        let state = HardState { term: Term(state.term), vote: state.vote, commit: Index(state.commit) };
        write_hard_state(member.log_mut(), state)?;
    }
    if ready.entries().iter().any(entry::is_member_change) {
        let committed = member.commit_index();
        persist_commit_index(member.log_mut(), committed)?;
    }
    Ok(())
}

/// Writes the commit index and includes it in the next sync.
///
/// A replica that stores a membership change must durably know that the previous change is committed.
/// Otherwise it could restart with an outdated configuration and win an election among those members.
pub(super) fn persist_commit_index(log: &mut PartitionLog, commit: Index) -> Result<(), LogError> {
    if commit <= log.commit_marked_for_sync() || is_injected(Mutant::MembersForgotten) {
        return Ok(());
    }
    let written = log.hard_state();
    log.set_hard_state(HardState { commit: commit.max(written.commit), ..written }, true)
}

/// Writes the hard state if necessary. A new term or vote is always written and synced. The commit index only
/// speeds up the next start, since the leader resends it, so on its own it is written only when it lags far
/// behind, and without a sync.
fn write_hard_state(log: &mut PartitionLog, mut state: HardState) -> Result<(), LogError> {
    if is_injected(Mutant::VoteForgotten) {
        state.vote = raft::INVALID_ID;
    }
    let written = log.hard_state();
    assert!(state.term >= written.term, "the term must not decrease: {written:?} to {state:?}");
    assert!(
        state.term > written.term || [raft::INVALID_ID, state.vote].contains(&written.vote),
        "a vote must not change within its term: {written:?} to {state:?}"
    );
    if (state.term, state.vote) != (written.term, written.vote) {
        log.set_vote(state)?;
    } else if state.commit.0.saturating_sub(written.commit.0) >= limits::COMMIT_WRITE_LAG {
        log.set_hard_state(state, false)?;
    }
    Ok(())
}

/// Writes the applied index as the commit index, without a sync. A full disk is ignored
/// here, because the next regular write detects it.
pub(super) fn write_commit_index(member: &mut RaftMember) -> Result<(), LogError> {
    let (written, applied) = (member.log().hard_state(), member.applied_index());
    if applied <= written.commit {
        return Ok(());
    }
    match member.log_mut().set_hard_state(HardState { commit: applied, ..written }, false) {
        Err(error) if !is_disk_full_or_transient(&error) => Err(error),
        _ => Ok(()),
    }
}

/// Syncs what was written outside a `Ready`, either now or in the next sync job.
pub(super) fn sync_or_schedule(
    member: &mut RaftMember,
    env: &Environment,
    queues: &mut WorkQueues,
) -> Result<(), LogError> {
    if !member.log().needs_sync() {
        return Ok(());
    }
    if env.config.sync != SyncMode::Inline {
        queues.unsynced.insert(member.key());
        return Ok(());
    }
    member.log_mut().sync_now().inspect_err(|_| env.counters.sync_failures.increment())
}

/// Whether a mutant (injected bug) sends this vote or acknowledgement before its sync.
fn is_sent_early_by_mutant(message: &Message) -> bool {
    match message.get_msg_type() {
        MessageType::MsgAppendResponse => is_injected(Mutant::AckBeforeSync),
        MessageType::MsgRequestPreVoteResponse | MessageType::MsgRequestVoteResponse => {
            is_injected(Mutant::VoteBeforeSync)
        }
        _ => false,
    }
}
