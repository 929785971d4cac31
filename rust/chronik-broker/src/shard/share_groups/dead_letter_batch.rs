//! Builds the records of a dead-letter queue, with the headers of KIP-1191. This module does no I/O.

use std::sync::Arc;

use bytes::Bytes;
use chronik_coordinator::share::DeadLetter;
use chronik_wire::batch::{BatchBuilder, BatchView, HEADER_BYTES, Record, RecordStream};
use chronik_wire::types::{Offset, PartitionIndex};

use crate::limits;

/// How much larger a record can be in the middle of a batch than at its start, because of its offset delta.
const OFFSET_DELTA_BYTES_MAX: usize = 5;
/// How much the length fields of a record, its key and its value can grow with the data.
const LENGTHS_BYTES_MAX: usize = 12;

/// The values that all records of one batch share.
pub(super) struct DeadLetterTemplate {
    pub(super) group: Arc<str>,
    pub(super) topic: Arc<str>,
    pub(super) partition: PartitionIndex,
    pub(super) timestamp_ms: i64,
    /// The `max.message.bytes` of the dead-letter topic.
    pub(super) bytes_max: usize,
}

impl DeadLetterTemplate {
    /// Builds a batch from the first letter and as many of the following ones as fit, with their keys and values from
    /// `originals`. Also returns the offsets that got only headers, because their original is missing or too large.
    pub(super) fn build(&self, letters: &[DeadLetter], originals: Vec<Bytes>) -> (BatchBuilder, Vec<Offset>) {
        // The original's headers are not copied, so it may be larger than its letter.
        let original_bytes_max = self.bytes_max + limits::DEAD_LETTER_BYTES_MAX;
        let batches = (originals.into_iter())
            .filter_map(|batch| RecordStream::new(&BatchView::parse(batch).ok()?, original_bytes_max).ok());
        let mut originals = batches.flatten().filter_map(Result::ok).peekable();
        let (mut batch, mut uncopied) = (BatchBuilder::new(), Vec::new());
        for letter in letters {
            while originals.next_if(|record| record.offset < letter.offset).is_some() {}
            let original = originals
                .next_if(|record| record.offset == letter.offset)
                .filter(|record| HEADER_BYTES + self.record_bytes(letter, Some(record)) <= self.bytes_max);
            let bytes = batch.uncompressed_batch_bytes()
                + self.record_bytes(letter, original.as_ref())
                + OFFSET_DELTA_BYTES_MAX;
            if !batch.is_empty() && bytes > self.bytes_max.min(limits::DEAD_LETTER_BYTES_MAX) {
                break;
            }
            self.push(&mut batch, letter, original.as_ref());
            uncopied.extend(original.is_none().then_some(letter.offset));
        }
        (batch, uncopied)
    }

    fn record_bytes(&self, letter: &DeadLetter, original: Option<&Record>) -> usize {
        let data_bytes =
            original.map_or(0, |record| record.key.iter().chain(&record.value).map(Bytes::len).sum());
        // A large record is not copied just to measure it.
        let is_large = data_bytes > limits::DEAD_LETTER_BYTES_MAX;
        let mut alone = BatchBuilder::new();
        self.push(&mut alone, letter, original.filter(|_| !is_large));
        alone.uncompressed_batch_bytes() - HEADER_BYTES
            + if is_large { data_bytes + LENGTHS_BYTES_MAX } else { 0 }
    }

    fn push(&self, batch: &mut BatchBuilder, letter: &DeadLetter, original: Option<&Record>) {
        let message = if letter.was_rejected {
            "Offset rejected by client."
        } else {
            "Offset delivery count exceeded the threshold."
        };
        let headers: [(&str, &str); 6] = [
            ("__dlq.errors.topic", &self.topic),
            ("__dlq.errors.partition", &self.partition.0.to_string()),
            ("__dlq.errors.offset", &letter.offset.0.to_string()),
            ("__dlq.errors.group", &self.group),
            ("__dlq.errors.delivery.count", &letter.delivery_count.to_string()),
            ("__dlq.errors.message", message),
        ];
        let (key, value) =
            original.map_or((None, None), |record| (record.key.as_deref(), record.value.as_deref()));
        batch.push(self.timestamp_ms, key, value, &headers.map(|(name, text)| (name, Some(text.as_bytes()))));
    }
}
