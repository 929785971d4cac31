//! A snapshot from the leader takes the place of the whole log.

use bytes::Bytes;
use chronik_wire::types::Offset;

use super::{PartitionLog, compacted, snapshots};
use crate::Index;
use crate::error::LogError;
use crate::snapshot::{Snapshot, SnapshotMark};
use crate::state::LogState;

/// Replaces the whole log by a state; see [`PartitionLog::install_snapshot`].
pub(super) fn install(log: &mut PartitionLog, snapshot: &Snapshot) -> Result<(), LogError> {
    log.dir.check_writable()?;
    let (index, commit) = (snapshot.index, log.hard_state().commit);
    assert!(
        index >= commit && index > Index::ZERO,
        "snapshot at {index} of {} is below commit {commit}",
        log.dir()
    );
    log.ensure_created()?;
    adopt_prefix(log, &snapshot.prefix)?;
    log.compacted.forget_incoming(&log.dir);
    let snapshot = &Snapshot { prefix: Bytes::new(), ..snapshot.clone() };
    if !log.snapshots.has(index) {
        snapshots::store(snapshot, &mut log.dir)?;
    }
    // From this write on the old segments are leftovers: their names carry another generation.
    let old = log.state.get();
    let mut state = LogState {
        log_start: log_start_behind(log, snapshot),
        first_index: index.next(),
        synced_through: index,
        generation: old.generation + 1,
        ..old
    };
    state.hard.commit = index;
    log.write_state_durably(state)?;
    log.terms.reset(index, snapshot.term, snapshot.next_offset);
    if let Some(prefix) = log.compacted.prefix() {
        log.terms.precede(&prefix.manifest.terms, index);
    }
    log.tail.clear();
    log.segments.replace_all(state.generation, index, snapshot.next_offset, &mut log.dir)?;
    log.snapshots.replace_all(SnapshotMark::from(snapshot), &mut log.dir)?;
    log.drop_segments_below_log_start()?;
    Ok(())
}

/// The prefix that the snapshot rests on becomes this log's. First that, then the log begins behind the
/// snapshot: a crash between the two leaves a log whose beginning is compacted, and nothing else.
fn adopt_prefix(log: &mut PartitionLog, manifest: &Bytes) -> Result<(), LogError> {
    if manifest.is_empty() {
        return Ok(());
    }
    let manifest = compacted::decode_manifest(manifest, &log.dir)?;
    if log.compacted.covers(manifest.up_to, manifest.tombstones_below) {
        return if log.compacted.unsynced().is_some() { log.dir.sync() } else { Ok(()) };
    }
    log.compacted.adopt_incoming(&manifest, &mut log.dir)
}

/// What is readable once `snapshot` is installed: nothing below its end but what is compacted.
fn log_start_behind(log: &PartitionLog, snapshot: &Snapshot) -> Offset {
    let oldest = match log.compacted.prefix() {
        Some(prefix) if prefix.manifest.up_to >= snapshot.next_offset => {
            prefix.manifest.starts_at.min(snapshot.next_offset)
        }
        _ => snapshot.next_offset,
    };
    log.log_start().max(snapshot.log_start).max(oldest)
}
