//! Handles EndTxn, with which a producer commits or aborts.
//!
//! Up to version 4 the producer keeps its epoch, and a retry is recognized by the transaction status alone.
//! From version 5 on (KIP-890) every commit or abort bumps the epoch: a request with the current epoch ends
//! the current transaction, and one with the previous epoch is a retry after a lost response. An abort is
//! then also accepted without an open transaction, because the producer cannot know whether any of its writes
//! arrived.
//!
//! The results from version 5 on, when no transaction is open or prepared:
//!
//! | status | abort, retry | abort | commit, retry | commit |
//! |---|---|---|---|---|
//! | Empty | fenced | epoch bumped | fenced | INVALID_TXN_STATE |
//! | CompleteAbort | response repeated | epoch bumped | INVALID_TXN_STATE | INVALID_TXN_STATE |
//! | CompleteCommit | INVALID_TXN_STATE | epoch bumped | response repeated | INVALID_TXN_STATE |

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::end_txn::EndTxnRequest;

use super::machine::{TransactionCoordinator, TransactionOutput, is_valid_producer_id};
use super::request::{TransactionReply, end_error_reply, end_success_reply, fencing_error};
use super::transaction::{
    LAST_USABLE_EPOCH, NO_PRODUCER_ID, TRANSACTION_VERSION_2, Transaction, TransactionStatus,
};
use crate::coordinator::{Inputs, Output, RequestId};

/// The first version that supports [`ErrorCode::PRODUCER_FENCED`].
const PRODUCER_FENCED_SINCE: i16 = 2;
/// The first version in which ending a transaction bumps the epoch.
const EPOCH_BUMP_SINCE: i16 = 5;

/// How to proceed with a valid EndTxn request.
enum EndTxnAction {
    /// Prepare the commit or abort.
    Prepare,
    /// The transaction has already ended with the requested outcome; repeat the response.
    AlreadyComplete,
}

impl TransactionCoordinator {
    pub(super) fn end_txn(
        &mut self,
        request_id: RequestId,
        request: &EndTxnRequest,
        version: i16,
        fresh_producer_id: Option<i64>,
        inputs: Inputs,
    ) -> TransactionOutput {
        if request.transactional_id.is_empty() {
            return Output::from_reply(request_id, end_error_reply(ErrorCode::INVALID_REQUEST));
        }
        let Some((id, current)) = self.state().entry(&request.transactional_id) else {
            return Output::from_reply(request_id, end_error_reply(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
        };
        let (id, current) = (id.clone(), current.clone());
        let bumps_epoch = version >= EPOCH_BUMP_SINCE;
        let action = if bumps_epoch {
            validate_with_epoch_bump(&current, request)
        } else {
            validate_without_epoch_bump(&current, request, version)
        };
        let fresh_producer_id = fresh_producer_id.filter(|id| is_valid_producer_id(*id));
        match action {
            Err(code) => Output::from_reply(request_id, end_error_reply(code)),
            Ok(EndTxnAction::AlreadyComplete)
                if bumps_epoch && current.producer_epoch > LAST_USABLE_EPOCH =>
            {
                self.reply_with_new_producer_id(request_id, &id, &current, fresh_producer_id, inputs)
            }
            Ok(EndTxnAction::AlreadyComplete) => Output::from_reply(request_id, end_success_reply(&current)),
            Ok(EndTxnAction::Prepare) => {
                let next_id = match fresh_producer_id {
                    _ if !bumps_epoch || !current.is_epoch_exhausted() => NO_PRODUCER_ID,
                    Some(fresh_producer_id) => fresh_producer_id,
                    None => return Output::from_reply(request_id, TransactionReply::ProducerIdNeeded),
                };
                let transaction_version = if bumps_epoch { TRANSACTION_VERSION_2 } else { 0 };
                let prepared =
                    current.to_prepared(request.committed, transaction_version, next_id, inputs.wall_ms);
                self.prepare_transaction(&id, prepared, Some(request_id), inputs)
            }
        }
    }

    /// Completes an EndTxn under a new producer ID. This is needed when the coordinator itself aborted the
    /// transaction and thereby reached the epoch that is reserved for fencing.
    fn reply_with_new_producer_id(
        &mut self,
        request_id: RequestId,
        id: &Arc<str>,
        current: &Transaction,
        fresh_producer_id: Option<i64>,
        inputs: Inputs,
    ) -> TransactionOutput {
        let Some(fresh_producer_id) = fresh_producer_id else {
            return Output::from_reply(request_id, TransactionReply::ProducerIdNeeded);
        };
        let next = current.with_rotated_producer_id(fresh_producer_id, inputs.wall_ms);
        let reply = end_success_reply(&next);
        self.write_transition(id, next, inputs).merge(Output::from_reply(request_id, reply))
    }
}

/// Decides from the transaction's state what an EndTxn of version 4 or lower does, or which error it gets.
/// The request must have the current producer ID and epoch.
fn validate_without_epoch_bump(
    current: &Transaction,
    request: &EndTxnRequest,
    version: i16,
) -> Result<EndTxnAction, ErrorCode> {
    if current.producer_id != request.producer_id {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
    if current.producer_epoch != request.producer_epoch && !is_injected(Mutant::ZombieEndsTransaction) {
        return Err(fencing_error(version, PRODUCER_FENCED_SINCE));
    }
    match (current.status, request.committed) {
        (TransactionStatus::Ongoing, _) => Ok(EndTxnAction::Prepare),
        (TransactionStatus::CompleteCommit, true) | (TransactionStatus::CompleteAbort, false) => {
            Ok(EndTxnAction::AlreadyComplete)
        }
        (TransactionStatus::PrepareCommit, true) | (TransactionStatus::PrepareAbort, false) => {
            Err(ErrorCode::CONCURRENT_TRANSACTIONS)
        }
        _ => Err(ErrorCode::INVALID_TXN_STATE),
    }
}

/// Decides from the transaction's state what an EndTxn of version 5 or higher does, or which error it gets. A
/// retry has the producer ID and epoch from before the epoch bump.
fn validate_with_epoch_bump(
    current: &Transaction,
    request: &EndTxnRequest,
) -> Result<EndTxnAction, ErrorCode> {
    let requested_producer = (request.producer_id, request.producer_epoch);
    let is_retry_after_id_change = request.producer_id == current.previous_producer_id
        && request.producer_epoch == LAST_USABLE_EPOCH
        && current.producer_epoch == 0;
    if current.producer_id != request.producer_id && !is_retry_after_id_change {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
    let is_current = requested_producer == current.producer_id_and_epoch();
    // The previous epoch marks a retry only if the current one came from ending a transaction. Otherwise the
    // current epoch may belong to another producer, which uses the older protocol and has ended its own
    // transaction. Kafka does not distinguish the two cases.
    let was_bumped = current.version >= TRANSACTION_VERSION_2;
    let next_epoch = request.producer_epoch.checked_add(1);
    let is_retry = is_retry_after_id_change || was_bumped && next_epoch == Some(current.producer_epoch);
    let is_valid_epoch = match current.status {
        TransactionStatus::Ongoing | TransactionStatus::Empty => is_current,
        TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort => is_retry,
        TransactionStatus::CompleteCommit | TransactionStatus::CompleteAbort => is_current || is_retry,
    };
    if !is_valid_epoch && !is_injected(Mutant::ZombieEndsTransaction) {
        return Err(ErrorCode::PRODUCER_FENCED);
    }
    match (current.status, request.committed) {
        (TransactionStatus::Ongoing, _) => Ok(EndTxnAction::Prepare),
        (TransactionStatus::PrepareCommit, true) | (TransactionStatus::PrepareAbort, false) => {
            Err(ErrorCode::CONCURRENT_TRANSACTIONS)
        }
        (TransactionStatus::CompleteCommit, true) | (TransactionStatus::CompleteAbort, false) if is_retry => {
            Ok(EndTxnAction::AlreadyComplete)
        }
        (
            TransactionStatus::Empty | TransactionStatus::CompleteCommit | TransactionStatus::CompleteAbort,
            false,
        ) if is_current => Ok(EndTxnAction::Prepare),
        _ => Err(ErrorCode::INVALID_TXN_STATE),
    }
}
