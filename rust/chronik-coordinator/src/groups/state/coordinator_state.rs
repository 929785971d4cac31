//! Connects the hard state to its log: the records and markers that a replica applies, and its snapshots.

use std::collections::BTreeSet;

use bytes::Bytes;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::types::Offset;

use super::{GroupsState, snapshot};
use crate::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};
use crate::groups::record::GroupRecord;

impl CoordinatorState for GroupsState {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        _offset: Offset,
        _timestamp_ms: i64,
        transaction: Option<OpenTransaction>,
    ) -> Result<(), DecodeError> {
        match GroupRecord::decode(record)? {
            Some(record) => self.apply_record(record, transaction),
            None => Err(DecodeError::unknown("group record", Reader::new(record.key.clone()).read_u16()?)),
        }
    }

    fn apply_marker(&mut self, transaction: OpenTransaction, committed: bool) {
        let committed = committed || is_injected(Mutant::AbortedOffsetsKept);
        let Some(names) = self.producers.remove(&transaction.producer) else { return };
        let mut still_open = BTreeSet::new();
        for name in names {
            if self.update_group(&name, |group| group.offsets.end_transaction(transaction, committed)) {
                still_open.insert(name);
            }
        }
        if !still_open.is_empty() {
            self.producers.insert(transaction.producer, still_open);
        }
    }

    fn memory_bytes(&self) -> usize {
        self.footprint.memory
    }

    fn snapshot(&self) -> Bytes {
        snapshot::write(self)
    }

    fn stored_bytes(&self) -> usize {
        self.snapshot_bytes()
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        snapshot::read(snapshot)
    }
}
