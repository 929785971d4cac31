//! What every step of a group may use: the configuration, the hard state, the timers, and where records and replies go.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::config::GroupsConfig;
use super::expired::ExpiredGroups;
use super::limits;
use super::record::GroupRecord;
use super::request::GroupReply;
use super::size::StateSize;
use super::state::GroupsState;
use super::streams::StreamsSoftState;
use super::timers::{Timer, Timers};
use super::topic_filter::PatternFilters;
use crate::coordinator::{CoordinatorBatch, CoordinatorRecord, Inputs, OpenTransaction, Output, RequestId};

/// The things a step may use, for as long as it lasts.
pub(crate) struct Context<'a> {
    pub(crate) config: &'a GroupsConfig,
    pub(crate) state: &'a mut GroupsState,
    pub(crate) size: &'a mut StateSize,
    pub(crate) timers: &'a mut Timers,
    /// The version of the cluster's metadata at which each group of the newer protocol last looked at its topics.
    pub(crate) checked_image_offsets: &'a mut BTreeMap<Arc<str>, Offset>,
    pub(crate) pattern_filters: &'a mut PatternFilters,
    /// When states of share-partitions were last ordered for each share group, on the broker clock, while they have not
    /// all been reported.
    pub(crate) initializing_since_ms: &'a mut BTreeMap<Arc<str>, i64>,
    /// What no record says of streams groups with members.
    pub(crate) streams: &'a mut BTreeMap<Arc<str>, StreamsSoftState>,
    /// The KIP-848 members, as group and member id, that must revoke all partitions at their next heartbeat.
    pub(crate) forced_revocations: &'a mut BTreeSet<(Arc<str>, Arc<str>)>,
    pub(crate) expired_groups: &'a mut ExpiredGroups,
    pub(crate) output: &'a mut OutputBuilder,
    pub(crate) inputs: Inputs,
}

impl Context<'_> {
    /// Appends a record, and applies it to our own copy of the hard state.
    pub(crate) fn write(&mut self, record: GroupRecord) {
        self.append(&record, None);
        self.state.apply_record(record, None).expect("a record outside of transactions always applies");
    }

    /// Appends an offset as part of a transaction, and applies it to our own copy of the hard state.
    pub(crate) fn write_in_transaction(&mut self, transaction: OpenTransaction, record: GroupRecord) {
        self.append(&record, Some(transaction));
        self.state
            .apply_record(record, Some(transaction))
            .expect("only offset records are written in a transaction");
    }

    fn append(&mut self, record: &GroupRecord, transaction: Option<OpenTransaction>) {
        let encoded = record.encode();
        self.size.on_write(record.group(), encoded.bytes());
        self.output.append(encoded, transaction);
    }

    /// Answers a request.
    pub(crate) fn reply(&mut self, request_id: RequestId, reply: GroupReply) {
        self.output.replies.push((request_id, reply));
    }

    /// Sets a deadline so many milliseconds from now, at least one: a deadline that has come already would be due again
    /// and again within one input.
    pub(crate) fn set_timer(&mut self, group: &Arc<str>, timer: Timer, after_ms: i64) {
        self.timers.set(group, timer, self.inputs.now_ms.saturating_add(after_ms.max(1)));
    }

    /// A new identity: this input's own random number as a UUID.
    pub(crate) fn new_uuid(&self) -> String {
        let bits = self.inputs.random;
        let versioned = (bits & !(0xf << 76) & !(0x3 << 62)) | (0x4 << 76) | (0x2 << 62);
        let hex = format!("{versioned:032x}");
        let parts = [(0, 8), (8, 12), (12, 16), (16, 20), (20, 32)];
        parts.map(|(from, to)| hex.get(from..to).unwrap_or_default().to_owned()).join("-")
    }
}

/// What a step leads to, as it grows.
#[derive(Debug, Default)]
pub(crate) struct OutputBuilder {
    batches: Vec<CoordinatorBatch>,
    open_batch: CoordinatorBatch,
    open_batch_bytes: usize,
    replies: Vec<(RequestId, GroupReply)>,
}

impl OutputBuilder {
    /// Appends to the batch at hand, or to a new one if that is full or belongs to another transaction.
    fn append(&mut self, record: CoordinatorRecord, transaction: Option<OpenTransaction>) {
        let bytes = record.bytes();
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

    /// All of it.
    pub(crate) fn into_output(mut self) -> Output<GroupReply> {
        self.close_batch();
        Output { batches: self.batches, replies: self.replies }
    }
}
