//! Receives a compacted prefix from another replica, chunk by chunk.
//!
//! The files are written under temporary names. They get their final names only when all of them are complete
//! and a snapshot that depends on them is installed.

use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::coded::coded_struct;
use chronik_wire::coded::formats::Varint;
use chronik_wire::crc::crc32c_append;
use chronik_wire::types::Offset;

use super::manifest::{Manifest, PrefixFileMetadata, index_file_name};
use super::prefix::{Prefix, PrefixFile, scan_file};
use crate::disk::{Disk, DiskFile, TEMPORARY_SUFFIX};
use crate::error::LogError;
use crate::reader::ReadFault;
use crate::segment::Segment;

/// A byte position in a compacted prefix. `up_to` and `tombstones_below` together are the id in the name of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PrefixPosition {
    /// The end offset of the prefix (exclusive).
    pub up_to: Offset,
    /// The prefix has no tombstone below this offset.
    pub tombstones_below: Offset,
    /// The number of the file, as listed in the manifest.
    pub file: u32,
    /// The byte position in that file.
    pub position: u64,
}

coded_struct!(PrefixPosition {
    up_to: Offset as Varint,
    tombstones_below: Offset as Varint,
    file: u32 as Varint,
    position: u64 as Varint,
});

/// The progress of a prefix that is being received.
pub(crate) struct IncomingPrefix {
    pub(crate) manifest: Manifest,
    /// The index in `manifest.files` of the file that is being received.
    file_index: usize,
    position: u64,
    /// The file that is being received, and the CRC32C of its bytes so far.
    open_file: Option<(Arc<dyn DiskFile>, u32)>,
    /// The completed files, in manifest order.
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

    /// Returns the position of the next chunk to request, or `None` if the prefix is complete.
    pub(crate) fn next_chunk_position(&self) -> Option<PrefixPosition> {
        let file = self.manifest.files.get(self.file_index)?;
        let (up_to, tombstones_below) = file.id;
        Some(PrefixPosition { up_to, tombstones_below, file: file.number, position: self.position })
    }

    /// Returns the temporary name under which the file at `file_index` is received.
    pub(crate) fn temporary_name(&self, file_index: usize) -> Option<String> {
        let file = self.manifest.files.get(file_index)?;
        Some(format!("{}{TEMPORARY_SUFFIX}", file.name()))
    }

    /// Returns the received prefix, or `None` if it is incomplete.
    pub(crate) fn into_prefix(self) -> Option<Prefix> {
        let is_complete =
            self.next_chunk_position().is_none() && self.files.len() == self.manifest.files.len();
        is_complete.then_some(Prefix { manifest: self.manifest, files: self.files })
    }

    /// Appends the chunk that starts at [`next_chunk_position`](Self::next_chunk_position). Returns false if the chunk or
    /// the completed file does not match the manifest; the file is then fetched again from its start.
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
            return Ok(self.restart_file_transfer(&**disk, dir, &name));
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
                prefix_file.write_index_file(disk, dir, &*file);
                self.files.push(prefix_file);
                (self.file_index, self.position, self.open_file) = (self.file_index + 1, 0, None);
                Ok(true)
            }
            _ => Ok(self.restart_file_transfer(&**disk, dir, &name)),
        }
    }

    /// Verifies a completely received file and builds its sparse index. Returns `None` if the file is corrupt
    /// or does not match the manifest.
    fn verify_and_index(
        &self,
        file: Arc<dyn DiskFile>,
        metadata: &PrefixFileMetadata,
        index_interval_bytes: u32,
    ) -> Result<Option<Segment>, LogError> {
        let previous_end = self.files.last().map_or(Offset::ZERO, |file| file.segment.end_offset);
        match scan_file(file, metadata.segment_id(), metadata, previous_end, index_interval_bytes) {
            Ok(segment) => {
                let is_last = self.file_index + 1 == self.manifest.files.len();
                Ok(Some(segment).filter(|segment| !is_last || segment.end_offset == self.manifest.up_to))
            }
            Err((_, ReadFault::Corrupt(_))) => Ok(None),
            Err((_, ReadFault::Disk(error))) => Err(error.into()),
        }
    }

    fn restart_file_transfer(&mut self, disk: &dyn Disk, dir: &str, name: &str) -> bool {
        if self.open_file.take().is_some() {
            // If the removal fails, the error surfaces when the file is created again.
            let _ = disk.remove(dir, name);
        }
        self.position = 0;
        false
    }

    /// Removes the files received so far.
    pub(crate) fn discard(self, disk: &dyn Disk, dir: &str) {
        let received = self.file_index + usize::from(self.open_file.is_some());
        let index_files = self.files.iter().map(|file| index_file_name(&file.metadata.name()));
        for name in (0..received).filter_map(|file_index| self.temporary_name(file_index)).chain(index_files)
        {
            // A file that cannot be removed now is removed when the log is next opened.
            let _ = disk.remove(dir, &name);
        }
    }
}
