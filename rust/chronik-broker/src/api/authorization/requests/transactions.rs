//! Authorization of transaction requests and of InitProducerId.

use chronik_security::{Operation, ResourceType};
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::ErrorResponse;
use chronik_wire::messages::*;

use crate::api::authorization::enforcement::{AuthorizableRequest, DeniedItems, take_denied_items};
use crate::api::permissions::{AuthorizationResult, Permissions};

/// The first version of AddPartitionsToTxn that only brokers send.
const TRANSACTIONS_FROM: i16 = 4;

impl AuthorizableRequest for InitProducerIdRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        match &self.transactional_id {
            Some(id) => permissions.authorize_transactional_id(id),
            None => permissions.authorize_idempotent_write(),
        }
    }
}

impl AuthorizableRequest for AddPartitionsToTxnRequest {
    fn authorize(&self, version: i16, permissions: &Permissions) -> AuthorizationResult {
        if version >= TRANSACTIONS_FROM {
            return permissions.authorize_cluster();
        }
        permissions.authorize_transactional_id(&self.v3_and_below_transactional_id)
    }

    /// If any topic is denied, no partition is added to the transaction, and the other topics get
    /// OPERATION_NOT_ATTEMPTED.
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
        let authorize_topic =
            |topic: &add_partitions_to_txn::AddPartitionsToTxnTopic| permissions.authorize_topic(&topic.name);
        let mut denied = take_denied_items(topics, authorize_topic, respond, Self::merge_denied)?;
        Self::merge_denied(
            &mut denied.response,
            respond(std::mem::take(topics), ErrorCode::OPERATION_NOT_ATTEMPTED),
        );
        Some(DeniedItems { is_whole_request: true, ..denied })
    }

    fn merge_denied(response: &mut AddPartitionsToTxnResponse, denied: AddPartitionsToTxnResponse) {
        response.results_by_topic_v3_and_below.extend(denied.results_by_topic_v3_and_below);
    }
}

impl AuthorizableRequest for AddOffsetsToTxnRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        permissions.authorize_transactional_id(&self.transactional_id)?;
        permissions.authorize_group(&self.group_id)
    }
}

impl AuthorizableRequest for EndTxnRequest {
    fn authorize(&self, _version: i16, permissions: &Permissions) -> AuthorizationResult {
        permissions.authorize_transactional_id(&self.transactional_id)
    }
}

impl AuthorizableRequest for DescribeTransactionsRequest {
    authorize_each!(transactional_ids => transaction_states, |version, permissions, id| {
        permissions.authorize_transactional_id(id)
    });

    fn filter_response(response: &mut DescribeTransactionsResponse, permissions: &Permissions) {
        for state in &mut response.transaction_states {
            state.topics.retain(|topic| permissions.can_describe_topic(&topic.topic));
        }
    }
}

impl AuthorizableRequest for ListTransactionsRequest {
    fn filter_response(response: &mut ListTransactionsResponse, permissions: &Permissions) {
        let is_visible =
            |id: &str| permissions.allows(Operation::Describe, ResourceType::TransactionalId, id);
        response.transaction_states.retain(|state| is_visible(&state.transactional_id));
    }
}
