//! Manages the compacted prefix of a log: replaces it, applies retention to it, and transfers it between
//! replicas.
//!
//! A prefix is replaced atomically by renaming its manifest. The files of the old prefix, and the segments
//! that the new one covers, are removed only after that rename is durable. If a crash interrupts the removal,
//! it is repeated when the log is reopened.

use std::collections::BTreeSet;

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::dir::LogDir;
use super::walk::EntryFiles;
use crate::compaction::{
    CompactionDone, IncomingPrefix, MANIFEST_FILE, Manifest, Pass, Prefix, PrefixPosition, index_file_name,
    job_manifest_name, write_manifest,
};
use crate::disk::TEMPORARY_SUFFIX;
use crate::error::LogError;
use crate::limits::PREFIX_CHUNK_BYTES_MAX;
use crate::segment::Segment;
use crate::segment_header::SegmentId;

/// The log's compacted prefix, if it has one, and the prefix that is being received from another replica.
#[derive(Debug)]
pub(super) struct CompactedState {
    prefix: Option<Box<Prefix>>,
    incoming: Option<Box<IncomingPrefix>>,
    /// Set while the rename of this prefix's manifest may not be durable, until a job has synced the
    /// directory.
    unsynced: Option<u64>,
    /// The number of job results installed since the log was opened, by which `unsynced` identifies the manifest.
    installed: u64,
    /// The pass of which the prefix holds the first parts.
    unfinished: Option<Box<Pass>>,
}

impl CompactedState {
    /// Creates the state after recovery. If the `oldest` segment ends at or below the end of the prefix, the
    /// manifest counts as unsynced: that segment would normally have been dropped after the directory sync,
    /// so the sync may not have happened.
    pub(super) fn new(prefix: Option<Box<Prefix>>, oldest: Option<&Segment>) -> CompactedState {
        let covers_oldest =
            |manifest: &&Manifest| oldest.is_some_and(|oldest| oldest.end_offset <= manifest.up_to);
        let unsynced = prefix.as_ref().map(|prefix| &prefix.manifest).filter(covers_oldest).map(|_| 0);
        CompactedState { prefix, incoming: None, unsynced, installed: 0, unfinished: None }
    }

    pub(super) fn unsynced_prefix(&self) -> Option<u64> {
        self.unsynced
    }

    /// Records that the directory was synced after the prefix `id` was installed.
    pub(super) fn mark_synced(&mut self, id: Option<u64>) {
        self.unsynced = self.unsynced.filter(|unsynced| Some(*unsynced) != id);
    }

    pub(super) fn prefix(&self) -> Option<&Prefix> {
        self.prefix.as_deref()
    }

    /// Returns the end offset of the compacted prefix, or zero if there is none.
    pub(super) fn end_offset(&self) -> Offset {
        self.prefix.as_ref().map_or(Offset::ZERO, |prefix| prefix.manifest.up_to)
    }

    /// Whether the current prefix is compacted at least as far as both bounds.
    pub(super) fn covers(&self, up_to: Offset, tombstones_below: Offset) -> bool {
        self.prefix.as_ref().is_some_and(|prefix| {
            prefix.manifest.up_to >= up_to && prefix.manifest.tombstones_below >= tombstones_below
        })
    }

    /// Sets whether a job must verify the file `id`. Returns false if that file is not part of the prefix.
    pub(super) fn set_unverified(&mut self, id: SegmentId, unverified: bool) -> bool {
        self.prefix.as_mut().is_some_and(|prefix| prefix.set_unverified(id, unverified))
    }

    /// Durably replaces the manifest file with the manifest in memory.
    pub(super) fn rewrite_manifest(&self, dir: &mut LogDir) -> Result<(), LogError> {
        let Some(prefix) = &self.prefix else { return Ok(()) };
        write_temporary_manifest(&prefix.manifest, dir)?;
        publish_manifest(dir)
    }

    /// Removes the index files of the prefix.
    pub(super) fn remove_index_files(&self, dir: &mut LogDir) -> Result<(), LogError> {
        self.data_file_names().iter().try_for_each(|name| dir.remove_if_exists(&index_file_name(name)))
    }

    /// Returns the names of the current prefix's data files.
    pub(super) fn data_file_names(&self) -> BTreeSet<String> {
        self.prefix().into_iter().flat_map(Prefix::file_names).collect()
    }

    pub(super) fn unfinished_pass(&self) -> Option<Pass> {
        self.unfinished.as_deref().copied()
    }

    /// Whether the prefix is still the one that the job read, and has the files that the result keeps.
    pub(super) fn can_install(&self, done: &CompactionDone) -> bool {
        let current = self.prefix();
        let available: BTreeSet<_> = current
            .into_iter()
            .flat_map(|prefix| &prefix.files)
            .chain(&done.files)
            .map(|file| file.metadata)
            .collect();
        current.is_none_or(|prefix| done.replaces == Some(prefix.manifest.id()))
            && done.manifest.files.iter().all(|file| available.contains(file))
    }

    /// Makes a job's result the current prefix. Returns the files that can be removed once the directory is synced.
    pub(super) fn install_result(
        &mut self,
        done: CompactionDone,
        dir: &mut LogDir,
    ) -> Result<Vec<String>, LogError> {
        let CompactionDone { manifest, mut files, unfinished, .. } = done;
        let old = self.file_names_not_in(&manifest);
        if is_injected(Mutant::OldFilesDeletedEarly) {
            remove_files(&old, dir)?;
        }
        dir.rename(&job_manifest_name(&manifest), MANIFEST_FILE)?;
        let listed: BTreeSet<_> = manifest.files.iter().collect();
        files.extend(
            self.prefix
                .take()
                .into_iter()
                .flat_map(|prefix| prefix.files)
                .filter(|file| listed.contains(&file.metadata)),
        );
        files.sort_by_key(|file| file.metadata.base_offset);
        self.installed += 1;
        (self.unsynced, self.unfinished) = (Some(self.installed), unfinished.map(Box::new));
        self.prefix = Some(Box::new(Prefix { manifest, files }));
        Ok(old.into_iter().flat_map(|name| [index_file_name(&name), name]).collect())
    }

    /// Removes the files of a job's unused result, except those that it shares with the current prefix.
    pub(super) fn discard_unused_result(&self, done: &CompactionDone, dir: &LogDir) {
        let current = self.data_file_names();
        let own = done.files.iter().map(|file| file.metadata.name()).filter(|name| !current.contains(name));
        for name in
            own.flat_map(|name| [index_file_name(&name), name]).chain([job_manifest_name(&done.manifest)])
        {
            // If the removal fails, recovery removes the file when the log is next opened.
            let _ = dir.disk().remove(dir.name(), &name);
        }
    }

    /// Returns the names of the current prefix's files that `next` does not use.
    fn file_names_not_in(&self, next: &Manifest) -> Vec<String> {
        let kept: BTreeSet<_> = next.files().map(|(name, _)| name).collect();
        self.data_file_names().into_iter().filter(|name| !kept.contains(name)).collect()
    }

    /// Whether a file of the prefix is entirely below `log_start`.
    pub(super) fn has_files_below(&self, log_start: Offset) -> bool {
        let first = self.prefix.as_ref().and_then(|prefix| prefix.files.first());
        first.is_some_and(|file| file.segment.end_offset <= log_start)
    }

    /// Removes the files that are entirely below `log_start`. That log start offset must already be durable.
    pub(super) fn remove_files_below(&mut self, log_start: Offset, dir: &mut LogDir) -> Result<(), LogError> {
        let Some(prefix) = &mut self.prefix else { return Ok(()) };
        let below = prefix.files.partition_point(|file| file.segment.end_offset <= log_start);
        if below == 0 {
            return Ok(());
        }
        if below == prefix.files.len() {
            // The whole prefix has expired. Removing the manifest first removes it atomically.
            let names = prefix.file_names();
            dir.remove(MANIFEST_FILE)?;
            self.prefix = None;
            // Sync before removing the files, or a power failure could restore the manifest without them.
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

    /// Reads one chunk of the prefix at `position`, for another replica. Returns `None` if the prefix has
    /// been replaced or has no such position.
    pub(super) fn read_chunk(
        &self,
        position: PrefixPosition,
        bytes_max: usize,
        dir: &LogDir,
    ) -> Result<Option<Bytes>, LogError> {
        let Some(prefix) = &self.prefix else { return Ok(None) };
        let Some(ordinal) = prefix.find_file((position.up_to, position.tombstones_below), position.file)
        else {
            return Ok(None);
        };
        let rest = prefix.files[ordinal].metadata.size_bytes.saturating_sub(position.position);
        let bytes = usize::try_from(rest).unwrap_or(usize::MAX).min(bytes_max).min(PREFIX_CHUNK_BYTES_MAX);
        if bytes == 0 {
            return Ok(None);
        }
        Ok(Some(dir.open(&prefix.file_name_at(ordinal))?.read_at(position.position, bytes, bytes)?))
    }

    /// Whether the prefix with this manifest is being received, or is completely received but not yet
    /// installed.
    pub(super) fn is_receiving(&self, manifest: &Manifest) -> bool {
        self.incoming.as_ref().is_some_and(|incoming| incoming.manifest == *manifest)
    }

    pub(super) fn begin_receiving(&mut self, manifest: Manifest) {
        self.incoming = Some(Box::new(IncomingPrefix::new(manifest)));
    }

    /// Returns the position of the next chunk to request, or `None` if no chunk is missing.
    pub(super) fn next_chunk_position(&self) -> Option<PrefixPosition> {
        self.incoming.as_ref().and_then(|incoming| incoming.next_chunk_position())
    }

    /// Writes a received chunk, or ignores it if `position` is not the expected one. An error aborts the
    /// transfer.
    pub(super) fn receive_chunk(
        &mut self,
        position: PrefixPosition,
        bytes: Bytes,
        interval: u32,
        dir: &mut LogDir,
    ) -> Result<(), LogError> {
        let Some(incoming) =
            self.incoming.as_mut().filter(|incoming| incoming.next_chunk_position() == Some(position))
        else {
            return Ok(());
        };
        let written = incoming.write_chunk(dir.disk(), dir.name(), bytes, interval);
        if written.is_err() {
            self.abort_incoming(dir);
        }
        dir.poison_unless_transient(written).map(drop)
    }

    /// Aborts the transfer in progress, if any, and removes its temporary files.
    pub(super) fn abort_incoming(&mut self, dir: &LogDir) {
        if let Some(incoming) = self.incoming.take() {
            incoming.discard(&**dir.disk(), dir.name());
        }
    }

    /// Durably replaces the current prefix with the received one.
    ///
    /// # Panics
    /// If that prefix has not been received completely.
    pub(super) fn install_incoming(&mut self, manifest: &Manifest, dir: &mut LogDir) -> Result<(), LogError> {
        assert!(
            self.is_receiving(manifest) && self.next_chunk_position().is_none(),
            "a snapshot's compacted prefix must be received before the snapshot is installed"
        );
        // Write the manifest first. If the disk is full, the received files are kept for a retry.
        write_temporary_manifest(manifest, dir)?;
        let Some(prefix) = self.incoming.take().and_then(|incoming| incoming.into_prefix()) else {
            return Ok(());
        };
        for name in prefix.file_names() {
            dir.rename(&format!("{name}{TEMPORARY_SUFFIX}"), &name)?;
        }
        let old = self.file_names_not_in(manifest);
        publish_manifest(dir)?;
        (self.prefix, self.unfinished) = (Some(Box::new(prefix)), None);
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

/// Decodes a manifest that another replica sent.
pub(super) fn decode_manifest(manifest: &Bytes, dir: &LogDir) -> Result<Manifest, LogError> {
    Manifest::decode(manifest).map_err(|reason| LogError::corrupt(dir.path_of(MANIFEST_FILE), 0, reason))
}

fn temporary_manifest_name() -> String {
    format!("{MANIFEST_FILE}{TEMPORARY_SUFFIX}")
}

/// Writes a manifest under its temporary name. It takes effect with [`publish_manifest`].
fn write_temporary_manifest(manifest: &Manifest, dir: &mut LogDir) -> Result<(), LogError> {
    let written = write_manifest(&**dir.disk(), dir.name(), &temporary_manifest_name(), manifest);
    dir.poison_unless_transient(written)
}

/// Durably renames the temporary manifest, which makes it the current one.
fn publish_manifest(dir: &mut LogDir) -> Result<(), LogError> {
    dir.rename(&temporary_manifest_name(), MANIFEST_FILE)?;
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
