//! Reads whole record batches for a share-partition, and determines which of them can be delivered to
//! consumers.

use std::collections::BTreeSet;

use bytes::Bytes;
use chronik_coordinator::share::{AcquiredRange, LogBatchRange};
use chronik_replica::{Charge, Host, Role};
use chronik_wire::batch::{BatchHeader, BatchView, ControlMarker, EndTransaction, assert_batches_in_range};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{LeaderEpoch, Offset, PartitionKey};

use crate::shard::errors;
use crate::shard::response_memory;
use crate::state::share_groups::leader_requests::AcquiredBatches;

/// The parameters of one log read.
#[derive(Debug, Clone, Copy)]
pub(super) struct ShareLogRead {
    pub(super) key: PartitionKey,
    /// The leader epoch of the share-partition leader that reads.
    pub(super) epoch: LeaderEpoch,
    pub(super) from: Offset,
    /// Whether to read only up to the last stable offset and skip aborted records (`read_committed`).
    pub(super) committed_only: bool,
    pub(super) bytes_max: usize,
    /// Whether the first batch is returned even if it exceeds `bytes_max`.
    pub(super) at_least_one: bool,
}

/// The result of one log read.
#[derive(Debug, Default)]
pub(super) struct ShareLogBatches {
    /// The partition's log start offset.
    pub(super) log_start: Offset,
    /// The batches, in offset order.
    pub(super) batches: Vec<Bytes>,
    /// For each batch, its offset range and whether it can be delivered.
    pub(super) ranges: Vec<LogBatchRange>,
    pub(super) memory: Option<Charge>,
}

/// Reads batches from the log. Runs on the partition's shard.
///
/// # Errors
/// NOT_LEADER_OR_FOLLOWER if this node does not lead the partition in `read.epoch`. Otherwise the same errors
/// as a Fetch.
pub(super) fn read_log(host: &mut Host, read: ShareLogRead) -> Result<ShareLogBatches, ErrorCode> {
    let view = host.view(read.key).map_err(|error| errors::from_replica_error(&error))?;
    if view.stopped {
        return Err(ErrorCode::KAFKA_STORAGE_ERROR);
    }
    if view.role != Role::Leader || !view.is_established_leader || view.leader_epoch != read.epoch {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let mut found = ShareLogBatches { log_start: view.log_start, ..ShareLogBatches::default() };
    let end = if read.committed_only { view.last_stable_offset } else { view.high_watermark };
    if read.from < view.log_start || read.from >= end {
        return Ok(found);
    }
    let memory = &host.config().memory;
    let bytes_max = read.bytes_max.min(response_memory::allowance(memory));
    let at_least_one = read.at_least_one && response_memory::admits_large_batch(memory, false);
    let batches = host.read(read.key, read.from, end, bytes_max, at_least_one);
    found.batches = batches.map_err(|error| errors::from_read_error(&error))?;
    found.memory = response_memory::charge(&host.config().memory, found.batches.iter().map(Bytes::len).sum());
    assert_batches_in_range(&found.batches, read.from, end);
    let headers: Vec<BatchHeader> =
        found.batches.iter().map_while(|batch| BatchHeader::parse(batch).ok()).collect();
    found.batches.truncate(headers.len());
    let mut aborted = AbortedTransactionFilter::default();
    if let Some(last) = headers.last().filter(|_| read.committed_only) {
        let transactions = host.aborted_transactions(read.key, read.from, last.next_offset());
        let transactions = transactions.map_err(|error| errors::from_read_error(&error))?;
        aborted.upcoming =
            transactions.iter().map(|transaction| (transaction.first_offset, transaction.producer)).collect();
    }
    for (batch, header) in found.batches.iter().zip(&headers) {
        let is_aborted = aborted.is_aborted(batch, header);
        found.ranges.push(LogBatchRange {
            first: header.base_offset,
            last: Offset(header.next_offset().0 - 1),
            deliverable: !is_aborted && !header.attributes.is_control(),
        });
    }
    Ok(found)
}

/// Tracks aborted transactions while the batches of a log are scanned in order.
#[derive(Default)]
struct AbortedTransactionFilter {
    /// The first offset and producer id of each aborted transaction that the scan has not reached yet.
    upcoming: BTreeSet<(Offset, i64)>,
    /// The producers whose aborted transaction is open at the position of the scan.
    open: BTreeSet<i64>,
}

impl AbortedTransactionFilter {
    /// Whether a batch belongs to an aborted transaction. Must be called for every batch in offset order.
    fn is_aborted(&mut self, batch: &Bytes, header: &BatchHeader) -> bool {
        while let Some(next) =
            self.upcoming.first().copied().filter(|(first, _)| *first < header.next_offset())
        {
            self.upcoming.remove(&next);
            self.open.insert(next.1);
        }
        if !header.attributes.is_transactional() || !self.open.contains(&header.producer_id) {
            return false;
        }
        if header.attributes.is_control() {
            let end = BatchView::parse(batch.clone()).ok().and_then(|view| EndTransaction::read(&view));
            if end.is_some_and(|end| end.marker == ControlMarker::Abort) {
                self.open.remove(&header.producer_id);
            }
        }
        true
    }
}

/// Returns the batches from the first to the last acquired offset.
pub(super) fn acquired_batches(found: ShareLogBatches, ranges: Vec<AcquiredRange>) -> AcquiredBatches {
    let (Some(first), Some(last)) = (ranges.first(), ranges.last()) else {
        return AcquiredBatches::default();
    };
    let overlaps = |range: &LogBatchRange| range.last >= first.first && range.first <= last.last;
    let read_bytes = found.batches.iter().map(Bytes::len).sum();
    let batches = found.batches.into_iter().zip(&found.ranges);
    let mut batches: Vec<_> = batches.filter(|(_, range)| overlaps(range)).map(|(batch, _)| batch).collect();
    response_memory::detach(&mut batches, read_bytes);
    AcquiredBatches { batches, ranges, _memory: found.memory }
}
