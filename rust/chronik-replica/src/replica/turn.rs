//! The turn and the tick of one replica.
//!
//! A *turn* processes everything that has arrived since the previous one. Correctness depends on the order of
//! its steps:
//!
//! 1. Retry the `Ready` that a full disk has stalled, if any. If that fails again, the turn ends.
//! 2. Handle a change of role, leader or term (see `role`). This comes before any new `Ready`, so that
//!    ReadIndex results from an old leadership cannot release a read.
//! 3. Start a ReadIndex round and open a read context, if reads are waiting (see `read_index`).
//! 4. Propose the queued batches, the control entries and at most one membership change. If a sync is pending, send
//!    the heartbeats and their responses ahead of it.
//! 5. Take a `Ready` from Raft, publish the status (see `status`), and respond to the ReadIndex requests that
//!    the `Ready` confirms.
//! 6. Send the leader's messages. They need not wait for the local sync, so the followers write in parallel
//!    with the leader. Raft counts the leader's own copy only once it is persisted.
//! 7. Write the snapshot, the entries and the hard state, and sync them or request a sync job. Votes and
//!    acknowledgements are sent only after that sync, possibly after this turn has ended (see `persist`).
//! 8. Apply the committed entries, which completes appends and releases reads (see `apply`).
//!
//! These steps repeat while Raft has another `Ready`, up to `READIES_PER_TURN_MAX` times. The turn then
//! completes the appends that have reached their `acks` level, and announces a changed ISR. A hibernating
//! replica checks before and after these steps whether it may still hibernate (see `hibernation`).
//!
//! A *tick* advances Raft's timers and expires deadlines. Any `Ready` that results from it is processed in
//! the next turn.

use chronik_log::{LogError, SyncBatch, SyncOutcome};
use chronik_mutants::{Mutant, is_injected};
use raft::Ready;

use super::appends::ProposalContext;
use super::disk_budget::is_disk_full_or_transient;
use super::persist::{self, write_commit_index};
use super::{Replica, members};
use crate::error::AppendError;
use crate::ids::node_of;
use crate::limits;
use crate::shared::{Environment, Shared};

impl Replica {
    /// Runs one turn, in the order that the module documentation describes.
    pub(crate) fn turn(&mut self, shared: &mut Shared) {
        self.review_hibernation(&shared.env, &mut shared.queues);
        self.resume_isr_timers(&shared.env);
        self.drain_readies(shared);
        if let Some(file) = self.member.storage().suspect_file.take() {
            self.report_suspect(file, true, shared);
        }
        // Raft's last log read may have failed without producing a `Ready`, so check once more.
        let readable = !self.stop_if_unreadable(shared);
        if readable && !self.readies.is_stalled(&self.member) {
            self.complete_ready_appends(&shared.env);
            // A hibernating group gets no tick that could announce a change later.
            self.announce_isr(shared);
        }
        self.review_hibernation(&shared.env, &mut shared.queues);
        self.assert_invariants();
    }

    /// Advances the timers of an awake replica by one tick.
    pub(crate) fn tick(&mut self, shared: &mut Shared) {
        if self.member.is_stopped() {
            return;
        }
        self.resume_isr_timers(&shared.env);
        if self.readies.is_stalled(&self.member) || self.member.storage().has_postponed_read() {
            self.member.mark_dirty(&mut shared.queues);
        }
        if self.log().has_postponed_sync() {
            shared.queues.unsynced.insert(self.key());
            self.member.mark_dirty(&mut shared.queues);
        }
        // Raft is paused until the stalled `Ready` is written. Only the timeouts of transfers, ReadIndex
        // requests and appends continue to expire.
        if !self.readies.is_stalled(&self.member) {
            if self.member.leader().is_none() && !self.readies.is_idle() {
                self.member.tick_during_sync(&shared.env);
            } else if !self.may_hibernate(&shared.env, &shared.queues) && !self.is_waking_leader(&shared.env)
            {
                self.member.tick_raft(&shared.env, &mut shared.queues);
            }
            self.tick_leader(shared);
            self.tick_checksums(shared);
            self.schedule_commit_write(shared);
        }
        self.prefix_transfer.tick(&self.member, &shared.env, &mut shared.outbox);
        self.incoming_snapshot.tick(&self.member, &shared.env, &mut shared.outbox);
        self.read_index.tick_queue(&self.member, &shared.env, &mut shared.outbox);
        self.appends.fail_expired(&self.member, &shared.env);
        self.tick_hibernation(shared);
    }

    /// Stores the commit index, or waits for the host to do so. Thousands of partitions in use would otherwise write their
    /// state files as often as their segments.
    pub(super) fn schedule_commit_write(&mut self, shared: &mut Shared) {
        if self.readies.is_commit_write_queued
            || self.member.applied_index() <= self.log().hard_state().commit
        {
            return;
        }
        if self.member.is_in_use(&shared.env) && self.state.state_machine.is_none() {
            self.readies.is_commit_write_queued = true;
            shared.queues.commit_writes.push_back(self.key());
        } else {
            self.store_commit_index(shared);
        }
    }

    pub(crate) fn store_commit_index(&mut self, shared: &mut Shared) {
        self.readies.is_commit_write_queued = false;
        if !self.member.accepts_input() {
            return;
        }
        if let Err(error) = write_commit_index(&mut self.member) {
            self.stop_on_log_error("log write failed", &error, shared);
        }
    }

    fn tick_leader(&mut self, shared: &mut Shared) {
        if self.member.is_leader() {
            self.announce_isr(shared);
            self.member.report_lost_snapshots(&shared.env);
            self.reassignment.tick(&self.member, &mut shared.outbox, &mut shared.queues);
            self.tick_transfer(&shared.env, &mut shared.queues);
            self.tick_throttle(shared);
        }
    }

    /// Restarts the ISR's lag timers after hibernation. This happens in a turn or tick, not on waking,
    /// because the host's time is not updated while all its replicas hibernate.
    fn resume_isr_timers(&mut self, env: &Environment) {
        if !self.is_hibernating() {
            self.followers.isr.resume_lag_timers(env.now_ms);
        }
    }

    fn drain_readies(&mut self, shared: &mut Shared) {
        self.member.storage().clear_postponed_read();
        for _ in 0..limits::READIES_PER_TURN_MAX {
            if self.member.is_stopped()
                || self.stop_if_unreadable(shared)
                || !self.retry_stalled_ready(shared)
            {
                return;
            }
            self.rebuild_if_due(&shared.env);
            self.member.withdraw_if_suspended(&shared.env);
            self.observe_leadership(shared);
            self.read_index.start_rounds(
                &mut self.member,
                &shared.env,
                &mut shared.outbox,
                &mut shared.queues,
            );
            self.propose_pending_entries(shared);
            self.send_heartbeats_during_sync(shared);
            if !self.member.has_ready() {
                return;
            }
            self.handle_ready(shared);
            if self.member.storage().has_postponed_read() {
                // Entries are temporarily unreadable. The next tick schedules a retry.
                return;
            }
        }
        if !self.member.is_stopped() && self.member.has_ready() {
            self.member.mark_dirty(&mut shared.queues);
        }
    }

    /// Sends heartbeats and their responses without a `Ready` while a sync is pending (see `persist`). Raft keeps a
    /// record of every `Ready` until it is durable, so this also keeps a disk that hangs from using up the memory.
    fn send_heartbeats_during_sync(&mut self, shared: &mut Shared) {
        if self.readies.may_heartbeats_overtake(&self.member) {
            let heartbeats = self.member.take_heartbeats();
            if !heartbeats.is_empty() {
                self.publish_status(&shared.env);
                self.member.send_all(heartbeats, &shared.env, &mut shared.outbox);
            }
        }
    }

    /// Stops the replica if one of Raft's log reads has failed, because Raft's output may be based on that
    /// read. Returns whether a read has failed.
    fn stop_if_unreadable(&mut self, shared: &mut Shared) -> bool {
        let Some(error) = self.member.storage().fatal_read_error() else { return false };
        self.stop_on_log_error("log read failed", &error, shared);
        true
    }

    /// Retries the `Ready` that could not be written, if there is one. Returns false if Raft is still paused
    /// or the retry stopped the replica.
    fn retry_stalled_ready(&mut self, shared: &mut Shared) -> bool {
        let Some(ready) = self.member.take_stalled() else { return true };
        self.persist_and_apply(ready, shared);
        !self.readies.is_stalled(&self.member)
    }

    /// Proposes the queued batches up to the limits per `Ready`, the pending control entries and at most one
    /// membership change.
    fn propose_pending_entries(&mut self, shared: &mut Shared) {
        let lag_max_ms = self.settings.replica_lag_max_ms;
        let change = self.reassignment.take_next_step(
            &self.member,
            &self.followers,
            lag_max_ms,
            &shared.env,
            &mut shared.queues,
        );
        if let Some(change) = change.filter(|_| is_injected(Mutant::MembersBeforeCommit)) {
            let _ = self.update_membership(change, shared);
        }
        let required = self.effective_min_isr();
        let Replica { member, state, appends, controls, followers, settings, .. } = self;
        if (appends.is_queue_empty() && controls.is_queue_empty() && change.is_none())
            || !member.is_established_leader()
        {
            return;
        }
        if let Some(target) = member.transferee() {
            let error = AppendError::NotLeader { hint: node_of(target) };
            return appends.fail_queued(&error, &shared.env);
        }
        if !appends.is_queue_empty()
            && !member.disk_budget.has_space_to_append(appends.queued_bytes(), &shared.env)
        {
            member.disk_budget.record_disk_full(&shared.env);
            shared.env.disk_space.on_append_rejected(appends.queued_bytes());
            appends.fail_queued(&AppendError::Storage, &shared.env);
        }
        let isr_size =
            1 + followers.isr.in_sync_followers(settings.replica_lag_max_ms, shared.env.now_ms).count();
        let context = ProposalContext { member, state, isr_size, required, env: &shared.env };
        let mut prepared = appends.prepare_proposals(&context);
        let mut entries = std::mem::take(&mut prepared.entries);
        // Control entries are proposed even if the disk is full: they may use the reserve, and moving the log
        // start offset frees space.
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
        let mut ready = self.member.take_ready();
        if self.stop_if_unreadable(shared) {
            return;
        }
        // Other shards respond to status requests at any time, so this cannot wait for the end of the turn.
        if !is_injected(Mutant::StatusPublishedLate) {
            self.publish_status(&shared.env);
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
        self.select_throttled_followers(&shared.env, &shared.queues);
        self.member.send_all(messages, &shared.env, &mut shared.outbox);
        self.persist_and_apply(ready, shared);
    }

    /// Writes a `Ready`, starts its sync and applies its committed entries. If the disk is full or must be
    /// probed first, keeps the `Ready` for a retry instead.
    fn persist_and_apply(&mut self, mut ready: Ready, shared: &mut Shared) {
        let mut written =
            match self.readies.wait_for_probe(&ready, &mut self.member, &shared.env, &mut shared.queues) {
                Ok(true) => return self.member.stall(ready),
                Ok(false) => self.write_ready(&ready, shared),
                Err(error) => Err(error),
            };
        if written.as_ref().is_err_and(|error| {
            self.member.disk_budget.release_preallocated_reserve(ready.entries(), error, &shared.env)
        }) {
            written = self.write_ready(&ready, shared);
        }
        match written {
            Ok(()) => {}
            Err(error) if is_disk_full_or_transient(&error) => {
                self.record_transient_error(&error, &mut shared.env);
                self.member.stall(ready);
                return;
            }
            Err(error) => return self.stop_on_log_error("log write failed", &error, shared),
        }
        let committed = ready.take_committed_entries();
        if let Err(error) = self.readies.on_written(
            ready,
            &mut self.member,
            &shared.env,
            &mut shared.outbox,
            &mut shared.queues,
        ) {
            return self.stop_on_log_error("log sync failed", &error, shared);
        }
        if !self.member.is_stopped() {
            self.apply_entries(committed, shared);
        }
    }

    fn record_transient_error(&mut self, error: &LogError, env: &mut Environment) {
        if env.should_log_stall() {
            tracing::warn!(node = %self.member.node(), %error, "replica is paused until writes succeed again");
        }
        self.member.disk_budget.record_disk_full(env);
        env.disk_monitor.record_failed_write(error, env.now_ms);
    }

    /// Writes the snapshot, the entries and the hard state of a `Ready`, in this order.
    fn write_ready(&mut self, ready: &Ready, shared: &mut Shared) -> Result<(), LogError> {
        if !ready.snapshot().is_empty() {
            self.install_snapshot(ready.snapshot(), shared)?;
        }
        persist::write_entries_and_state(ready, &mut self.member, &shared.env, &mut shared.outbox)
    }

    /// Returns this replica's part of the host's next sync job, if it has anything to sync.
    pub(crate) fn take_sync_batch(&mut self) -> Option<SyncBatch> {
        if self.member.is_stopped() { None } else { self.readies.take_sync_batch(&mut self.member) }
    }

    /// Handles the result of the sync in flight. A failed sync stops the replica and is never retried. The next tick
    /// repeats a postponed one.
    pub(crate) fn on_synced(&mut self, result: SyncOutcome, shared: &mut Shared) {
        if self.member.is_stopped() {
            return;
        }
        match result {
            SyncOutcome::Done(done) => {
                self.readies.on_synced(done, &mut self.member, &shared.env, &mut shared.outbox);
                self.complete_ready_appends(&shared.env);
                self.member.mark_dirty(&mut shared.queues);
            }
            SyncOutcome::Postponed(batch, error) => {
                self.record_transient_error(&error, &mut shared.env);
                self.member.log_mut().postpone_sync(batch);
                self.member.mark_dirty(&mut shared.queues);
            }
            SyncOutcome::Failed(error) => {
                shared.env.counters.sync_failures.increment();
                self.stop_on_log_error("log sync failed", &error, shared);
            }
        }
    }
}
