//! The context in which the group coordinator handles one request or timer: the configuration, the hard
//! state, the timers, and the output that collects records and replies.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::config::GroupsConfig;
use super::expired::ExpiredGroups;
use super::limits;
use super::record::GroupRecord;
use super::request::GroupReply;
use super::state::GroupsState;
use super::streams_soft_state::StreamsSoftState;
use super::timers::{Timer, Timers};
use super::topic_filter::PatternFilters;
use crate::coordinator::{CoordinatorBatch, CoordinatorRecord, Inputs, OpenTransaction, Output, RequestId};

/// The parts of the coordinator that are borrowed while one request or timer is handled.
pub(crate) struct Context<'a> {
    pub(crate) config: &'a GroupsConfig,
    pub(crate) state: &'a mut GroupsState,
    pub(crate) timers: &'a mut Timers,
    /// For each consumer or share group, the offset of the metadata image against which its subscribed topics
    /// were last checked.
    pub(crate) checked_image_offsets: &'a mut BTreeMap<Arc<str>, Offset>,
    pub(crate) pattern_filters: &'a mut PatternFilters,
    /// For each share group that is waiting for share-partition state to be initialized, when that was last
    /// requested, on the broker clock.
    pub(crate) initializing_since_ms: &'a mut BTreeMap<Arc<str>, i64>,
    /// The soft state of streams groups that have members.
    pub(crate) streams: &'a mut BTreeMap<Arc<str>, StreamsSoftState>,
    /// The KIP-848 members, as group and member id, that must revoke all partitions at their next heartbeat.
    pub(crate) forced_revocations: &'a mut BTreeSet<(Arc<str>, Arc<str>)>,
    pub(crate) expired_groups: &'a mut ExpiredGroups,
    pub(crate) output: &'a mut OutputBuilder,
    pub(crate) inputs: Inputs,
}

impl Context<'_> {
    /// Appends a record to the output and applies it to the leader's copy of the hard state.
    pub(crate) fn write(&mut self, record: GroupRecord) {
        self.output.append(record.encode(), None);
        self.state.apply_record(record, None).expect("a record outside of transactions always applies");
    }

    /// Appends an offset record as part of a transaction and applies it to the leader's copy of the hard
    /// state.
    pub(crate) fn write_in_transaction(&mut self, transaction: OpenTransaction, record: GroupRecord) {
        self.output.append(record.encode(), Some(transaction));
        self.state
            .apply_record(record, Some(transaction))
            .expect("only offset records are written in a transaction");
    }

    /// Adds the reply to a request to the output.
    pub(crate) fn reply(&mut self, request_id: RequestId, reply: GroupReply) {
        self.output.replies.push((request_id, reply));
    }

    /// Sets a timer to expire in `after_ms` milliseconds. The minimum is 1 ms, because a timer that is
    /// already due could fire endlessly within one call.
    pub(crate) fn set_timer(&mut self, group: &Arc<str>, timer: Timer, after_ms: i64) {
        self.timers.set(group, timer, self.inputs.now_ms.saturating_add(after_ms.max(1)));
    }

    /// Formats this call's random number as a version 4 UUID.
    pub(crate) fn new_uuid(&self) -> String {
        let bits = self.inputs.random;
        let versioned = (bits & !(0xf << 76) & !(0x3 << 62)) | (0x4 << 76) | (0x2 << 62);
        let hex = format!("{versioned:032x}");
        let parts = [(0, 8), (8, 12), (12, 16), (16, 20), (20, 32)];
        parts.map(|(from, to)| hex.get(from..to).unwrap_or_default().to_owned()).join("-")
    }
}

/// Collects the records and replies that result from one request or timer.
#[derive(Debug, Default)]
pub(crate) struct OutputBuilder {
    batches: Vec<CoordinatorBatch>,
    open_batch: CoordinatorBatch,
    open_batch_bytes: usize,
    replies: Vec<(RequestId, GroupReply)>,
}

impl OutputBuilder {
    /// Appends a record to the open batch, or starts a new batch if that one is full or belongs to a
    /// different transaction.
    fn append(&mut self, record: CoordinatorRecord, transaction: Option<OpenTransaction>) {
        let bytes = record.size_bytes();
        if self.open_batch.transaction != transaction || self.open_batch_bytes + bytes > limits::BATCH_BYTES {
            self.close_batch();
            self.open_batch.transaction = transaction;
        }
        self.open_batch.records.push(record);
        self.open_batch_bytes += bytes;
    }

    fn close_batch(&mut self) {
        let batch = std::mem::take(&mut self.open_batch);
        self.open_batch_bytes = 0;
        if !batch.records.is_empty() {
            self.batches.push(batch);
        }
    }

    pub(crate) fn into_output(mut self) -> Output<GroupReply> {
        self.close_batch();
        Output { batches: self.batches, replies: self.replies }
    }
}
