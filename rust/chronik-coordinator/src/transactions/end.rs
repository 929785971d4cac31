//! EndTxn: a producer commits or aborts.
//!
//! Up to version 4 the producer keeps its epoch, and a repeated request is told from the status alone. From version 5
//! on (KIP-890) every end raises the epoch: the present epoch means "end the transaction I have now", the one before
//! means "I have not heard the answer to my last end". An abort is then accepted without an open transaction too,
//! because the producer cannot know whether anything of it has arrived.
//!
//! From version 5 on, with the present epoch or, "again", with the one before:
//!
//! | status | abort, again | abort | commit, again | commit |
//! |---|---|---|---|---|
//! | Empty | fenced | epoch raised | fenced | INVALID_TXN_STATE |
//! | CompleteAbort | answered again | epoch raised | INVALID_TXN_STATE | INVALID_TXN_STATE |
//! | CompleteCommit | INVALID_TXN_STATE | epoch raised | answered again | INVALID_TXN_STATE |

use std::sync::Arc;

use chronik_mutants::{Mutant, is_injected};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::end_txn::EndTxnRequest;

use super::machine::{TransactionOutput, Transactions, is_fresh};
use super::request::{TransactionReply, end_error_reply, ended, fenced};
use super::transaction::{EPOCH_RAISING_VERSION, LAST_EPOCH, NO_PRODUCER_ID, Transaction, TransactionStatus};
use crate::coordinator::{Inputs, Output, RequestId};

/// The first version that knows [`ErrorCode::PRODUCER_FENCED`].
const FENCED_SINCE: i16 = 2;
/// The first version after which the epoch is raised.
const EPOCH_RAISED_SINCE: i16 = 5;

/// What is to be done.
enum EndTxnAction {
    /// The producer decides its transaction.
    Decide,
    /// The transaction ended as asked before; nothing is to be done.
    Ended,
}

impl Transactions {
    pub(super) fn end_txn(
        &mut self,
        request_id: RequestId,
        request: &EndTxnRequest,
        version: i16,
        fresh: Option<i64>,
        inputs: Inputs,
    ) -> TransactionOutput {
        if request.transactional_id.is_empty() {
            return Output::reply(request_id, end_error_reply(ErrorCode::INVALID_REQUEST));
        }
        let Some((id, present)) = self.state().entry(&request.transactional_id) else {
            return Output::reply(request_id, end_error_reply(ErrorCode::INVALID_PRODUCER_ID_MAPPING));
        };
        let (id, present) = (id.clone(), present.clone());
        let raising = version >= EPOCH_RAISED_SINCE;
        let action = if raising {
            validate_with_epoch_bump(&present, request)
        } else {
            validate_without_epoch_bump(&present, request, version)
        };
        let fresh = fresh.filter(|id| is_fresh(*id));
        match action {
            Err(code) => Output::reply(request_id, end_error_reply(code)),
            Ok(EndTxnAction::Ended) if raising && present.producer_epoch > LAST_EPOCH => {
                self.ended_anew(request_id, &id, &present, fresh, inputs)
            }
            Ok(EndTxnAction::Ended) => Output::reply(request_id, ended(&present)),
            Ok(EndTxnAction::Decide) => {
                let next_id = match fresh {
                    _ if !raising || !present.is_exhausted() => NO_PRODUCER_ID,
                    Some(fresh) => fresh,
                    None => return Output::reply(request_id, TransactionReply::ProducerIdNeeded),
                };
                let transaction_version = if raising { EPOCH_RAISING_VERSION } else { 0 };
                let decided =
                    present.decided(request.committed, transaction_version, next_id, inputs.wall_ms);
                self.decide(&id, decided, Some(request_id), inputs)
            }
        }
    }

    /// The coordinator itself has aborted, and has used the last epoch to do so. The producer goes on under a new id.
    fn ended_anew(
        &mut self,
        request_id: RequestId,
        id: &Arc<str>,
        present: &Transaction,
        fresh: Option<i64>,
        inputs: Inputs,
    ) -> TransactionOutput {
        let Some(fresh) = fresh else { return Output::reply(request_id, TransactionReply::ProducerIdNeeded) };
        let next = present.with_rotated_producer_id(fresh, inputs.wall_ms);
        let reply = ended(&next);
        self.put(id, next, inputs).and(Output::reply(request_id, reply))
    }
}

/// Up to version 4.
fn validate_without_epoch_bump(
    present: &Transaction,
    request: &EndTxnRequest,
    version: i16,
) -> Result<EndTxnAction, ErrorCode> {
    if present.producer_id != request.producer_id {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
    if present.producer_epoch != request.producer_epoch && !is_injected(Mutant::ZombieEndsTransaction) {
        return Err(fenced(version, FENCED_SINCE));
    }
    match (present.status, request.committed) {
        (TransactionStatus::Ongoing, _) => Ok(EndTxnAction::Decide),
        (TransactionStatus::CompleteCommit, true) | (TransactionStatus::CompleteAbort, false) => {
            Ok(EndTxnAction::Ended)
        }
        (TransactionStatus::PrepareCommit, true) | (TransactionStatus::PrepareAbort, false) => {
            Err(ErrorCode::CONCURRENT_TRANSACTIONS)
        }
        _ => Err(ErrorCode::INVALID_TXN_STATE),
    }
}

/// From version 5 on.
fn validate_with_epoch_bump(
    present: &Transaction,
    request: &EndTxnRequest,
) -> Result<EndTxnAction, ErrorCode> {
    let claim = (request.producer_id, request.producer_epoch);
    let is_retry_after_id_change = request.producer_id == present.previous_producer_id
        && request.producer_epoch == LAST_EPOCH
        && present.producer_epoch == 0;
    if present.producer_id != request.producer_id && !is_retry_after_id_change {
        return Err(ErrorCode::INVALID_PRODUCER_ID_MAPPING);
    }
    let is_present = claim == present.producer();
    // The present epoch counts as the answer to this producer only if it was raised by an end. It may as well be that
    // of another producer, of the old kind, which has ended a transaction of its own: Kafka does not tell the two
    // apart.
    let raised = present.version >= EPOCH_RAISING_VERSION;
    let next_epoch = request.producer_epoch.checked_add(1);
    let again = is_retry_after_id_change || raised && next_epoch == Some(present.producer_epoch);
    let epoch_fits = match present.status {
        TransactionStatus::Ongoing | TransactionStatus::Empty => is_present,
        TransactionStatus::PrepareCommit | TransactionStatus::PrepareAbort => again,
        TransactionStatus::CompleteCommit | TransactionStatus::CompleteAbort => is_present || again,
    };
    if !epoch_fits && !is_injected(Mutant::ZombieEndsTransaction) {
        return Err(ErrorCode::PRODUCER_FENCED);
    }
    match (present.status, request.committed) {
        (TransactionStatus::Ongoing, _) => Ok(EndTxnAction::Decide),
        (TransactionStatus::PrepareCommit, true) | (TransactionStatus::PrepareAbort, false) => {
            Err(ErrorCode::CONCURRENT_TRANSACTIONS)
        }
        (TransactionStatus::CompleteCommit, true) | (TransactionStatus::CompleteAbort, false) if again => {
            Ok(EndTxnAction::Ended)
        }
        (
            TransactionStatus::Empty | TransactionStatus::CompleteCommit | TransactionStatus::CompleteAbort,
            false,
        ) if is_present => Ok(EndTxnAction::Decide),
        _ => Err(ErrorCode::INVALID_TXN_STATE),
    }
}
