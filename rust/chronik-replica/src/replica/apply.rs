//! Committed entries become visible state: producers, machine, log start, high watermark, in log order.
//!
//! Apply is pure: time and ids come in entries. An entry that cannot be applied stops the replica, because to skip
//! it would let replicas differ. At every segment boundary the state is saved, so that the segments before it may
//! be dropped one day and a follower can start there.

use bytes::Bytes;
use chronik_log::{EntryKind, Index, LogError, Snapshot, Term};
use chronik_wire::level::Level;
use chronik_wire::types::Offset;
use raft::eraftpb::{Entry, Snapshot as RaftSnapshot};

use super::open::restore_error;
use super::room::is_disk_full;
use super::{Replica, compact, members, segments, snapshots, stop, upkeep};
use crate::batch::{self, ProducerEffect};
use crate::checksum::LogChecksum;
use crate::config::MachineError;
use crate::entry::{self, Control};
use crate::members::{MemberChange, Members};
use crate::producers::{Aborted, Marker};
use crate::shared::Shared;

/// Applies committed entries and wakes whoever waited for them.
pub(super) fn apply_all(replica: &mut Replica, entries: Vec<Entry>, shared: &mut Shared) {
    let Some(last) = entries.last().map(|entry| entry.index) else { return };
    shared.counters.entries_applied.add(entries.len() as u64);
    let visible_before = (replica.high_watermark, replica.log().log_start());
    for entry in entries {
        assert_eq!(entry.index, replica.applied().0 + 1, "entries are applied in order, each exactly once");
        // A segment is closed by the entry that does not fit any more, after its last entry was applied: so
        // the state at its end is taken here, before the next entry changes it.
        if let Err(error) = save_boundary(replica, shared) {
            return segments::stop_after(replica, "cannot save snapshot", &error, shared);
        }
        if let Err(reason) = apply(replica, &entry, shared) {
            return stop(replica, format!("cannot apply entry {}: {reason}", entry.index), shared);
        }
        replica.compare_applied(shared);
    }
    // The last move of the log start may have closed the active segment.
    if let Err(error) = save_boundary(replica, shared) {
        return segments::stop_after(replica, "cannot save snapshot", &error, shared);
    }
    replica.member.advance_apply(Index(last));
    after_apply(replica, visible_before, shared);
}

fn apply(replica: &mut Replica, raft_entry: &Entry, shared: &mut Shared) -> Result<(), String> {
    let (index, term) = (Index(raft_entry.index), Term(raft_entry.term));
    let stored = entry::to_log(raft_entry);
    replica.member.checksum.add(&stored);
    match stored.kind {
        EntryKind::Noop => {}
        EntryKind::Batch => {
            apply_batch(replica, &stored.data, stored.base_offset, index)
                .map_err(|error| error.to_string())?;
            assert_eq!(stored.base_offset, replica.high_watermark, "offsets follow each other without a gap");
            replica.high_watermark = stored.next_offset();
        }
        EntryKind::Control => apply_control(replica, stored.data.clone(), shared)?,
        EntryKind::ConfigChange => {
            let change = MemberChange::decode(stored.data.clone()).map_err(|error| error.to_string())?;
            members::apply(replica, change, index, shared)?;
        }
    }
    replica.member.set_applied(index, term);
    let required = replica.required_in_sync();
    replica.appends.on_entry_applied((index, term), required, &replica.member, shared);
    Ok(())
}

fn apply_batch(
    replica: &mut Replica,
    data: &Bytes,
    base_offset: Offset,
    index: Index,
) -> Result<(), MachineError> {
    if let Some(fields) = batch::fields(data) {
        match fields.effect {
            ProducerEffect::Nothing => {}
            ProducerEffect::Records(batch) => {
                replica.state.producers.apply_batch(&batch, base_offset, fields.timestamp_ms, index);
                replica.appends.on_producer_applied(batch.producer, index);
            }
            ProducerEffect::End(marker) => {
                apply_marker(replica, &marker, base_offset, fields.timestamp_ms, index);
            }
        }
    }
    replica.state.machine.as_mut().map_or(Ok(()), |machine| machine.apply(data, base_offset, index))
}

/// The transaction is decided here: readers of committed records may go on behind its first record.
fn apply_marker(replica: &mut Replica, marker: &Marker, at: Offset, timestamp_ms: i64, index: Index) {
    let state = &mut replica.state;
    let began = state.producers.apply_marker(marker, timestamp_ms, index);
    replica.appends.on_producer_applied(marker.producer, index);
    if let Some(first) = began.filter(|_| !marker.commit) {
        let stable = state.producers.first_open().unwrap_or(Offset(at.0 + 1));
        state.aborted.push(Aborted { producer: marker.producer, first, last: at, stable });
    }
}

pub(super) fn apply_control(replica: &mut Replica, data: Bytes, shared: &mut Shared) -> Result<(), String> {
    let state = &mut replica.state;
    match Control::decode(data).map_err(|error| error.to_string())? {
        Control::ProducerClock { now_ms, forget_before_ms } => {
            state.producers.apply_clock(now_ms, forget_before_ms);
        }
        Control::Compact { plan, now_ms } => {
            state.compaction.apply(plan, now_ms);
            compact::want_job(replica, shared);
        }
        Control::RestartChecksum => replica.member.checksum.restart(),
        Control::LogStart(offset) => {
            state.aborted.forget_below(offset);
            replica.unwritten_log_start = replica.unwritten_log_start.max(Some(offset));
            write_log_start(replica, shared).map_err(|error| error.to_string())?;
        }
    }
    Ok(())
}

/// Gives the log the start that was applied. If the disk is full, the next periodic check tries again.
pub(super) fn write_log_start(replica: &mut Replica, shared: &mut Shared) -> Result<(), LogError> {
    let Some(offset) = replica.unwritten_log_start.take() else { return Ok(()) };
    let member = &mut replica.member;
    let log = member.log_mut();
    match log.set_log_start(offset).and_then(|()| log.drop_segments_below_log_start()) {
        Ok(_) => {}
        Err(error) if is_disk_full(&error) => {
            member.room.note_full(shared);
            replica.unwritten_log_start = Some(offset);
        }
        Err(error) => return Err(error),
    }
    snapshots::see_to_job(member, shared)
}

/// The state as of the applied index.
pub(super) fn snapshot(replica: &Replica, level: Level) -> Snapshot {
    let member = &replica.member;
    Snapshot {
        index: member.applied(),
        term: member.applied_term(),
        next_offset: replica.high_watermark,
        log_start: member.log().log_start(),
        conf_state: member.members().encode(),
        machine: replica.state.encode(member.checksum.current().filter(|_| level >= Level::V2)),
        prefix: Bytes::new(),
    }
}

/// Saves the state as of the applied index, if a segment ends there. A full disk costs the chance to drop
/// segments, nothing else.
pub(super) fn save_boundary(replica: &mut Replica, shared: &mut Shared) -> Result<(), LogError> {
    let applied = replica.applied();
    if replica.log().wants_boundary_snapshot(applied) != Some(applied) {
        return Ok(());
    }
    let snapshot = snapshot(replica, shared.level);
    if !snapshot.is_storable() {
        // The replica continues, so that deletions can still shrink the state. The log keeps its segments meanwhile.
        shared.counters.snapshots_too_large.increment();
        if shared.should_log_limit() {
            tracing::error!(
                key = ?replica.key(),
                bytes = snapshot.machine.len(),
                limit = chronik_log::limits::SNAPSHOT_BYTES_MAX,
                "partition state is too large for a snapshot, so its log keeps growing; delete unused groups or settings"
            );
        }
        return Ok(());
    }
    match replica.member.log_mut().save_snapshot(&snapshot) {
        Err(error) if !is_disk_full(&error) => return Err(error),
        _ => snapshots::see_to_job(&mut replica.member, shared)?,
    }
    upkeep::keep_to_size(replica, shared);
    segments::want_job(&replica.member, shared);
    Ok(())
}

/// Takes over a leader's snapshot: the log has no entry behind it.
pub(super) fn install_snapshot(
    replica: &mut Replica,
    snapshot: &RaftSnapshot,
    shared: &mut Shared,
) -> Result<(), LogError> {
    let stored = Snapshot::decode(&snapshot.data).expect("snapshots are checked before raft sees them");
    let visible_before = (replica.high_watermark, replica.log().log_start());
    let member = &mut replica.member;
    member.log_mut().install_snapshot(&stored)?;
    match replica.state.restore(stored.machine.clone()) {
        Ok(checksum) => member.checksum = LogChecksum::restored(stored.index, checksum),
        Err(error) => {
            let error = restore_error(member.key(), error);
            stop(replica, error.to_string(), shared);
            return Ok(());
        }
    }
    let members = Members::decode(stored.conf_state).expect("snapshots are checked before raft sees them");
    member.set_members(members);
    member.set_applied(stored.index, stored.term);
    replica.high_watermark = stored.next_offset;
    shared.counters.snapshots_installed.increment();
    replica.compare_applied(shared);
    replica.appends.on_snapshot_applied(stored.index, shared);
    compact::want_job(replica, shared);
    snapshots::want_job(replica, shared);
    after_apply(replica, visible_before, shared);
    Ok(())
}

/// The applied index moved: opens the gate for whom it holds, wakes long polls, notices a confirmed leader.
fn after_apply(replica: &mut Replica, visible_before: (Offset, Offset), shared: &mut Shared) {
    replica.barriers.on_applied(&replica.member, shared);
    if visible_before != (replica.high_watermark, replica.log().log_start()) {
        replica.wake_parked();
    }
    let lag_max_ms = replica.settings.replica_lag_max_ms;
    replica.followers.notice_confirmation(lag_max_ms, &replica.member, shared);
}
