//! The hard state of the share coordinator: the share-partition states in one partition of
//! `__share_group_state`.
//!
//! Every replica builds it from the log. This module also encodes its snapshot, and must not depend on
//! requests or clocks.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use chronik_wire::codec::DecodeError;
use chronik_wire::coded::{self, Coded, coded_by_number, coded_struct};
use chronik_wire::types::{LeaderEpoch, Offset, PartitionIndex, TopicId};

use super::delivery::{self, DeliveryState, StateBatch};
use super::limits;
use super::persisted::ShareState;
use super::record::ShareRecord;
use super::request::ShareKey;
use crate::coordinator::{CoordinatorRecord, CoordinatorState, OpenTransaction};

/// The first byte of every snapshot.
const SNAPSHOT_VERSION: u8 = 1;

/// The states of all share-partitions that one partition of `__share_group_state` stores.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareStates {
    states: BTreeMap<ShareKey, Arc<ShareState>>,
    /// The sum of [`estimate_snapshot_bytes`] over all states.
    bytes: usize,
}

/// Estimates the size in a snapshot of a state with `batches` state batches.
pub(crate) fn estimate_snapshot_bytes(key: &ShareKey, batches: usize) -> usize {
    ShareKey::BYTES_MIN + key.group.len() + ShareState::BYTES_MIN + batches * StateBatch::BYTES_MIN
}

impl ShareStates {
    /// Returns the number of share-partitions.
    pub fn len(&self) -> usize {
        self.states.len()
    }

    pub fn is_empty(&self) -> bool {
        self.states.is_empty()
    }

    pub(crate) fn get(&self, key: &ShareKey) -> Option<&Arc<ShareState>> {
        self.states.get(key)
    }

    pub(crate) fn keys_after(&self, after: Option<&ShareKey>) -> impl Iterator<Item = &ShareKey> {
        self.states
            .range((after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded))
            .map(|(key, _)| key)
    }

    /// Returns the estimated size of a snapshot.
    pub(crate) fn snapshot_bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the estimated size of one state, or 0 if it does not exist.
    pub(crate) fn snapshot_bytes_of(&self, key: &ShareKey) -> usize {
        self.get(key).map_or(0, |state| estimate_snapshot_bytes(key, state.batches.len()))
    }

    /// Returns the records that remove the delivery state beyond the end of each partition, each with the id of its
    /// group.
    pub fn rewind_to_log_ends(
        &self,
        log_end: impl Fn(TopicId, PartitionIndex) -> Option<Offset>,
    ) -> Vec<(Arc<str>, CoordinatorRecord)> {
        let rewind = |(key, state): (&ShareKey, &Arc<ShareState>)| {
            let is_exceeded =
                |end: &Offset| state.start > *end || state.batches.iter().any(|batch| batch.last >= *end);
            let end = log_end(key.topic, key.partition).filter(is_exceeded)?;
            let kept = state.batches.iter().filter(|batch| batch.first < end);
            let rewound = ShareState {
                snapshot_epoch: state.snapshot_epoch.saturating_add(1),
                start: state.start.min(end),
                batches: kept
                    .map(|batch| StateBatch { last: batch.last.min(Offset(end.0 - 1)), ..*batch })
                    .collect(),
                ..**state
            };
            Some((key.group.clone(), ShareRecord::Snapshot(key.clone(), Some(rewound)).encode()))
        };
        self.states.iter().filter_map(rewind).collect()
    }

    fn put(&mut self, key: ShareKey, state: ShareState) {
        self.bytes += estimate_snapshot_bytes(&key, state.batches.len());
        self.bytes -= self.snapshot_bytes_of(&key);
        self.states.insert(key, Arc::new(state));
    }

    /// Applies a decoded record.
    ///
    /// # Errors
    /// The record updates a state that does not exist. Nothing has changed.
    pub(crate) fn apply_record(&mut self, record: ShareRecord) -> Result<(), DecodeError> {
        match record {
            ShareRecord::Snapshot(key, Some(mut state)) => {
                state.batches = delivery::merge_batches(&[], &state.batches, state.start);
                self.put(key, state);
            }
            ShareRecord::Snapshot(key, None) => {
                self.bytes -= self.snapshot_bytes_of(&key);
                self.states.remove(&key);
            }
            ShareRecord::Update(key, Some(update)) => {
                match self.get(&key).map(|state| state.with_update(&update)) {
                    Some(updated) => self.put(key, updated),
                    None => {
                        return Err(DecodeError::inconsistent("an update of an uninitialized share state"));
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
            return Err(DecodeError::inconsistent("a share state record is part of a transaction"));
        }
        self.apply_record(ShareRecord::decode(record)?)
    }

    /// Does nothing: this log contains no transactional records.
    fn apply_marker(&mut self, _transaction: OpenTransaction, _committed: bool) {}

    fn memory_bytes(&self) -> usize {
        const ENTRY_BYTES: usize = 140;
        // State batches are padded, and their vectors have spare capacity.
        2 * self.bytes + self.len() * ENTRY_BYTES
    }

    fn snapshot(&self) -> Bytes {
        let mut out = vec![SNAPSHOT_VERSION];
        self.states.put(&mut out);
        out.into()
    }

    fn restore(snapshot: &Bytes) -> Result<Self, DecodeError> {
        let states: BTreeMap<ShareKey, Arc<ShareState>> =
            coded::decode_versioned(snapshot, SNAPSHOT_VERSION, "snapshot", limits::SNAPSHOT_BYTES_MAX)?;
        if !states.values().all(|state| state.has_normalized_batches()) {
            return Err(DecodeError::inconsistent("batches are not in ascending order"));
        }
        let bytes = states.iter().map(|(key, state)| estimate_snapshot_bytes(key, state.batches.len())).sum();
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
