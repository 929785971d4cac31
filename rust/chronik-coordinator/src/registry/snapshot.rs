//! Applies records to the registry's state, and serializes it: completely for a Raft snapshot, or as the changes since
//! an offset for a node that has no replica.
//!
//! Both have one layout: a kind byte, the end offset, and records until the end. A record is a key and a value, each
//! with a 32-bit length; the length of a tombstone's value is -1.

use std::collections::BTreeSet;

use bytes::{BufMut, Bytes};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::types::Offset;

use super::limits;
use super::record::{Key, Record, stored_bytes};
use super::state::{History, RegistryState};
use crate::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};

const KIND_COMPLETE: u8 = 0;
const KIND_CHANGES: u8 = 1;

impl CoordinatorState for RegistryState {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        offset: Offset,
        _timestamp_ms: i64,
        _transaction: Option<OpenTransaction>,
    ) -> Result<(), DecodeError> {
        let (record, bytes) = (Record::decode(record)?, stored_bytes(record));
        let history = &mut self.history;
        history.end = offset.0.saturating_add(1);
        history.recent.push_back((offset.0, record.key()));
        if history.recent.len() > limits::RECENT_CHANGES_MAX
            && let Some((forgotten, _)) = history.recent.pop_front()
        {
            history.start = forgotten.saturating_add(1);
        }
        self.put(record, bytes);
        Ok(())
    }

    /// Registry records are never transactional.
    fn apply_marker(&mut self, _transaction: OpenTransaction, _committed: bool) {}

    fn memory_bytes(&self) -> usize {
        self.usage.memory_bytes()
    }

    fn snapshot(&self) -> Bytes {
        self.encode(KIND_COMPLETE, self.keys())
    }

    fn restore(snapshot: &Bytes) -> Result<RegistryState, DecodeError> {
        if snapshot.first() == Some(&KIND_CHANGES) {
            return Err(DecodeError::unknown("registry snapshot", KIND_CHANGES));
        }
        let mut state = RegistryState::default();
        state.catch_up(snapshot)?;
        Ok(state)
    }
}

impl RegistryState {
    /// Returns what a copy of the state that ends at `from` must pass to [`RegistryState::catch_up`] to equal this one.
    pub fn changes_since(&self, from: Offset) -> Bytes {
        let History { start, end, recent } = &self.history;
        if !(*start..=*end).contains(&from.0) {
            return self.snapshot();
        }
        let changed = recent.iter().rev().take_while(|(offset, _)| *offset >= from.0);
        self.encode(KIND_CHANGES, changed.map(|(_, key)| key.clone()).collect::<BTreeSet<_>>().into_iter())
    }

    /// Applies the result of [`RegistryState::changes_since`].
    ///
    /// # Errors
    /// The bytes do not decode. The state is then unchanged.
    pub fn catch_up(&mut self, changes: &Bytes) -> Result<(), DecodeError> {
        let mut reader = Reader::new(changes.clone());
        reader.set_context("registry snapshot");
        let (kind, end) = (reader.read_u8()?, reader.read_i64()?);
        if kind != KIND_COMPLETE && kind != KIND_CHANGES {
            return Err(DecodeError::unknown("registry snapshot", kind));
        }
        let mut records = Vec::new();
        while reader.remaining() > 0 {
            let key = read_bytes(&mut reader)?.unwrap_or_default();
            let encoded = CoordinatorRecord { key, value: read_bytes(&mut reader)? };
            records.push((Record::decode(&encoded)?, stored_bytes(&encoded)));
        }
        if kind == KIND_COMPLETE {
            *self = RegistryState::default();
        }
        records.into_iter().for_each(|(record, bytes)| self.put(record, bytes));
        self.history = History { start: end, end, ..History::default() };
        Ok(())
    }

    fn encode(&self, kind: u8, keys: impl Iterator<Item = Key>) -> Bytes {
        let mut out = vec![kind];
        out.put_i64(self.history.end);
        for key in keys {
            let CoordinatorRecord { key, value } = self.record(&key).encode();
            for bytes in [Some(key), value] {
                out.put_i32(bytes.as_ref().map_or(-1, |bytes| bytes.len() as i32));
                out.put_slice(&bytes.unwrap_or_default());
            }
        }
        out.into()
    }
}

fn read_bytes(reader: &mut Reader) -> Result<Option<Bytes>, DecodeError> {
    usize::try_from(reader.read_i32()?).ok().map(|length| reader.take(length)).transpose()
}
