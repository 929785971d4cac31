//! Walking entries on disk: the one way all cold reads take.

use std::ops::ControlFlow;
use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::types::Offset;

use super::dir::LogDir;
use crate::disk::DiskFile;
use crate::entry::{ENTRY_HEADER_BYTES, EntryHeader};
use crate::error::LogError;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment::Segment;
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentId};

/// An entry met on a walk; its payload is read only on demand.
pub(super) struct VisitedEntry<'a> {
    pub(super) header: EntryHeader,
    /// Where in its segment it lies.
    pub(super) position: u64,
    reader: &'a mut SegmentReader,
}

impl VisitedEntry<'_> {
    /// The verified payload.
    pub(super) fn data(&mut self) -> Result<bytes::Bytes, ReadFault> {
        if is_injected(Mutant::PayloadsUnverified) {
            let position = self.position + ENTRY_HEADER_BYTES as u64;
            return self.reader.read_bytes(position, self.header.data_length as usize);
        }
        self.reader.data(self.position, &self.header)
    }
}

/// Files that hold entries one behind the other: a log's segments, or its compacted prefix.
pub(super) trait EntryFiles {
    /// What is known about the file at `ordinal`, counted from the oldest; `None` behind the newest.
    fn segment(&self, ordinal: usize) -> Option<&Segment>;

    /// Which file it is.
    fn id(&self, ordinal: usize) -> SegmentId;

    /// What it is called in the log's directory.
    fn name(&self, ordinal: usize) -> String;

    /// File that holds `offset`, or else the first batch behind it.
    fn ordinal_of_offset(&self, offset: Offset) -> usize;

    /// The files from `ordinal` on, with their places.
    fn segments_from(&self, ordinal: usize) -> impl Iterator<Item = (usize, &Segment)> {
        (ordinal..).map_while(|ordinal| Some((ordinal, self.segment(ordinal)?)))
    }

    /// Opens a file for the occasion, so that it costs no descriptor, unless it is kept open.
    fn open(&self, ordinal: usize, dir: &LogDir) -> Result<Arc<dyn DiskFile>, LogError> {
        match self.segment(ordinal).and_then(|segment| segment.file.as_ref()) {
            Some(file) => Ok(Arc::clone(file)),
            None => dir.open(&self.name(ordinal)),
        }
    }

    /// Why the entry at `position` of a file could not be read.
    fn read_error(&self, ordinal: usize, position: u64, fault: ReadFault, dir: &LogDir) -> LogError {
        match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => {
                LogError::corrupt(dir.path_of(&self.name(ordinal)), position, reason)
            }
        }
    }

    /// Calls `visit` for the entries of the file at `ordinal` from `position` on, which must be an entry's, and
    /// for those of the files that follow, until it breaks.
    fn walk<B>(
        &self,
        ordinal: usize,
        position: u64,
        window_bytes: usize,
        dir: &LogDir,
        mut visit: impl FnMut(&mut VisitedEntry<'_>) -> Result<ControlFlow<B>, ReadFault>,
    ) -> Result<Option<B>, LogError> {
        let mut position = position;
        for (ordinal, segment) in self.segments_from(ordinal) {
            let end = segment.size_bytes;
            let mut reader =
                SegmentReader::new(self.open(ordinal, dir)?, self.id(ordinal), end, window_bytes);
            let walked = walk_file(&mut reader, position, end, &mut visit)
                .map_err(|(position, fault)| self.read_error(ordinal, position, fault, dir))?;
            if walked.is_some() {
                return Ok(walked);
            }
            position = SEGMENT_HEADER_BYTES as u64;
        }
        Ok(None)
    }
}

/// Calls `visit` for the entries of one file until it breaks; where the walk failed, if it did.
fn walk_file<B>(
    reader: &mut SegmentReader,
    mut position: u64,
    end: u64,
    visit: &mut impl FnMut(&mut VisitedEntry<'_>) -> Result<ControlFlow<B>, ReadFault>,
) -> Result<Option<B>, (u64, ReadFault)> {
    while position < end {
        let fault = |fault| (position, fault);
        let Some(header) = reader.header(position).map_err(fault)? else { break };
        let mut entry = VisitedEntry { header, position, reader };
        if let ControlFlow::Break(value) = visit(&mut entry).map_err(fault)? {
            return Ok(Some(value));
        }
        position += header.stored_bytes();
    }
    Ok(None)
}
