//! The part of a Fetch response that its connection has not taken yet. `api::fetch::request::streaming` reads the records.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::Bytes;
use chronik_wire::batch::truncated_batch_start;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionKey};
use parking_lot::Mutex;

/// Committed records whose size a response announces before they are read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnreadRecords {
    pub(crate) key: PartitionKey,
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) from: Offset,
    pub(crate) end: Offset,
    pub(crate) bytes: usize,
}

#[derive(Debug)]
enum Part {
    Encoded(Bytes),
    Unread(UnreadRecords),
    /// The rest of a truncated batch.
    Zeros(usize),
}

/// A connection runs no other request from the start of a Fetch request to the end of its response, so it has one stream.
#[derive(Debug)]
pub(crate) struct ResponseStream {
    /// The size of one read.
    pub(crate) chunk_bytes: usize,
    /// The records for the gaps of the response that is being encoded, in order.
    gaps: Mutex<Vec<UnreadRecords>>,
    /// At most the chunks of one response, and two parts for each of its gaps.
    parts: Mutex<VecDeque<Part>>,
    remaining_bytes: AtomicUsize,
}

impl ResponseStream {
    pub(crate) fn new(chunk_bytes: usize) -> ResponseStream {
        ResponseStream {
            chunk_bytes,
            gaps: Mutex::default(),
            parts: Mutex::default(),
            remaining_bytes: 0.into(),
        }
    }

    pub(crate) fn remaining_bytes(&self) -> usize {
        self.remaining_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn set_gaps(&self, gaps: Vec<UnreadRecords>) {
        *self.gaps.lock() = gaps;
    }

    /// Takes over an encoded response, and returns its chunks up to the first gap.
    pub(crate) fn begin(&self, response: Vec<Bytes>) -> Vec<Bytes> {
        if !response.iter().any(Bytes::is_empty) {
            return response;
        }
        let gaps = std::mem::take(&mut *self.gaps.lock());
        let bytes = response.iter().map(Bytes::len).chain(gaps.iter().map(|gap| gap.bytes)).sum();
        self.remaining_bytes.store(bytes, Ordering::Relaxed);
        let mut gaps = gaps.into_iter();
        let to_part = |chunk: Bytes| match chunk.is_empty() {
            true => Part::Unread(gaps.next().expect("every gap has its records")),
            false => Part::Encoded(chunk),
        };
        *self.parts.lock() = response.into_iter().map(to_part).collect();
        self.take_chunks(Vec::new())
    }

    /// Returns the records that must be read before the response can continue.
    pub(crate) fn next_read(&self) -> Option<UnreadRecords> {
        if let Some(Part::Unread(records)) = self.parts.lock().front() { Some(*records) } else { None }
    }

    /// Returns the next chunks. `batches` are the result of the [next read](Self::next_read), and end at `next_offset`.
    /// If there are none or they do not fit, a truncated batch fills the gap, and the client fetches those records again.
    pub(crate) fn advance(&self, mut batches: Vec<Bytes>, next_offset: Option<Offset>) -> Vec<Bytes> {
        let mut parts = self.parts.lock();
        if let Some(Part::Unread(records)) = parts.pop_front_if(|part| matches!(part, Part::Unread(_))) {
            match next_offset.zip(records.bytes.checked_sub(batches.iter().map(Bytes::len).sum())) {
                Some((_, 0)) => {}
                Some((from, bytes)) => {
                    parts.push_front(Part::Unread(UnreadRecords { from, bytes, ..records }))
                }
                None => {
                    let start = truncated_batch_start(records.from, records.bytes);
                    parts.push_front(Part::Zeros(records.bytes - start.len()));
                    batches = vec![start];
                }
            }
        }
        drop(parts);
        self.take_chunks(batches)
    }

    /// Adds the parts that need no read to `chunks`, with at most one chunk of zeros.
    fn take_chunks(&self, mut chunks: Vec<Bytes>) -> Vec<Bytes> {
        let mut parts = self.parts.lock();
        while let Some(part) = parts.pop_front() {
            let rest = match part {
                Part::Encoded(chunk) => {
                    chunks.push(chunk);
                    continue;
                }
                Part::Zeros(0) => continue,
                Part::Zeros(bytes) => {
                    chunks.push(vec![0; bytes.min(self.chunk_bytes)].into());
                    match bytes.checked_sub(self.chunk_bytes) {
                        Some(rest @ 1..) => Part::Zeros(rest),
                        _ => continue,
                    }
                }
                unread => unread,
            };
            parts.push_front(rest);
            break;
        }
        self.remaining_bytes.fetch_sub(chunks.iter().map(Bytes::len).sum(), Ordering::Relaxed);
        chunks
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::batch::{BatchError, split_batches};

    use super::*;

    fn stream_with_gap(bytes: usize) -> ResponseStream {
        let (stream, key, leader_epoch) = (ResponseStream::new(32), PartitionKey::META, LeaderEpoch(1));
        stream.set_gaps(vec![UnreadRecords { key, leader_epoch, from: Offset(5), end: Offset(9), bytes }]);
        assert_eq!(stream.begin(vec!["head".into(), Bytes::new(), "tail".into()]), ["head"]);
        assert_eq!(stream.remaining_bytes(), bytes + 4);
        stream
    }

    #[test]
    fn gap_is_filled_by_consecutive_reads() {
        let stream = stream_with_gap(6);
        assert_eq!(stream.advance(vec!["ab".into(), "cd".into()], Some(Offset(7))), ["ab", "cd"]);
        assert_eq!(stream.next_read().map(|records| (records.from, records.bytes)), Some((Offset(7), 2)));
        assert_eq!(stream.advance(vec!["ef".into()], Some(Offset(9))), ["ef", "tail"]);
        assert_eq!(stream.remaining_bytes(), 0);
    }

    #[test]
    fn failed_or_oversized_read_ends_the_gap_with_a_truncated_batch() {
        for bytes in 1..150 {
            for (batches, end) in [(vec![], None), (vec![vec![1; bytes + 1].into()], Some(Offset(9)))] {
                let stream = stream_with_gap(bytes);
                let mut sent = stream.advance(batches, end);
                while stream.remaining_bytes() > 0 {
                    assert!(stream.next_read().is_none());
                    sent.extend(stream.advance(Vec::new(), None));
                }
                assert_eq!(sent.pop().unwrap(), "tail");
                let filler = Bytes::from(sent.concat());
                assert_eq!(filler.len(), bytes);
                assert!(matches!(split_batches(filler).next(), Some(Err(BatchError::Truncated { .. }))));
            }
        }
    }
}
