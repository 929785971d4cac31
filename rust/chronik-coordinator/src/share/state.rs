//! What the log of one partition of `__share_group_state` says: the states of share-partitions.
//!
//! Every replica has one. Owns the snapshot of it. Must not know a request or a clock.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::codec::{self, Coded, coded_by_number, coded_struct};
use chronik_wire::codec::DecodeError;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::delivery::{self, DeliveryState, StateBatch};
use super::limits;
use super::record::{ShareRecord, ShareUpdate};
use super::request::ShareKey;
use crate::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};

/// The version byte in front of every snapshot.
const SNAPSHOT_VERSION: u8 = 1;

/// The state of one share-partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ShareState {
    /// How many times it has been written whole.
    pub(crate) snapshot_epoch: i32,
    /// Grows when it is begun anew.
    pub(crate) state_epoch: i32,
    /// The highest epoch of a leader that has read it.
    pub(crate) leader_epoch: LeaderEpoch,
    /// The first record that is not done, or -1.
    pub(crate) start: Offset,
    /// When it was begun, by the wall clock.
    pub(crate) created_ms: i64,
    /// When it was last written whole, by the wall clock.
    pub(crate) written_ms: i64,
    /// How many updates came since.
    pub(crate) updates: u32,
    /// What has become of records from the start on: in order, disjoint.
    pub(crate) batches: Vec<StateBatch>,
}

impl ShareState {
    /// How many records from the start on are done; -1 without a start.
    pub(crate) fn complete_count(&self) -> i32 {
        if self.start.0 < 0 {
            return -1;
        }
        let done = delivery::complete_count(&self.batches, self.start);
        i32::try_from(done).unwrap_or(i32::MAX)
    }

    /// Whether the batches are as joining leaves them.
    fn has_normalized_batches(&self) -> bool {
        self.batches.iter().all(StateBatch::is_valid)
            && delivery::merge_batches(&[], &self.batches, self.start) == self.batches
    }

    /// The state with what is new.
    pub(crate) fn updated(&self, update: &ShareUpdate) -> ShareState {
        let start = self.start.max(update.start);
        ShareState {
            leader_epoch: self.leader_epoch.max(update.leader_epoch),
            start,
            updates: self.updates.saturating_add(1),
            batches: delivery::merge_batches(&self.batches, &update.batches, start),
            ..*self
        }
    }
}

/// The states of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareStates {
    states: BTreeMap<ShareKey, Arc<ShareState>>,
    /// The sum of [`stored_bytes`] over them.
    bytes: usize,
}

/// About how many bytes a state with so many batches takes in a snapshot.
pub(crate) fn stored_bytes(key: &ShareKey, batches: usize) -> usize {
    ShareKey::BYTES_MIN + key.group.len() + ShareState::BYTES_MIN + batches * StateBatch::BYTES_MIN
}

impl ShareStates {
    /// How many states there are.
    pub fn len(&self) -> usize {
        self.states.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    pub(crate) fn get(&self, key: &ShareKey) -> Option<&Arc<ShareState>> {
        self.states.get(key)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &ShareKey> {
        self.states.keys()
    }

    /// About how many bytes a snapshot takes.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The share of one state in that.
    pub(crate) fn bytes_of(&self, key: &ShareKey) -> usize {
        self.get(key).map_or(0, |state| stored_bytes(key, state.batches.len()))
    }

    fn put(&mut self, key: ShareKey, state: ShareState) {
        self.bytes += stored_bytes(&key, state.batches.len());
        self.bytes -= self.bytes_of(&key);
        self.states.insert(key, Arc::new(state));
    }

    /// Applies what a record says.
    ///
    /// # Errors
    /// An update of a state that there is not. Nothing has changed.
    pub(crate) fn apply_record(&mut self, record: ShareRecord) -> Result<(), DecodeError> {
        match record {
            ShareRecord::Snapshot(key, Some(mut state)) => {
                state.batches = delivery::merge_batches(&[], &state.batches, state.start);
                self.put(key, state);
            }
            ShareRecord::Snapshot(key, None) => {
                self.bytes -= self.bytes_of(&key);
                self.states.remove(&key);
            }
            ShareRecord::Update(key, Some(update)) => {
                match self.get(&key).map(|state| state.updated(&update)) {
                    Some(updated) => self.put(key, updated),
                    None => {
                        return Err(DecodeError::inconsistent(
                            "an update of a share state that was never begun",
                        ));
                    }
                }
            }
            ShareRecord::Update(_, None) => {}
        }
        Ok(())
    }
}

impl CoordinatorState for ShareStates {
    fn apply(
        &mut self,
        record: &CoordinatorRecord,
        _at: Offset,
        _timestamp_ms: i64,
        transaction: Option<OpenTransaction>,
    ) -> Result<(), DecodeError> {
        if transaction.is_some() {
            return Err(DecodeError::inconsistent("a record about share groups is part of a transaction"));
        }
        self.apply_record(ShareRecord::decode(record)?)
    }

    /// Nothing: no record of this log waits for a marker.
    fn apply_marker(&mut self, _transaction: OpenTransaction, _committed: bool) {}

    fn snapshot(&self) -> Bytes {
        let mut out = vec![SNAPSHOT_VERSION];
        self.states.put(&mut out);
        out.into()
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        let states: BTreeMap<ShareKey, Arc<ShareState>> =
            codec::decode_versioned(snapshot, SNAPSHOT_VERSION, "snapshot", limits::SNAPSHOT_BYTES_MAX)?;
        if !states.values().all(|state| state.has_normalized_batches()) {
            return Err(DecodeError::inconsistent("batches are not in ascending order"));
        }
        let bytes = states.iter().map(|(key, state)| stored_bytes(key, state.batches.len())).sum();
        Ok(ShareStates { states, bytes })
    }
}

coded_struct!(ShareKey { group: Arc<str>, topic: TopicId, partition: PartitionIndex });
coded_struct!(StateBatch { first: Offset, last: Offset, state: DeliveryState, delivery_count: i16 });
coded_struct!(ShareState {
    snapshot_epoch: i32,
    state_epoch: i32,
    leader_epoch: LeaderEpoch,
    start: Offset,
    created_ms: i64,
    written_ms: i64,
    updates: u32,
    batches: Vec<StateBatch>,
});

coded_by_number!(DeliveryState, "delivery state");
