//! Applies committed entries in log order to the producer state, the state machine, the log start offset and
//! the high watermark, and installs snapshots.
//!
//! Applying is deterministic, because timestamps and ids are part of the entries. An entry that cannot be
//! applied stops the replica; skipping it would let the replicas diverge.
//!
//! The state is saved as a snapshot at every segment boundary, so that the earlier segments can be deleted
//! later and a follower can start from there.

use bytes::Bytes;
use chronik_log::{EntryKind, Index, LogError, PendingSnapshot, Snapshot, Term};
use chronik_wire::types::Offset;
use raft::eraftpb::{Entry, Snapshot as RaftSnapshot};

use super::disk_budget::is_disk_full_or_transient;
use super::open::convert_restore_error;
use super::{Replica, segments, snapshots};
use crate::batch::{self, ProducerEffect};
use crate::checksum::LogChecksum;
use crate::config::StateMachineError;
use crate::entry::{self, Control};
use crate::members::{MemberChange, Members};
use crate::producers::{AbortedRange, TransactionMarker};
use crate::shared::{Environment, Shared, WorkQueues};

/// The part of a replica's state that determines the result of a fetch at the end of the log.
#[derive(Clone, Copy)]
struct VisibleState {
    high_watermark: Offset,
    log_start: Offset,
    /// The term of the last applied entry, which is the leader epoch.
    term: Term,
}

impl Replica {
    /// Applies committed entries and completes the appends and reads that waited for them.
    pub(super) fn apply_entries(&mut self, entries: Vec<Entry>, shared: &mut Shared) {
        let Some(last) = entries.last().map(|entry| entry.index) else { return };
        shared.env.counters.entries_applied.add(entries.len() as u64);
        let before = self.visible_state();
        for entry in entries {
            assert_eq!(
                entry.index,
                self.applied_index().0 + 1,
                "entries must be applied in order, each exactly once"
            );
            // A segment is closed only when the next entry does not fit, which may be after its last entry
            // was applied. Save the state at the segment's end now, before this entry changes it.
            if let Err(error) = self.save_boundary_snapshot(shared) {
                return self.stop_on_log_error("cannot save snapshot", &error, shared);
            }
            if let Err(reason) = self.apply_entry(&entry, shared) {
                return self.stop(format!("cannot apply entry {}: {reason}", entry.index), shared);
            }
            self.run_due_checksum_checks(&shared.env, &mut shared.outbox);
        }
        // The last entry may have moved the log start offset and thereby closed the active segment.
        if let Err(error) = self.save_boundary_snapshot(shared) {
            return self.stop_on_log_error("cannot save snapshot", &error, shared);
        }
        if let Some(machine) = &self.state.state_machine {
            self.member.log_mut().set_state_bytes(machine.stored_bytes());
        }
        self.member.advance_apply(Index(last));
        self.after_apply(before, shared);
    }

    fn apply_entry(&mut self, raft_entry: &Entry, shared: &mut Shared) -> Result<(), String> {
        let (index, term) = (Index(raft_entry.index), Term(raft_entry.term));
        let stored = entry::to_log_entry(raft_entry);
        self.member.checksum.add(&stored);
        match stored.kind {
            EntryKind::Noop => {}
            EntryKind::Batch => {
                self.apply_batch(&stored.data, stored.base_offset, index)
                    .map_err(|error| error.to_string())?;
                assert_eq!(stored.base_offset, self.high_watermark, "offsets must be contiguous");
                self.high_watermark = stored.next_offset();
            }
            EntryKind::Control => self.apply_control(stored.data.clone(), &shared.env, &mut shared.queues)?,
            EntryKind::ConfigChange => {
                let change = MemberChange::decode(stored.data.clone()).map_err(|error| error.to_string())?;
                self.apply_member_change(change, index, shared)?;
            }
        }
        self.member.set_applied(index, term);
        let required = self.effective_min_isr();
        self.appends.on_entry_applied((index, term), required, &self.member, &shared.env);
        Ok(())
    }

    fn apply_batch(
        &mut self,
        data: &Bytes,
        base_offset: Offset,
        index: Index,
    ) -> Result<(), StateMachineError> {
        if let Some(fields) = batch::parse_fields(data) {
            match fields.effect {
                ProducerEffect::Nothing => {}
                ProducerEffect::Records(batch) => {
                    self.state.producers.apply_batch(&batch, base_offset, fields.timestamp_ms, index);
                    self.appends.on_producer_applied(batch.producer, index);
                }
                ProducerEffect::TransactionEnd(marker) => {
                    self.apply_marker(&marker, base_offset, fields.timestamp_ms, index);
                }
            }
        }
        self.state.state_machine.as_mut().map_or(Ok(()), |machine| machine.apply(data, base_offset, index))
    }

    /// Applies a commit or abort marker. The transaction no longer holds back the last stable offset, and an
    /// aborted one is recorded for `read_committed` consumers.
    fn apply_marker(
        &mut self,
        marker: &TransactionMarker,
        marker_offset: Offset,
        timestamp_ms: i64,
        index: Index,
    ) {
        let state = &mut self.state;
        let first_offset = state.producers.apply_marker(marker, timestamp_ms, index);
        self.appends.on_producer_applied(marker.producer, index);
        if let Some(first) = first_offset.filter(|_| !marker.commit) {
            let last_stable = state.producers.first_unstable_offset().unwrap_or(Offset(marker_offset.0 + 1));
            state.aborted.push(AbortedRange {
                producer: marker.producer,
                first,
                last: marker_offset,
                last_stable,
            });
        }
    }

    pub(super) fn apply_control(
        &mut self,
        data: Bytes,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), String> {
        let state = &mut self.state;
        match Control::decode(data).map_err(|error| error.to_string())? {
            Control::ProducerClock { now_ms, forget_before_ms } => {
                state.producers.advance_clock_and_expire(now_ms, forget_before_ms);
            }
            control @ Control::ExpireProducers { before_ms, count } => {
                state.producers.expire(before_ms, count.into());
                if state.producers.has_idle_since(before_ms) && self.member.is_established_leader() {
                    self.propose_control(control, env, queues);
                }
            }
            Control::Compact { plan, now_ms } => {
                state.compaction.apply_plan(plan, now_ms);
                self.request_compaction_job(queues);
            }
            Control::Compacted(mark) => state.compaction.confirm(mark),
            Control::RestartChecksum => self.member.checksum.reset_to_zero(),
            Control::WriteTime { below, now_ms } => {
                state.write_times.record(below, now_ms);
                self.member.log_mut().set_write_times(&state.write_times);
            }
            Control::LogStart(offset) => {
                state.write_times.forget_below(offset);
                state.aborted.forget_below(offset);
                self.unwritten_log_start = self.unwritten_log_start.max(Some(offset));
                self.write_log_start(env, queues).map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }

    /// Writes the applied log start offset to the log and drops the segments below it. If the disk is full,
    /// the next periodic check retries.
    pub(super) fn write_log_start(
        &mut self,
        env: &Environment,
        queues: &mut WorkQueues,
    ) -> Result<(), LogError> {
        let Some(offset) = self.unwritten_log_start.take() else { return Ok(()) };
        let member = &mut self.member;
        let log = member.log_mut();
        match log.set_log_start(offset).and_then(|()| log.drop_segments_below_log_start()) {
            Ok(_) => {}
            Err(error) if is_disk_full_or_transient(&error) => {
                member.disk_budget.record_disk_full(env);
                self.unwritten_log_start = Some(offset);
            }
            Err(error) => return Err(error),
        }
        snapshots::schedule_snapshot_job(member, env, queues)
    }

    #[cfg(feature = "testing")]
    pub(crate) fn forget_checksum(&mut self) {
        self.member.checksum = LogChecksum::from_snapshot(self.applied_index(), None);
    }

    /// Returns a snapshot of the state at the applied index.
    pub(super) fn build_snapshot(&self) -> PendingSnapshot {
        let member = &self.member;
        let checksum = member.checksum.current();
        let encode_state = self.state.defer_encoding(checksum);
        let snapshot = Snapshot {
            index: member.applied_index(),
            term: member.applied_term(),
            next_offset: self.high_watermark,
            log_start: member.log().log_start(),
            conf_state: member.members().encode(),
            state_machine: if encode_state.is_some() { Bytes::new() } else { self.state.encode(checksum) },
            prefix: Bytes::new(),
        };
        PendingSnapshot { snapshot, encode_state }
    }

    /// Saves a snapshot if a closed segment ends at the applied index. A full disk or a state that is too
    /// large is not an error: the missing snapshot only delays the deletion of that segment.
    pub(super) fn save_boundary_snapshot(&mut self, shared: &mut Shared) -> Result<(), LogError> {
        let Shared { env, outbox, queues } = shared;
        let applied = self.applied_index();
        if self.log().next_snapshot_boundary(applied) != Some(applied) {
            return Ok(());
        }
        let pending = self.build_snapshot();
        if !pending.snapshot.is_storable() {
            // The replica keeps running, so that deletions can still shrink the state. Until then the log
            // keeps its segments.
            env.counters.snapshots_too_large.increment();
            tracing::error!(
                key = ?self.key(),
                bytes = pending.snapshot.state_machine.len(),
                limit = chronik_log::limits::SNAPSHOT_BYTES_MAX,
                "partition state is too large for a snapshot, so its log keeps growing; delete unused groups \
                 or settings"
            );
            return Ok(());
        }
        match self.member.log_mut().queue_snapshot(pending) {
            Err(error) if !is_disk_full_or_transient(&error) => return Err(error),
            _ => snapshots::schedule_snapshot_job(&mut self.member, env, queues)?,
        }
        self.report_if_oversized(outbox);
        segments::request_segment_job(&self.member, queues);
        Ok(())
    }

    /// Replaces the log and the state with a snapshot from the leader. Afterwards the log has no entries
    /// after the snapshot's index.
    pub(super) fn install_snapshot(
        &mut self,
        snapshot: &RaftSnapshot,
        shared: &mut Shared,
    ) -> Result<(), LogError> {
        let stored = Snapshot::decode(&snapshot.data).expect("snapshots are checked before raft sees them");
        let before = self.visible_state();
        let member = &mut self.member;
        member.log_mut().install_snapshot(&stored)?;
        match self.state.restore(stored.state_machine.clone()) {
            Ok(checksum) => member.checksum = LogChecksum::from_snapshot(stored.index, checksum),
            Err(error) => {
                let error = convert_restore_error(member.key(), error);
                self.stop(error.to_string(), shared);
                return Ok(());
            }
        }
        let members =
            Members::decode(stored.conf_state).expect("snapshots are checked before raft sees them");
        member.log_mut().set_write_times(&self.state.write_times);
        member.set_members(members);
        member.set_applied(stored.index, stored.term);
        self.high_watermark = stored.next_offset;
        shared.env.counters.snapshots_installed.increment();
        self.run_due_checksum_checks(&shared.env, &mut shared.outbox);
        self.appends.on_snapshot_applied(stored.index, &shared.env);
        self.request_compaction_job(&mut shared.queues);
        self.request_snapshot_job(shared);
        self.after_apply(before, shared);
        Ok(())
    }

    fn visible_state(&self) -> VisibleState {
        let (log_start, term) = (self.log().log_start(), self.member.applied_term());
        VisibleState { high_watermark: self.high_watermark, log_start, term }
    }

    /// Reacts to a new applied index: releases the reads that waited for it, wakes long polls if the readable
    /// offsets changed, and announces a leader that has just applied the first entry of its term.
    fn after_apply(&mut self, before: VisibleState, shared: &mut Shared) {
        self.assert_invariants();
        self.producer_memory.set(self.state.producer_bytes());
        let after = self.visible_state();
        assert!(after.high_watermark >= before.high_watermark, "the high watermark must not decrease");
        assert!(after.log_start >= before.log_start, "the log start offset must not decrease");
        self.read_index.on_applied(&self.member, &shared.env);
        if (before.high_watermark, before.log_start) != (after.high_watermark, after.log_start) {
            shared.env.board.wake_watches(self.key());
        } else if before.term != after.term {
            shared.env.board.mark_watches(self.key());
        }
        let lag_max_ms = self.settings.replica_lag_max_ms;
        self.followers.announce_if_newly_established(
            lag_max_ms,
            &self.member,
            &shared.env,
            &mut shared.outbox,
            &mut shared.queues,
        );
    }
}
