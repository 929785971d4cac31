//! Finds where a size limit ends a read, from the sparse index and a few entry headers. A broker can then announce the size of
//! a response before it has read the batches.

use std::ops::ControlFlow;

use chronik_wire::types::Offset;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::Index;
use crate::entry::ENTRY_HEADER_BYTES;
use crate::error::LogError;
use crate::limits::LOOKUP_WINDOW_BYTES;

/// The batches that a [read](PartitionLog::read) would return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadPlan {
    /// The size of the first batch.
    pub first_bytes: usize,
    /// The size of all batches. It also counts the payloads of other Raft entries among them, so it can be too large.
    pub bytes: usize,
    /// The offset after the last batch.
    pub end: Offset,
}

impl PartitionLog {
    /// Plans a read that `max_bytes` ends below `up_to` and within its first segment. Returns `None` for any other read,
    /// and for one that begins in memory or in the compacted prefix.
    pub fn plan_read(
        &self,
        from: Offset,
        up_to: Offset,
        max_bytes: usize,
    ) -> Result<Option<ReadPlan>, LogError> {
        let ordinal = self.segments.ordinal_of_offset(from);
        let in_segments = self.compacted.end_offset()..self.tail.first_offset().unwrap_or(self.log_end());
        let Some(segment) = self.segments.segment(ordinal).filter(|_| in_segments.contains(&from)) else {
            return Ok(None);
        };
        let position = segment.position_before_offset(from);
        if segment.size_bytes - position <= max_bytes as u64 {
            return Ok(None);
        }
        let first = self.segments.walk(ordinal, position, LOOKUP_WINDOW_BYTES, &self.dir, |entry| {
            Ok(match entry.header.next_offset() > from {
                true => ControlFlow::Break((entry.position, entry.header)),
                false => ControlFlow::Continue(()),
            })
        })?;
        let Some((first_position, first)) = first else { return Ok(None) };
        let bytes_before = |position: u64, index: Index| {
            let header_bytes = index.0.saturating_sub(first.index.0) * ENTRY_HEADER_BYTES as u64;
            (position.saturating_sub(first_position) - header_bytes) as usize
        };
        let position =
            segment.last_indexed_position(|position, index| bytes_before(position, index) <= max_bytes);
        let plan = self.segments.walk(
            ordinal,
            position.max(first_position),
            LOOKUP_WINDOW_BYTES,
            &self.dir,
            |entry| {
                let header = entry.header;
                if header.base_offset >= up_to || header.index > segment.last_index() {
                    return Ok(ControlFlow::Break(None));
                }
                let bytes = bytes_before(entry.position, header.index);
                if bytes + header.data_length as usize <= max_bytes {
                    return Ok(ControlFlow::Continue(()));
                }
                let plan =
                    ReadPlan { first_bytes: first.data_length as usize, bytes, end: header.base_offset };
                Ok(ControlFlow::Break((bytes > 0).then_some(plan)))
            },
        )?;
        Ok(plan.flatten())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::testing::batch_entry;
    use crate::{Entry, EntryKind, LogConfig, MemDisk, Term};

    #[test]
    fn plan_describes_the_read_exactly_whenever_the_size_limit_ends_it() {
        let config = Arc::new(LogConfig { index_interval_bytes: 500, ..LogConfig::default() });
        let mut log = PartitionLog::open(Arc::new(MemDisk::new()), "t-0", config).unwrap();
        for index in 1..=40 {
            let entry = match index % 7 {
                0 => Entry::new(Index(index), Term(1), EntryKind::Noop, bytes::Bytes::new()),
                size => batch_entry(index, 1, log.log_end().0, 2, &vec![0; 40 * size as usize]),
            };
            log.append(&[entry]).unwrap();
        }
        assert_eq!(log.plan_read(Offset(0), log.log_end(), 1_000).unwrap(), None, "the entries are cached");
        log.clear_tail_cache();
        for up_to in [Offset(40), log.log_end()] {
            for (from, max_bytes) in
                (0..up_to.0).flat_map(|from| (0..8_000).step_by(131).map(move |max| (from, max)))
            {
                let read = log.read(Offset(from), up_to, max_bytes, false).unwrap();
                let expected = read.batches.first().filter(|_| read.next_offset < up_to).map(|first| {
                    ReadPlan { first_bytes: first.len(), bytes: read.bytes, end: read.next_offset }
                });
                assert_eq!(
                    log.plan_read(Offset(from), up_to, max_bytes).unwrap(),
                    expected,
                    "{from}, {max_bytes}"
                );
            }
        }
    }
}
