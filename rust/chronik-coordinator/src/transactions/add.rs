//! Handles AddPartitionsToTxn and AddOffsetsToTxn. Adding the first partition opens the transaction.
//!
//! Every partition is recorded in the log before the producer writes to it, so that no partition can miss its
//! marker.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::add_offsets_to_txn::AddOffsetsToTxnRequest;
use chronik_wire::messages::add_partitions_to_txn::AddPartitionsToTxnTransaction;
use chronik_wire::types::PartitionIndex;

use super::limits;
use super::machine::{TransactionCoordinator, TransactionOutput};
use super::request::{TransactionReply, add_offsets_reply, add_partitions_result, fencing_error};
use super::state::TransactionsState;
use super::transaction::{Partitions, TRANSACTION_VERSION_2, Transaction, TransactionStatus};
use crate::coordinator::{Inputs, Output, RequestId};

/// The topic that stores committed group offsets.
const OFFSETS_TOPIC: &str = "__consumer_offsets";
/// The first version of both requests that supports [`ErrorCode::PRODUCER_FENCED`].
const PRODUCER_FENCED_SINCE: i16 = 2;
/// The first version of AddPartitionsToTxn that is sent by partition leaders instead of producers. They add
/// partitions on behalf of producers that use transaction version 2.
const SENT_BY_BROKERS_SINCE: i16 = 4;

impl TransactionCoordinator {
    pub(super) fn add_partitions(
        &mut self,
        request_id: RequestId,
        request: &AddPartitionsToTxnTransaction,
        version: i16,
        inputs: Inputs,
    ) -> TransactionOutput {
        let transaction_version = if version >= SENT_BY_BROKERS_SINCE { TRANSACTION_VERSION_2 } else { 0 };
        let producer = (request.producer_id, request.producer_epoch);
        let added = self.add_to_transaction(
            &request.transactional_id,
            producer,
            requested_partitions(request),
            version,
            transaction_version,
            inputs,
        );
        let (code, output) = match added {
            Ok(output) => (ErrorCode::NONE, output),
            Err(code) => (code, Output::default()),
        };
        let reply = TransactionReply::AddPartitions(add_partitions_result(request, |_, _| code));
        output.merge(Output::from_reply(request_id, reply))
    }

    pub(super) fn add_offsets(
        &mut self,
        request_id: RequestId,
        request: &AddOffsetsToTxnRequest,
        version: i16,
        offsets_partition: PartitionIndex,
        inputs: Inputs,
    ) -> TransactionOutput {
        let producer = (request.producer_id, request.producer_epoch);
        let partitions = Partitions::from([(Arc::from(OFFSETS_TOPIC), offsets_partition)]);
        match self.add_to_transaction(&request.transactional_id, producer, partitions, version, 0, inputs) {
            Ok(output) => output.merge(Output::from_reply(request_id, add_offsets_reply(ErrorCode::NONE))),
            Err(code) => Output::from_reply(request_id, add_offsets_reply(code)),
        }
    }

    fn add_to_transaction(
        &mut self,
        transactional_id: &str,
        producer: (i64, i16),
        partitions: Partitions,
        version: i16,
        transaction_version: i16,
        inputs: Inputs,
    ) -> Result<TransactionOutput, ErrorCode> {
        let (id, current) = validate_producer(self.state(), transactional_id, producer, version)?;
        let is_ongoing = current.status == TransactionStatus::Ongoing;
        if is_ongoing && partitions.is_subset(&current.partitions) {
            return Ok(Output::default());
        }
        let next = current.with_added_partitions(partitions, transaction_version, inputs.wall_ms);
        let id = id.clone();
        if !fits_in_one_record(&next.partitions) || !self.has_capacity_for(&id, &next.partitions) {
            return Err(ErrorCode::POLICY_VIOLATION);
        }
        Ok(self.write_transition(&id, next, inputs))
    }
}

impl TransactionsState {
    /// Handles a verify-only request: reports for each partition whether it is part of the open transaction.
    pub(super) fn verify_partitions(
        &self,
        request: &AddPartitionsToTxnTransaction,
        version: i16,
    ) -> TransactionReply {
        let producer = (request.producer_id, request.producer_epoch);
        let current = validate_producer(self, &request.transactional_id, producer, version);
        TransactionReply::AddPartitions(add_partitions_result(request, |topic, partition| match current {
            Err(code) => code,
            Ok((_, current)) if current.partitions.contains(&(Arc::from(topic), partition)) => {
                ErrorCode::NONE
            }
            Ok(_) => ErrorCode::TRANSACTION_ABORTABLE,
        }))
    }
}

/// Looks up a transactional ID and checks that the producer ID and epoch are current and that no commit or
/// abort is in progress.
fn validate_producer<'a>(
    state: &'a TransactionsState,
    transactional_id: &str,
    producer: (i64, i16),
    version: i16,
) -> Result<(&'a Arc<str>, &'a Transaction), ErrorCode> {
    if transactional_id.is_empty() {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let (id, current) = state.entry(transactional_id).ok_or(ErrorCode::INVALID_PRODUCER_ID_MAPPING)?;
    if current.producer_id != producer.0 {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
    if current.producer_epoch != producer.1 {
        return Err(fencing_error(version, PRODUCER_FENCED_SINCE));
    }
    if current.status.is_prepared() {
        return Err(ErrorCode::CONCURRENT_TRANSACTIONS);
    }
    Ok((id, current))
}

fn requested_partitions(request: &AddPartitionsToTxnTransaction) -> Partitions {
    let mut partitions = Partitions::new();
    for topic in &request.topics {
        let name: Arc<str> = Arc::from(topic.name.as_str());
        partitions.extend(topic.partitions.iter().map(|id| (name.clone(), PartitionIndex(*id))));
    }
    partitions
}

/// Whether the partitions are within the limits on count and encoded size of one transaction.
fn fits_in_one_record(partitions: &Partitions) -> bool {
    // A partition takes four bytes, and a topic its name plus a few length bytes. Assume the worst case of
    // one topic per partition.
    let bytes: usize = partitions.iter().map(|(topic, _)| topic.len() + 16).sum();
    partitions.len() <= limits::PARTITIONS_PER_TRANSACTION_MAX && bytes <= limits::PARTITIONS_BYTES_MAX
}
