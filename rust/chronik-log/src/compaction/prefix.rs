//! The in-memory state of a compacted prefix: its manifest and the sparse index of each file.
//!
//! When the log is opened, a file with a valid index file is not read, and a file without one is scanned. The
//! skipped files are verified later by a background job (see [`PrefixCheck`]).

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::crc::crc32c_append;
use chronik_wire::types::Offset;

use super::CompactedInfo;
use super::manifest::{Manifest, PrefixFileMetadata, PrefixId, index_file_name};
use crate::disk::{Disk, DiskError, DiskFile};
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader, EntryKind};
use crate::error::LogError;
use crate::index_file::{self, IndexFile, SegmentSummary};
use crate::limits::SCAN_WINDOW_BYTES;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment::Segment;
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, SegmentId};
use crate::sparse_index::SparseIndex;
use crate::{CorruptPart, Index, Term};

/// One file of a compacted prefix, with its offset range and sparse index.
#[derive(Debug)]
pub(crate) struct PrefixFile {
    pub(crate) metadata: PrefixFileMetadata,
    pub(crate) segment: Segment,
}

/// The compacted part of a log, which precedes its segments.
#[derive(Debug)]
pub(crate) struct Prefix {
    pub(crate) manifest: Manifest,
    /// In manifest order.
    pub(crate) files: Vec<PrefixFile>,
}

impl Prefix {
    pub(crate) fn info(&self) -> CompactedInfo {
        CompactedInfo {
            up_to: self.manifest.up_to,
            tombstones_below: self.manifest.tombstones_below,
            removable_from: self.manifest.removable_from,
            size_bytes: self.manifest.size_bytes(),
        }
    }

    pub(crate) fn segment_id_at(&self, file_index: usize) -> SegmentId {
        self.files[file_index].metadata.segment_id()
    }

    pub(crate) fn file_name_at(&self, file_index: usize) -> String {
        self.files[file_index].metadata.name()
    }

    /// Returns the index in `files` of the file with this id and number.
    pub(crate) fn find_file(&self, id: PrefixId, number: u32) -> Option<usize> {
        self.files.iter().position(|file| (file.metadata.id, file.metadata.number) == (id, number))
    }

    /// Returns the names of all data files.
    pub(crate) fn file_names(&self) -> Vec<String> {
        (0..self.files.len()).map(|file_index| self.file_name_at(file_index)).collect()
    }

    /// Returns a check for the first file that is not yet verified, or `None` if there is no such file.
    pub(crate) fn begin_next_file_check(&self) -> Option<PrefixCheck> {
        let file_index = self.files.iter().position(|file| file.segment.unverified)?;
        Some(self.begin_file_check(file_index))
    }

    pub(crate) fn begin_file_check(&self, file_index: usize) -> PrefixCheck {
        PrefixCheck {
            id: self.segment_id_at(file_index),
            name: self.file_name_at(file_index),
            metadata: self.files[file_index].metadata,
            position: 0,
            crc: 0,
        }
    }

    /// Sets whether the file `id` still has to be verified. Returns false if the file is not part of this
    /// prefix.
    pub(crate) fn set_unverified(&mut self, id: SegmentId, unverified: bool) -> bool {
        let file_index = (0..self.files.len()).find(|file_index| self.segment_id_at(*file_index) == id);
        file_index.map(|file_index| self.files[file_index].segment.unverified = unverified).is_some()
    }

    /// Loads the prefix that `manifest` describes. Any mismatch with the manifest is corruption, because the
    /// manifest was renamed into place only after all files were synced.
    pub(crate) fn load(
        disk: &Arc<dyn Disk>,
        dir: &str,
        manifest: Manifest,
        index_interval_bytes: u32,
    ) -> Result<Prefix, LogError> {
        let mut files = Vec::with_capacity(manifest.files.len());
        let mut end_offset = Offset::ZERO;
        for metadata in &manifest.files {
            let name = metadata.name();
            let path = || format!("{dir}/{name}");
            let file = disk.open(dir, &name)?;
            if file.len() != metadata.size_bytes {
                return Err(LogError::corrupt(path(), file.len(), "compacted file has an unexpected length"));
            }
            let indexed = load_from_index_file(disk, dir, metadata, &*file)?;
            let indexed = indexed.filter(|segment| segment.base_offset >= end_offset);
            let is_indexed = indexed.is_some();
            let scanned = match indexed {
                Some(segment) => Ok(segment),
                None => scan_file(
                    Arc::clone(&file),
                    metadata.segment_id(),
                    metadata,
                    end_offset,
                    index_interval_bytes,
                ),
            };
            let segment = scanned.map_err(|(position, fault)| match fault {
                ReadFault::Disk(error) => error.into(),
                ReadFault::Corrupt(reason) => LogError::corrupt(path(), position, reason),
            })?;
            end_offset = segment.end_offset;
            let mut prefix_file = PrefixFile { metadata: *metadata, segment };
            if !is_indexed {
                prefix_file.write_index_file(disk, dir, &*file);
            }
            files.push(prefix_file);
        }
        if end_offset != manifest.up_to {
            return Err(LogError::corrupt(
                dir,
                0,
                "compacted files end at a different offset than the manifest records",
            ));
        }
        Ok(Prefix { manifest, files })
    }
}

impl PrefixFile {
    /// Writes the index file, so that the next open does not have to scan the data file. The index file is
    /// optional: errors are ignored, and it is not synced, because a torn one is detected when it is loaded.
    pub(super) fn write_index_file(&mut self, disk: &Arc<dyn Disk>, dir: &str, file: &dyn DiskFile) {
        let segment = &mut self.segment;
        let Some(points) = segment.index.all_points() else { return };
        let Ok(last) = file.read_at(segment.last_entry_position, ENTRY_HEADER_BYTES, ENTRY_HEADER_BYTES)
        else {
            return;
        };
        let mut summary = SegmentSummary {
            header: build_file_header(self.metadata.segment_id(), self.metadata.base_offset),
            next_index: segment.next_index,
            end_offset: segment.end_offset,
            size_bytes: segment.size_bytes,
            max_timestamp: segment.max_timestamp,
            first_timestamp: segment.first_timestamp(),
            last_entry_position: segment.last_entry_position,
            last_entry_header: [0; ENTRY_HEADER_BYTES],
            // The terms are stored in the manifest.
            terms: Vec::new(),
        };
        summary.last_entry_header.copy_from_slice(&last[..ENTRY_HEADER_BYTES]);
        let name = index_file_name(&self.metadata.name());
        let encoded = index_file::encode(&summary, points);
        if disk.create_or_replace(dir, &name).and_then(|index| index.append(&[encoded])).is_ok() {
            let index = IndexFile::new(Arc::clone(disk), dir, name, &summary, points.len());
            segment.index.offload_to(index);
        } else {
            // A file that cannot be removed now is removed when the log is next opened.
            let _ = disk.remove(dir, &name);
        }
    }
}

/// Builds the in-memory state of a prefix file from its index file. Returns `None` if the index file is
/// missing, invalid or does not match.
fn load_from_index_file(
    disk: &Arc<dyn Disk>,
    dir: &str,
    metadata: &PrefixFileMetadata,
    file: &dyn DiskFile,
) -> Result<Option<Segment>, LogError> {
    let file_id = metadata.segment_id();
    let name = index_file_name(&metadata.name());
    let Some((summary, points, index)) = index_file::load(disk, dir, name, file_id)? else { return Ok(None) };
    let is_match = summary.header == build_file_header(file_id, metadata.base_offset)
        && (is_injected(Mutant::IndexFileUnverified) || summary.matches_file(file)?);
    Ok(is_match.then(|| {
        let mut segment = Segment::from_summary(&summary, SparseIndex::backed_by_file(points, index));
        segment.first_index = metadata.first_index;
        segment
    }))
}

/// An incremental check of one prefix file against the CRC in the manifest. It covers the files that were not
/// scanned when the log was opened.
#[derive(Debug)]
pub(crate) struct PrefixCheck {
    pub(crate) id: SegmentId,
    name: String,
    metadata: PrefixFileMetadata,
    position: u64,
    crc: u32,
}

impl PrefixCheck {
    /// Scans the file's entries, because its CRC does not show where it is corrupt.
    pub(crate) fn find_corrupt_part(&self, disk: &dyn Disk, dir: &str) -> Option<CorruptPart> {
        let file = disk.open(dir, &self.name).ok()?;
        let (position, _) = scan_file(file, self.id, &self.metadata, Offset::ZERO, u32::MAX).err()?;
        Some(match position {
            0 => CorruptPart::FileHeader(build_file_header(self.id, self.metadata.base_offset).encode()),
            position => CorruptPart::CompactedEntry { position },
        })
    }

    pub(crate) fn restart(&mut self) {
        (self.position, self.crc) = (0, 0);
    }

    /// Verifies about `bytes` more bytes. Returns the number of bytes read and whether the check is complete.
    pub(crate) fn step(&mut self, disk: &dyn Disk, dir: &str, bytes: u64) -> Result<(u64, bool), LogError> {
        let file = disk.open(dir, &self.name)?;
        let corrupt =
            |position, reason: &str| Err(LogError::corrupt(format!("{dir}/{}", self.name), position, reason));
        let before = self.position;
        while self.position < self.metadata.size_bytes && self.position - before < bytes {
            let remaining = usize::try_from(self.metadata.size_bytes - self.position).unwrap_or(usize::MAX);
            let length = remaining.min(SCAN_WINDOW_BYTES);
            let read = match file.read_at(self.position, length, length) {
                Err(DiskError::PastEnd { .. }) => {
                    return corrupt(file.len(), "compacted file has an unexpected length");
                }
                read => read?,
            };
            self.crc = crc32c_append(self.crc, &read[..length]);
            self.position += length as u64;
        }
        let is_complete = self.position == self.metadata.size_bytes;
        if is_complete && self.crc != self.metadata.crc {
            return corrupt(0, "compacted file has a CRC mismatch");
        }
        Ok((self.position - before, is_complete))
    }
}

/// Returns the header with which a prefix file starts.
pub(super) fn build_file_header(id: SegmentId, base_offset: Offset) -> SegmentHeader {
    SegmentHeader {
        first_index: id.first_index,
        base_offset,
        previous_term: Term::ZERO,
        generation: id.generation,
    }
}

/// Reads and verifies a whole prefix file and builds its sparse index. The file must start at or after the
/// offset `previous_end`. An error carries the byte position of the fault.
pub(super) fn scan_file(
    file: Arc<dyn DiskFile>,
    id: SegmentId,
    metadata: &PrefixFileMetadata,
    previous_end: Offset,
    index_interval_bytes: u32,
) -> Result<Segment, (u64, ReadFault)> {
    let mut reader = SegmentReader::new(file, id, metadata.size_bytes, SCAN_WINDOW_BYTES);
    let corrupt = |position, reason| (position, ReadFault::Corrupt(reason));
    let header = reader.read_bytes(0, SEGMENT_HEADER_BYTES).map_err(|fault| (0, fault))?;
    let header = SegmentHeader::decode(&header).map_err(|reason| corrupt(0, reason))?;
    if header != build_file_header(id, metadata.base_offset) || metadata.base_offset < previous_end {
        return Err(corrupt(0, "header belongs to a different file"));
    }
    let mut segment = Segment::new(metadata.first_index, metadata.base_offset);
    loop {
        let position = segment.size_bytes;
        let fault = |fault| (position, fault);
        let Some(header) = reader.read_header(position).map_err(fault)? else { break };
        if !is_valid_next_entry(&segment, &header) {
            return Err(corrupt(position, "batch is not contiguous with the previous batch"));
        }
        reader.verify_data(position, &header).map_err(fault)?;
        segment.record_compacted_entry(&header, index_interval_bytes);
    }
    Ok(segment)
}

fn is_valid_next_entry(segment: &Segment, header: &EntryHeader) -> bool {
    let is_first = segment.size_bytes == SEGMENT_HEADER_BYTES as u64;
    let matches_file_start =
        !is_first || (header.index, header.base_offset) == (segment.first_index, segment.base_offset);
    let is_ascending = header.index >= segment.next_index && header.base_offset >= segment.end_offset;
    header.kind == EntryKind::Batch && header.index > Index::ZERO && matches_file_start && is_ascending
}
