//! The active share coordinator. It validates the epochs of requests and writes state changes as update or
//! snapshot records.
//!
//! A new partition leader first reads the share state. That raises the stored leader epoch and so fences
//! earlier leaders. It then writes its changes under that epoch. Reinitializing the state with a higher state
//! epoch fences every leader that has not read it since.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{LeaderEpoch, NodeId, Offset};

use super::delivery::{self, StateBatch};
use super::limits;
use super::persisted::{ShareState, ShareUpdate};
use super::record::ShareRecord;
use super::request::{
    ShareCall, ShareKey, SharePartitionState, ShareReply, ShareRequest, ShareResponse, ShareSummary,
};
use super::state::{ShareStates, estimate_snapshot_bytes};
use crate::capacity::{Capacity, Growth, StateLimit};
use crate::coordinator::{
    Coordinator, CoordinatorBatch, CoordinatorState, Inputs, OpenTransaction, Output, RequestId,
};
use crate::deleted_topics::DeletedTopics;
use crate::limits::CLEANUP_STEP_ITEMS_MAX;

/// The sentinel for an epoch or count that is not given.
const UNSPECIFIED: i32 = -1;

/// The configuration of a share coordinator.
#[derive(Debug, Clone)]
pub struct ShareConfig {
    /// The cluster metadata, used to remove the state of deleted topics.
    pub topics: Arc<MetaImage>,
    /// The number of update records between two snapshot records of a share-partition:
    /// `share.coordinator.snapshot.update.records.per.snapshot`.
    pub updates_per_snapshot: u32,
    /// The state size above which new share-partitions are rejected, in bytes.
    pub state_bytes_max: usize,
}

impl ShareConfig {
    /// Resolves the configuration of `node` from the metadata image and the node's static configuration.
    pub fn from_image(
        image: &Arc<MetaImage>,
        node: NodeId,
        static_config: &BTreeMap<String, String>,
    ) -> ShareConfig {
        let name = "share.coordinator.snapshot.update.records.per.snapshot";
        let value =
            image.resolve_broker_config(name, node, static_config).and_then(|resolved| resolved.value);
        let updates_per_snapshot = value.and_then(|value| value.trim().parse().ok()).unwrap_or(0);
        ShareConfig {
            topics: image.clone(),
            updates_per_snapshot,
            state_bytes_max: crate::limits::STATE_BYTES_MAX,
        }
    }
}

/// The state machine on the leader of one partition of `__share_group_state`.
#[derive(Debug)]
pub struct ShareCoordinator {
    state: ShareStates,
    config: ShareConfig,
    /// The broker clock at the last input.
    now_ms: i64,
    deleted_topics: DeletedTopics,
    /// The topics whose state is being removed, and the last key that was checked.
    cleanup: Option<(DeletedTopics, Option<ShareKey>)>,
    capacity: Capacity,
}

type ShareOutput = Output<ShareReply>;

impl ShareCoordinator {
    /// Returns the hard state, including records that are appended but not yet committed.
    pub fn state(&self) -> &ShareStates {
        &self.state
    }

    /// Applies records to the state and returns them for appending. Each gets its own batch, because none of
    /// them need to be committed atomically.
    fn write_records(&mut self, records: Vec<ShareRecord>) -> ShareOutput {
        let mut output = Output::default();
        for record in records {
            let encoded = record.encode();
            self.state.apply_record(record).expect("updates are written only for existing state");
            output.batches.push(CoordinatorBatch { records: vec![encoded], transaction: None });
        }
        output
    }

    /// Checks that the size limit allows the state of `key` to have `batches` state batches.
    fn check_capacity(&mut self, key: &ShareKey, batches: usize) -> Result<(), ErrorCode> {
        let before = self.state.snapshot_bytes_of(key);
        let growth = if before == 0 { Growth::New } else { Growth::Existing };
        let added = estimate_snapshot_bytes(key, batches).saturating_sub(before);
        let new_entries = usize::from(growth == Growth::New);
        self.capacity
            .check_limit(StateLimit::Entries, self.state.len(), new_entries, limits::SHARE_PARTITIONS_MAX)
            .and_then(|()| {
                self.capacity.check(growth, self.state.snapshot_bytes(), added, self.config.state_bytes_max)
            })
            .map_err(|_| ErrorCode::INVALID_REQUEST)
    }

    fn handle_call(
        &mut self,
        key: ShareKey,
        call: ShareCall,
        inputs: Inputs,
    ) -> Result<(ShareOutput, ShareResponse), ErrorCode> {
        match call {
            ShareCall::Initialize { state_epoch, start } => {
                let output = self.initialize(key, state_epoch, start, inputs)?;
                Ok((output, ShareResponse::Done))
            }
            ShareCall::Read { leader_epoch } => {
                let state = self.state_for_leader(&key, leader_epoch)?;
                let persisted = SharePartitionState {
                    state_epoch: state.state_epoch,
                    start: state.start,
                    batches: state.batches.clone(),
                };
                let is_new_leader = leader_epoch.0 != UNSPECIFIED && leader_epoch != state.leader_epoch;
                let output = if is_new_leader {
                    self.write_update(key, &state, leader_epoch, state.start, Vec::new(), inputs)
                } else {
                    Output::default()
                };
                Ok((output, ShareResponse::State(persisted)))
            }
            ShareCall::Write { state_epoch, leader_epoch, start, batches } => {
                let state = self.state_for_leader(&key, leader_epoch)?;
                if state_epoch != UNSPECIFIED && state.state_epoch > state_epoch {
                    return Err(ErrorCode::FENCED_STATE_EPOCH);
                }
                if start.0 < -1 || !batches.iter().all(StateBatch::is_valid) {
                    return Err(ErrorCode::INVALID_REQUEST);
                }
                let merged = delivery::merge_batches(&state.batches, &batches, state.start.max(start));
                if merged.len() > limits::RUNS_MAX {
                    return Err(ErrorCode::INVALID_REQUEST);
                }
                self.check_capacity(&key, merged.len())?;
                let is_unchanged = start <= state.start && merged == state.batches;
                let output = if is_unchanged {
                    Output::default()
                } else {
                    self.write_update(key, &state, state.leader_epoch, start, batches, inputs)
                };
                Ok((output, ShareResponse::Done))
            }
            ShareCall::Summarize => Ok((Output::default(), ShareResponse::Summary(self.summarize(&key)))),
            ShareCall::Delete => {
                let records = if self.state.get(&key).is_some() { tombstones(&key) } else { Vec::new() };
                Ok((self.write_records(records), ShareResponse::Done))
            }
        }
    }

    /// Initializes the state of a share-partition. A start offset of -1 leaves an existing state unchanged,
    /// because the group coordinator and the partition leader may both request the initialization, and more
    /// than once.
    fn initialize(
        &mut self,
        key: ShareKey,
        state_epoch: i32,
        start: Offset,
        inputs: Inputs,
    ) -> Result<ShareOutput, ErrorCode> {
        let existing = self.state.get(&key).cloned();
        if start.0 == -1 && existing.is_some() {
            return Ok(Output::default());
        }
        if existing.is_none() && (key.group.is_empty() || key.group.len() > limits::GROUP_BYTES_MAX) {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        let current_epoch = existing.as_ref().map_or(0, |existing| existing.state_epoch);
        let state_epoch = if state_epoch == UNSPECIFIED { current_epoch } else { state_epoch };
        if start.0 < -1 || state_epoch < 0 {
            return Err(ErrorCode::INVALID_REQUEST);
        }
        if state_epoch < current_epoch {
            return Err(ErrorCode::FENCED_STATE_EPOCH);
        }
        let is_unchanged =
            |existing: &Arc<ShareState>| existing.state_epoch == state_epoch && start == existing.start;
        if existing.as_ref().is_some_and(is_unchanged) {
            return Ok(Output::default());
        }
        self.check_capacity(&key, 0)?;
        let initial = ShareState {
            snapshot_epoch: existing.as_ref().map_or(0, |existing| existing.snapshot_epoch.wrapping_add(1)),
            state_epoch,
            leader_epoch: existing.map_or(LeaderEpoch(0), |existing| existing.leader_epoch),
            start,
            created_ms: inputs.wall_ms,
            written_ms: inputs.wall_ms,
            updates: 0,
            batches: Vec::new(),
        };
        Ok(self.write_records(vec![ShareRecord::Snapshot(key, Some(initial))]))
    }

    /// Returns the state of `key`. Fails if it is not initialized or if `leader_epoch` is fenced.
    fn state_for_leader(
        &self,
        key: &ShareKey,
        leader_epoch: LeaderEpoch,
    ) -> Result<Arc<ShareState>, ErrorCode> {
        let state = self.state.get(key).ok_or(ErrorCode::INVALID_REQUEST)?;
        if leader_epoch.0 != UNSPECIFIED && state.leader_epoch > leader_epoch {
            return Err(ErrorCode::FENCED_LEADER_EPOCH);
        }
        Ok(state.clone())
    }

    /// Writes a change as an update record, or as a snapshot record after `updates_per_snapshot` updates.
    fn write_update(
        &mut self,
        key: ShareKey,
        state: &ShareState,
        leader_epoch: LeaderEpoch,
        start: Offset,
        batches: Vec<StateBatch>,
        inputs: Inputs,
    ) -> ShareOutput {
        let snapshot_epoch = state.snapshot_epoch;
        let mut update = ShareUpdate { snapshot_epoch, leader_epoch, start, complete_count: 0, batches };
        let mut next = state.with_update(&update);
        let record = if state.updates < self.config.updates_per_snapshot {
            update.complete_count = next.complete_record_count();
            ShareRecord::Update(key, Some(update))
        } else {
            next.snapshot_epoch = next.snapshot_epoch.wrapping_add(1);
            (next.updates, next.written_ms) = (0, inputs.wall_ms);
            ShareRecord::Snapshot(key, Some(next))
        };
        self.write_records(vec![record])
    }

    fn summarize(&self, key: &ShareKey) -> ShareSummary {
        match self.state.get(key) {
            Some(state) => ShareSummary {
                state_epoch: state.state_epoch,
                leader_epoch: state.leader_epoch,
                start: state.start,
                complete_count: state.complete_record_count(),
            },
            None => ShareSummary {
                state_epoch: 0,
                leader_epoch: LeaderEpoch(0),
                start: Offset::UNKNOWN,
                complete_count: UNSPECIFIED,
            },
        }
    }
}

/// Returns the tombstones that delete the state of a share-partition.
fn tombstones(key: &ShareKey) -> Vec<ShareRecord> {
    vec![ShareRecord::Update(key.clone(), None), ShareRecord::Snapshot(key.clone(), None)]
}

impl Coordinator for ShareCoordinator {
    type State = ShareStates;
    type Config = ShareConfig;
    type Request = ShareRequest;
    type Reply = ShareReply;

    fn activate(state: ShareStates, config: ShareConfig, inputs: Inputs) -> ShareCoordinator {
        ShareCoordinator {
            state,
            config,
            now_ms: inputs.now_ms,
            deleted_topics: DeletedTopics::default(),
            cleanup: None,
            capacity: Capacity::default(),
        }
    }

    fn handle(&mut self, request_id: RequestId, request: ShareRequest, inputs: Inputs) -> ShareOutput {
        self.now_ms = inputs.now_ms;
        match self.handle_call(request.key, request.call, inputs) {
            Ok((output, result)) => output.merge(Output::from_reply(request_id, Ok(result))),
            Err(error) => Output::from_reply(request_id, Err(error)),
        }
    }

    fn on_time(&mut self, inputs: Inputs) -> ShareOutput {
        self.now_ms = inputs.now_ms;
        if self.cleanup.is_none() {
            self.cleanup = self.deleted_topics.take_if_due(inputs.now_ms).map(|topics| (topics, None));
        }
        self.continue_cleanup(inputs)
    }

    fn has_unfinished_cleanup(&self) -> bool {
        self.cleanup.is_some()
    }

    fn continue_cleanup(&mut self, _: Inputs) -> ShareOutput {
        let Some((topics, after)) = self.cleanup.take() else { return Output::default() };
        let keys: Vec<_> = self.state.keys_after(after.as_ref()).take(CLEANUP_STEP_ITEMS_MAX).collect();
        let records =
            keys.iter().copied().filter(|key| topics.ids.contains(&key.topic)).flat_map(tombstones).collect();
        self.cleanup = keys.get(CLEANUP_STEP_ITEMS_MAX - 1).map(|last| (topics, Some(ShareKey::clone(last))));
        self.write_records(records)
    }

    fn next_deadline_ms(&self) -> Option<i64> {
        self.deleted_topics.due_ms.filter(|_| self.cleanup.is_none())
    }

    fn on_marker(&mut self, _: OpenTransaction, _: bool, _: Inputs) -> ShareOutput {
        Output::default()
    }

    fn capacity(&mut self) -> &mut Capacity {
        &mut self.capacity
    }

    fn memory_bytes(&self) -> usize {
        self.state.memory_bytes()
    }

    fn configure(&mut self, config: ShareConfig) {
        let before = std::mem::replace(&mut self.config, config).topics;
        self.deleted_topics.on_metadata(&before, &self.config.topics, self.now_ms);
    }
}
