//! Encodes and decodes the producer state for snapshots, so that every replica recognizes retries and knows
//! the open and aborted transactions, also after it has restored a snapshot.

use std::collections::VecDeque;

use bytes::{BufMut, BytesMut};
use chronik_log::Index;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::{DecodeError, Reader, put_unsigned_varlong, put_varlong};
use chronik_wire::types::Offset;
use smallvec::SmallVec;

use super::table::{AppliedProducers, ProducerEntry};
use super::{AbortedRange, AbortedTransactions, AcceptedBatch, ProducerStatus, SequenceRange};
use crate::limits;

impl AppliedProducers {
    /// Appends the encoded table to `out`.
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        put_varlong(out, self.clock_ms);
        out.put_u8(u8::from(self.has_removed_producers));
        put_unsigned_varlong(out, self.by_id.len() as u64);
        for (id, producer) in &self.by_id {
            put_varlong(out, *id);
            encode_status(out, producer.status);
            put_varlong(out, producer.timestamp_ms);
            put_unsigned_varlong(out, producer.last_used_index.0);
            put_optional(out, producer.last_used_ms);
            put_unsigned_varlong(out, producer.batches.len() as u64);
            for batch in &producer.batches {
                put_varlong(out, i64::from(batch.sequences.first));
                put_varlong(out, i64::from(batch.sequences.last));
                put_varlong(out, batch.base_offset.0);
            }
        }
    }

    /// Decodes what [`AppliedProducers::encode`] wrote.
    pub(crate) fn decode(reader: &mut Reader) -> Result<AppliedProducers, DecodeError> {
        const PRODUCER_BYTES_MIN: usize = 8;
        reader.set_context("producers");
        let (clock_ms, has_removed_producers) = (reader.read_varlong()?, reader.read_u8()? != 0);
        let count = reader.read_count(limits::PRODUCERS_MAX, PRODUCER_BYTES_MIN)?;
        let mut producers =
            AppliedProducers { clock_ms, has_removed_producers, ..AppliedProducers::default() };
        for _ in 0..count {
            let id = reader.read_varlong()?;
            let producer = decode_producer(reader)?;
            match producer.status.transaction_start {
                Some(start) => drop(producers.open.insert(start, id)),
                None => drop(producers.by_last_use.insert(producer.last_used_index, id)),
            }
            producers.by_id.insert(id, producer);
        }
        Ok(producers)
    }
}

impl AbortedTransactions {
    /// Appends the encoded list to `out`. Marker offsets ascend, so each is stored as the difference from the
    /// previous one.
    pub(crate) fn encode(&self, out: &mut BytesMut) {
        put_unsigned_varlong(out, self.0.len() as u64);
        let mut previous = Offset::ZERO;
        for aborted in &self.0 {
            put_varlong(out, aborted.producer);
            put_unsigned_varlong(out, (aborted.last.0 - previous.0) as u64);
            put_varlong(out, aborted.last.0 - aborted.first.0);
            put_varlong(out, aborted.last.0 - aborted.last_stable.0);
            previous = aborted.last;
        }
    }

    /// Decodes what [`AbortedTransactions::encode`] wrote.
    pub(crate) fn decode(reader: &mut Reader) -> Result<AbortedTransactions, DecodeError> {
        const ABORTED_BYTES_MIN: usize = 4;
        reader.set_context("aborted transactions");
        // The leader enforces the limit on its own list. A replica that compacts later than the leader has a
        // longer list, so only the length of the input bounds the count.
        let count = reader.read_count(usize::MAX, ABORTED_BYTES_MIN)?;
        let mut list = VecDeque::with_capacity(count);
        let mut last = 0i64;
        for _ in 0..count {
            let producer = reader.read_varlong()?;
            let distance = reader.read_unsigned_varlong()?;
            let overflow = DecodeError::unknown("offset delta of an abort marker", distance);
            let next = last.checked_add_unsigned(distance).filter(|next| *next > last || list.is_empty());
            last = next.ok_or(overflow)?;
            let first = Offset(last.saturating_sub(reader.read_varlong()?));
            let last_stable = Offset(last.saturating_sub(reader.read_varlong()?));
            list.push_back(AbortedRange { producer, first, last: Offset(last), last_stable });
        }
        Ok(AbortedTransactions(list))
    }
}

fn encode_status(out: &mut BytesMut, status: ProducerStatus) {
    put_varlong(out, i64::from(status.epoch));
    put_varlong(out, i64::from(status.coordinator_epoch));
    let transaction_start =
        status.transaction_start.filter(|_| !is_injected(Mutant::OpenTransactionsNotSaved));
    put_optional(out, transaction_start.map(|offset| offset.0));
}

fn decode_status(reader: &mut Reader) -> Result<ProducerStatus, DecodeError> {
    Ok(ProducerStatus {
        epoch: read_varlong_as(reader)?,
        coordinator_epoch: read_varlong_as(reader)?,
        transaction_start: read_optional(reader)?.map(Offset),
    })
}

fn decode_producer(reader: &mut Reader) -> Result<ProducerEntry, DecodeError> {
    let status = decode_status(reader)?;
    let timestamp_ms = reader.read_varlong()?;
    let last_used_index = Index(reader.read_unsigned_varlong()?);
    let last_used_ms = read_optional(reader)?;
    let count = reader.read_count(limits::PRODUCER_BATCHES_MAX, 3)?;
    let mut batches = SmallVec::new();
    for _ in 0..count {
        let sequences = SequenceRange { first: read_varlong_as(reader)?, last: read_varlong_as(reader)? };
        batches.push(AcceptedBatch { sequences, base_offset: Offset(reader.read_varlong()?) });
    }
    Ok(ProducerEntry { status, batches, timestamp_ms, last_used_index, last_used_ms })
}

fn put_optional(out: &mut BytesMut, value: Option<i64>) {
    out.put_u8(u8::from(value.is_some()));
    if let Some(value) = value {
        put_varlong(out, value);
    }
}

fn read_optional(reader: &mut Reader) -> Result<Option<i64>, DecodeError> {
    match reader.read_u8()? {
        0 => Ok(None),
        1 => reader.read_varlong().map(Some),
        other => Err(DecodeError::unknown("presence flag of an optional producer field", other)),
    }
}

/// Reads a varlong that must fit into a narrower type, such as an epoch or a sequence number.
fn read_varlong_as<T: TryFrom<i64>>(reader: &mut Reader) -> Result<T, DecodeError> {
    let value = reader.read_varlong()?;
    T::try_from(value).map_err(|_| DecodeError::unknown("epoch or sequence of a producer", value as u64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::producers::{ProducerBatch, TransactionMarker};

    fn batch(producer: i64, epoch: i16, first: i32) -> ProducerBatch {
        let sequences = Some(SequenceRange { first, last: first });
        ProducerBatch { producer, epoch, sequences, transactional: producer % 3 == 0 }
    }

    #[test]
    fn producer_table_round_trips() {
        let mut producers = AppliedProducers::default();
        for id in 0..20 {
            for first in 0..(id % 7) {
                let offset = i64::from(id * 10 + first + 1);
                let batch = batch(i64::from(id), 1, first);
                producers.apply_batch(&batch, Offset(offset), 5, Index(offset as u64));
            }
        }
        producers.advance_clock_and_expire(100, 0);
        let marker = TransactionMarker { producer: 6, epoch: 2, commit: false, coordinator_epoch: 9 };
        producers.apply_marker(&marker, 7, Index(998));
        producers.apply_batch(&batch(3, 1, 3), Offset(99), 8, Index(999));
        assert!(producers.open_transaction_count() > 0);
        let mut out = BytesMut::new();
        producers.encode(&mut out);
        let mut reader = Reader::new(out.freeze());
        let copy = AppliedProducers::decode(&mut reader).unwrap();
        reader.finish().unwrap();
        assert_eq!(copy, producers);
    }

    #[test]
    fn aborted_transactions_round_trip_and_must_be_in_ascending_order() {
        let aborted = |first, last| AbortedRange {
            producer: first,
            first: Offset(first),
            last: Offset(last),
            last_stable: Offset(last + 1 - first % 2),
        };
        let list = AbortedTransactions(VecDeque::from([aborted(0, 0), aborted(3, 90), aborted(2, 91)]));
        let mut out = BytesMut::new();
        list.encode(&mut out);
        let encoded = out.freeze();
        let mut reader = Reader::new(encoded.clone());
        assert_eq!(AbortedTransactions::decode(&mut reader), Ok(list));
        reader.finish().unwrap();
        for cut in 0..encoded.len() {
            assert!(AbortedTransactions::decode(&mut Reader::new(encoded.slice(..cut))).is_err(), "{cut}");
        }
        let mut out = BytesMut::new();
        AbortedTransactions(VecDeque::from([aborted(0, 5), aborted(1, 5)])).encode(&mut out);
        assert!(AbortedTransactions::decode(&mut Reader::new(out.freeze())).is_err());
    }
}
