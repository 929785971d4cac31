//! Direct calls to the coordinators that are active on a node, for the process that embeds the broker.
//!
//! These calls bypass the request path: they are not authorized, intercepted or recorded as requests. Like
//! any response of a coordinator, a result arrives only after everything that the coordinator appended before
//! it is committed. A result of `None` means that the coordinator is not active on this node, or stopped
//! before it responded.

use std::sync::Arc;

use chronik_coordinator::groups::{
    Caller, GroupCall, GroupControl, GroupControlError, GroupReply, GroupRequest,
};
use chronik_coordinator::transactions::{TransactionReply, TransactionRequest, TransactionStatus};
use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::messages::list_transactions::ListTransactionsRequest;
use chronik_wire::types::{PartitionIndex, PartitionKey};

use super::topics::{self, InternalTopic};
use crate::state::node_state::NodeState;

/// The coordinator of one partition of `__consumer_offsets` or `__transaction_state`, on one node.
#[derive(Clone)]
pub struct LocalCoordinator {
    node: Arc<NodeState>,
    key: PartitionKey,
}

/// A transaction whose markers are not all written yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnfinishedTransaction {
    /// The `transactional.id` of the producer.
    pub transactional_id: String,
    /// The producer id and epoch of the markers.
    pub producer: (i64, i16),
    /// The partitions that get a marker.
    pub partitions: Vec<(String, PartitionIndex)>,
}

impl LocalCoordinator {
    /// Returns the partitions of `__consumer_offsets`; empty until that topic is created for the first group.
    pub fn consumer_offsets_partitions(image: &MetaImage) -> Vec<PartitionKey> {
        topics::internal_topic_partitions(image, InternalTopic::ConsumerOffsets)
    }

    /// Returns the partitions of `__transaction_state`; empty until that topic is created for the first
    /// transactional producer.
    pub fn transaction_state_partitions(image: &MetaImage) -> Vec<PartitionKey> {
        topics::internal_topic_partitions(image, InternalTopic::TransactionState)
    }

    /// Returns the coordinator partition of a group; `None` if `__consumer_offsets` does not exist yet.
    pub fn partition_of_group(image: &MetaImage, group: &str) -> Option<PartitionKey> {
        topics::coordinator_partition_of(image, InternalTopic::ConsumerOffsets, group)
    }

    /// Returns the coordinator of a partition, if it is active on `node`.
    pub fn active_on(node: &Arc<NodeState>, key: PartitionKey) -> Option<LocalCoordinator> {
        let active = &node.coordinators;
        let is_active = active.groups.sender(key).is_some() || active.transactions.sender(key).is_some();
        is_active.then(|| LocalCoordinator { node: Arc::clone(node), key })
    }

    /// Returns the node that the coordinator runs on.
    pub fn node(&self) -> &NodeState {
        &self.node
    }

    /// Returns the ids of a group coordinator's groups.
    pub async fn list_group_ids(self) -> Option<Vec<String>> {
        let list = GroupCall::List { states_filter: Vec::new(), types_filter: Vec::new() };
        let GroupReply::List(groups) = self.call_group_coordinator(list).await? else { return None };
        Some(groups.into_iter().map(|group| group.group_id).collect())
    }

    /// Returns the topics that the members of a group subscribe to.
    pub async fn subscribed_topics(self, group_id: String) -> Option<Vec<String>> {
        let reply = self.call_group_coordinator(GroupCall::Subscription { group_id }).await?;
        let GroupReply::Subscription(topics) = reply else { return None };
        Some(topics.unwrap_or_default())
    }

    /// Executes a control command on a group coordinator.
    pub async fn execute_group_control(self, command: GroupControl) -> Option<Result<(), GroupControlError>> {
        let GroupReply::Control(result) = self.call_group_coordinator(GroupCall::Control(command)).await?
        else {
            return None;
        };
        Some(result)
    }

    /// Returns the transactions that a transaction coordinator is aborting, including all that have timed out
    /// by now.
    pub async fn aborting_transactions(self) -> Option<Vec<UnfinishedTransaction>> {
        self.describe_transactions(&[TransactionStatus::PrepareAbort], Vec::new()).await
    }

    /// Returns those pairs of a partition and a producer id for which a transaction coordinator will write a marker.
    pub(crate) async fn unfinished_among(
        self,
        mut open: Vec<(PartitionKey, i64)>,
    ) -> Option<Vec<(PartitionKey, i64)>> {
        use TransactionStatus::{Ongoing, PrepareAbort, PrepareCommit};
        let producers = open.iter().map(|(_, producer)| *producer).collect();
        let unfinished =
            self.describe_transactions(&[Ongoing, PrepareCommit, PrepareAbort], producers).await?;
        let image = self.node.image();
        open.retain(|(key, producer)| {
            // This node may not know the topic yet.
            let name = image.topic_by_id(key.topic).map(|topic| &*topic.name);
            let is_same = |(topic, index): &(String, PartitionIndex)| {
                *index == key.partition && name.is_none_or(|name| name == topic)
            };
            unfinished
                .iter()
                .any(|found| found.producer.0 == *producer && found.partitions.iter().any(is_same))
        });
        Some(open)
    }

    /// Returns the transactions in `states`, of all producers if `producer_id_filters` is empty.
    async fn describe_transactions(
        &self,
        states: &[TransactionStatus],
        producer_id_filters: Vec<i64>,
    ) -> Option<Vec<UnfinishedTransaction>> {
        let state_filters: Vec<_> = states.iter().map(|state| state.name().to_owned()).collect();
        let list = ListTransactionsRequest {
            state_filters: state_filters.clone(),
            producer_id_filters,
            ..Default::default()
        };
        let TransactionReply::List(listed) =
            self.call_transaction_coordinator(TransactionRequest::List(list)).await?
        else {
            return None;
        };
        (listed.error_code == ErrorCode::NONE).then_some(())?;
        let mut found = Vec::new();
        for transaction in listed.transaction_states {
            let describe = TransactionRequest::Describe { transactional_id: transaction.transactional_id };
            let TransactionReply::Describe(described) = self.call_transaction_coordinator(describe).await?
            else {
                return None;
            };
            if !state_filters.contains(&described.transaction_state) {
                continue;
            }
            let partitions = described.topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|index| (topic.topic.clone(), PartitionIndex(*index)))
            });
            found.push(UnfinishedTransaction {
                partitions: partitions.collect(),
                producer: (described.producer_id, described.producer_epoch),
                transactional_id: described.transactional_id,
            });
        }
        Some(found)
    }

    async fn call_group_coordinator(&self, call: GroupCall) -> Option<GroupReply> {
        let request = GroupRequest { call, caller: Caller::default() };
        self.node.coordinators.groups.call(self.key, request).await
    }

    async fn call_transaction_coordinator(&self, request: TransactionRequest) -> Option<TransactionReply> {
        self.node.coordinators.transactions.call(self.key, request).await
    }
}
