//! Adapts the group, transaction, share and registry coordinators to one trait, so that the broker finds and runs all
//! four with the same code.

use std::collections::BTreeSet;
use std::sync::Arc;

use chronik_coordinator::CoordinatorChange;
use chronik_coordinator::coordinator::{Coordinator, CoordinatorRecord, MarkerRequest};
use chronik_coordinator::groups::{GroupReply, GroupRequest, Groups, GroupsConfig};
use chronik_coordinator::registry::{self, Command, RegistryConfig, RegistryCoordinator, RegistryError};
use chronik_coordinator::share::{ShareConfig, ShareCoordinator, ShareReply, ShareRequest};
use chronik_coordinator::transactions::{
    TransactionCoordinator, TransactionReply, TransactionRequest, TransactionStatus, TransactionsConfig,
};
use chronik_metadata::MetaImage;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{PartitionIndex, PartitionKey};

use super::Coordinators;
use super::partition::CoordinatorPartitions;
use super::topics::InternalTopic;
use crate::state::config::BrokerConfig;
use crate::state::coordinators::{ActiveCoordinators, NodeCoordinators};
use crate::state::fences::subject::Subjects;
use crate::state::release::Release;

/// A kind of coordinator that the broker can run.
pub(crate) trait CoordinatorKind:
    Coordinator<State: 'static, Request: Send + 'static, Reply: Send + 'static> + Sized + 'static
{
    /// The internal topic whose partitions store the coordinator's records.
    const TOPIC: InternalTopic;

    /// Extracts from one of the coordinator's records the change to show on the timeline, if any.
    const TIMELINE_CHANGE: fn(&CoordinatorRecord) -> Option<CoordinatorChange>;

    /// Returns what a request changes, for its fence.
    const SUBJECTS: fn(&Self::Request) -> Subjects;

    /// Returns one shard's coordinator partitions of this kind.
    fn partitions(shard: &Coordinators) -> &CoordinatorPartitions<Self::State>;

    /// Returns one node's active coordinators of this kind.
    fn active(coordinators: &NodeCoordinators) -> &ActiveCoordinators<Self>;

    /// Builds the coordinator's configuration from the node's configuration and the current metadata.
    fn build_config(config: &BrokerConfig, image: &Arc<MetaImage>) -> Self::Config;

    /// Returns the records that adjust the coordinator of `key` to the losses that wait for it in `image`.
    fn adjust_to_losses(state: &Self::State, key: PartitionKey, image: &MetaImage) -> Vec<CoordinatorRecord>;

    /// Builds a reply to `request` that carries only `error_code`.
    fn error_reply(request: &Self::Request, error_code: ErrorCode) -> Self::Reply;

    /// Builds the request that reports to the coordinator that `partitions` have their transaction marker.
    /// Returns `None` for coordinators that never request markers.
    fn build_markers_written_request(
        marker_request: &MarkerRequest,
        partitions: Vec<(String, PartitionIndex)>,
    ) -> Option<Self::Request>;
}

impl CoordinatorKind for Groups {
    const TOPIC: InternalTopic = InternalTopic::ConsumerOffsets;
    const SUBJECTS: fn(&GroupRequest) -> Subjects = Subjects::of_group_request;
    const TIMELINE_CHANGE: fn(&CoordinatorRecord) -> Option<CoordinatorChange> =
        CoordinatorChange::from_group_record;

    fn partitions(shard: &Coordinators) -> &CoordinatorPartitions<Self::State> {
        &shard.groups
    }

    fn active(coordinators: &NodeCoordinators) -> &ActiveCoordinators<Self> {
        &coordinators.groups
    }

    fn build_config(config: &BrokerConfig, image: &Arc<MetaImage>) -> GroupsConfig {
        let configured = GroupsConfig::from_image(image, config.node, &config.broker_config);
        // Monitors that were written for earlier releases cannot decode a record with a topic id.
        let stores_topic_ids = Release::from_config(&config.broker_config) >= Release(4, 1);
        let ages_from_ms = config.ages_from_ms.max(image.retention_pause().map(|pause| pause.end));
        GroupsConfig { ages_from_ms, stores_topic_ids, ..configured }
    }

    fn adjust_to_losses(state: &Self::State, key: PartitionKey, image: &MetaImage) -> Vec<CoordinatorRecord> {
        let rewinds = state.rewind_to_log_ends(|topic, index| {
            image.losses.log_end(key, PartitionKey::new(image.topic(topic)?.id, PartitionIndex(index)))
        });
        log_rewinds(rewinds)
    }

    fn error_reply(request: &GroupRequest, error_code: ErrorCode) -> GroupReply {
        request.call.error_reply(error_code)
    }

    fn build_markers_written_request(
        _: &MarkerRequest,
        _: Vec<(String, PartitionIndex)>,
    ) -> Option<GroupRequest> {
        None
    }
}

impl CoordinatorKind for TransactionCoordinator {
    const TOPIC: InternalTopic = InternalTopic::TransactionState;
    const SUBJECTS: fn(&TransactionRequest) -> Subjects = Subjects::of_transaction_request;
    const TIMELINE_CHANGE: fn(&CoordinatorRecord) -> Option<CoordinatorChange> =
        CoordinatorChange::from_transaction_record;

    fn partitions(shard: &Coordinators) -> &CoordinatorPartitions<Self::State> {
        &shard.transactions
    }

    fn active(coordinators: &NodeCoordinators) -> &ActiveCoordinators<Self> {
        &coordinators.transactions
    }

    fn build_config(config: &BrokerConfig, image: &Arc<MetaImage>) -> TransactionsConfig {
        let configured = TransactionsConfig::from_image(image, config.node, &config.broker_config);
        TransactionsConfig { ages_from_ms: config.ages_from_ms, ..configured }
    }

    /// A partition may have seen a later epoch of a producer than this log has, so each transactional id starts anew. A
    /// commit that is decided is still completed.
    fn adjust_to_losses(state: &Self::State, _: PartitionKey, _: &MetaImage) -> Vec<CoordinatorRecord> {
        state.tombstones(|status| status != TransactionStatus::PrepareCommit)
    }

    fn error_reply(request: &TransactionRequest, error_code: ErrorCode) -> TransactionReply {
        request.error_reply(error_code)
    }

    fn build_markers_written_request(
        marker_request: &MarkerRequest,
        partitions: Vec<(String, PartitionIndex)>,
    ) -> Option<TransactionRequest> {
        Some(TransactionRequest::MarkersWritten {
            transactional_id: marker_request.transactional_id.to_string(),
            producer_id: marker_request.producer_id,
            producer_epoch: marker_request.producer_epoch,
            partitions,
        })
    }
}

impl CoordinatorKind for ShareCoordinator {
    const TOPIC: InternalTopic = InternalTopic::ShareGroupState;
    const SUBJECTS: fn(&ShareRequest) -> Subjects = Subjects::of_share_request;
    const TIMELINE_CHANGE: fn(&CoordinatorRecord) -> Option<CoordinatorChange> = |_| None;

    fn partitions(shard: &Coordinators) -> &CoordinatorPartitions<Self::State> {
        &shard.share_states
    }

    fn active(coordinators: &NodeCoordinators) -> &ActiveCoordinators<Self> {
        &coordinators.share_states
    }

    fn build_config(config: &BrokerConfig, image: &Arc<MetaImage>) -> ShareConfig {
        ShareConfig::from_image(image, config.node, &config.broker_config)
    }

    fn adjust_to_losses(state: &Self::State, key: PartitionKey, image: &MetaImage) -> Vec<CoordinatorRecord> {
        log_rewinds(
            state.rewind_to_log_ends(|topic, index| {
                image.losses.log_end(key, PartitionKey::new(topic, index))
            }),
        )
    }

    fn error_reply(_: &ShareRequest, error_code: ErrorCode) -> ShareReply {
        Err(error_code)
    }

    fn build_markers_written_request(
        _: &MarkerRequest,
        _: Vec<(String, PartitionIndex)>,
    ) -> Option<ShareRequest> {
        None
    }
}

impl CoordinatorKind for RegistryCoordinator {
    const TOPIC: InternalTopic = InternalTopic::Schemas;
    const SUBJECTS: fn(&Command) -> Subjects = Subjects::of_registry_command;
    const TIMELINE_CHANGE: fn(&CoordinatorRecord) -> Option<CoordinatorChange> =
        CoordinatorChange::from_registry_record;

    fn partitions(shard: &Coordinators) -> &CoordinatorPartitions<Self::State> {
        &shard.registry
    }

    fn active(coordinators: &NodeCoordinators) -> &ActiveCoordinators<Self> {
        &coordinators.registry
    }

    fn build_config(_: &BrokerConfig, image: &Arc<MetaImage>) -> RegistryConfig {
        RegistryConfig::after_recoveries(image.recovery_count())
    }

    fn adjust_to_losses(state: &Self::State, _: PartitionKey, _: &MetaImage) -> Vec<CoordinatorRecord> {
        state.skip_lost_ids()
    }

    fn error_reply(_: &Command, error_code: ErrorCode) -> Self::Reply {
        Err(RegistryError::new(registry::code::STORE_FAILED, error_code.to_string()))
    }

    fn build_markers_written_request(_: &MarkerRequest, _: Vec<(String, PartitionIndex)>) -> Option<Command> {
        None
    }
}

fn log_rewinds(rewinds: Vec<(Arc<str>, CoordinatorRecord)>) -> Vec<CoordinatorRecord> {
    let (groups, records): (BTreeSet<_>, _) = rewinds.into_iter().unzip();
    for group in groups {
        tracing::warn!(?group, "the group had consumed lost records, and continues at the first new one");
    }
    records
}
