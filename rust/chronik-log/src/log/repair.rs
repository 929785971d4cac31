//! Overwrites a corrupt entry with the copy that another replica has.
//!
//! Segments differ between replicas, but entries with the same index and term are equal (the Log Matching Property,
//! section 5.3 of the Raft paper). Compacted files are identical on all replicas. The repair changes no byte outside
//! the corrupt entry, so a crash during it loses nothing.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_wire::coded::coded_enum;
use chronik_wire::types::Offset;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::disk::DiskFile;
use crate::entry::{ENTRY_HEADER_BYTES, ENTRY_MAGIC, Entry, EntryHeader, EntryKind};
use crate::error::LogError;
use crate::limits::LOOKUP_WINDOW_BYTES;
use crate::reader::SegmentReader;
use crate::scrub_job::{ScrubFile, ScrubJob};
use crate::segment_header::SegmentId;
use crate::{CorruptPart, Index, Term};

/// Identifies the same entry on every replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryAddress {
    Segment { index: u64, term: u64 },
    Compacted { prefix: (Offset, Offset), number: u32, position: u64 },
}

coded_enum!(EntryAddress, "entry address" {
    0 => Segment { index, term },
    1 => Compacted { prefix, number, position },
});

impl PartitionLog {
    /// Returns the entry to request from another replica, or `None` if the repair needs none.
    pub fn address_of(&self, job: &ScrubJob, part: &CorruptPart) -> Option<EntryAddress> {
        match (part, job.file) {
            (CorruptPart::Entry { index, .. }, _) => {
                Some(EntryAddress::Segment { index: index.0, term: self.term(*index).ok()?.0 })
            }
            (CorruptPart::CompactedEntry { position }, ScrubFile::Compacted { prefix, number }) => {
                Some(EntryAddress::Compacted { prefix, number, position: *position })
            }
            _ => None,
        }
    }

    /// Returns the kind (one byte) and payload of a segment's entry, or the stored bytes of a compacted entry. Returns
    /// `None` if this log has no intact copy.
    pub fn read_for_repair(&self, address: EntryAddress) -> Option<Bytes> {
        match address {
            EntryAddress::Segment { index, term } => {
                let entry = self.entries(Index(index), Index(index.checked_add(1)?), 0).ok()?.pop()?;
                (entry.term == Term(term)).then(|| [&[entry.kind as u8][..], &entry.data].concat().into())
            }
            EntryAddress::Compacted { prefix, number, position } => {
                let (files, ordinal) = self.find_compacted_file(prefix, number)?;
                let (file, end) = (files.open(ordinal, &self.dir).ok()?, files.segment(ordinal)?.size_bytes);
                let mut reader = SegmentReader::new(file, files.id(ordinal), end, LOOKUP_WINDOW_BYTES);
                let header = reader.read_header(position).ok()??;
                reader.read_data(position, &header).ok()?;
                reader.read_bytes(position, header.stored_bytes() as usize).ok()
            }
        }
    }

    /// Durably overwrites the `part` that `job` has found. `copy` is the result of
    /// [`read_for_repair`](Self::read_for_repair) on another replica. Returns false if the file has changed since, or
    /// the copy does not fit, or `may_grow` denies the bytes that the file would gain. Blocks on the disk.
    ///
    /// # Errors
    /// The write fails.
    pub fn overwrite(
        &mut self,
        job: &ScrubJob,
        part: &CorruptPart,
        copy: &Bytes,
        may_grow: impl FnOnce(usize) -> bool,
    ) -> Result<bool, LogError> {
        self.dir.check_writable()?;
        if !self.is_scrub_current(job) {
            return Ok(false);
        }
        // The log's own handle is needed, because writing to a file with other hard links replaces it by a copy.
        let (file, id, end) = match job.file {
            ScrubFile::Segment { first_index, .. } => {
                self.open_for_repair(&self.segments, self.segments.ordinal_of_index(first_index))?
            }
            ScrubFile::Compacted { prefix, number } => {
                let Some((files, ordinal)) = self.find_compacted_file(prefix, number) else {
                    return Ok(false);
                };
                self.open_for_repair(files, ordinal)?
            }
            _ => return Ok(false),
        };
        let (position, bytes) = match *part {
            CorruptPart::FileHeader(ref header) => (0, Some(header.clone())),
            CorruptPart::CompactedEntry { position } => (position, Some(copy.clone())),
            CorruptPart::Entry { position, index, base_offset } => {
                let Ok(header) = read_up_to(&*file, position, ENTRY_HEADER_BYTES) else { return Ok(false) };
                let header = EntryHeader::decode(id.location(position), &header).ok();
                (position, self.encode_copy(copy, header, (index, base_offset), id, position))
            }
        };
        let Some(bytes) = bytes.filter(|bytes| position + bytes.len() as u64 <= end) else {
            return Ok(false);
        };
        if !may_grow((position + bytes.len() as u64).saturating_sub(file.len()) as usize) {
            return Ok(false);
        }
        // An unreadable sector is not overwritten, because the system would have to read the rest of its page first.
        if !read_up_to(&*file, position, bytes.len())
            .is_ok_and(|old| !covers_another_entry(&old, id, position))
        {
            return Ok(false);
        }
        self.dir.revoke_journal_records()?;
        let written = file.write_at(position, &bytes).and_then(|()| file.sync());
        self.dir.poison_unless_transient(written).map(|()| true)
    }

    fn find_compacted_file(&self, id: (Offset, Offset), number: u32) -> Option<(&impl EntryFiles, usize)> {
        let prefix = self.compacted.prefix()?;
        Some((prefix, prefix.find_file(id, number)?))
    }

    fn open_for_repair(
        &self,
        files: &impl EntryFiles,
        ordinal: usize,
    ) -> Result<(Arc<dyn DiskFile>, SegmentId, u64), LogError> {
        let size_bytes = files.segment(ordinal).map_or(0, |segment| segment.size_bytes);
        Ok((files.open(ordinal, &self.dir)?, files.id(ordinal), size_bytes))
    }

    /// Returns the stored form of a copied entry. It keeps the entry's own header if that is intact.
    fn encode_copy(
        &self,
        copy: &Bytes,
        intact_header: Option<EntryHeader>,
        (index, base_offset): (Index, Offset),
        id: SegmentId,
        position: u64,
    ) -> Option<Bytes> {
        let (kind, data) = (EntryKind::from_byte(*copy.first()?)?, copy.slice(1..));
        let entry = Entry { index, term: self.term(index).ok()?, kind, base_offset, data };
        let header =
            intact_header.or_else(|| EntryHeader::for_entry(&entry, base_offset, Index::ZERO).ok())?;
        header.verify_payload(&entry.data).ok()?;
        let mut bytes = BytesMut::new();
        header.encode(id.location(position), &mut bytes);
        bytes.extend_from_slice(&entry.data);
        Some(bytes.freeze())
    }
}

/// Reads `length` bytes, or fewer if the file was truncated.
fn read_up_to(file: &dyn DiskFile, position: u64, length: usize) -> Result<Bytes, LogError> {
    let length = file.len().saturating_sub(position).min(length as u64) as usize;
    Ok(if length == 0 { Bytes::new() } else { file.read_at(position, length, length)?.slice(..length) })
}

/// Whether a valid entry begins within the bytes to be overwritten. The copy is then from a diverged replica.
fn covers_another_entry(old: &[u8], id: SegmentId, position: u64) -> bool {
    let is_header = |at: usize| EntryHeader::decode(id.location(position + at as u64), &old[at..]).is_ok();
    (1..old.len()).any(|at| old[at..].starts_with(&ENTRY_MAGIC) && is_header(at))
}
