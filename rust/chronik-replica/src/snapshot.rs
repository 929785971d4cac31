//! The replicated state that is derived from the log, and its snapshot format: producers, aborted
//! transactions, the compaction plan and the optional state machine.
//!
//! Snapshots are taken at segment boundaries and contain no records, which stay in the log. A follower that
//! needs entries that the leader has deleted installs the snapshot at the start of the leader's log, and
//! receives the rest as ordinary appends. If the log begins with a compacted prefix, the follower fetches
//! those files first (see `replica/prefix_transfer`).

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use chronik_log::{Snapshot, StateEncoder, WriteTimes};
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::{DecodeError, Reader, put_unsigned_varlong};
use chronik_wire::types::Offset;

use crate::compaction::{CompactionState, TombstoneMark};
use crate::config::{StateMachine, StateMachineError};
use crate::limits;
use crate::producers::{AbortedTransactions, AppliedProducers, capacity};

const VERSION: u8 = 3;
/// The format of [`VERSION`], preceded by the log checksum.
const VERSION_WITH_CHECKSUM: u8 = 4;
/// The write times, followed by a snapshot of one of the other versions.
const VERSION_WITH_WRITE_TIMES: u8 = 5;
/// A confirmed tombstone mark, followed by a snapshot of an earlier version.
const VERSION_WITH_TOMBSTONE_MARK: u8 = 6;

/// The state that depends only on the applied entries, and is therefore the same at every replica.
#[derive(Default)]
pub(crate) struct ReplicatedState {
    pub(crate) producers: AppliedProducers,
    pub(crate) aborted: AbortedTransactions,
    pub(crate) compaction: CompactionState,
    pub(crate) write_times: WriteTimes,
    pub(crate) state_machine: Option<Box<dyn StateMachine>>,
}

/// Why a snapshot could not be restored.
#[derive(Debug)]
pub(crate) enum RestoreError {
    Decode(DecodeError),
    StateMachine(StateMachineError),
}

impl ReplicatedState {
    /// Returns the memory of the producers and aborted transactions.
    pub(crate) fn producer_bytes(&self) -> usize {
        capacity::memory_bytes(self.producers.len(), self.aborted.len())
    }

    /// Encodes the state, including the log checksum if one is given.
    pub(crate) fn encode(&self, checksum: Option<u64>) -> Bytes {
        append_state_machine(
            self.encode_own_part(checksum),
            self.state_machine.as_ref().map(|machine| machine.snapshot()),
        )
    }

    /// Returns a function with the current result of [`encode`](Self::encode), if the state machine can defer its part.
    pub(crate) fn defer_encoding(&self, checksum: Option<u64>) -> Option<StateEncoder> {
        let (encode_machine, own_part) =
            (self.state_machine.as_ref()?.defer_snapshot()?, self.encode_own_part(checksum));
        Some(Arc::new(move || append_state_machine(own_part.clone(), Some(encode_machine()))))
    }

    fn encode_own_part(&self, checksum: Option<u64>) -> BytesMut {
        let mut out = BytesMut::new();
        if let Some(mark) = self.compaction.confirmed() {
            out.put_u8(VERSION_WITH_TOMBSTONE_MARK);
            mark.encode(&mut out);
        }
        if let marks @ [_, ..] = self.write_times.marks() {
            out.put_u8(VERSION_WITH_WRITE_TIMES);
            put_unsigned_varlong(&mut out, marks.len() as u64);
            for (below, by_ms) in marks {
                out.put_i64(below.0);
                out.put_i64(*by_ms);
            }
        }
        match checksum {
            Some(checksum) => {
                out.put_u8(VERSION_WITH_CHECKSUM);
                out.put_u64(checksum);
            }
            None => out.put_u8(VERSION),
        }
        if is_injected(Mutant::ProducersNotSaved) {
            AppliedProducers::all_expired().encode(&mut out);
        } else {
            self.producers.encode(&mut out);
        }
        self.aborted.encode(&mut out);
        self.compaction.encode(&mut out);
        out
    }

    /// Replaces the state with a snapshot, and returns the log checksum if the snapshot has one. If the bytes
    /// cannot be decoded, the state is unchanged.
    pub(crate) fn restore(&mut self, bytes: Bytes) -> Result<Option<u64>, RestoreError> {
        let DecodedSnapshot { checksum, producers, aborted, compaction, write_times, state_machine } =
            decode(bytes).map_err(RestoreError::Decode)?;
        if let (Some(own), Some(state)) = (&mut self.state_machine, state_machine) {
            own.restore(&state).map_err(RestoreError::StateMachine)?;
        }
        self.producers = producers;
        self.aborted = aborted;
        self.compaction = compaction;
        self.write_times = write_times;
        Ok(checksum)
    }
}

fn append_state_machine(mut out: BytesMut, state: Option<Bytes>) -> Bytes {
    out.put_u8(u8::from(state.is_some()));
    if let Some(state) = state {
        put_unsigned_varlong(&mut out, state.len() as u64);
        out.put_slice(&state);
    }
    out.freeze()
}

/// Whether a snapshot from another node can be decoded. This must be checked first, because Raft cannot
/// reject a snapshot after it has stepped the message.
pub(crate) fn is_valid_snapshot(bytes: Bytes) -> bool {
    decode(bytes).is_ok()
}

/// Extracts the state machine's part of a snapshot, for tools that inspect a data directory. Returns `None`
/// if the partition has no state machine.
///
/// # Errors
/// The snapshot cannot be decoded.
pub fn state_machine_snapshot(snapshot: &Snapshot) -> Result<Option<Bytes>, DecodeError> {
    decode(snapshot.state_machine.clone()).map(|decoded| decoded.state_machine)
}

struct DecodedSnapshot {
    checksum: Option<u64>,
    producers: AppliedProducers,
    aborted: AbortedTransactions,
    compaction: CompactionState,
    write_times: WriteTimes,
    state_machine: Option<Bytes>,
}

fn decode(bytes: Bytes) -> Result<DecodedSnapshot, DecodeError> {
    let mut reader = Reader::new(bytes);
    reader.set_context("snapshot");
    let (mut version, mut write_times) = (reader.read_u8()?, WriteTimes::default());
    let mut confirmed = None;
    if version == VERSION_WITH_TOMBSTONE_MARK {
        confirmed = Some(TombstoneMark::decode(&mut reader)?);
        version = reader.read_u8()?;
    }
    if version == VERSION_WITH_WRITE_TIMES {
        for _ in 0..reader.read_bounded_varint(chronik_log::limits::WRITE_TIMES_MAX)? {
            write_times.record(Offset(reader.read_i64()?), reader.read_i64()?);
        }
        version = reader.read_u8()?;
    }
    let checksum = match version {
        VERSION => None,
        VERSION_WITH_CHECKSUM => Some(reader.read_u64()?),
        other => return Err(DecodeError::unknown("snapshot version", other)),
    };
    let producers = AppliedProducers::decode(&mut reader)?;
    let aborted = AbortedTransactions::decode(&mut reader)?;
    let mut compaction = CompactionState::decode(&mut reader)?;
    confirmed.into_iter().for_each(|mark| compaction.confirm(mark));
    reader.set_context("state machine snapshot");
    let state_machine = match reader.read_u8()? {
        0 => None,
        1 => {
            let length = reader.read_bounded_varint(limits::SNAPSHOT_BYTES_MAX)?;
            Some(reader.take(length)?)
        }
        other => return Err(DecodeError::unknown("state machine flag", other)),
    };
    reader.finish()?;
    Ok(DecodedSnapshot { checksum, producers, aborted, compaction, write_times, state_machine })
}

#[cfg(test)]
mod tests {
    use chronik_log::Index;
    use chronik_log::compaction::CompactionPlan;
    use chronik_wire::types::Offset;

    use super::*;
    use crate::producers::{AbortedRange, ProducerBatch, SequenceRange};

    #[test]
    fn a_state_above_256_mib_is_decoded() {
        const STATE_BYTES: usize = 300 << 20;
        let empty = ReplicatedState::default().encode(Some(0));
        let mut head = BytesMut::from(&empty[..empty.len() - 1]);
        head.put_u8(1);
        put_unsigned_varlong(&mut head, STATE_BYTES as u64);
        // Zeroed pages that are never touched take no memory.
        let mut bytes = vec![0; head.len() + STATE_BYTES];
        bytes[..head.len()].copy_from_slice(&head);
        assert_eq!(decode(bytes.into()).unwrap().state_machine.unwrap().len(), STATE_BYTES);
    }

    #[test]
    fn snapshot_format_is_stable() {
        let mut state = ReplicatedState::default();
        state.producers.advance_clock_and_expire(1_000, 0);
        let sequences = Some(SequenceRange { first: 5, last: 300 });
        for (producer, transactional) in [(7, false), (9_000, true)] {
            let batch = ProducerBatch { producer, epoch: 2, sequences, transactional };
            state.producers.apply_batch(&batch, Offset(40), -1, Index(producer as u64));
        }
        let [first, last, last_stable] = [30, 33, 31].map(Offset);
        state.aborted.push(AbortedRange { producer: 7, first, last, last_stable });
        let plan = CompactionPlan { up_to: Offset(90), tombstones_below: Offset(7), file_bytes: 1 << 20 };
        state.compaction.apply_plan(plan, 1_000);
        let bytes = state.encode(None);
        assert_eq!(
            bytes,
            b"\x03\xd0\x0f\x00\x02\x0e\x04\x01\x00\x01\x07\x00\x01\n\xd8\x04P\xd0\x8c\x01\x04\x01\x01P\
              \x01\xa8F\x00\x01\n\xd8\x04P\x01\x0e!\x06\x04\xb4\x01\x0e\x80\x80@\xb4\x01\xd0\x0f\x00"[..]
        );
        let mut copy = ReplicatedState::default();
        copy.restore(bytes.clone()).unwrap();
        assert_eq!(copy.restore(state.encode(Some(7))).unwrap(), Some(7));
        assert_eq!(copy.encode(None), bytes);

        state.compaction.confirm(TombstoneMark { below: Offset(3), since_ms: 2_000 });
        copy.restore(state.encode(None)).unwrap();
        assert_eq!(copy.compaction, state.compaction);
    }
}
