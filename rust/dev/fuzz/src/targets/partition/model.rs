//! A model of what the partition's clients have observed, with the checks that follow from those
//! observations.

use std::collections::BTreeMap;

use super::transactions::Transactions;

/// The description of a batch to produce.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batch {
    /// A unique number for the batch. It is the value of each of its records.
    pub(super) number: u32,
    /// The producer and the first sequence number, if the batch is idempotent or transactional.
    pub(super) sequence: Option<(usize, i32)>,
    /// The producer epoch, if the batch is transactional. Each transaction has its own epoch.
    pub(super) transaction: Option<i16>,
    /// The number of records.
    pub(super) count: usize,
}

/// The outcome of one attempt to append a batch or a marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AppendOutcome {
    /// The append was acknowledged with this base offset.
    Acknowledged(i64),
    /// The batch may or may not have been appended.
    Unknown,
    /// This attempt appended nothing.
    Rejected,
}

/// The batch number that represents a transaction marker.
pub(super) const MARKER: u32 = u32::MAX;

/// Records as pairs of offset and batch number.
pub(super) type LogContent = Vec<(i64, u32)>;

/// The highest offsets that any client has observed. A read that starts later must not return lower ones.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ObservedOffsets {
    /// The highest end offset, from an acknowledged produce or from the high watermark of a read.
    pub(super) end: i64,
    /// The highest log start offset.
    pub(super) log_start: i64,
    /// The highest last stable offset.
    pub(super) stable: i64,
}

/// The result of a read. `lower_bounds` holds the offsets that had been observed when the read started.
#[derive(Clone, Debug)]
pub(super) struct ReadResult {
    pub(super) lower_bounds: ObservedOffsets,
    pub(super) end: i64,
    pub(super) log_start: i64,
    pub(super) stable: i64,
    pub(super) content: LogContent,
    /// The records that a `read_committed` consumer would deliver.
    pub(super) committed: LogContent,
}

#[derive(Debug)]
struct SentBatch {
    batch: Batch,
    attempts: u32,
    rejections: u32,
    offset: Option<i64>,
}

/// Everything that the clients have sent and observed.
#[derive(Debug, Default)]
pub(super) struct Model {
    sent: Vec<SentBatch>,
    next_sequence: BTreeMap<usize, i32>,
    observed: ObservedOffsets,
    /// The batch number at each offset, as it was first observed.
    seen: BTreeMap<i64, u32>,
    pub(super) transactions: Transactions,
}

impl Model {
    /// Creates the next batch of an idempotent producer, or a non-idempotent batch if `producer` is `None`.
    pub(super) fn next_batch(&mut self, producer: Option<usize>, count: usize) -> Batch {
        let sequence = producer.map(|producer| {
            let next = self.next_sequence.entry(producer).or_default();
            let first = *next;
            *next += count as i32;
            (producer, first)
        });
        self.track_batch(Batch { number: self.sent.len() as u32, sequence, transaction: None, count })
    }

    /// Creates the next batch in a producer's transaction. Returns `None` while the transaction's marker is
    /// pending.
    pub(super) fn next_transactional_batch(&mut self, producer: usize, count: usize) -> Option<Batch> {
        let (epoch, first) = self.transactions.reserve_sequences(producer, count)?;
        let number = self.sent.len() as u32;
        Some(self.track_batch(Batch {
            number,
            sequence: Some((producer, first)),
            transaction: Some(epoch),
            count,
        }))
    }

    fn track_batch(&mut self, batch: Batch) -> Batch {
        self.sent.push(SentBatch { batch, attempts: 1, rejections: 0, offset: None });
        batch
    }

    /// Returns a non-transactional idempotent batch for a retry, and counts the attempt. `back` counts from
    /// the latest such batch, which is 0.
    pub(super) fn retry_batch(&mut self, back: usize) -> Option<Batch> {
        let is_idempotent = |batch: &Batch| batch.sequence.is_some() && batch.transaction.is_none();
        let mut idempotent = self.sent.iter_mut().rev().filter(|sent| is_idempotent(&sent.batch));
        let sent = idempotent.nth(back)?;
        sent.attempts += 1;
        Some(sent.batch)
    }

    /// Records the outcome of an attempt to produce batch `number`.
    pub(super) fn record_outcome(&mut self, number: u32, outcome: AppendOutcome) {
        let sent = &mut self.sent[number as usize];
        match outcome {
            AppendOutcome::Acknowledged(offset) => {
                assert!(
                    sent.offset.is_none_or(|known| known == offset),
                    "{sent:?} was also acknowledged at {offset}"
                );
                sent.offset = Some(offset);
                self.observed.end = self.observed.end.max(offset + sent.batch.count as i64);
            }
            AppendOutcome::Rejected => sent.rejections += 1,
            AppendOutcome::Unknown => {}
        }
    }

    /// Whether batch `number` was acknowledged.
    pub(super) fn is_acknowledged(&self, number: u32) -> bool {
        self.sent.get(number as usize).is_some_and(|sent| sent.offset.is_some())
    }

    /// Returns the number of acknowledged batches.
    pub(super) fn acknowledged_count(&self) -> usize {
        self.sent.iter().filter(|sent| sent.offset.is_some()).count()
    }

    /// Returns the lower bounds for a read that starts now.
    pub(super) fn observed_offsets(&self) -> ObservedOffsets {
        self.observed
    }

    /// Checks a read against all earlier observations, and records its result.
    pub(super) fn check_and_record_read(&mut self, read: &ReadResult) {
        assert!(read.end >= read.lower_bounds.end, "stale read: {read:?}");
        assert!(read.log_start >= read.lower_bounds.log_start, "the log start went back: {read:?}");
        assert!(read.stable >= read.lower_bounds.stable, "the last stable offset went back: {read:?}");
        self.observed.stable = self.observed.stable.max(read.stable);
        for (offset, number) in &read.committed {
            let is_allowed = self.transaction_decision(*number).is_none_or(|commit| commit == Some(true));
            assert!(
                is_allowed,
                "batch {number} at {offset} is visible, but its transaction is not committed"
            );
        }
        let offsets: Vec<i64> = read.content.iter().map(|(offset, _)| *offset).collect();
        assert_eq!(
            offsets,
            (read.log_start..read.end).collect::<Vec<_>>(),
            "the offsets have a gap or exceed the high watermark"
        );
        self.observed.end = self.observed.end.max(read.end);
        self.observed.log_start = self.observed.log_start.max(read.log_start);
        for (offset, number) in &read.content {
            let first = *self.seen.entry(*offset).or_insert(*number);
            assert_eq!(first, *number, "offset {offset} changed its value");
        }
    }

    /// Returns `None` if the batch is not transactional. Otherwise returns its transaction's decision:
    /// `Some(true)` for commit, `Some(false)` for abort, or `None` if undecided.
    fn transaction_decision(&self, number: u32) -> Option<Option<bool>> {
        let batch = self.sent.get(number as usize)?.batch;
        let (producer, _) = batch.sequence?;
        Some(self.transactions.decision(producer, batch.transaction?))
    }

    /// Checks that a `read_committed` consumer gets exactly the non-transactional and the committed records.
    pub(super) fn check_read_committed(&self, read: &ReadResult) {
        let is_visible = |number: u32| {
            number != MARKER && self.transaction_decision(number).is_none_or(|commit| commit == Some(true))
        };
        let expected: LogContent =
            read.content.iter().copied().filter(|(_, number)| is_visible(*number)).collect();
        assert_eq!(read.committed, expected, "the visible records differ from the committed ones");
    }

    /// Checks the final content of the log. Each batch must be complete, in sequence and at its acknowledged
    /// offset. No batch may be present if all its attempts were rejected, and no acknowledged batch above the
    /// log start offset may be missing.
    pub(super) fn check_final_content(&mut self, content: &LogContent) {
        let log_start = content.first().map_or(self.observed.end, |(offset, _)| *offset);
        let mut expected_sequences = BTreeMap::new();
        let mut at = 0;
        while let Some((offset, number)) = content.get(at) {
            if *number == MARKER {
                at += 1;
                continue;
            }
            let SentBatch { batch, attempts, rejections, offset: acknowledged_at } =
                &self.sent[*number as usize];
            let run = content[at..].iter().take_while(|(_, other)| other == number).count();
            if at == 0 && run < batch.count {
                // The log start offset is inside the first batch.
                at += run;
                continue;
            }
            assert_eq!(run, batch.count, "batch {number} at {offset} is incomplete or duplicated");
            assert!(rejections < attempts, "batch {number} was rejected but is at {offset}");
            assert!(
                acknowledged_at.is_none_or(|acknowledged_at| acknowledged_at == *offset),
                "batch {number} is at {offset}, not {acknowledged_at:?}"
            );
            if let Some((producer, sequence)) = batch.sequence {
                let next = sequence + batch.count as i32;
                let expected = expected_sequences.insert((producer, batch.transaction), next);
                assert!(
                    expected.is_none_or(|expected| expected == sequence),
                    "batch {number} is out of order"
                );
            }
            let seen = self.seen.get(offset);
            assert!(seen.is_none_or(|seen| seen == number), "offset {offset} changed its value");
            at += run;
        }
        for (number, sent) in self.sent.iter().enumerate() {
            if let Some(offset) = sent.offset.filter(|offset| *offset >= log_start) {
                let found = content.contains(&(offset, number as u32));
                assert!(found, "batch {number} was acknowledged at {offset} and is lost");
            }
        }
    }
}
