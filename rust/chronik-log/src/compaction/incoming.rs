//! A compacted prefix on its way from another member, piece by piece.
//!
//! Its files carry names that do not count until all of them are whole and a snapshot is installed that needs them.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::types::Offset;
use crc32c::crc32c_append;

use super::manifest::{Manifest, PrefixFileMetadata, file_name, index_file_name, segment_id};
use super::prefix::{Prefix, PrefixFile, scan_file};
use crate::disk::{Disk, DiskFile};
use crate::error::LogError;
use crate::reader::ReadFault;
use crate::segment::Segment;
use crate::snapshot::TEMPORARY_SUFFIX;

/// A byte of a compacted prefix: which prefix, which of its files, where in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PrefixPosition {
    /// Where the prefix ends.
    pub up_to: Offset,
    /// Below this offset it holds no tombstone.
    pub tombstones_below: Offset,
    /// Number of the file.
    pub file: u32,
    /// Position in the file, bytes.
    pub position: u64,
}

/// What has come of a prefix so far.
pub(crate) struct IncomingPrefix {
    pub(crate) manifest: Manifest,
    /// The file that is being received, by its place in the manifest.
    file_index: usize,
    position: u64,
    open_file: Option<(Arc<dyn DiskFile>, u32)>,
    /// The files that are whole, in the order of the manifest.
    files: Vec<PrefixFile>,
}

impl std::fmt::Debug for IncomingPrefix {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "IncomingPrefix(up to {}: file {} at {})",
            self.manifest.up_to, self.file_index, self.position
        )
    }
}

impl IncomingPrefix {
    pub(crate) fn new(manifest: Manifest) -> IncomingPrefix {
        IncomingPrefix { manifest, file_index: 0, position: 0, open_file: None, files: Vec::new() }
    }

    /// What is needed next; `None` if everything is there.
    pub(crate) fn next_position(&self) -> Option<PrefixPosition> {
        let file = self.manifest.files.get(self.file_index)?;
        let (up_to, tombstones_below) = self.manifest.id();
        Some(PrefixPosition { up_to, tombstones_below, file: file.number, position: self.position })
    }

    /// Name under which the file at `file_index` is received.
    pub(crate) fn temporary_name(&self, file_index: usize) -> Option<String> {
        let file = self.manifest.files.get(file_index)?;
        Some(format!("{}{TEMPORARY_SUFFIX}", file_name(self.manifest.id(), file.number)))
    }

    /// The whole prefix; `None` if something is missing.
    pub(crate) fn into_prefix(self) -> Option<Prefix> {
        let is_complete = self.next_position().is_none() && self.files.len() == self.manifest.files.len();
        is_complete.then_some(Prefix { manifest: self.manifest, files: self.files })
    }

    /// Takes the bytes at the place that was wanted. False if they are not what the manifest says: the file is fetched
    /// again from its beginning.
    pub(crate) fn write_chunk(
        &mut self,
        disk: &Arc<dyn Disk>,
        dir: &str,
        bytes: Bytes,
        index_interval_bytes: u32,
    ) -> Result<bool, LogError> {
        let (Some(metadata), Some(name)) =
            (self.manifest.files.get(self.file_index).copied(), self.temporary_name(self.file_index))
        else {
            return Ok(true);
        };
        let remaining = metadata.size_bytes.saturating_sub(self.position);
        if bytes.is_empty() || bytes.len() as u64 > remaining {
            return Ok(self.restart_file(&**disk, dir, &name));
        }
        let (file, crc) = match &mut self.open_file {
            Some(open_file) => open_file,
            none => none.insert((disk.create_or_replace(dir, &name)?, 0)),
        };
        *crc = crc32c_append(*crc, &bytes);
        self.position += bytes.len() as u64;
        file.append(&[bytes])?;
        if self.position < metadata.size_bytes {
            return Ok(true);
        }
        let crc_matches = *crc == metadata.crc;
        let file = Arc::clone(file);
        file.sync()?;
        match self.verify_and_index(Arc::clone(&file), &metadata, index_interval_bytes)? {
            Some(segment) if crc_matches => {
                let mut prefix_file = PrefixFile { metadata, segment };
                prefix_file.write_index_file(disk, dir, self.manifest.id(), &*file);
                self.files.push(prefix_file);
                (self.file_index, self.position, self.open_file) = (self.file_index + 1, 0, None);
                Ok(true)
            }
            _ => Ok(self.restart_file(&**disk, dir, &name)),
        }
    }

    /// Checks a file that has come whole and builds its index; `None` if it is not what belongs there.
    fn verify_and_index(
        &self,
        file: Arc<dyn DiskFile>,
        metadata: &PrefixFileMetadata,
        index_interval_bytes: u32,
    ) -> Result<Option<Segment>, LogError> {
        let previous_end = self.files.last().map_or(Offset::ZERO, |file| file.segment.end_offset);
        match scan_file(
            file,
            segment_id(self.manifest.id(), metadata.number),
            metadata,
            previous_end,
            index_interval_bytes,
        ) {
            Ok(segment) => {
                let is_last = self.file_index + 1 == self.manifest.files.len();
                Ok(Some(segment).filter(|segment| !is_last || segment.end_offset == self.manifest.up_to))
            }
            Err((_, ReadFault::Corrupt(_))) => Ok(None),
            Err((_, ReadFault::Disk(error))) => Err(error.into()),
        }
    }

    fn restart_file(&mut self, disk: &dyn Disk, dir: &str, name: &str) -> bool {
        if self.open_file.take().is_some() {
            // If it cannot be removed, creating it again says so.
            let _ = disk.remove(dir, name);
        }
        self.position = 0;
        false
    }

    /// Removes what has come.
    pub(crate) fn discard(self, disk: &dyn Disk, dir: &str) {
        let received = self.file_index + usize::from(self.open_file.is_some());
        let index_files = self
            .files
            .iter()
            .map(|file| index_file_name(&file_name(self.manifest.id(), file.metadata.number)));
        for name in (0..received).filter_map(|file_index| self.temporary_name(file_index)).chain(index_files)
        {
            // What cannot be removed now is removed when the log is opened.
            let _ = disk.remove(dir, &name);
        }
    }
}
