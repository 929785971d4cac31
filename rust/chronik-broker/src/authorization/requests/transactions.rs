//! Requests about transactions.

use chronik_security::{Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::authorization::permissions::{Allowed, Permissions};
use crate::authorization::screen::{Authorized, DeniedItems, screen};

/// The first version of AddPartitionsToTxn that only brokers send.
const TRANSACTIONS_FROM: i16 = 4;

impl Authorized for InitProducerIdRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        match &self.transactional_id {
            Some(id) => permissions.transactional_id(id),
            None => permissions.idempotent_write(),
        }
    }
}

impl Authorized for AddPartitionsToTxnRequest {
    fn check(&self, version: i16, permissions: &Permissions) -> Allowed {
        if version >= TRANSACTIONS_FROM {
            return permissions.cluster();
        }
        permissions.transactional_id(&self.v3_and_below_transactional_id)
    }

    /// One that is refused keeps the others out of the transaction as well.
    fn take_denied(
        &mut self,
        version: i16,
        permissions: &Permissions,
    ) -> Option<DeniedItems<AddPartitionsToTxnResponse>> {
        let respond = |v3_and_below_topics, code| {
            let request = AddPartitionsToTxnRequest { v3_and_below_topics, ..Default::default() };
            request.error_response(version, code)
        };
        let topics = &mut self.v3_and_below_topics;
        let allowed = |topic: &add_partitions_to_txn::AddPartitionsToTxnTopic| permissions.topic(&topic.name);
        let mut denied = screen(topics, allowed, respond, Self::add)?;
        Self::add(&mut denied.response, respond(std::mem::take(topics), ErrorCode::OPERATION_NOT_ATTEMPTED));
        Some(DeniedItems { is_all: true, ..denied })
    }

    fn add(response: &mut AddPartitionsToTxnResponse, denied: AddPartitionsToTxnResponse) {
        response.results_by_topic_v3_and_below.extend(denied.results_by_topic_v3_and_below);
    }
}

impl Authorized for AddOffsetsToTxnRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        permissions.transactional_id(&self.transactional_id)?;
        permissions.group(&self.group_id)
    }
}

impl Authorized for EndTxnRequest {
    fn check(&self, _version: i16, permissions: &Permissions) -> Allowed {
        permissions.transactional_id(&self.transactional_id)
    }
}

impl Authorized for DescribeTransactionsRequest {
    one_by_one!(transactional_ids => transaction_states, |version, permissions, id| {
        permissions.transactional_id(id)
    });

    fn hide(response: &mut DescribeTransactionsResponse, permissions: &Permissions) {
        for state in &mut response.transaction_states {
            state.topics.retain(|topic| permissions.can_describe_topic(&topic.topic));
        }
    }
}

impl Authorized for ListTransactionsRequest {
    fn hide(response: &mut ListTransactionsResponse, permissions: &Permissions) {
        let is_visible =
            |id: &str| permissions.include(Operation::Describe, ResourceType::TransactionalId, id);
        response.transaction_states.retain(|state| is_visible(&state.transactional_id));
    }
}
