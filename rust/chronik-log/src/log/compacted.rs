//! The compacted prefix of a log: its replacement, and its way to another member.
//!
//! A prefix is replaced by one rename. The files of the old one go when that is durable, and so do the segments that
//! the new one stands for; whatever of it a crash prevents, opening the log repeats.

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::dir::LogDir;
use super::walk::EntryFiles;
use crate::compaction::{
    IncomingPrefix, MANIFEST_FILE, Manifest, Prefix, PrefixId, PrefixPosition, index_file_name,
    job_manifest_name, write_manifest,
};
use crate::error::LogError;
use crate::limits::PREFIX_CHUNK_BYTES_MAX;
use crate::segment::Segment;
use crate::segment_header::SegmentId;
use crate::snapshot::TEMPORARY_SUFFIX;

/// What comes before the segments, if the log was compacted, and what another member sends of such a prefix.
#[derive(Debug)]
pub(super) struct CompactedState {
    prefix: Option<Box<Prefix>>,
    incoming: Option<Box<IncomingPrefix>>,
    /// The prefix whose manifest may lose its name to a power cut, until a job has synced the directory.
    unsynced: Option<PrefixId>,
}

impl CompactedState {
    /// What opening the log found. A segment that the prefix stands for would have gone after the sync.
    pub(super) fn new(prefix: Option<Box<Prefix>>, oldest: Option<&Segment>) -> CompactedState {
        let covers_oldest =
            |manifest: &&Manifest| oldest.is_some_and(|oldest| oldest.end_offset <= manifest.up_to);
        let unsynced = prefix.as_ref().map(|prefix| &prefix.manifest).filter(covers_oldest).map(Manifest::id);
        CompactedState { prefix, incoming: None, unsynced }
    }

    pub(super) fn unsynced_prefix(&self) -> Option<PrefixId> {
        self.unsynced
    }

    /// The directory was synced since this prefix took its place.
    pub(super) fn mark_synced(&mut self, id: Option<PrefixId>) {
        self.unsynced = self.unsynced.filter(|unsynced| Some(*unsynced) != id);
    }

    /// The compacted prefix, if there is one.
    pub(super) fn prefix(&self) -> Option<&Prefix> {
        self.prefix.as_deref()
    }

    /// Where the compacted prefix ends; zero without one.
    pub(super) fn end(&self) -> Offset {
        self.prefix.as_ref().map_or(Offset::ZERO, |prefix| prefix.manifest.up_to)
    }

    /// Whether the prefix holds what the manifest names, or is that compacted farther.
    pub(super) fn covers(&self, up_to: Offset, tombstones_below: Offset) -> bool {
        self.prefix.as_ref().is_some_and(|prefix| {
            prefix.manifest.up_to >= up_to && prefix.manifest.tombstones_below >= tombstones_below
        })
    }

    /// Notes whether a file has yet to be checked; false if it is none of the prefix.
    pub(super) fn set_unverified(&mut self, id: SegmentId, unverified: bool) -> bool {
        self.prefix.as_mut().is_some_and(|prefix| prefix.set_unverified(id, unverified))
    }

    /// Removes all index files.
    pub(super) fn remove_index_files(&self, dir: &mut LogDir) -> Result<(), LogError> {
        self.names().iter().try_for_each(|name| dir.remove_if_exists(&index_file_name(name)))
    }

    /// Names of the files that count.
    fn names(&self) -> Vec<String> {
        self.prefix.as_deref().map(Prefix::file_names).unwrap_or_default()
    }

    /// Puts the prefix that a job has written in the place of the present one. The files that may go once the directory
    /// is synced.
    pub(super) fn replace(&mut self, prefix: Prefix, dir: &mut LogDir) -> Result<Vec<String>, LogError> {
        let old = self.names_not_in(&prefix);
        if is_injected(Mutant::OldFilesDeletedEarly) {
            remove_files(&old, dir)?;
        }
        dir.rename(&job_manifest_name(&prefix.manifest), MANIFEST_FILE)?;
        self.unsynced = Some(prefix.manifest.id());
        self.prefix = Some(Box::new(prefix));
        Ok(old.into_iter().flat_map(|name| [index_file_name(&name), name]).collect())
    }

    /// Removes what a job has written of a prefix that does not count, but no file of the one that does.
    pub(super) fn discard(&self, prefix: &Prefix, dir: &LogDir) {
        let current = self.names();
        let own = prefix.file_names().into_iter().filter(|name| !current.contains(name));
        for name in
            own.flat_map(|name| [index_file_name(&name), name]).chain([job_manifest_name(&prefix.manifest)])
        {
            // What cannot be removed now is removed when the log is opened.
            let _ = dir.disk().remove(dir.name(), &name);
        }
    }

    /// Names of the files that count and are none of `next`.
    fn names_not_in(&self, next: &Prefix) -> Vec<String> {
        let kept = next.file_names();
        self.names().into_iter().filter(|name| !kept.contains(name)).collect()
    }

    /// Whether a file lies wholly below the log start.
    pub(super) fn has_files_below(&self, log_start: Offset) -> bool {
        let first = self.prefix.as_ref().and_then(|prefix| prefix.files.first());
        first.is_some_and(|file| file.segment.end_offset <= log_start)
    }

    /// Lets go of the files that lie wholly below the log start, which must be durable.
    pub(super) fn remove_files_below(&mut self, log_start: Offset, dir: &mut LogDir) -> Result<(), LogError> {
        let Some(prefix) = &mut self.prefix else { return Ok(()) };
        let below = prefix.files.partition_point(|file| file.segment.end_offset <= log_start);
        if below == 0 {
            return Ok(());
        }
        if below == prefix.files.len() {
            // Without its manifest it is gone; the files go when they can.
            let names = prefix.file_names();
            dir.remove(MANIFEST_FILE)?;
            self.prefix = None;
            // A manifest that a power failure brings back must find its files.
            dir.sync()?;
            return remove_files(&names, dir);
        }
        let mut manifest = prefix.manifest.clone();
        manifest.files.drain(..below);
        manifest.log_start = log_start;
        let removed: Vec<String> = (0..below).map(|ordinal| prefix.file_name_at(ordinal)).collect();
        write_temporary_manifest(&manifest, dir)?;
        publish_manifest(dir)?;
        prefix.files.drain(..below);
        prefix.manifest = manifest;
        remove_files(&removed, dir)
    }

    /// Bytes of the prefix from `position` on, at most as many as one piece has; `None` if that prefix is not
    /// the present one any more.
    pub(super) fn read_chunk(
        &self,
        position: PrefixPosition,
        dir: &LogDir,
    ) -> Result<Option<Bytes>, LogError> {
        let Some(prefix) = &self.prefix else { return Ok(None) };
        if prefix.manifest.id() != (position.up_to, position.tombstones_below) {
            return Ok(None);
        }
        let Some(ordinal) = prefix.files.iter().position(|file| file.metadata.number == position.file) else {
            return Ok(None);
        };
        let rest = prefix.files[ordinal].metadata.size_bytes.saturating_sub(position.position);
        let bytes = usize::try_from(rest).unwrap_or(usize::MAX).min(PREFIX_CHUNK_BYTES_MAX);
        if bytes == 0 {
            return Ok(None);
        }
        Ok(Some(dir.open(&prefix.file_name_at(ordinal))?.read_at(position.position, bytes, bytes)?))
    }

    /// Whether the prefix that this manifest names is being received, or has come whole.
    pub(super) fn is_receiving(&self, manifest: &Manifest) -> bool {
        self.incoming.as_ref().is_some_and(|incoming| incoming.manifest == *manifest)
    }

    /// Begins to receive a prefix.
    pub(super) fn begin_receiving(&mut self, manifest: Manifest) {
        self.incoming = Some(Box::new(IncomingPrefix::new(manifest)));
    }

    /// What is needed next of the prefix that is being received.
    pub(super) fn next_chunk_position(&self) -> Option<PrefixPosition> {
        self.incoming.as_ref().and_then(|incoming| incoming.next_position())
    }

    /// Takes bytes of the prefix that is being received; those of any other place are ignored.
    pub(super) fn receive_chunk(
        &mut self,
        position: PrefixPosition,
        bytes: Bytes,
        interval: u32,
        dir: &mut LogDir,
    ) -> Result<(), LogError> {
        let Some(incoming) =
            self.incoming.as_mut().filter(|incoming| incoming.next_position() == Some(position))
        else {
            return Ok(());
        };
        let taken = incoming.write_chunk(dir.disk(), dir.name(), bytes, interval);
        if taken.is_err() {
            self.abort_incoming(dir);
        }
        dir.poison_unless_transient(taken).map(drop)
    }

    /// Stops receiving.
    pub(super) fn abort_incoming(&mut self, dir: &LogDir) {
        if let Some(incoming) = self.incoming.take() {
            incoming.discard(&**dir.disk(), dir.name());
        }
    }

    /// Puts the prefix that was received in the place of the present one.
    ///
    /// # Panics
    /// If it is not whole.
    pub(super) fn install_incoming(&mut self, manifest: &Manifest, dir: &mut LogDir) -> Result<(), LogError> {
        assert!(
            self.is_receiving(manifest) && self.next_chunk_position().is_none(),
            "a snapshot's compacted prefix must be received before the snapshot is installed"
        );
        // A full disk is met here, and what has come stays for another attempt.
        write_temporary_manifest(manifest, dir)?;
        let Some(prefix) = self.incoming.take().and_then(|incoming| incoming.into_prefix()) else {
            return Ok(());
        };
        for name in prefix.file_names() {
            dir.rename(&format!("{name}{TEMPORARY_SUFFIX}"), &name)?;
        }
        let old = self.names_not_in(&prefix);
        publish_manifest(dir)?;
        self.prefix = Some(Box::new(prefix));
        remove_files(&old, dir)
    }
}

impl EntryFiles for Prefix {
    fn segment(&self, ordinal: usize) -> Option<&Segment> {
        self.files.get(ordinal).map(|file| &file.segment)
    }

    fn id(&self, ordinal: usize) -> SegmentId {
        self.segment_id_at(ordinal)
    }

    fn name(&self, ordinal: usize) -> String {
        self.file_name_at(ordinal)
    }

    fn ordinal_of_offset(&self, offset: Offset) -> usize {
        self.files.partition_point(|file| file.segment.end_offset <= offset)
    }
}

/// Reads a manifest that another member sent.
pub(super) fn decode_manifest(manifest: &Bytes, dir: &LogDir) -> Result<Manifest, LogError> {
    Manifest::decode(manifest).map_err(|reason| LogError::corrupt(dir.path_of(MANIFEST_FILE), 0, reason))
}

fn temporary_manifest() -> String {
    format!("{MANIFEST_FILE}{TEMPORARY_SUFFIX}")
}

/// Writes the manifest of a prefix under a name that does not count yet.
fn write_temporary_manifest(manifest: &Manifest, dir: &mut LogDir) -> Result<(), LogError> {
    let written = write_manifest(&**dir.disk(), dir.name(), &temporary_manifest(), manifest);
    dir.poison_unless_transient(written)
}

/// From this rename on, the manifest that was written counts.
fn publish_manifest(dir: &mut LogDir) -> Result<(), LogError> {
    dir.rename(&temporary_manifest(), MANIFEST_FILE)?;
    dir.sync()?;
    dir.mark_synced();
    Ok(())
}

fn remove_files(names: &[String], dir: &mut LogDir) -> Result<(), LogError> {
    for name in names {
        dir.remove_if_exists(&index_file_name(name))?;
        dir.remove(name)?;
    }
    Ok(())
}
