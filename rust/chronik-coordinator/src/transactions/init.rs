//! InitProducerId: a producer takes a transactional id over, or goes on after an error (KIP-360).
//!
//! Whoever held the transactional id before is fenced by a higher epoch, or by a new producer id once the epochs are
//! used up. An open transaction is aborted first; the client is told CONCURRENT_TRANSACTIONS and comes again until that
//! is done.

use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};

use super::config::TransactionsConfig;
use super::limits;
use super::machine::{TransactionOutput, Transactions, is_fresh};
use super::request::{TransactionReply, fenced, init_error_reply};
use super::transaction::{LAST_EPOCH, NO_EPOCH, NO_PRODUCER_ID, Partitions, Transaction, TransactionStatus};
use crate::coordinator::{Inputs, Output, RequestId};

/// The first version that knows [`ErrorCode::PRODUCER_FENCED`].
const FENCED_SINCE: i16 = 4;

/// The producer id and epoch a producer says it has.
type Claim = (i64, i16);

/// Why no record follows.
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

impl Transactions {
    pub(super) fn init_producer_id(
        &mut self,
        request_id: RequestId,
        request: InitProducerIdRequest,
        version: i16,
        fresh: Option<i64>,
        inputs: Inputs,
    ) -> TransactionOutput {
        let claim = match checked(self.config(), &request) {
            Ok(claim) => claim,
            Err(code) => return Output::reply(request_id, init_error_reply(code)),
        };
        let name = request.transactional_id.unwrap_or_default();
        let fresh = fresh.filter(|id| is_fresh(*id)).ok_or(InitProducerIdError::ProducerIdNeeded);
        let timeout_ms = request.transaction_timeout_ms;
        let Some((id, present)) = self.state().entry(&name) else {
            return self.first_day(request_id, Arc::from(name), fresh, timeout_ms, inputs);
        };
        let (id, present) = (id.clone(), present.clone());
        let next = match claim {
            _ if present.status.is_prepared() => {
                Err(InitProducerIdError::Code(ErrorCode::CONCURRENT_TRANSACTIONS))
            }
            _ if present.status == TransactionStatus::Ongoing => {
                return self.abort_first(request_id, &id, &present, claim, version, inputs);
            }
            None => taken_over(&present, fresh, timeout_ms, inputs),
            Some(claim) => continued(&present, claim, fresh, timeout_ms, version, inputs),
        };
        match next {
            Ok(next) => {
                let reply = initialised(&next);
                self.put(&id, next, inputs).and(Output::reply(request_id, reply))
            }
            Err(error) => Output::reply(request_id, error.into()),
        }
    }

    /// A transactional id nobody knows, or one that has expired: whatever the producer claims, it gets a new producer
    /// id.
    fn first_day(
        &mut self,
        request_id: RequestId,
        id: Arc<str>,
        fresh: Result<i64, InitProducerIdError>,
        timeout_ms: i32,
        inputs: Inputs,
    ) -> TransactionOutput {
        if self.state().len() >= limits::TRANSACTIONAL_IDS_MAX || !self.admits(&id, &Partitions::new()) {
            return Output::reply(request_id, init_error_reply(ErrorCode::POLICY_VIOLATION));
        }
        match fresh {
            Ok(producer_id) => {
                let next = Transaction::new(producer_id, timeout_ms, inputs.wall_ms);
                let reply = initialised(&next);
                self.put(&id, next, inputs).and(Output::reply(request_id, reply))
            }
            Err(error) => Output::reply(request_id, error.into()),
        }
    }

    /// Aborts the open transaction. A producer that claims to be an older one than the present is fenced instead: Kafka
    /// would let it abort the transaction of its successor before it told it so.
    fn abort_first(
        &mut self,
        request_id: RequestId,
        id: &Arc<str>,
        present: &Transaction,
        claim: Option<Claim>,
        version: i16,
        inputs: Inputs,
    ) -> TransactionOutput {
        if claim.is_some_and(|claim| claim != present.producer()) {
            return Output::reply(request_id, init_error_reply(fenced(version, FENCED_SINCE)));
        }
        let aborted = self.decide(id, present.fenced(inputs.wall_ms), None, inputs);
        aborted.and(Output::reply(request_id, init_error_reply(ErrorCode::CONCURRENT_TRANSACTIONS)))
    }
}

/// What can be wrong with the request itself. Gives the producer's claim, if it makes one.
fn checked(config: &TransactionsConfig, request: &InitProducerIdRequest) -> Result<Option<Claim>, ErrorCode> {
    let name = request.transactional_id.as_deref().unwrap_or_default();
    if name.is_empty() || name.len() > limits::TRANSACTIONAL_ID_BYTES_MAX {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let claim = match (request.producer_id, request.producer_epoch) {
        (NO_PRODUCER_ID, NO_EPOCH) => None,
        (NO_PRODUCER_ID, _) | (_, NO_EPOCH) => return Err(ErrorCode::INVALID_REQUEST),
        claim => Some(claim),
    };
    if !(1..=config.timeout_ms_max).contains(&request.transaction_timeout_ms) {
        return Err(ErrorCode::INVALID_TRANSACTION_TIMEOUT);
    }
    Ok(claim)
}

/// Another producer begins.
fn taken_over(
    present: &Transaction,
    fresh: Result<i64, InitProducerIdError>,
    timeout_ms: i32,
    inputs: Inputs,
) -> Result<Transaction, InitProducerIdError> {
    if present.is_exhausted() {
        return Ok(present.with_producer_id(fresh?, timeout_ms, false, inputs.wall_ms));
    }
    Ok(present.with_raised_epoch(timeout_ms, false, inputs.wall_ms))
}

/// The producer that makes this claim goes on, if it is the present one; or asks again for what it was given before.
fn continued(
    present: &Transaction,
    (producer_id, epoch): Claim,
    fresh: Result<i64, InitProducerIdError>,
    timeout_ms: i32,
    version: i16,
    inputs: Inputs,
) -> Result<Transaction, InitProducerIdError> {
    let is_present = (producer_id, epoch) == present.producer();
    let same_id = producer_id == present.producer_id;
    let exhausted_before = producer_id == present.previous_producer_id && epoch >= LAST_EPOCH;
    if is_present && present.is_exhausted() {
        return Ok(present.with_producer_id(fresh?, timeout_ms, true, inputs.wall_ms));
    }
    if is_present {
        return Ok(present.with_raised_epoch(timeout_ms, true, inputs.wall_ms));
    }
    if (same_id || exhausted_before) && epoch == present.last_producer_epoch {
        if present.producer_epoch > LAST_EPOCH {
            // Its time was up in its last epoch. The one behind that is nobody's: it fences.
            return Ok(present.with_producer_id(fresh?, timeout_ms, true, inputs.wall_ms));
        }
        return Ok(present.initialised_again(timeout_ms, inputs.wall_ms));
    }
    Err(InitProducerIdError::Code(fenced(version, FENCED_SINCE)))
}

fn initialised(transaction: &Transaction) -> TransactionReply {
    let (producer_id, producer_epoch) = transaction.producer();
    TransactionReply::InitProducerId(InitProducerIdResponse {
        producer_id,
        producer_epoch,
        ..Default::default()
    })
}
