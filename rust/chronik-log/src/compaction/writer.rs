//! Writes the files of a new compacted prefix while readers still use the old one.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_wire::crc::crc32c_append;

use super::manifest::{PrefixFileMetadata, PrefixId, index_file_name};
use super::prefix::{PrefixFile, build_file_header};
use crate::disk::{Disk, DiskError, DiskFile};
use crate::entry::EntryHeader;
use crate::error::LogError;
use crate::limits::{COMPACTION_ALLOWANCE_DIVISOR, COMPACTION_IO_BYTES};
use crate::segment::Segment;

/// Where a job writes, and within which limits.
pub(crate) struct Destination {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: Box<str>,
    pub(crate) file_bytes: u64,
    /// The last of these files takes all remaining data, regardless of `file_bytes`.
    pub(crate) files_max: usize,
    pub(crate) index_interval_bytes: u32,
    pub(crate) reserve_bytes: u64,
}

impl Destination {
    /// Whether a job that has `written` bytes should begin input of `more` bytes. It plans with half of the space above
    /// the reserve, because producers continue to write.
    pub(crate) fn has_space(&self, written: u64, more: u64) -> bool {
        written + more <= self.usable_bytes(written) / 2
    }

    /// Whether it may write `more` bytes of input that it has begun.
    fn may_write(&self, written: u64, more: u64) -> bool {
        written + more
            <= (self.usable_bytes(written) / 4 * 3).max(self.reserve_bytes / COMPACTION_ALLOWANCE_DIVISOR)
    }

    fn usable_bytes(&self, written: u64) -> u64 {
        // If the disk cannot be queried, the write reports the real error.
        let free_bytes = self.disk.available_bytes().ok().flatten().unwrap_or(u64::MAX);
        free_bytes.saturating_add(written).saturating_sub(self.reserve_bytes)
    }
}

/// Writes batches to the files of a new prefix.
pub(super) struct PrefixWriter {
    to: Arc<Destination>,
    id: PrefixId,
    files: Vec<PrefixFile>,
    /// The last of `files`, until it is closed.
    open_file: Option<Arc<dyn DiskFile>>,
    /// Small batches are copied here, because a slice would keep its whole read buffer in memory.
    buffer: BytesMut,
    written_bytes: u64,
}

impl PrefixWriter {
    pub(super) fn new(to: Arc<Destination>, id: PrefixId) -> PrefixWriter {
        PrefixWriter { to, id, files: Vec::new(), open_file: None, buffer: BytesMut::new(), written_bytes: 0 }
    }

    pub(super) fn has_space(&self, bytes: u64) -> bool {
        self.to.has_space(self.written_bytes, self.buffer.len() as u64 + bytes)
    }

    /// Appends `batch`, the retained part of the entry whose header is `original`. Returns the stored size in
    /// bytes.
    pub(super) fn write(&mut self, original: &EntryHeader, batch: Bytes) -> Result<u64, LogError> {
        let header = EntryHeader::for_compacted_batch(original, &batch).map_err(|reason| {
            LogError::InvalidEntry { index: original.index, term: original.term, reason }
        })?;
        let is_full =
            |file: &PrefixFile| file.segment.size_bytes + header.stored_bytes() > self.to.file_bytes;
        if self.files.last().is_some_and(is_full) && self.files.len() < self.to.files_max {
            self.close_file()?;
        }
        if self.open_file.is_none() {
            self.create_file(&header)?;
        }
        let PrefixFile { metadata, segment } = self.files.last_mut().expect("a file is open");
        header.encode(metadata.segment_id().location(segment.size_bytes), &mut self.buffer);
        segment.record_compacted_entry(&header, self.to.index_interval_bytes);
        metadata.size_bytes = segment.size_bytes;
        if batch.len() >= COMPACTION_IO_BYTES / 2 {
            self.flush_with(batch)?;
        } else {
            self.buffer.extend_from_slice(&batch);
            if self.buffer.len() >= COMPACTION_IO_BYTES {
                self.flush_with(Bytes::new())?;
            }
        }
        Ok(header.stored_bytes())
    }

    fn create_file(&mut self, first: &EntryHeader) -> Result<(), LogError> {
        let (number, first_index, base_offset) = (self.files.len() as u32, first.index, first.base_offset);
        let metadata =
            PrefixFileMetadata { id: self.id, number, first_index, base_offset, size_bytes: 0, crc: 0 };
        // Replace any file of this name that an abandoned job left.
        self.open_file = Some(self.to.disk.create_or_replace(&self.to.dir, &metadata.name())?);
        self.buffer.extend_from_slice(&build_file_header(metadata.segment_id(), base_offset).encode());
        self.files.push(PrefixFile { metadata, segment: Segment::new(first_index, base_offset) });
        Ok(())
    }

    /// Writes the buffer, followed by `batch`.
    fn flush_with(&mut self, batch: Bytes) -> Result<(), LogError> {
        self.require_space(batch.len() as u64)?;
        let (Some(file), Some(last)) = (&self.open_file, self.files.last_mut()) else { return Ok(()) };
        let mut chunks = vec![Bytes::copy_from_slice(&self.buffer), batch];
        self.buffer.clear();
        chunks.retain(|chunk| !chunk.is_empty());
        for chunk in &chunks {
            last.metadata.crc = crc32c_append(last.metadata.crc, chunk);
            self.written_bytes += chunk.len() as u64;
        }
        file.append(&chunks)?;
        // Otherwise, the sync of a whole file would occupy the device while producers wait for theirs.
        file.start_writeback();
        Ok(())
    }

    fn require_space(&self, bytes: u64) -> Result<(), DiskError> {
        let fits = || self.to.may_write(self.written_bytes, self.buffer.len() as u64 + bytes);
        if fits() {
            return Ok(());
        }
        self.to.disk.wait_for_removals();
        let full =
            || DiskError::from_io("compact", (*self.to.dir).as_ref(), std::io::ErrorKind::StorageFull.into());
        fits().ok_or_else(full)
    }

    /// Flushes, syncs and closes the current file, if there is one, and moves its index out of memory.
    pub(super) fn close_file(&mut self) -> Result<(), LogError> {
        if !self.buffer.is_empty() {
            self.flush_with(Bytes::new())?;
        }
        if let (Some(file), Some(last)) = (self.open_file.take(), self.files.last_mut()) {
            file.sync()?;
            last.write_index_file(&self.to.disk, &self.to.dir, &*file);
        }
        Ok(())
    }

    pub(super) fn files(&self) -> &[PrefixFile] {
        &self.files
    }

    pub(super) fn take_files(&mut self) -> Vec<PrefixFile> {
        std::mem::take(&mut self.files)
    }

    /// Removes all files written so far.
    pub(super) fn discard(mut self) {
        self.open_file = None;
        let names = self.files.into_iter().map(|file| file.metadata.name());
        for name in names.flat_map(|name| [index_file_name(&name), name]) {
            // A file that cannot be removed now is removed when the log is next opened.
            let _ = self.to.disk.remove(&self.to.dir, &name);
        }
    }
}
