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
pub(super) struct Met<'a> {
    pub(super) header: EntryHeader,
    /// Where in its segment it lies.
    pub(super) position: u64,
    reader: &'a mut SegmentReader,
}

impl Met<'_> {
    /// The verified payload.
    pub(super) fn data(&mut self) -> Result<bytes::Bytes, ReadFault> {
        if is_injected(Mutant::PayloadsUnverified) {
            let position = self.position + ENTRY_HEADER_BYTES as u64;
            return self.reader.take(position, self.header.data_length as usize);
        }
        self.reader.data(self.position, &self.header)
    }
}

/// Files that hold entries one behind the other: a log's segments, or its compacted prefix.
pub(super) trait EntryFiles {
    /// What is known about the file at `at`, counted from the oldest; `None` behind the newest.
    fn known(&self, at: usize) -> Option<&Segment>;

    /// Which file it is.
    fn id(&self, at: usize) -> SegmentId;

    /// What it is called in the log's directory.
    fn name(&self, at: usize) -> String;

    /// File that holds `offset`, or else the first batch behind it.
    fn of_offset(&self, offset: Offset) -> usize;

    /// The files from `at` on, with their places.
    fn known_from(&self, at: usize) -> impl Iterator<Item = (usize, &Segment)> {
        (at..).map_while(|at| Some((at, self.known(at)?)))
    }

    /// Opens a file for the occasion, so that it costs no descriptor, unless it is kept open.
    fn open(&self, at: usize, dir: &LogDir) -> Result<Arc<dyn DiskFile>, LogError> {
        match self.known(at).and_then(|known| known.file.as_ref()) {
            Some(file) => Ok(Arc::clone(file)),
            None => dir.open(&self.name(at)),
        }
    }

    /// Why the entry at `position` of a file could not be read.
    fn read_error(&self, at: usize, position: u64, fault: ReadFault, dir: &LogDir) -> LogError {
        match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => LogError::corrupt(dir.path_of(&self.name(at)), position, reason),
        }
    }

    /// Calls `visit` for the entries of the file at `at` from `position` on, which must be an entry's, and
    /// for those of the files that follow, until it breaks.
    fn walk<B>(
        &self,
        at: usize,
        position: u64,
        window_bytes: usize,
        dir: &LogDir,
        mut visit: impl FnMut(&mut Met<'_>) -> Result<ControlFlow<B>, ReadFault>,
    ) -> Result<Option<B>, LogError> {
        let mut position = position;
        for (at, known) in self.known_from(at) {
            let end = known.size_bytes;
            let mut reader = SegmentReader::new(self.open(at, dir)?, self.id(at), end, window_bytes);
            let walked = walk_file(&mut reader, position, end, &mut visit)
                .map_err(|(position, fault)| self.read_error(at, position, fault, dir))?;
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
    visit: &mut impl FnMut(&mut Met<'_>) -> Result<ControlFlow<B>, ReadFault>,
) -> Result<Option<B>, (u64, ReadFault)> {
    while position < end {
        let fault = |fault| (position, fault);
        let Some(header) = reader.header(position).map_err(fault)? else { break };
        let mut met = Met { header, position, reader };
        if let ControlFlow::Break(value) = visit(&mut met).map_err(fault)? {
            return Ok(Some(value));
        }
        position += header.stored_bytes();
    }
    Ok(None)
}
