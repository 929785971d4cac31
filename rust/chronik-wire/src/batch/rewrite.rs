//! Rewrites batches, either to remove records or to change the codec.
//!
//! A stored batch is rewritten only by compaction, because of a topic's `compression.type`, or for a test that
//! ends a fetch inside it. Retained records are copied byte for byte. This is possible because their offset and timestamp deltas are relative
//! to the batch's base values, which do not change.

use std::io::{self, Read, Write};

use bytes::{BufMut, Bytes, BytesMut};

use super::decompressed_stream::DecompressedStream;
use super::record_stream::EncodedRecords;
use super::records::RecordParts;
use super::selection::{SelectedRecords, Selection};
use super::stamp::put_field;
use super::view::checksum;
use super::{BatchError, BatchHeader, BatchView, Compression, HEADER_BYTES, OVERHEAD_BYTES, split_batches};
use crate::limits::{MAX_REWRITE_GROWTH_BYTES, MAX_STREAMED_BYTES};
use crate::types::Offset;

/// The `max_timestamp` of a batch without records.
const NO_TIMESTAMP: i64 = -1;

/// The result of [`retain_records`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Retained {
    /// All records are kept, so the batch is unchanged.
    All,
    /// The rewritten batch with only the kept records. It has the same offset range, producer and sequence
    /// numbers.
    Some(Bytes),
    /// No record is kept.
    Nothing,
}

/// Calls `visit` for every record of a batch. The records are streamed.
pub fn visit_records(batch: &BatchView, mut visit: impl FnMut(RecordParts)) -> Result<(), BatchError> {
    let (header, mut stream) = (batch.header(), DecompressedStream::new(batch, MAX_STREAMED_BYTES)?);
    (0..header.record_count).try_for_each(|index| stream.read_parts(header, index).map(&mut visit))
}

/// Filters a batch down to the records for which `keep` returns true. A rewritten batch has the same codec
/// and a new CRC. The records are streamed twice: first to decide, and then to copy.
pub fn retain_records(
    batch: &BatchView,
    mut keep: impl FnMut(RecordParts) -> bool,
) -> Result<Retained, BatchError> {
    let header = batch.header();
    let (mut selection, mut kept, mut max_timestamp) = (Selection::default(), 0, i64::MIN);
    visit_records(batch, |parts| {
        let is_kept = keep(parts);
        selection.push(is_kept);
        if is_kept {
            kept += 1;
            max_timestamp = max_timestamp.max(parts.timestamp);
        }
    })?;
    if kept == 0 {
        return Ok(Retained::Nothing);
    }
    if kept == header.record_count {
        return Ok(Retained::All);
    }
    let max_timestamp =
        if header.attributes.is_log_append_time() { header.max_timestamp } else { max_timestamp };
    let (codec, max_bytes) =
        (header.attributes.compression()?, 2 * batch.bytes().len() + MAX_REWRITE_GROWTH_BYTES);
    let rewritten =
        compress_after_header(batch, codec, &mut SelectedRecords::new(batch, selection)?, max_bytes)?;
    complete_header(rewritten, header, codec, kept, max_timestamp).map(Retained::Some)
}

/// Returns the batches of a records field up to, but not including, the offset `end`. A batch that spans `end` is
/// shortened, as if its producer had ended it there.
pub fn records_before(records: Bytes, end: Offset) -> Result<Vec<Bytes>, BatchError> {
    /// The position of `last_offset_delta` in a batch.
    const LAST_OFFSET_DELTA_AT: usize = 23;
    let mut kept = Vec::new();
    for batch in split_batches(records) {
        let batch = batch?;
        if batch.header().next_offset() <= end {
            kept.push(batch.into_bytes());
            continue;
        }
        let mut shortened = BytesMut::from(match retain_records(&batch, |record| record.offset < end)? {
            Retained::All => batch.bytes().clone(),
            Retained::Some(bytes) => bytes,
            Retained::Nothing => break,
        });
        // A consumer continues after the last offset of a batch, whichever records the batch has.
        let delta = i32::try_from(end.0 - 1 - batch.header().base_offset.0).unwrap_or_default();
        put_field(&mut shortened, LAST_OFFSET_DELTA_AT, delta.to_be_bytes());
        update_checksum(&mut shortened);
        kept.push(shortened.freeze());
        break;
    }
    Ok(kept)
}

/// Returns the batch with all records removed and no maximum timestamp. It keeps its offset range, so that a
/// consumer advances past it.
pub fn without_records(batch: &BatchView) -> Result<Bytes, BatchError> {
    complete_header(copy_header(batch), batch.header(), Compression::None, 0, NO_TIMESTAMP)
}

/// Converts a control batch without records into an empty data batch with the same offset range. Returns
/// `None` for any other batch.
///
/// Compaction leaves such a batch in place of an expired transaction marker, and kafka-python raises an
/// exception if a control batch has no record.
pub fn empty_marker_as_data(batch: &Bytes) -> Option<Bytes> {
    /// The transactional and control bits, in the low byte of the attributes.
    const MARKER_BITS: u8 = 0x30;
    /// The position of that byte in a batch.
    const ATTRIBUTES_LOW_AT: usize = 22;
    if batch.len() != HEADER_BYTES || !BatchHeader::parse(batch).ok()?.attributes.is_control() {
        return None;
    }
    let mut data = BytesMut::from(&batch[..]);
    *data.get_mut(ATTRIBUTES_LOW_AT)? &= !MARKER_BITS;
    // Rewriting the batch recomputes its CRC.
    without_records(&BatchView::parse(data.freeze()).ok()?).ok()
}

/// Recompresses the batch with `codec`, streaming the records. Fails if the result exceeds `max_bytes`.
pub fn recompress(batch: &BatchView, codec: Compression, max_bytes: usize) -> Result<Bytes, BatchError> {
    let header = batch.header();
    let rewritten = compress_after_header(batch, codec, &mut EncodedRecords::new(batch)?, max_bytes)?;
    complete_header(rewritten, header, codec, header.record_count, header.max_timestamp)
}

/// Fails as soon as the batch is too large, because a weaker codec can multiply its size.
struct BoundedBatch {
    bytes: BytesMut,
    /// Includes the write that has failed.
    length: usize,
    max_bytes: usize,
}

impl Write for BoundedBatch {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.length += bytes.len();
        if self.length > self.max_bytes {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        self.bytes.put_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn copy_header(batch: &BatchView) -> BytesMut {
    BytesMut::from(batch.bytes().get(..HEADER_BYTES).unwrap_or_default())
}

/// Returns the unchanged header of `batch`, followed by the compressed `records`.
fn compress_after_header(
    batch: &BatchView,
    codec: Compression,
    records: &mut dyn Read,
    max_bytes: usize,
) -> Result<BytesMut, BatchError> {
    let mut output = BoundedBatch { bytes: copy_header(batch), length: HEADER_BYTES, max_bytes };
    if codec == Compression::None {
        // Growing the buffer by doubling could take twice the size of the batch.
        output.bytes.reserve(batch.bytes().len().min(max_bytes));
    }
    let compressed = codec.compress_into(records, &mut output);
    if output.length > max_bytes {
        return Err(BatchError::TooLarge { bytes: output.length, max: max_bytes });
    }
    compressed.map(|()| output.bytes).map_err(|error| compress_error(codec, error))
}

fn compress_error(codec: Compression, reason: impl ToString) -> BatchError {
    BatchError::Compress { codec, reason: reason.to_string() }
}

/// Updates the length, codec, maximum timestamp, record count and CRC of a batch that has a new payload.
fn complete_header(
    mut batch: BytesMut,
    header: &BatchHeader,
    codec: Compression,
    count: i32,
    max_timestamp: i64,
) -> Result<Bytes, BatchError> {
    let bytes = batch.len();
    let length = i32::try_from(bytes - OVERHEAD_BYTES)
        .map_err(|_| compress_error(codec, format_args!("{bytes} bytes exceed the maximum batch size")))?;
    put_field(&mut batch, 8, length.to_be_bytes());
    put_field(&mut batch, 21, header.attributes.with_compression(codec).0.to_be_bytes());
    put_field(&mut batch, 35, max_timestamp.to_be_bytes());
    put_field(&mut batch, 57, count.to_be_bytes());
    update_checksum(&mut batch);
    // The caches count a batch by its length, so it must not keep unused capacity.
    let mut batch = Vec::from(batch);
    batch.shrink_to_fit();
    Ok(batch.into())
}

fn update_checksum(batch: &mut BytesMut) {
    let crc = checksum(batch);
    put_field(batch, 17, crc.to_be_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{BatchBuilder, KeyFingerprint};

    fn has_key(key: &[u8]) -> impl Fn(RecordParts) -> bool {
        move |record| record.key == Some(KeyFingerprint::of(key))
    }

    fn four_record_batch(codec: Compression) -> BatchView {
        let mut builder = BatchBuilder::new().compression(codec).base_offset(Offset(100)).producer(7, 1, 40);
        for (at, key) in (0_i64..).zip(["a", "b", "a", "c"]) {
            let value = (at != 3).then_some(&b"some value that repeats, some value that repeats"[..]);
            builder.push(1_000 + at * 10, Some(key.as_bytes()), value, &[("h", Some(b"x"))]);
        }
        BatchView::parse(builder.build().unwrap()).unwrap()
    }

    #[test]
    fn retain_preserves_offsets_timestamps_and_content_with_every_codec() {
        for codec in Compression::ALL {
            let batch = four_record_batch(codec);
            let all: Vec<_> = batch.records().unwrap().map(Result::unwrap).collect();
            let Retained::Some(bytes) = retain_records(&batch, has_key(b"a")).unwrap() else {
                panic!("two of four records are kept")
            };
            let compacted = BatchView::parse(bytes).unwrap();
            compacted.verify_checksum().unwrap();
            let records: Vec<_> = compacted.records().unwrap().map(Result::unwrap).collect();
            assert_eq!(records, [all[0].clone(), all[2].clone()], "{codec}");
            let (old, new) = (batch.header(), compacted.header());
            assert_eq!((new.base_offset, new.last_offset()), (old.base_offset, old.last_offset()));
            assert_eq!((new.producer_id, new.base_sequence, new.last_sequence()), (7, 40, 43));
            assert_eq!((new.max_timestamp, new.record_count), (1_020, 2));
            assert_eq!(new.attributes, old.attributes);
        }
    }

    #[test]
    fn records_before_ends_a_batch_at_the_offset_with_every_codec() {
        for codec in Compression::ALL {
            let batch = four_record_batch(codec);
            let before = |end| records_before(batch.bytes().clone(), Offset(end)).unwrap();
            assert!(before(100).is_empty());
            assert_eq!(before(104), [batch.bytes().clone()]);
            let shortened = BatchView::parse(before(102).remove(0)).unwrap();
            shortened.verify_checksum().unwrap();
            assert_eq!((shortened.header().record_count, shortened.header().next_offset()), (2, Offset(102)));
            assert!(shortened.records().unwrap().eq(batch.records().unwrap().take(2)), "{codec}");
        }
    }

    #[test]
    fn retain_reports_when_all_or_no_records_are_kept() {
        let batch = four_record_batch(Compression::Zstd);
        assert_eq!(retain_records(&batch, |_| true).unwrap(), Retained::All);
        assert_eq!(retain_records(&batch, |_| false).unwrap(), Retained::Nothing);
        let mut tombstones = Vec::new();
        visit_records(&batch, |record| tombstones.push((record.offset, record.is_tombstone))).unwrap();
        assert_eq!(tombstones[2..], [(Offset(102), false), (Offset(103), true)]);
    }

    #[test]
    fn retain_in_two_passes_equals_retain_in_one() {
        for codec in Compression::ALL {
            let batch = four_record_batch(codec);
            let Retained::Some(first) = retain_records(&batch, |record| !has_key(b"a")(record)).unwrap()
            else {
                panic!("b and c are kept")
            };
            let first = BatchView::parse(first).unwrap();
            let stepwise = retain_records(&first, has_key(b"b")).unwrap();
            assert_eq!(stepwise, retain_records(&batch, has_key(b"b")).unwrap(), "{codec}");
        }
    }

    #[test]
    fn batch_without_records_keeps_its_offset_range() {
        let batch = four_record_batch(Compression::Gzip);
        let empty = BatchView::parse(without_records(&batch).unwrap()).unwrap();
        empty.verify_checksum().unwrap();
        assert_eq!(empty.header().next_offset(), Offset(104));
        assert_eq!(empty.records().unwrap().count(), 0);
        assert_eq!(retain_records(&empty, |_| true).unwrap(), Retained::Nothing);
        assert_eq!(without_records(&empty).unwrap(), *empty.bytes());
    }

    #[test]
    fn recompress_preserves_records() {
        let uncompressed = four_record_batch(Compression::None);
        let records: Vec<_> = uncompressed.records().unwrap().map(Result::unwrap).collect();
        for from in Compression::ALL {
            for to in Compression::ALL {
                let view =
                    BatchView::parse(recompress(&four_record_batch(from), to, 10_000).unwrap()).unwrap();
                view.verify_checksum().unwrap();
                assert_eq!(view.header().attributes.compression().unwrap(), to);
                assert_eq!(view.records().unwrap().map(Result::unwrap).collect::<Vec<_>>(), records);
            }
        }
    }
}
