//! Ends the transactions that are open in a recovered partition.
//!
//! The transaction coordinator cannot be left to do so, because its log and the partition's may end at different
//! times. It may not know an open transaction, which would then block `read_committed` consumers permanently, or it
//! may apply its decision to the producer's next transaction.

use std::collections::BTreeMap;

use chronik_coordinator::transactions::{Transaction, TransactionStatus, TransactionsState};
use chronik_log::{LogError, PartitionLog};
use chronik_replica::{OfflineReplica, ProducerState};
use chronik_wire::batch::{BatchBuilder, BatchHeader, ControlMarker};
use chronik_wire::types::Offset;

use crate::inventory::PartitionData;
use crate::logs::find_batch;

/// The transactions whose commit was decided but not yet written to all their partitions, by producer id.
#[derive(Debug, Default)]
pub(crate) struct PreparedCommits(BTreeMap<i64, Transaction>);

impl PreparedCommits {
    /// Adds the prepared commits of one coordinator.
    pub(crate) fn add(&mut self, state: &TransactionsState) {
        let prepared = state.iter().filter(|(_, found)| found.status() == TransactionStatus::PrepareCommit);
        self.0.extend(prepared.map(|(_, found)| (found.producer_id_and_epoch().0, found.clone())));
    }

    /// Commits the open transactions of a partition that are prepared, and aborts the others. Returns a line of
    /// the report for each.
    pub(crate) fn end_open_transactions(
        &self,
        partition: &PartitionData,
        replica: &mut OfflineReplica,
        now_ms: i64,
    ) -> Result<String, LogError> {
        let mut report = String::new();
        for state in replica.producers() {
            let Some(start) = state.open_transaction_start else { continue };
            let (marker, verb) = match self.is_prepared(partition, replica.log(), &state, start)? {
                true => (ControlMarker::Commit, "Committed"),
                false => (ControlMarker::Abort, "Aborted"),
            };
            // The higher epoch fences a producer that is still running.
            let batch = BatchBuilder::new().producer(state.producer, state.epoch.saturating_add(1), -1);
            replica.append_batch(batch.end_txn_marker(
                now_ms,
                marker,
                state.coordinator_epoch.unwrap_or(0),
            ))?;
            let (producer, name) = (state.producer, partition.name());
            report +=
                &format!("{verb} the open transaction of producer {producer} at offset {start} of {name}.\n");
        }
        Ok(report)
    }

    /// Whether the open transaction that begins at `start` is a prepared one, and not its producer's next.
    fn is_prepared(
        &self,
        partition: &PartitionData,
        log: &PartitionLog,
        open: &ProducerState,
        start: Offset,
    ) -> Result<bool, LogError> {
        let Some(prepared) = self.0.get(&open.producer) else { return Ok(false) };
        let epoch = prepared.producer_id_and_epoch().1.saturating_sub(prepared.bumps_epoch().into());
        let own = (partition.topic.name.clone(), partition.key.partition);
        if open.epoch != epoch || !prepared.partitions().any(|found| *found == own) {
            return Ok(false);
        }
        // A cut includes no later transaction of a producer whose commit is prepared.
        if prepared.bumps_epoch() || partition.is_from_cut {
            return Ok(true);
        }
        // Consecutive transactions have the same epoch. The marker of the previous one was written before this one
        // started, and the marker of this one after it was prepared, so the time in between separates them best.
        let (started_ms, prepared_ms) = prepared.started_and_updated_ms();
        let since_ms = started_ms.midpoint(prepared_ms.saturating_add(1));
        Ok(!has_marker_since(log, open.producer, since_ms, start)?)
    }
}

fn has_marker_since(
    log: &PartitionLog,
    producer: i64,
    since_ms: i64,
    up_to: Offset,
) -> Result<bool, LogError> {
    let first = log.find_batch_by_timestamp(since_ms, Offset::ZERO, up_to)?;
    let is_marker = |batch: &BatchHeader| {
        batch.attributes.is_control() && batch.producer_id == producer && batch.max_timestamp >= since_ms
    };
    first.map_or(Ok(false), |first| Ok(find_batch(log, first.base_offset, is_marker)?.is_some()))
}
