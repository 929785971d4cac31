//! Finds the coordinator for a group id, transactional id or share-partition (its `name`). The name is hashed
//! to a partition of an internal topic, and the leader of that partition is the coordinator.

use std::rc::Rc;
use std::sync::Arc;

use chronik_wire::error_code::ErrorCode;
use chronik_wire::types::{NodeId, PartitionKey};
use tokio::sync::oneshot;

use super::kinds::CoordinatorKind;
use super::topics::{self, InternalTopic, InternalTopics};
use crate::shard::admin::topics::TopicAdmin;
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::peer_calls::Leader;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::coordinators::{NodeCoordinators, QueuedRequest, VerifiedTransaction};
use crate::state::fences::Fences;
use crate::state::fences::requester::Requester;
use crate::state::metadata::MetadataState;
use crate::state::runtime::{Runtime, timeout_at};

/// The reason why a coordinator is not active on this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NoCoordinator {
    /// The internal topic does not exist yet.
    NoTopic,
    /// This node knows no leader of the coordinator partition.
    Unavailable,
    /// This node leads the partition, but the coordinator is not active yet.
    Loading,
    /// Another node leads the partition.
    Elsewhere(NodeId, PartitionKey),
}

impl NoCoordinator {
    /// Returns the error code for the client. All of these codes are retriable.
    pub(crate) fn error_code(self) -> ErrorCode {
        match self {
            NoCoordinator::Unavailable => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            NoCoordinator::Loading => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            NoCoordinator::NoTopic | NoCoordinator::Elsewhere(..) => ErrorCode::NOT_COORDINATOR,
        }
    }
}

/// Finds coordinators, and calls local ones.
pub(crate) struct CoordinatorFinder {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    view: Arc<SharedView>,
    membership: Arc<NodeMembership>,
    active: Arc<NodeCoordinators>,
    runtime: Rc<dyn Runtime>,
    internal_topics: InternalTopics,
    fences: Arc<Fences>,
}

impl CoordinatorFinder {
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        topics: Rc<TopicAdmin>,
    ) -> CoordinatorFinder {
        let ShardContext { node, runtime, .. } = context;
        let internal_topics = InternalTopics {
            config: Arc::clone(&node.config),
            metadata: Arc::clone(&node.metadata),
            controller,
            topics,
        };
        CoordinatorFinder {
            config: Arc::clone(&node.config),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            membership: Arc::clone(&node.membership),
            active: Arc::clone(&node.coordinators),
            runtime,
            internal_topics,
            fences: Arc::clone(&node.fences),
        }
    }

    /// Returns the leader of a partition according to this node's view.
    pub(crate) fn leader_of(&self, key: PartitionKey) -> Option<NodeId> {
        self.view.with(|view| view.live_leader(key)).map(|(leader, _)| leader)
    }

    /// Returns the coordinator partition for `name` if its coordinator is active on this node.
    ///
    /// # Errors
    /// The reason why it is not, including the coordinator's node if that is known.
    pub(crate) fn find_local<K: CoordinatorKind>(&self, name: &str) -> Result<PartitionKey, NoCoordinator> {
        let key = topics::coordinator_partition_of(&self.metadata.image(), K::TOPIC, name)
            .ok_or(NoCoordinator::NoTopic)?;
        if K::active(&self.active).sender(key).is_some() {
            return Ok(key);
        }
        match self.leader_of(key) {
            Some(node) if node == self.config.node => Err(NoCoordinator::Loading),
            Some(node) => Err(NoCoordinator::Elsewhere(node, key)),
            None => Err(NoCoordinator::Unavailable),
        }
    }

    /// Like [`CoordinatorFinder::find_local`], but first waits for a coordinator that is starting.
    ///
    /// # Errors
    /// The coordinator is on another node, or is not active by `deadline_ms`.
    pub(crate) async fn await_local<K: CoordinatorKind>(
        &self,
        name: &str,
        deadline_ms: u64,
    ) -> Result<PartitionKey, NoCoordinator> {
        if let Some(key) = topics::coordinator_partition_of(&self.metadata.image(), K::TOPIC, name) {
            self.await_started::<K>(key, deadline_ms).await;
        }
        self.find_local::<K>(name)
    }

    /// Waits while the partition is in its first election, or this node leads it and is still loading the coordinator.
    pub(crate) async fn await_started<K: CoordinatorKind>(&self, key: PartitionKey, deadline_ms: u64) {
        self.await_view_condition(deadline_ms, || {
            K::active(&self.active).sender(key).is_some()
                || (!self.is_in_first_election(key) && self.leader_of(key) != Some(self.config.node))
        })
        .await;
    }

    /// Returns the leader of a coordinator partition. Waits for the first election, which is a normal part of
    /// creating the topic. Later elections are not awaited: this node may be partitioned, and the client
    /// should try another one.
    async fn await_leader(&self, key: PartitionKey, deadline_ms: u64) -> Option<NodeId> {
        self.await_view_condition(deadline_ms, || !self.is_in_first_election(key)).await;
        self.leader_of(key)
    }

    /// Whether the partition's first election is in progress. A node that restarts without contact to its
    /// peers has never seen a leader either, but it would not learn the result of an election, so this is
    /// false there.
    fn is_in_first_election(&self, key: PartitionKey) -> bool {
        let is_isolated = || {
            self.view.with(|view| view.live_peers().is_empty())
                && !self.membership.other_nodes(&self.metadata.image()).is_empty()
        };
        !self.view.with(|view| view.has_had_leader(key)) && !is_isolated()
    }

    async fn await_view_condition(&self, deadline_ms: u64, condition: impl Fn() -> bool) {
        if condition() {
            return;
        }
        let mut view_changes = self.view.subscribe();
        while !condition() && timeout_at(&*self.runtime, deadline_ms, view_changes.changed()).await.is_some()
        {
        }
    }

    /// Calls the local coordinator of a partition on behalf of this node. Returns `None` if the coordinator stopped before
    /// it replied, could not confirm its leadership, is overloaded, or has not replied by the deadline.
    pub(crate) async fn call<K: CoordinatorKind>(
        &self,
        key: PartitionKey,
        request: K::Request,
        deadline_ms: u64,
    ) -> Option<K::Reply> {
        let reply = self.submit::<K>(key, request, None, &Requester::ThisNode).await?;
        timeout_at(&*self.runtime, deadline_ms, reply).await?.ok()
    }

    /// Checks a request's fence and queues the request at the local coordinator of a partition. Returns `None` if the request
    /// is late. The coordinator drops a `verified` request if a transaction marker has arrived since the verification.
    pub(crate) async fn submit<K: CoordinatorKind>(
        &self,
        key: PartitionKey,
        request: K::Request,
        verified: Option<VerifiedTransaction>,
        requester: &Requester,
    ) -> Option<oneshot::Receiver<K::Reply>> {
        let subjects = K::SUBJECTS(&request);
        let admit = |term| self.fences.admit_to_coordinator((key, term), requester, &subjects).is_ok();
        let (reply, reply_receiver) = oneshot::channel();
        let mut queued = QueuedRequest { request, verified, reply };
        while let Some(rejected) = K::active(&self.active).enqueue_if(key, queued, &admit) {
            queued = requester.renew_fence().await.then_some(rejected)?;
        }
        Some(reply_receiver)
    }

    /// Returns the node that coordinates a transactional id. The producer may have learned of a new
    /// `__transaction_state` before this node did, so a missing topic is confirmed at the metadata read gate.
    pub(crate) async fn find_transaction_coordinator(&self, id: &str, deadline_ms: u64) -> Option<Leader> {
        let partition =
            || topics::coordinator_partition_of(&self.metadata.image(), InternalTopic::TransactionState, id);
        if partition().is_none() {
            self.internal_topics.controller.pass_metadata_gate(deadline_ms).await.ok()?;
        }
        let key = partition()?;
        Some(Leader::of(key, self.await_leader(key, deadline_ms).await?))
    }

    /// Returns the coordinator partition for `name`. Creates the internal topic if it does not exist.
    ///
    /// # Errors
    /// COORDINATOR_NOT_AVAILABLE while the topic cannot be created.
    pub(crate) async fn ensure_topic_and_find_partition(
        &self,
        topic: InternalTopic,
        name: &str,
        deadline_ms: u64,
    ) -> Result<PartitionKey, ErrorCode> {
        self.internal_topics.find_partition_or_create_topic(topic, name, deadline_ms).await
    }

    /// Creates an internal topic and logs a failure. Concurrent callers all wait until it exists.
    pub(crate) async fn create_internal_topic(&self, topic: InternalTopic, deadline_ms: u64) {
        self.internal_topics.create_topic(topic, deadline_ms).await;
    }

    /// Returns the node that coordinates `name`. Creates the internal topic if needed and waits for the
    /// partition's first leader.
    pub(crate) async fn find(
        &self,
        topic: InternalTopic,
        name: &str,
        deadline_ms: u64,
    ) -> Result<NodeId, ErrorCode> {
        let key = self.ensure_topic_and_find_partition(topic, name, deadline_ms).await?;
        self.await_leader(key, deadline_ms).await.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)
    }
}
