//! Handles InitProducerId, with which a new producer takes over a transactional ID or an existing one
//! recovers from an error (KIP-360).
//!
//! The previous holder of the transactional ID is fenced by a higher epoch, or by a new producer ID once the
//! epochs are exhausted. An open transaction is aborted first; the client receives CONCURRENT_TRANSACTIONS
//! and retries until the abort is complete.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

use super::config::TransactionsConfig;
use super::limits;
use super::machine::{TransactionCoordinator, TransactionOutput, is_valid_producer_id};
use super::request::{TransactionReply, fencing_error, init_error_reply};
use super::transaction::{
    LAST_USABLE_EPOCH, NO_EPOCH, NO_PRODUCER_ID, Partitions, Transaction, TransactionStatus,
};
use crate::coordinator::{Inputs, Output, RequestId};

/// The first version that supports [`ErrorCode::PRODUCER_FENCED`].
const PRODUCER_FENCED_SINCE: i16 = 4;

/// The producer ID and epoch that a producer sends in its request.
type ProducerIdAndEpoch = (i64, i16);

/// Why the request was not applied.
enum InitProducerIdError {
    Code(ErrorCode),
    ProducerIdNeeded,
}

impl From<InitProducerIdError> for TransactionReply {
    fn from(error: InitProducerIdError) -> TransactionReply {
        match error {
            InitProducerIdError::Code(code) => init_error_reply(code),
            InitProducerIdError::ProducerIdNeeded => TransactionReply::ProducerIdNeeded,
        }
    }
}

impl TransactionCoordinator {
    pub(super) fn init_producer_id(
        &mut self,
        request_id: RequestId,
        request: InitProducerIdRequest,
        version: i16,
        fresh_producer_id: Option<i64>,
        inputs: Inputs,
    ) -> TransactionOutput {
        let claimed = match validate_request(self.config(), &request) {
            Ok(claimed) => claimed,
            Err(code) => return Output::from_reply(request_id, init_error_reply(code)),
        };
        let name = request.transactional_id.unwrap_or_default();
        let fresh_producer_id = fresh_producer_id
            .filter(|id| is_valid_producer_id(*id))
            .ok_or(InitProducerIdError::ProducerIdNeeded);
        let timeout_ms = request.transaction_timeout_ms;
        let Some((id, current)) = self.state().entry(&name) else {
            return self.create_transactional_id(
                request_id,
                Arc::from(name),
                fresh_producer_id,
                timeout_ms,
                inputs,
            );
        };
        let (id, current) = (id.clone(), current.clone());
        let next = match claimed {
            _ if current.status.is_prepared() => {
                Err(InitProducerIdError::Code(ErrorCode::CONCURRENT_TRANSACTIONS))
            }
            _ if current.status == TransactionStatus::Ongoing => {
                return self.abort_ongoing_transaction(request_id, &id, &current, claimed, version, inputs);
            }
            None => init_new_producer(&current, fresh_producer_id, timeout_ms, inputs),
            Some(claimed) => {
                reinit_existing_producer(&current, claimed, fresh_producer_id, timeout_ms, version, inputs)
            }
        };
        match next {
            Ok(next) => {
                let reply = init_success_reply(&next);
                self.write_transition(&id, next, inputs).merge(Output::from_reply(request_id, reply))
            }
            Err(error) => Output::from_reply(request_id, error.into()),
        }
    }

    /// Registers a transactional ID that is unknown or has expired. The producer gets a new producer ID,
    /// whichever one it claims.
    fn create_transactional_id(
        &mut self,
        request_id: RequestId,
        id: Arc<str>,
        fresh_producer_id: Result<i64, InitProducerIdError>,
        timeout_ms: i32,
        inputs: Inputs,
    ) -> TransactionOutput {
        if !self.has_capacity_for_another_id() || !self.has_capacity_for(&id, &Partitions::new()) {
            return Output::from_reply(request_id, init_error_reply(ErrorCode::POLICY_VIOLATION));
        }
        match fresh_producer_id {
            Ok(producer_id) => {
                let next = Transaction::new(producer_id, timeout_ms, inputs.wall_ms);
                let reply = init_success_reply(&next);
                self.write_transition(&id, next, inputs).merge(Output::from_reply(request_id, reply))
            }
            Err(error) => Output::from_reply(request_id, error.into()),
        }
    }

    /// Aborts the open transaction and responds with the retriable `CONCURRENT_TRANSACTIONS`. A producer that
    /// claims a stale ID or epoch is fenced without an abort. Kafka would let it abort its successor's
    /// transaction before fencing it.
    fn abort_ongoing_transaction(
        &mut self,
        request_id: RequestId,
        id: &Arc<str>,
        current: &Transaction,
        claimed: Option<ProducerIdAndEpoch>,
        version: i16,
        inputs: Inputs,
    ) -> TransactionOutput {
        if claimed.is_some_and(|claimed| claimed != current.producer_id_and_epoch()) {
            return Output::from_reply(
                request_id,
                init_error_reply(fencing_error(version, PRODUCER_FENCED_SINCE)),
            );
        }
        let aborted = self.prepare_transaction(id, current.aborted_by_fencing(inputs.wall_ms), None, inputs);
        aborted.merge(Output::from_reply(request_id, init_error_reply(ErrorCode::CONCURRENT_TRANSACTIONS)))
    }
}

/// Validates the request on its own. Returns the producer ID and epoch that it claims, if any.
fn validate_request(
    config: &TransactionsConfig,
    request: &InitProducerIdRequest,
) -> Result<Option<ProducerIdAndEpoch>, ErrorCode> {
    let name = request.transactional_id.as_deref().unwrap_or_default();
    if name.is_empty() || name.len() > limits::TRANSACTIONAL_ID_BYTES_MAX {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let claimed = match (request.producer_id, request.producer_epoch) {
        (NO_PRODUCER_ID, NO_EPOCH) => None,
        (NO_PRODUCER_ID, _) | (_, NO_EPOCH) => return Err(ErrorCode::INVALID_REQUEST),
        claimed => Some(claimed),
    };
    if !(1..=config.timeout_ms_max).contains(&request.transaction_timeout_ms) {
        return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    }
    Ok(claimed)
}

/// Returns the state for a new producer instance, which fences the previous one.
fn init_new_producer(
    current: &Transaction,
    fresh_producer_id: Result<i64, InitProducerIdError>,
    timeout_ms: i32,
    inputs: Inputs,
) -> Result<Transaction, InitProducerIdError> {
    if current.is_epoch_exhausted() {
        return Ok(current.with_producer_id(fresh_producer_id?, timeout_ms, false, inputs.wall_ms));
    }
    Ok(current.with_bumped_epoch(timeout_ms, false, inputs.wall_ms))
}

/// Returns the state for a producer that sent its ID and epoch. The current producer gets a new epoch, a
/// retry gets the same result as before, and any other producer is fenced.
fn reinit_existing_producer(
    current: &Transaction,
    (producer_id, epoch): ProducerIdAndEpoch,
    fresh_producer_id: Result<i64, InitProducerIdError>,
    timeout_ms: i32,
    version: i16,
    inputs: Inputs,
) -> Result<Transaction, InitProducerIdError> {
    let is_current = (producer_id, epoch) == current.producer_id_and_epoch();
    let same_id = producer_id == current.producer_id;
    let is_exhausted_previous_id = producer_id == current.previous_producer_id && epoch >= LAST_USABLE_EPOCH;
    if is_current && current.is_epoch_exhausted() {
        return Ok(current.with_producer_id(fresh_producer_id?, timeout_ms, true, inputs.wall_ms));
    }
    if is_current {
        return Ok(current.with_bumped_epoch(timeout_ms, true, inputs.wall_ms));
    }
    if (same_id || is_exhausted_previous_id) && epoch == current.last_producer_epoch {
        if current.producer_epoch > LAST_USABLE_EPOCH {
            // The transaction timed out in the last usable epoch. The current epoch is reserved for fencing,
            // so the producer needs a new ID.
            return Ok(current.with_producer_id(fresh_producer_id?, timeout_ms, true, inputs.wall_ms));
        }
        return Ok(current.with_init_retried(timeout_ms, inputs.wall_ms));
    }
    Err(InitProducerIdError::Code(fencing_error(version, PRODUCER_FENCED_SINCE)))
}

fn init_success_reply(transaction: &Transaction) -> TransactionReply {
    let (producer_id, producer_epoch) = transaction.producer_id_and_epoch();
    TransactionReply::InitProducerId(InitProducerIdResponse {
        producer_id,
        producer_epoch,
        ..Default::default()
    })
}
