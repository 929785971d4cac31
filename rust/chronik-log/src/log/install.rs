//! A snapshot from the leader takes the place of the whole log.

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
    /// Begins to receive the prefix that a manifest names, or goes on with it; says what is needed next, `None` if the
    /// log has everything: then a snapshot with this manifest may be installed.
    ///
    /// [`LogError::Corrupt`] if the bytes are no manifest.
    pub fn receive_prefix(&mut self, manifest: &Bytes) -> Result<Option<PrefixPosition>, LogError> {
        self.dir.check_writable()?;
        let manifest = compacted::decode_manifest(manifest, &self.dir)?;
        if self.compacted.covers(manifest.up_to, manifest.tombstones_below) {
            return Ok(None);
        }
        if !self.compacted.is_receiving(&manifest) {
            self.compacted.abort_incoming(&self.dir);
            self.ensure_created()?;
            self.compacted.begin_receiving(manifest);
        }
        Ok(self.compacted.next_chunk_position())
    }

    /// Takes bytes of the prefix that is being received; says what is needed next, `None` if that is everything. Bytes
    /// of any other place are ignored. On [`LogError::DiskFull`] the piece may be asked for again.
    pub fn receive_prefix_chunk(
        &mut self,
        position: PrefixPosition,
        bytes: Bytes,
    ) -> Result<Option<PrefixPosition>, LogError> {
        self.dir.check_writable()?;
        self.compacted.receive_chunk(position, bytes, self.config.index_interval_bytes, &mut self.dir)?;
        Ok(self.compacted.next_chunk_position())
    }

    /// Replaces the whole log by a state: it has no entry after the snapshot's index, and everything at or below
    /// it is committed. Durable when the call returns.
    ///
    /// # Panics
    /// If the snapshot lies below the commit index, or its compacted prefix was not
    /// [received](Self::receive_prefix).
    pub fn install_snapshot(&mut self, snapshot: &Snapshot) -> Result<(), LogError> {
        self.dir.check_writable()?;
        let (index, commit) = (snapshot.index, self.hard_state().commit);
        assert!(
            index >= commit && index > Index::ZERO,
            "snapshot at {index} of {} is below commit {commit}",
            self.dir()
        );
        self.ensure_created()?;
        install_prefix(&mut self.compacted, &mut self.dir, &snapshot.prefix)?;
        self.compacted.abort_incoming(&self.dir);
        let snapshot = &Snapshot { prefix: Bytes::new(), ..snapshot.clone() };
        if !self.snapshots.is_stored(index) {
            snapshots::store(snapshot, &mut self.dir)?;
        }
        // From this write on the old segments are leftovers: their names carry another generation.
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
        self.segments.replace_all(state.generation, index, snapshot.next_offset, &mut self.dir)?;
        self.snapshots.replace_all(SnapshotMetadata::from(snapshot), &mut self.dir)?;
        self.drop_segments_below_log_start()?;
        Ok(())
    }
}

/// The prefix that the snapshot rests on becomes this log's. First that, then the log begins behind the
/// snapshot: a crash between the two leaves a log whose beginning is compacted, and nothing else.
fn install_prefix(
    compacted: &mut CompactedState,
    dir: &mut LogDir,
    manifest: &Bytes,
) -> Result<(), LogError> {
    if manifest.is_empty() {
        return Ok(());
    }
    let manifest = compacted::decode_manifest(manifest, dir)?;
    if compacted.covers(manifest.up_to, manifest.tombstones_below) {
        return if compacted.unsynced_prefix().is_some() { dir.sync() } else { Ok(()) };
    }
    compacted.install_incoming(&manifest, dir)
}

/// What is readable once `snapshot` is installed: nothing below its end but what is compacted.
fn log_start_after_install(snapshot: &Snapshot, log_start: Offset, prefix: Option<&Prefix>) -> Offset {
    let oldest = match prefix {
        Some(prefix) if prefix.manifest.up_to >= snapshot.next_offset => {
            prefix.manifest.log_start.min(snapshot.next_offset)
        }
        _ => snapshot.next_offset,
    };
    log_start.max(snapshot.log_start).max(oldest)
}
