//! One turn of one replica, in the only order that keeps the promises.
//!
//! Changes of role, leader or term first, so that rounds and proposals of the past fail before anything of the
//! same ready is looked at; then new rounds, reads and proposals go into raft; then its readies: read states,
//! the leader's messages (which may leave before the sync), persist, the promises after the sync, apply.

use chronik_log::{LogError, SyncBatch, SyncDone};
use chronik_mutants::{Mutant, is_injected};
use raft::Ready;

use super::appends::ProposalContext;
use super::disk_budget::is_disk_full;
use super::persist::{self, write_commit_index};
use super::{Replica, members};
use crate::error::AppendError;
use crate::ids::node_of;
use crate::limits;
use crate::shared::{Environment, Shared};

impl Replica {
    /// Handles everything that came in since the last turn.
    pub(crate) fn turn(&mut self, shared: &mut Shared) {
        self.thaw_isr(&shared.env);
        self.drain_readies(shared);
        // What came last may have asked the log and left no ready.
        let readable = !self.stop_if_unreadable(shared);
        if readable && !self.member.is_stopped() && !self.readies.is_stalled() {
            self.complete_ready_appends();
            self.hibernate_if_due(shared);
            // A hibernating group gets no tick that could announce a change later.
            self.announce_isr(shared);
        }
    }

    /// One tick of an awake replica.
    pub(crate) fn tick(&mut self, shared: &mut Shared) {
        if self.member.is_stopped() {
            return;
        }
        self.thaw_isr(&shared.env);
        if self.readies.is_stalled() || self.member.storage().has_postponed_read() {
            self.member.mark_dirty(&mut shared.queues);
        }
        // Raft stands still until the disk takes the ready; only deadlines go on.
        if !self.readies.is_stalled() {
            // A vote that waits for its sync has not left yet, so nobody is late with an answer.
            if self.member.leader().is_some() || self.readies.is_idle() {
                self.member.tick_raft(&shared.env, &mut shared.queues);
            }
            self.tick_leader(shared);
            self.tick_checksums(shared);
            if let Err(error) = write_commit_index(&mut self.member) {
                self.stop_on_log_error("log write failed", &error, shared);
            }
        }
        self.prefix_transfer.tick(&self.member, &shared.env, &mut shared.outbox);
        self.incoming_snapshot.tick(&self.member, &shared.env, &mut shared.outbox);
        self.read_index.tick(&self.member, &shared.env, &mut shared.outbox, &mut shared.queues);
        self.appends.tick(&self.member, &shared.env);
        self.tick_hibernation(&shared.env, &mut shared.queues);
    }

    fn tick_leader(&mut self, shared: &mut Shared) {
        if self.member.is_leader() {
            self.announce_isr(shared);
            self.member.report_lost_snapshots(&shared.env);
            self.reassignment.tick(&self.member, &mut shared.outbox, &mut shared.queues);
            self.transfer_leadership_if_full(&shared.env, &mut shared.queues);
        }
    }

    /// The in-sync set learns the time again, once it is known to be fresh: a sleeping host is not told the time.
    fn thaw_isr(&mut self, env: &Environment) {
        if !self.member.hibernation.is_hibernating() {
            self.followers.isr.resume(env.now_ms);
        }
    }

    fn drain_readies(&mut self, shared: &mut Shared) {
        self.member.storage().clear_postponed_read();
        for _ in 0..limits::READIES_PER_TURN_MAX {
            if self.member.is_stopped() || self.stop_if_unreadable(shared) || !self.retry_stalled(shared) {
                return;
            }
            self.observe_leadership(shared);
            self.read_index.start_rounds(
                &mut self.member,
                &shared.env,
                &mut shared.outbox,
                &mut shared.queues,
            );
            self.propose(shared);
            if !self.member.has_ready() {
                return;
            }
            self.handle_ready(shared);
            if self.member.storage().has_postponed_read() {
                // The next tick tries again.
                return;
            }
        }
        if !self.member.is_stopped() && self.member.has_ready() {
            self.member.mark_dirty(&mut shared.queues);
        }
    }

    /// Stops if raft asked the log for something that it could not read: what raft says now may rest on it.
    fn stop_if_unreadable(&mut self, shared: &mut Shared) -> bool {
        let Some(error) = self.member.storage().fault() else { return false };
        self.stop_on_log_error("log read failed", &error, shared);
        true
    }

    /// Tries a ready again that the full disk did not take. `false` while raft stands still.
    fn retry_stalled(&mut self, shared: &mut Shared) -> bool {
        let Some(ready) = self.readies.take_stalled() else { return true };
        self.persist_and_apply(ready, shared);
        !self.readies.is_stalled() && !self.member.is_stopped()
    }

    /// Proposes what waits, within the bounds of a ready: batches, control entries, one change of members.
    fn propose(&mut self, shared: &mut Shared) {
        let lag_max_ms = self.settings.replica_lag_max_ms;
        let change = self.reassignment.take_next_step(
            &mut self.member,
            &self.followers,
            lag_max_ms,
            &shared.env,
            &mut shared.queues,
        );
        if let Some(change) = change.filter(|_| is_injected(Mutant::MembersBeforeCommit)) {
            let _ = self.update_membership(change, shared);
        }
        let required = self.required_in_sync();
        let Replica { member, state, appends, controls, followers, settings, .. } = self;
        if (appends.is_queue_empty() && controls.is_empty() && change.is_none()) || !member.is_confirmed() {
            return;
        }
        if let Some(target) = member.transferee() {
            let error = AppendError::NotLeader { hint: node_of(target) };
            return appends.fail_queued(&error, &state.producers, &shared.env);
        }
        if !appends.is_queue_empty()
            && !member.disk_budget.has_space_to_append(appends.queued_bytes(), &shared.env)
        {
            member.disk_budget.record_disk_full(&shared.env);
            shared.env.disk_space.on_rejected(appends.queued_bytes());
            appends.fail_queued(&AppendError::Storage, &state.producers, &shared.env);
        }
        let isr_size = 1 + followers.isr.iter(settings.replica_lag_max_ms, shared.env.now_ms).count();
        let context = ProposalContext { member, state, isr_size, required, env: &shared.env };
        let mut prepared = appends.prepare_proposals(&context);
        let mut entries = std::mem::take(&mut prepared.entries);
        // Even on a full disk: the reserve is for entries like this one, and a move of the log start frees space.
        controls.take_into(&mut entries, member.last_index());
        entries.extend(change.map(members::change_to_entry));
        if !entries.is_empty() {
            member.propose(entries);
        }
        if appends.on_proposed(prepared, &shared.env) {
            member.mark_dirty(&mut shared.queues);
        }
    }

    fn handle_ready(&mut self, shared: &mut Shared) {
        let mut ready = self.member.ready();
        if self.stop_if_unreadable(shared) {
            return;
        }
        for state in ready.take_read_states() {
            self.read_index.on_read_state(
                &state,
                &self.member,
                &shared.env,
                &mut shared.outbox,
                &mut shared.queues,
            );
        }
        let messages = ready.take_messages();
        self.member.send_all(messages, &shared.env, &mut shared.outbox);
        self.persist_and_apply(ready, shared);
    }

    /// Persists a ready and finishes it, or keeps it while the disk is full.
    fn persist_and_apply(&mut self, mut ready: Ready, shared: &mut Shared) {
        let mut written = self.write_ready(&ready, shared);
        if written.as_ref().is_err_and(|error| {
            self.member.disk_budget.release_reserved_space(ready.entries(), error, &shared.env)
        }) {
            written = self.write_ready(&ready, shared);
        }
        match written {
            Ok(()) => {}
            Err(error) if is_disk_full(&error) => {
                if shared.env.should_log_stall() {
                    tracing::warn!(node = %self.member.node(), %error, "replica is paused until writes succeed again");
                }
                self.member.disk_budget.record_disk_full(&shared.env);
                self.readies.stall(ready);
                return;
            }
            Err(error) => return self.stop_on_log_error("log write failed", &error, shared),
        }
        let committed = ready.take_committed_entries();
        if let Err(error) =
            self.readies.finish(ready, &mut self.member, &shared.env, &mut shared.outbox, &mut shared.queues)
        {
            return self.stop_on_log_error("log sync failed", &error, shared);
        }
        if !self.member.is_stopped() {
            self.apply_entries(committed, shared);
        }
    }

    /// Writes a ready's snapshot, entries and hard state, in this order.
    fn write_ready(&mut self, ready: &Ready, shared: &mut Shared) -> Result<(), LogError> {
        if !ready.snapshot().is_empty() {
            self.install_snapshot(ready.snapshot(), shared)?;
        }
        persist::write_entries_and_state(ready, &mut self.member, &shared.env, &mut shared.outbox)
    }

    /// The host builds a sync job: this replica's part, if it has one.
    pub(crate) fn take_sync(&mut self) -> Option<SyncBatch> {
        if self.member.is_stopped() { None } else { self.readies.take_sync(&mut self.member) }
    }

    /// The sync in flight ended.
    pub(crate) fn on_synced(&mut self, result: Result<SyncDone, LogError>, shared: &mut Shared) {
        if self.member.is_stopped() {
            return;
        }
        match result {
            Ok(done) => {
                self.readies.on_synced(done, &mut self.member, &shared.env, &mut shared.outbox);
                self.complete_ready_appends();
                self.member.mark_dirty(&mut shared.queues);
            }
            Err(error) => {
                shared.env.counters.sync_failures.increment();
                self.stop_on_log_error("log sync failed", &error, shared);
            }
        }
    }
}
