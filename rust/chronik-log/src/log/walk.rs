//! Iterates over the entries in a sequence of files. Every query that misses the tail cache goes through
//! here.

use std::ops::ControlFlow;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::dir::LogDir;
use crate::disk::DiskFile;
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::limits::{LOOKUP_WINDOW_BYTES, SCAN_WINDOW_BYTES};
use crate::reader::{ReadFault, SegmentReader};
use crate::segment::Segment;
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentId};

/// An entry that [`EntryFiles::walk`] passes to its visitor. The payload is read only on demand.
pub(super) struct VisitedEntry<'a> {
    pub(super) header: EntryHeader,
    /// The entry's byte position in its file.
    pub(super) position: u64,
    reader: &'a mut SegmentReader,
}

impl VisitedEntry<'_> {
    /// Reads the payload and verifies its CRC.
    pub(super) fn read_data(&mut self) -> Result<bytes::Bytes, ReadFault> {
        if is_injected(Mutant::PayloadsUnverified) {
            let position = self.position + ENTRY_HEADER_BYTES as u64;
            return self.reader.read_bytes(position, self.header.data_length as usize);
        }
        self.reader.read_data(self.position, &self.header)
    }
}

/// An ordered list of files with entries: either a log's segments or the files of its compacted prefix. A
/// file's *ordinal* is its position in the list, where the oldest is 0.
pub(super) trait EntryFiles {
    /// Returns the in-memory metadata of a file, or `None` if `ordinal` is out of range.
    fn segment(&self, ordinal: usize) -> Option<&Segment>;

    fn id(&self, ordinal: usize) -> SegmentId;

    /// Returns the file's name in the log's directory.
    fn name(&self, ordinal: usize) -> String;

    /// Returns the ordinal of the first file that ends after `offset`.
    fn ordinal_of_offset(&self, offset: Offset) -> usize;

    /// Returns the ordinals and metadata of the files from `ordinal` on.
    fn segments_from(&self, ordinal: usize) -> impl Iterator<Item = (usize, &Segment)> {
        (ordinal..).map_while(|ordinal| Some((ordinal, self.segment(ordinal)?)))
    }

    /// Returns the file's handle if it is kept open, and otherwise opens it. The new handle is not kept,
    /// which saves file descriptors.
    fn open(&self, ordinal: usize, dir: &LogDir) -> Result<Arc<dyn DiskFile>, LogError> {
        match self.segment(ordinal).and_then(|segment| segment.file.as_ref()) {
            Some(file) => Ok(Arc::clone(file)),
            None => dir.open(&self.name(ordinal)),
        }
    }

    /// Converts a failed read at `position` of a file into a [`LogError`].
    fn read_error(&self, ordinal: usize, position: u64, fault: ReadFault, dir: &LogDir) -> LogError {
        match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => {
                LogError::corrupt(dir.path_of(&self.name(ordinal)), position, reason)
            }
        }
    }

    /// Calls `visit` for each entry, starting at `position` of the file at `ordinal` and continuing with the
    /// later files, until `visit` breaks. Returns the break value, if any. `position` must be the start of an
    /// entry. `expected_bytes` is the size of the payloads that `visit` will probably need, which are read ahead.
    fn walk<B>(
        &self,
        ordinal: usize,
        position: u64,
        mut expected_bytes: usize,
        dir: &LogDir,
        mut visit: impl FnMut(&mut VisitedEntry<'_>) -> Result<ControlFlow<B>, ReadFault>,
    ) -> Result<Option<B>, LogError> {
        let mut position = position;
        for (ordinal, segment) in self.segments_from(ordinal) {
            let end = segment.size_bytes;
            let mut reader =
                SegmentReader::new(self.open(ordinal, dir)?, self.id(ordinal), end, LOOKUP_WINDOW_BYTES);
            let walked = walk_file(&mut reader, position, segment, &mut expected_bytes, &mut visit)
                .map_err(|(position, fault)| self.read_error(ordinal, position, fault, dir))?;
            if walked.is_some() {
                return Ok(walked);
            }
            position = SEGMENT_HEADER_BYTES as u64;
        }
        Ok(None)
    }
}

/// Calls `visit` for the entries of one file until it breaks. An error includes the position at which it
/// occurred.
fn walk_file<B>(
    reader: &mut SegmentReader,
    mut position: u64,
    segment: &Segment,
    expected_bytes: &mut usize,
    visit: &mut impl FnMut(&mut VisitedEntry<'_>) -> Result<ControlFlow<B>, ReadFault>,
) -> Result<Option<B>, (u64, ReadFault)> {
    let mut window_end = position;
    while position < segment.size_bytes {
        if position >= window_end && *expected_bytes > LOOKUP_WINDOW_BYTES {
            // A window ends with the header of an entry, because a partial payload would be read again.
            window_end = position + SCAN_WINDOW_BYTES.min(*expected_bytes) as u64;
            if window_end < segment.size_bytes {
                window_end =
                    segment.entry_start_before(window_end).max(position + LOOKUP_WINDOW_BYTES as u64);
            }
            reader.read_ahead_to(window_end + ENTRY_HEADER_BYTES as u64);
        }
        let fault = |fault| (position, fault);
        let Some(header) = reader.read_header(position).map_err(fault)? else { break };
        let mut entry = VisitedEntry { header, position, reader };
        if let ControlFlow::Break(value) = visit(&mut entry).map_err(fault)? {
            return Ok(Some(value));
        }
        position += header.stored_bytes();
        *expected_bytes = expected_bytes.saturating_sub(header.data_length as usize);
    }
    Ok(None)
}
