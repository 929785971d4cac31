//! The public interface of one shard's broker. The I/O layer or the simulator passes in client requests,
//! messages from other nodes, timer events and the results of log tasks, and [`Broker`] routes each to the
//! responsible component.

use std::rc::{Rc, Weak};
use std::sync::Arc;

use bytes::Bytes;
use chronik_metadata::{Action, CommandReply, NewTopic};
use chronik_replica::{LogTaskReport, ReplicaError};
use chronik_wire::level::Level;
use chronik_wire::messages::describe_log_dirs::WorkProgress;
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionKey, TopicId};

use crate::api::backup::BackupSession;
use crate::api::dispatch;
use crate::api::fetch::request::streaming;
use crate::api::health::{HealthProblem, readiness, readmission, safe_to_stop};
use crate::api::inspection::{self, Inventory};
use crate::api::parts::BrokerParts;
use crate::api::peer_messages;
use crate::api::request::DispatchResult;
use crate::shard::admin::topics::CreateTopicResults;
use crate::shard::balancing::leaders::LeaderBalancer;
use crate::shard::balancing::replicas::ReplicaBalancer;
use crate::shard::balancing::throttles;
use crate::shard::cluster::levels::RaiseError;
use crate::shard::cluster::membership;
use crate::shard::cluster::registration::Registration;
use crate::shard::cluster::removal::RemovalError;
use crate::shard::cluster::{rollback, unclean_stop};
use crate::shard::context::ShardContext;
use crate::shard::internal_rpc::controller::ControllerError;
use crate::shard::internal_rpc::peer_calls::Callee;
use crate::shard::internal_rpc::peer_requests::LocalRequestHandler;
use crate::shard::partitions::metadata_replica;
use crate::shard::response_memory;
use crate::shard::schemas::client::RegistryClient;
use crate::shard::scrub::pass::start_scrubbing;
use crate::shard::{data_directory, losses, upgrade};
use crate::state::connection::{Connection, RequestClass};
use crate::state::fences::requester::Requester;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::{ForwardedClient, NodeMessage};
use crate::state::node_state::NodeState;
use crate::state::runtime::{Runtime, random_u128};

/// The broker of one node on one of its shards.
pub struct Broker {
    parts: Rc<BrokerParts>,
    shard: usize,
}

impl Broker {
    /// Creates the broker of shard `shard`. On shard 0 this also opens the metadata replica, so that the
    /// replica exists before any listener accepts a connection.
    pub fn new(
        node: Arc<NodeState>,
        shard: usize,
        runtime: Rc<dyn Runtime>,
        hosts: Hosts,
    ) -> Result<Rc<Broker>, ReplicaError> {
        membership::start_as_learner_unless_member(&node.membership, &mut hosts.own_host().borrow_mut());
        hosts.own_host().borrow_mut().set_throttle(Arc::clone(&node.replication_throttle));
        hosts.own_host().borrow_mut().set_status_board(Arc::clone(&node.statuses));
        hosts.own_host().borrow_mut().set_announcements(node.view.clone());
        hosts.own_host().borrow_mut().set_disk_monitor(Arc::clone(&node.disk));
        if shard == 0 {
            let NodeState { config, membership, metadata, undecodable, replicas, .. } = &*node;
            let disk = Arc::clone(hosts.own_host().borrow().disk());
            data_directory::check_identity_or_prepare_new_disk(&disk)
                .map_err(|source| ReplicaError::Identity { source })?;
            let sync = hosts.own_host().borrow().config().sync;
            upgrade::upgrade_directory(&disk, config.node, config.min_level, sync)
                .map_err(|source| ReplicaError::Identity { source })?;
            membership::open_identity(config.node, membership, &hosts, DirectoryId(random_u128(&*runtime)))?;
            replicas.set_registry(data_directory::open_replica_registry(
                config, membership, replicas, &disk, sync,
            )?);
            rollback::load_disk_history(config, membership, &hosts)?;
            unclean_stop::check_last_stop(&node, &hosts)
                .map_err(|source| ReplicaError::Log { key: PartitionKey::META, source })?;
            metadata_replica::open(
                config,
                membership,
                metadata,
                undecodable,
                &mut hosts.own_host().borrow_mut(),
            )?;
            if !membership.startup.had_metadata() {
                data_directory::set_aside_unknown_topics(&disk)
                    .map_err(|source| ReplicaError::Log { key: PartitionKey::META, source })?;
            }
        }
        let parts = BrokerParts::new(ShardContext { node, hosts, runtime }, shard, local_dispatcher);
        Ok(Rc::new(Broker { parts, shard }))
    }

    /// Returns the state shared with the node's other shards.
    pub fn node(&self) -> &Arc<NodeState> {
        &self.parts.node
    }

    /// Returns the handle that gives access to this node's replicas on all shards.
    pub fn hosts(&self) -> &Hosts {
        &self.parts.hosts
    }

    /// Returns this shard's client for the Schema Registry.
    pub fn schemas(&self) -> &Rc<RegistryClient> {
        &self.parts.schemas
    }

    /// Starts the background tasks: reconciling this shard's replicas with the metadata and, on shard 0, the
    /// bootstrap, the disk history, this node's registration and balancing.
    pub fn start(&self) {
        let BrokerParts { node, hosts, runtime, cluster, controller, partitions, .. } = &*self.parts;
        runtime.spawn(Box::pin(Rc::clone(partitions).reconcile_forever()));
        if self.shard == 0 {
            cluster.send_heartbeats();
            cluster.announce_disk_history_to_all();
            cluster.maintain_disk_history();
            cluster.request_voter_status();
            self.start_balancing();
            runtime.spawn(Box::pin(Rc::clone(&self.parts.topics).complete_deletions_forever()));
            runtime.spawn(Box::pin(self.parts.expiry.evidence.clone().confirm_forever()));
            let (node, hosts, runtime) = (Arc::clone(node), hosts.clone(), Rc::clone(runtime));
            let context = ShardContext { node, hosts, runtime: Rc::clone(&runtime) };
            start_scrubbing(
                context.clone(),
                Rc::clone(&self.parts.peers),
                Rc::clone(&self.parts.replica_queries),
            );
            runtime
                .spawn(Box::pin(losses::record_local_losses_forever(context.clone(), Rc::clone(controller))));
            runtime.spawn(Box::pin(losses::abort_abandoned_transactions_forever(
                context.clone(),
                Rc::clone(controller),
                Rc::clone(&self.parts.replica_queries),
            )));
            let registration = Registration::new(context, Rc::clone(cluster), Rc::clone(controller));
            runtime.spawn(Box::pin(Rc::clone(&registration).register_with_retries()));
            runtime.spawn(Box::pin(readiness::track_catch_up(Rc::clone(&self.parts))));
            runtime.spawn(Box::pin(Rc::clone(&registration).replace_replicas_of_other_disks()));
            runtime.spawn(Box::pin(Rc::clone(&registration).mark_acls_after_accepted_losses()));
            runtime.spawn(Box::pin(registration.raise_metadata_level_forever()));
            runtime.spawn(Box::pin(Rc::clone(cluster).raise_level_when_due()));
            runtime.spawn(Box::pin(Rc::clone(cluster).warn_if_disk_unadmitted()));
        }
    }

    fn start_balancing(&self) {
        let BrokerParts { node, hosts, runtime, controller, peers, .. } = &*self.parts;
        let context =
            || ShardContext { node: Arc::clone(node), hosts: hosts.clone(), runtime: Rc::clone(runtime) };
        runtime.spawn(Box::pin(throttles::update_forever(context())));
        runtime.spawn(Box::pin(LeaderBalancer { context: context(), peers: Rc::clone(peers) }.run()));
        runtime
            .spawn(Box::pin(ReplicaBalancer::new(context(), Rc::clone(controller), Rc::clone(peers)).run()));
    }

    /// Handles one request frame. Returns the response frame in chunks, or `None` for a Produce with
    /// `acks=0`. Neither frame includes the length prefix.
    pub fn handle(&self, connection: &Connection, frame: Bytes) -> impl Future<Output = DispatchResult> {
        dispatch::handle(Rc::clone(&self.parts), connection, frame)
    }

    /// Returns the next chunks of a response that has [remaining bytes](Connection::remaining_response_bytes). The
    /// connection must start no request until there are none.
    pub async fn continue_response(&self, connection: &Connection) -> Vec<Bytes> {
        match &connection.response_stream {
            Some(stream) => streaming::continue_response(&self.parts, stream).await,
            None => Vec::new(),
        }
    }

    /// Must be called before the first request of a connection that has a socket.
    pub fn on_connection_accepted(&self, connection: &Connection) {
        self.parts.node.fences.on_connection_accepted(&connection.requester);
    }

    /// Records that a connection has nothing more to read. If `is_open` confirms that at this moment, its client has not
    /// given up any request yet.
    pub fn on_connection_drained(&self, connection: &Connection, is_open: &dyn Fn() -> bool) {
        let is_settled = connection.requester.is_unproven() && connection.has_passed_on_all_requests();
        self.parts.node.fences.on_connection_drained(&connection.requester, is_settled, is_open);
    }

    /// Ends the fetch sessions of a connection.
    pub fn on_connection_closed(&self, connection: &Connection) {
        self.parts.fetch_sessions.borrow_mut().on_connection_closed(connection.id);
    }

    /// Sends a request frame to `node`, which may be this node, and returns the response frame, or `None` if
    /// there is none within `wait_ms`.
    ///
    /// The request is authorized as `client`; without one it has all permissions. It is not treated as a
    /// client request, so it is not intercepted, timed or recorded on the timeline.
    pub async fn send_request(
        &self,
        node: NodeId,
        client: Option<ForwardedClient>,
        frame: Bytes,
        wait_ms: u64,
    ) -> Option<Bytes> {
        let deadline_ms = self.parts.runtime.now_ms() + wait_ms;
        match self.parts.peers.call_with_frame(Callee::Node(node), client, None, frame, deadline_ms).await? {
            CallResponse::Bytes(frame) => Some(frame),
            _ => None,
        }
    }

    /// Waits until the node has every change of users and ACLs that has been acknowledged. Returns false if it cannot confirm that.
    pub async fn confirm_access(&self) -> bool {
        self.parts.access_lease.confirm().await
    }

    /// Returns why stopping this node now would cost a partition or the metadata quorum its majority, or `None`
    /// if it would not.
    pub async fn unsafe_to_stop_reason(&self) -> Option<HealthProblem> {
        safe_to_stop::unsafe_to_stop_reason(&self.parts).await
    }

    /// Starts a task that has this node's disk readmitted if it is new, as soon as no partition needs the
    /// previous one.
    pub fn readmit_when_safe(&self) {
        let parts = Rc::clone(&self.parts);
        self.parts.runtime.spawn(Box::pin(async move { readmission::readmit_when_safe(&parts).await }));
    }

    /// Returns the current state of this node's replicas and disk.
    pub async fn inventory(&self) -> Inventory {
        inspection::collect_inventory(&self.parts.hosts).await
    }

    /// Returns the progress of this node's long-running tasks, including the catch-up of followers of the
    /// partitions that it leads.
    pub async fn background_task_progress(&self) -> Vec<WorkProgress> {
        inspection::collect_task_and_follower_progress(&self.parts.node, &self.parts.hosts).await
    }

    /// Returns how the I/O layer must order a request within its connection. A frame without a readable API
    /// key is [`RequestClass::Ordered`].
    pub fn request_class(frame: &Bytes) -> RequestClass {
        dispatch::request_class(frame)
    }

    /// Creates `topics` through the controller and waits until every live node can serve them. Each topic
    /// succeeds or fails independently. With `validate_only` nothing is changed.
    pub async fn create_topics(
        &self,
        topics: Vec<NewTopic>,
        validate_only: bool,
        deadline_ms: u64,
    ) -> CreateTopicResults {
        self.parts.topics.create(&Requester::ThisNode, topics, validate_only, deadline_ms).await
    }

    /// Starts moving the replicas off a node, and returns warnings about the consequences.
    ///
    /// # Errors
    /// [`RemovalError`], for example if a partition or the metadata would be left without a live majority.
    pub async fn start_removal(&self, node: NodeId, deadline_ms: u64) -> Result<Vec<String>, RemovalError> {
        self.parts.removal.start(node, deadline_ms).await
    }

    /// Waits for a removal that has started and unregisters the node, which can then be switched off.
    ///
    /// # Errors
    /// [`RemovalError::Unfinished`] reports the progress at the deadline; call again to continue.
    pub async fn finish_removal(&self, node: NodeId, deadline_ms: u64) -> Result<(), RemovalError> {
        self.parts.removal.finish(node, deadline_ms).await
    }

    /// Cancels a removal. The node's replicas move back to it in the background.
    ///
    /// # Errors
    /// [`RemovalError`], for example if the node is not being removed.
    pub async fn cancel_removal(&self, node: NodeId, deadline_ms: u64) -> Result<(), RemovalError> {
        self.parts.removal.cancel(node, deadline_ms).await
    }

    /// Raises the cluster level, which selects the formats that nodes may write, to `level`. Returns when the
    /// metadata records it and every live node has stored it. With `validate_only` nothing is changed.
    ///
    /// # Errors
    /// [`RaiseError`].
    pub async fn raise_cluster_level(
        &self,
        level: Level,
        validate_only: bool,
        deadline_ms: u64,
    ) -> Result<(), RaiseError> {
        self.parts.cluster.raise_level(level, validate_only, deadline_ms).await
    }

    /// Opens a session through which a backup reads this node's replicas.
    pub fn open_backup_session(&self) -> BackupSession {
        BackupSession::new(Rc::clone(&self.parts))
    }

    /// Submits `action` to the controller and returns its reply.
    pub async fn call_controller(
        &self,
        action: Action,
        deadline_ms: u64,
    ) -> Result<CommandReply, ControllerError> {
        self.parts.controller.call(action, deadline_ms).await
    }

    /// Waits until every live node has applied the metadata up to `applied` and knows a leader for every
    /// partition of `topics`. Returns false if a node has not done so by `deadline_ms`.
    pub async fn await_topic_propagation(
        &self,
        applied: Offset,
        topics: &[TopicId],
        deadline_ms: u64,
    ) -> bool {
        self.parts.controller.await_topics_on_live_nodes(applied, topics, deadline_ms).await
    }

    /// Sends heartbeats to the other nodes, detects unresponsive ones, and stores the disk history (which
    /// reveals a disk restored from an older copy) if that is due. Must be called on shard 0 once per
    /// heartbeat interval.
    pub fn on_heartbeat_interval(&self, now_ms: u64) {
        self.parts.cluster.on_heartbeat_interval(now_ms);
        self.parts.node.config.reached_limits.sample(now_ms);
        readiness::observe_metadata_replica(&self.parts, now_ms);
        self.parts.cluster.maintain_disk_history();
    }

    /// Starts the retention, producer expiry and compaction that are due on this shard. Nothing expires unless the metadata
    /// is current and a majority confirms the time.
    pub fn on_retention_interval(&self) {
        self.parts.expiry.start_retention();
    }

    /// Like [`on_retention_interval`](Self::on_retention_interval), but only for compaction and producer expiry.
    pub fn on_compaction_interval(&self) {
        self.parts.expiry.start_compaction();
    }

    /// Records that a message was received from `node`, which shows that it is alive. Must be called on shard
    /// 0.
    pub fn on_peer_contact(&self, node: NodeId) {
        self.parts.cluster.record_contact(node);
    }

    /// Records that `node` is known to have crashed or stopped, without waiting for the peer timeout.
    pub fn on_peer_stopped(&self, node: NodeId) {
        self.parts.cluster.on_peer_stopped(node);
    }

    /// Notifies the other nodes that this one is about to stop. Does nothing except on shard 0.
    pub fn announce_shutdown(&self) {
        if self.shard == 0 {
            self.parts.cluster.announce_shutdown();
        }
    }

    /// Handles the end of a peer's connection, which shows that the peer has stopped only if it has announced that.
    pub fn on_peer_disconnected(&self, node: NodeId) {
        if self.parts.node.view.with(|view| view.is_stopping(node)) {
            self.on_peer_stopped(node);
        }
    }

    /// Handles a message from another node. Must be called on shard 0.
    pub fn on_node_message(&self, from: NodeId, message: NodeMessage) {
        peer_messages::dispatch_node_message(&self.parts, from, message);
    }

    /// Handles the result of a background task on one of this shard's logs.
    pub fn on_log_task_done(&self, report: LogTaskReport) {
        self.parts.corrupt_replicas.on_log_task_done(report);
    }

    /// Processes what this shard's replicas reported during a turn: disk activity, corrupt replicas,
    /// completed reassignments and leadership changes. Leadership changes are announced to the other nodes,
    /// and start or stop coordinators. Must be called after each turn.
    pub fn process_replica_reports(&self) {
        self.parts.cluster.check_disk_activity();
        if !self.parts.hosts.own_host().borrow().has_reports() {
            return;
        }
        self.parts.corrupt_replicas.replace_newly_corrupt();
        self.parts.expiry.process_reports();
        self.parts.reassignment_reports.report_completed();
        let BrokerParts { node, runtime, cluster, hosts, .. } = &*self.parts;
        let (mut changes, image) = (hosts.own_host().borrow_mut().take_leader_changes(), node.image());
        node.fences.on_leader_changes(&changes);
        // Every node removes a deleted partition from its view by itself.
        let is_deleted = |key| key != PartitionKey::META && image.assignment(key).is_none();
        for ended in changes.extract_if(.., |change| change.leader.is_none() && is_deleted(change.key)) {
            node.view.with(|view| view.remove_partition(ended.key));
        }
        if changes.is_empty() {
            return;
        }
        if let Some(timeline) = &node.config.timeline {
            timeline.record_leader_changes(runtime.now_us(), node.config.node, &image, &changes);
        }
        cluster.announce_leader_changes(&changes);
        changes.iter().for_each(|change| self.parts.own_coordinators.on_leadership(change));
    }
}

/// Returns the callback that dispatches forwarded requests to this broker's handlers. The callback yields
/// `None` once the broker has been dropped.
fn local_dispatcher(parts: Weak<BrokerParts>) -> LocalRequestHandler {
    Box::new(move |connection, frame| {
        let parts = parts.upgrade();
        Box::pin(async move {
            let memory = Arc::clone(&parts.as_ref()?.node.config.memory);
            let result = dispatch::handle(parts?, &connection, frame).await;
            let frame = Bytes::from(result.ok()??.concat());
            // The response counts until it has been written to the node that forwarded the request.
            let charge = response_memory::charge(&memory, frame.len());
            Some(chronik_replica::guarded_bytes(frame, charge))
        })
    })
}
