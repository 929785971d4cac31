//! Reads the batches of a compaction's input files, and verifies their CRCs.

use chronik_wire::batch::BatchView;
use chronik_wire::types::Offset;

use super::yielding::yield_cpu;
use crate::disk::Disk;
use crate::entry::{EntryHeader, EntryKind};
use crate::error::LogError;
use crate::limits::COMPACTION_IO_BYTES;
use crate::reader::{ReadFault, SegmentReader};
use crate::segment_header::{SEGMENT_HEADER_BYTES, SegmentId};

/// An input file of a job: a segment or a file of a compacted prefix.
#[derive(Clone, Debug)]
pub(crate) struct SourceFile {
    pub(crate) name: String,
    pub(crate) id: SegmentId,
    /// The number of bytes to read, fixed when the source is listed.
    pub(crate) size_bytes: u64,
    /// Batches below this offset are skipped, because the compacted prefix has replaced them.
    pub(crate) from: Offset,
}

pub(super) enum NextEntry {
    Batch(EntryHeader, BatchView),
    /// The number of bytes skipped.
    Skipped(u64),
    /// A file has ended, and the next one has this size.
    NextFile(u64),
    End,
}

/// A read position in a list of source files.
#[derive(Default)]
pub(super) struct SourceCursor {
    source_index: usize,
    position: u64,
    reader: Option<SegmentReader>,
}

impl SourceCursor {
    /// Returns an independent cursor at the same position.
    pub(super) fn fork(&self) -> SourceCursor {
        SourceCursor { reader: None, ..*self }
    }

    /// Reads the next entry. A batch that extends past `up_to` ends the read.
    pub(super) fn read_next(
        &mut self,
        disk: &dyn Disk,
        dir: &str,
        sources: &[SourceFile],
        up_to: Offset,
    ) -> Result<NextEntry, LogError> {
        let Some(source) = sources.get(self.source_index) else { return Ok(NextEntry::End) };
        let path = || format!("{dir}/{}", source.name);
        let position = self.position.max(SEGMENT_HEADER_BYTES as u64);
        let fault = |fault| match fault {
            ReadFault::Disk(error) => error.into(),
            ReadFault::Corrupt(reason) => LogError::corrupt(path(), position, reason),
        };
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none => {
                let file = disk.open(dir, &source.name)?;
                none.insert(SegmentReader::new(file, source.id, source.size_bytes, COMPACTION_IO_BYTES))
            }
        };
        let Some(header) = reader.read_header(position).map_err(fault)? else {
            *self = SourceCursor { source_index: self.source_index + 1, ..SourceCursor::default() };
            return Ok(sources
                .get(self.source_index)
                .map_or(NextEntry::End, |next| NextEntry::NextFile(next.size_bytes)));
        };
        if header.kind != EntryKind::Batch || header.base_offset < source.from {
            self.position = position + header.stored_bytes();
            return Ok(NextEntry::Skipped(header.stored_bytes()));
        }
        if header.next_offset() > up_to {
            return Ok(NextEntry::End);
        }
        yield_cpu();
        let data = reader.read_data(position, &header).map_err(fault)?;
        yield_cpu();
        self.position = position + header.stored_bytes();
        let batch =
            BatchView::parse(data).map_err(|error| LogError::corrupt(path(), position, error.to_string()))?;
        Ok(NextEntry::Batch(header, batch))
    }
}
