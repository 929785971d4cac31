//! Installs a snapshot from the leader, which replaces the whole log.
//!
//! If the snapshot refers to a compacted prefix, the follower first receives that prefix in chunks.

use bytes::Bytes;
use chronik_wire::types::Offset;

use super::compacted::{self, CompactedState};
use super::dir::LogDir;
use super::{PartitionLog, snapshots};
use crate::Index;
use crate::compaction::{Prefix, PrefixPosition};
use crate::error::LogError;
use crate::snapshot::{Snapshot, SnapshotMetadata};
use crate::state::LogState;

impl PartitionLog {
    /// Starts or resumes receiving the compacted prefix that `manifest` describes. Returns the position of
    /// the next chunk to request, or `None` if nothing is missing and a snapshot with this manifest can be
    /// installed.
    ///
    /// # Errors
    /// [`LogError::Corrupt`] if the manifest is invalid.
    pub fn begin_receiving_compacted_prefix(
        &mut self,
        manifest: &Bytes,
    ) -> Result<Option<PrefixPosition>, LogError> {
        self.dir.check_writable()?;
        let manifest = compacted::decode_manifest(manifest, &self.dir)?;
        // A prefix that only lacks the removal of tombstones is kept, and compacted locally.
        if self.compacted.end_offset() >= manifest.up_to {
            return Ok(None);
        }
        if !self.compacted.is_receiving(&manifest) {
            self.compacted.abort_incoming(&self.dir);
            self.ensure_created()?;
            self.compacted.begin_receiving(manifest);
        }
        Ok(self.compacted.next_chunk_position())
    }

    /// Writes a chunk of the prefix that is being received, or ignores it if `position` is not the expected
    /// one. Returns the position of the next chunk to request, or `None` if no chunk is missing.
    ///
    /// An error aborts the transfer. After [`LogError::DiskFull`], it can be restarted with
    /// [`begin_receiving_compacted_prefix`](Self::begin_receiving_compacted_prefix).
    pub fn receive_compacted_chunk(
        &mut self,
        position: PrefixPosition,
        bytes: Bytes,
    ) -> Result<Option<PrefixPosition>, LogError> {
        self.dir.check_writable()?;
        self.compacted.receive_chunk(position, bytes, self.config.index_interval_bytes, &mut self.dir)?;
        Ok(self.compacted.next_chunk_position())
    }

    /// Replaces the whole log with `snapshot`. Afterwards the log has no entries, and its commit index is the
    /// snapshot's index. The change is durable when the call returns.
    ///
    /// # Panics
    /// If the snapshot is below the commit index, or its compacted prefix has not been
    /// [received](Self::begin_receiving_compacted_prefix).
    pub fn install_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), LogError> {
        self.dir.check_writable()?;
        let (index, commit) = (snapshot.index, self.hard_state().commit);
        assert!(
            index >= commit && index > Index::ZERO,
            "snapshot at {index} of {} is below commit {commit}",
            self.dir_name()
        );
        self.ensure_created()?;
        // The received prefix may reuse the name of a file that waits for its removal.
        self.leftovers.interrupt_job();
        install_compacted_prefix(&mut self.compacted, &mut self.dir, &snapshot.prefix)?;
        self.compacted.abort_incoming(&self.dir);
        let snapshot = &Snapshot { prefix: Bytes::new(), ..snapshot.clone() };
        if !self.snapshots.is_stored(index) {
            snapshots::store(snapshot, &mut self.dir)?;
        }
        // This state write is the commit point. It increments the generation, which makes all old segments
        // obsolete.
        let old = self.state.get();
        let mut state = LogState {
            log_start: log_start_after_install(snapshot, self.log_start(), self.compacted.prefix()),
            first_index: index.next(),
            synced_through: index,
            generation: old.generation + 1,
            ..old
        };
        state.hard.commit = index;
        self.write_state_durably(state)?;
        self.terms.reset(index, snapshot.term, snapshot.next_offset);
        if let Some(prefix) = self.compacted.prefix() {
            self.terms.prepend(&prefix.manifest.terms, index);
        }
        self.tail.clear();
        self.segments.reset_to_snapshot(state.generation, index, snapshot.next_offset, &mut self.dir)?;
        self.snapshots.remove_all_except(SnapshotMetadata::from(snapshot), &mut self.dir)?;
        self.drop_segments_below_log_start()?;
        self.assert_invariants();
        Ok(())
    }
}

/// Durably installs the compacted prefix that a snapshot refers to, unless the log already has it. This
/// precedes the installation of the snapshot, so a crash in between leaves the old log with a newer compacted
/// prefix.
fn install_compacted_prefix(
    compacted: &mut CompactedState,
    dir: &mut LogDir,
    manifest: &Bytes,
) -> Result<(), LogError> {
    if manifest.is_empty() {
        return Ok(());
    }
    let manifest = compacted::decode_manifest(manifest, dir)?;
    if compacted.end_offset() >= manifest.up_to {
        return if compacted.unsynced_prefix().is_some() { dir.sync() } else { Ok(()) };
    }
    compacted.install_incoming(&manifest, dir)
}

/// Returns the log start offset after installing `snapshot`. Records below the snapshot's `next_offset` stay
/// readable only if the compacted prefix reaches that offset.
fn log_start_after_install(snapshot: &Snapshot, log_start: Offset, prefix: Option<&Prefix>) -> Offset {
    let oldest = match prefix {
        Some(prefix) if prefix.manifest.up_to >= snapshot.next_offset => {
            prefix.manifest.log_start.min(snapshot.next_offset)
        }
        _ => snapshot.next_offset,
    };
    log_start.max(snapshot.log_start.min(snapshot.next_offset)).max(oldest)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Term;

    #[test]
    fn the_log_does_not_start_after_the_end_of_the_snapshot() {
        let snapshot = Snapshot {
            index: Index(203),
            term: Term(8),
            next_offset: Offset(294),
            log_start: Offset(311),
            conf_state: Bytes::new(),
            state_machine: Bytes::new(),
            prefix: Bytes::new(),
        };
        assert_eq!(log_start_after_install(&snapshot, Offset::ZERO, None), Offset(294));
    }
}
