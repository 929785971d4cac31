//! Handles DescribeTransactions and ListTransactions.

use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::describe_transactions::{TopicData, TransactionState as DescribedTransaction};
use chronik_wire::messages::list_transactions::{
    ListTransactionsRequest, ListTransactionsResponse, TransactionState as ListedTransaction,
};

use super::request::{TransactionReply, list_error_reply};
use super::state::TransactionsState;
use super::transaction::{NO_TIMESTAMP, Partitions, Transaction, TransactionStatus};
use crate::coordinator::Inputs;
use crate::pattern::Pattern;

/// Kafka transaction states that this coordinator never uses. They are valid in a filter but match nothing.
const UNUSED_KAFKA_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

pub(super) fn describe(state: &TransactionsState, transactional_id: String) -> TransactionReply {
    let found = state.get(&transactional_id);
    let mut described = DescribedTransaction { transactional_id, ..Default::default() };
    match found {
        _ if described.transactional_id.is_empty() => described.error_code = ErrorCode::INVALID_REQUEST,
        None => described.error_code = ErrorCode::TRANSACTIONAL_ID_NOT_FOUND,
        Some(transaction) => {
            (described.producer_id, described.producer_epoch) = transaction.producer_id_and_epoch();
            described.transaction_state = transaction.status.name().to_owned();
            described.transaction_timeout_ms = transaction.timeout_ms;
            described.transaction_start_time_ms = transaction.started_ms;
            described.topics = group_by_topic(&transaction.partitions);
        }
    }
    TransactionReply::Describe(described)
}

pub(super) fn list(
    state: &TransactionsState,
    request: &ListTransactionsRequest,
    inputs: Inputs,
) -> TransactionReply {
    let pattern = match request.transactional_id_pattern.as_deref() {
        None | Some("") => None,
        Some(text) => match Pattern::new(text) {
            Some(pattern) => Some(pattern),
            None => return list_error_reply(ErrorCode::INVALID_REGULAR_EXPRESSION),
        },
    };
    let unknown_state_filters =
        request.state_filters.iter().filter(|name| !is_known_state(name)).cloned().collect();
    let transaction_states = state
        .iter()
        .filter(|(_, transaction)| matches_filters(request, transaction, inputs))
        .filter(|(id, _)| pattern.as_ref().is_none_or(|pattern| pattern.matches(id)))
        .map(|(id, transaction)| ListedTransaction {
            transactional_id: id.to_string(),
            producer_id: transaction.producer_id,
            transaction_state: transaction.status.name().to_owned(),
        })
        .collect();
    TransactionReply::List(ListTransactionsResponse {
        unknown_state_filters,
        transaction_states,
        ..Default::default()
    })
}

fn is_known_state(name: &str) -> bool {
    UNUSED_KAFKA_STATES.contains(&name) || TransactionStatus::ALL.iter().any(|status| status.name() == name)
}

fn matches_filters(request: &ListTransactionsRequest, transaction: &Transaction, inputs: Inputs) -> bool {
    let states = &request.state_filters;
    let producers = &request.producer_id_filters;
    let duration_ms = request.duration_filter;
    let running_ms = match transaction.started_ms {
        NO_TIMESTAMP => None,
        started_ms => Some(inputs.wall_ms.saturating_sub(started_ms)),
    };
    (states.is_empty() || states.iter().any(|state| state == transaction.status.name()))
        && (producers.is_empty() || producers.contains(&transaction.producer_id))
        && (duration_ms < 0 || running_ms.is_some_and(|running_ms| running_ms > duration_ms))
}

fn group_by_topic(partitions: &Partitions) -> Vec<TopicData> {
    let mut topics: Vec<TopicData> = Vec::new();
    for (topic, partition) in partitions {
        match topics.last_mut() {
            Some(last) if *last.topic == **topic => last.partitions.push(partition.0),
            _ => topics.push(TopicData { topic: topic.to_string(), partitions: vec![partition.0] }),
        }
    }
    topics
}
