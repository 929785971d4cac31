//! Writes the files of a new compacted prefix while readers still use the old one.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_wire::crc::crc32c_append;
use chronik_wire::types::Offset;

use super::manifest::{PrefixFileMetadata, PrefixId, file_name, segment_id};
use super::prefix::{PrefixFile, build_file_header};
use crate::Index;
use crate::disk::{Disk, DiskFile};
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::limits::{COMPACTED_FILES_MAX, COMPACTION_WRITE_BYTES};
use crate::segment::Segment;
use crate::segment_header::SEGMENT_HEADER_BYTES;

/// The file that is being written, with its write buffer.
struct OpenPrefixFile {
    file: Arc<dyn DiskFile>,
    segment: Segment,
    crc: u32,
    pending_chunks: Vec<Bytes>,
    pending_bytes: usize,
}

impl OpenPrefixFile {
    fn push(&mut self, chunk: Bytes) {
        self.crc = crc32c_append(self.crc, &chunk);
        self.pending_bytes += chunk.len();
        self.pending_chunks.push(chunk);
    }

    fn flush(&mut self) -> Result<(), LogError> {
        if !self.pending_chunks.is_empty() {
            self.file.append(&self.pending_chunks)?;
            self.pending_chunks.clear();
            self.pending_bytes = 0;
        }
        Ok(())
    }
}

/// Writes batches to the files of a new prefix, and rolls to the next file at `file_bytes`.
pub(super) struct PrefixWriter {
    disk: Arc<dyn Disk>,
    dir: Box<str>,
    id: PrefixId,
    file_bytes: u64,
    index_interval_bytes: u32,
    open_file: Option<OpenPrefixFile>,
    files: Vec<PrefixFile>,
    removable_from: Option<Offset>,
}

impl PrefixWriter {
    pub(super) fn new(
        disk: Arc<dyn Disk>,
        dir: &str,
        id: PrefixId,
        file_bytes: u64,
        index_interval_bytes: u32,
    ) -> PrefixWriter {
        PrefixWriter {
            disk,
            dir: dir.into(),
            id,
            file_bytes,
            index_interval_bytes,
            open_file: None,
            files: Vec::new(),
            removable_from: None,
        }
    }

    /// Appends `batch`, the retained part of the entry whose header is `original`. Returns the stored size in
    /// bytes.
    pub(super) fn write(
        &mut self,
        original: &EntryHeader,
        batch: Bytes,
        first_removable: Option<Offset>,
    ) -> Result<u64, LogError> {
        let header = EntryHeader::for_compacted_batch(original, &batch).map_err(|reason| {
            LogError::InvalidEntry { index: original.index, term: original.term, reason }
        })?;
        let is_full = |open_file: &OpenPrefixFile| {
            open_file.segment.size_bytes + header.stored_bytes() > self.file_bytes
        };
        if self.open_file.as_ref().is_some_and(is_full) && self.files.len() + 1 < COMPACTED_FILES_MAX {
            self.close_file()?;
        }
        let number = self.files.len() as u32;
        let id = segment_id(self.id, number);
        if self.open_file.is_none() {
            self.open_file = Some(self.create_file(number, header.index, header.base_offset)?);
        }
        let open_file = self.open_file.as_mut().expect("a file was just created");
        let mut encoded = BytesMut::with_capacity(ENTRY_HEADER_BYTES);
        header.encode(id.location(open_file.segment.size_bytes), &mut encoded);
        open_file.push(encoded.freeze());
        open_file.push(batch);
        open_file.segment.record_compacted_entry(&header, self.index_interval_bytes);
        if open_file.pending_bytes >= COMPACTION_WRITE_BYTES {
            open_file.flush()?;
        }
        self.removable_from = self.removable_from.or(first_removable);
        Ok(header.stored_bytes())
    }

    fn create_file(
        &self,
        number: u32,
        first_index: Index,
        base_offset: Offset,
    ) -> Result<OpenPrefixFile, LogError> {
        let name = file_name(self.id, number);
        // Replace any file of this name that an abandoned job left.
        let file = self.disk.create_or_replace(&self.dir, &name)?;
        let mut open_file = OpenPrefixFile {
            file,
            segment: Segment::new(first_index, base_offset),
            crc: 0,
            pending_chunks: Vec::new(),
            pending_bytes: 0,
        };
        open_file.push(build_file_header(segment_id(self.id, number), base_offset).encode());
        Ok(open_file)
    }

    /// Flushes, syncs and closes the current file, if there is one.
    pub(super) fn close_file(&mut self) -> Result<(), LogError> {
        if let Some(open_file) = &mut self.open_file {
            open_file.flush()?;
            open_file.file.sync()?;
        }
        let Some(open_file) = self.open_file.take() else { return Ok(()) };
        let segment = open_file.segment;
        debug_assert!(segment.size_bytes > SEGMENT_HEADER_BYTES as u64, "a file is created for a batch");
        let metadata = PrefixFileMetadata {
            id: self.id,
            number: self.files.len() as u32,
            first_index: segment.first_index,
            base_offset: segment.base_offset,
            size_bytes: segment.size_bytes,
            crc: open_file.crc,
        };
        self.files.push(PrefixFile { metadata, segment });
        Ok(())
    }

    /// Returns the closed files and the offset of the first tombstone or transaction marker in them.
    pub(super) fn into_files(self) -> (Vec<PrefixFile>, Option<Offset>) {
        (self.files, self.removable_from)
    }

    /// Removes all files written so far.
    pub(super) fn discard(self) {
        let written = self.files.len() + usize::from(self.open_file.is_some());
        for number in 0..written {
            // A file that cannot be removed now is removed when the log is next opened.
            let _ = self.disk.remove(&self.dir, &file_name(self.id, number as u32));
        }
    }
}
