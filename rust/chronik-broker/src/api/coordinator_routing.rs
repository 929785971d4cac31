//! Routes a handler's request to its coordinator.
//!
//! A request goes to the coordinator on this node if that is active, and otherwise fails with an error that
//! makes the client look up the coordinator again. A client on the pinned address, where Metadata responses
//! advertise only this node, cannot switch nodes, so its requests are forwarded to the coordinator's node
//! instead. In this module, a `name` is the key that selects a coordinator, such as a group id or a
//! transactional id.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_coordinator::groups::{Caller, GroupCall, GroupReply, GroupRequest, Groups};
use chronik_metadata::{Endpoint, Topic};
use chronik_wire::api::Request;
use chronik_wire::codec::Field;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::{ErrorResponse, TopicNameOrId};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::api::request::{Context, HandlerResult};
use crate::api::response_items::ResponseItems;
use crate::limits;
use crate::shard::coordinators::finder::NoCoordinator;
use crate::shard::coordinators::kinds::CoordinatorKind;
use crate::shard::coordinators::topics;
use crate::shard::internal_rpc::peer_calls::{Callee, Leader};
use crate::shard::internal_rpc::peer_requests::RequestOrigin;
use crate::shard::metadata::lookup::PartitionLookupError;
use crate::shard::metadata::topics::find_topic;
use crate::state::connection::CloseReason;
use crate::state::coordinators::VerifiedTransaction;
use crate::state::counters::increment;
use crate::state::internal_rpc::message::ForwardedClient;
use crate::state::runtime::timeout_at;
use crate::state::subscriptions::Subscriptions;

const UNEXPECTED_REPLY: CloseReason = CloseReason::CannotRespond("unexpected response type from coordinator");

impl Context {
    /// Describes the client to the group coordinator.
    fn group_caller(&self) -> Caller {
        Caller {
            version: self.version,
            client_id: self.client_id.clone().unwrap_or_default(),
            client_host: format!("/{}", self.connection.peer.ip()),
            topics: self.permissions.describable_topic_filter(),
        }
    }

    /// Describes the client to the node that its request is forwarded to.
    pub(super) fn forwarding_origin(&self) -> RequestOrigin {
        RequestOrigin { client_id: self.client_id.clone(), client: self.forwarded_client() }
    }

    /// Returns the client whose ACLs apply to a forwarded request, or `None` if it is unrestricted.
    pub(super) fn forwarded_client(&self) -> Option<ForwardedClient> {
        (!self.permissions.is_unrestricted()).then(|| ForwardedClient {
            principal: self.connection.auth.principal().to_owned(),
            address: self.connection.peer.ip(),
        })
    }

    /// Returns the coordinator partition for `name` if its coordinator is active on this node. Waits for a
    /// coordinator that is starting.
    ///
    /// # Errors
    /// The coordinator is on another node, or did not become active in time.
    pub(crate) async fn await_local_coordinator<K: CoordinatorKind>(
        &self,
        name: &str,
    ) -> Result<PartitionKey, NoCoordinator> {
        self.broker.coordinators.await_local::<K>(name, self.coordinator_start_deadline_ms()).await
    }

    fn coordinator_start_deadline_ms(&self) -> u64 {
        self.arrived_ms + limits::COORDINATOR_START_MS
    }

    fn coordinator_deadline_ms(&self) -> u64 {
        self.broker.runtime.now_ms() + self.rebalance_wait_ms + limits::COORDINATOR_REPLY_MS
    }

    /// Lets the connection's next write start.
    fn release_write_order(&self) {
        drop(self.write_order.as_ref().and_then(|guard| guard.take()));
    }

    /// Calls the coordinator of `group`. Returns an error reply if the coordinator is not active on this node
    /// or drops the request.
    pub(crate) async fn call_group_coordinator(&self, group: &str, call: GroupCall) -> GroupReply {
        let reply = self.call_group_coordinator_verified(group, call, None).await;
        if let Some(subscriptions) = &self.broker.node.config.subscriptions {
            // Boxed, so that what only test clusters need does not enlarge the future of every group request.
            Box::pin(self.update_subscription(subscriptions, group, &reply)).await;
        }
        reply
    }

    /// Remembers the topics of a group before a member receives an assignment, and forgets those of a deleted group.
    async fn update_subscription(&self, subscriptions: &Subscriptions, group: &str, reply: &GroupReply) {
        let has_assignment = match reply {
            // Only the group leader's response lists the members, so this is true once per generation.
            GroupReply::Join(response) => !response.members.is_empty(),
            GroupReply::ConsumerHeartbeat(response) => response.assignment.is_some(),
            GroupReply::ShareHeartbeat { response, .. } => response.assignment.is_some(),
            GroupReply::StreamsHeartbeat { response, .. } => response.active_tasks.is_some(),
            GroupReply::DeleteGroup(ErrorCode::NONE) => return subscriptions.forget(group),
            _ => false,
        };
        if !has_assignment {
            return;
        }
        let call = GroupCall::Subscription { group_id: group.to_owned() };
        let reply = self.call_group_coordinator_verified(group, call, None).await;
        if let GroupReply::Subscription(Ok(topics)) = reply
            && !topics.is_empty()
        {
            subscriptions.remember(group, topics);
        }
    }

    /// Calls the coordinator of `group` with a request that is part of a transaction.
    pub(crate) async fn call_group_coordinator_verified(
        &self,
        group: &str,
        call: GroupCall,
        verified: Option<VerifiedTransaction>,
    ) -> GroupReply {
        let request = GroupRequest { call, caller: self.group_caller() };
        self.call_coordinator_verified::<Groups>(group, request, verified).await
    }

    /// Calls the coordinator for `name`. Returns an error reply if the coordinator is not active on this node
    /// or drops the request.
    pub(crate) async fn call_coordinator<K: CoordinatorKind>(
        &self,
        name: &str,
        request: K::Request,
    ) -> K::Reply {
        self.call_coordinator_verified::<K>(name, request, None).await
    }

    async fn call_coordinator_verified<K: CoordinatorKind>(
        &self,
        name: &str,
        request: K::Request,
        verified: Option<VerifiedTransaction>,
    ) -> K::Reply {
        match self.await_local_coordinator::<K>(name).await {
            Ok(key) => {
                let error_replies = [ErrorCode::NOT_COORDINATOR, ErrorCode::COORDINATOR_LOAD_IN_PROGRESS]
                    .map(|code| K::error_reply(&request, code));
                let reply = async {
                    let requester = &self.connection.requester;
                    let reply = self.broker.coordinators.submit::<K>(key, request, verified, requester).await;
                    self.release_write_order();
                    reply?.await.ok()
                };
                let reply = timeout_at(&*self.broker.runtime, self.coordinator_deadline_ms(), reply).await;
                let [not_coordinator, loading] = error_replies;
                reply.flatten().unwrap_or(if self.connection.requester.is_unproven() {
                    loading
                } else {
                    not_coordinator
                })
            }
            Err(error) => {
                increment(&self.broker.node.counters.coordinator_refusals);
                K::error_reply(&request, error.error_code())
            }
        }
    }

    /// Sends one request to the coordinator of each partition of kind `K` that this node leads.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS if one of these coordinators does not reply, or if a partition has no
    /// known leader while this node is still opening its logs.
    pub(crate) async fn call_all_local_coordinators<K: CoordinatorKind>(
        &self,
        request: impl Fn() -> K::Request,
    ) -> Result<Vec<K::Reply>, ErrorCode> {
        let local_node = self.broker.node.config.node;
        let mut replies = Vec::new();
        for key in topics::internal_topic_partitions(&self.broker.node.image(), K::TOPIC) {
            let coordinator = self.broker.coordinators.leader_of(key);
            if coordinator.is_none() && self.broker.node.background_tasks.opening_progress().is_some() {
                // This node may lead the partition once it has opened the log.
                return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
            }
            if coordinator == Some(local_node) {
                self.broker.coordinators.await_started::<K>(key, self.coordinator_start_deadline_ms()).await;
                let reply =
                    self.broker.coordinators.call::<K>(key, request(), self.coordinator_deadline_ms()).await;
                replies.push(reply.ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?);
            }
        }
        Ok(replies)
    }

    /// Sends one call to each group coordinator on this node.
    pub(crate) async fn call_all_local_group_coordinators(
        &self,
        call: impl Fn() -> GroupCall,
    ) -> Result<Vec<GroupReply>, ErrorCode> {
        self.call_all_local_coordinators::<Groups>(|| GroupRequest {
            call: call(),
            caller: self.group_caller(),
        })
        .await
    }

    /// Returns the address of `node` on the listener that this client uses.
    pub(crate) fn advertised_endpoint(&self, node: NodeId) -> Option<Endpoint> {
        let image = self.broker.node.image();
        let broker = image.brokers.get(&node)?;
        let pinned =
            broker.pinned.as_ref().filter(|_| self.connection.pinned && self.connection.listener.is_none());
        pinned.or_else(|| image.endpoint_of(node, self.connection.listener.as_deref())).cloned()
    }

    /// Rejects a request that names more than [`limits::REQUEST_GROUPS_MAX`] groups.
    pub(crate) fn check_group_count(&self, count: usize) -> Result<(), CloseReason> {
        if count > limits::REQUEST_GROUPS_MAX {
            return Err(CloseReason::TooManyItems("too many groups in one request"));
        }
        Ok(())
    }

    /// Describes groups one at a time, each at its coordinator.
    ///
    /// For a local coordinator, `call` builds the call and `extract` takes the description from the reply. On
    /// the pinned address, a group whose coordinator is on another node is forwarded there:
    /// `single_group_request` builds the request and `groups_of_response` takes the description from the
    /// response.
    pub(crate) async fn describe_groups<Q: Request + ErrorResponse + Clone, G: Field>(
        &self,
        group_ids: Vec<String>,
        single_group_request: impl Fn(String) -> Q,
        groups_of_response: impl Fn(Q::Response) -> Vec<G>,
        call: impl Fn(String) -> GroupCall,
        extract: impl Fn(GroupReply) -> Option<G>,
    ) -> Result<Vec<G>, CloseReason> {
        self.check_group_count(group_ids.len())?;
        let mut groups = Vec::with_capacity(group_ids.len());
        let mut items = ResponseItems::new(self, group_ids.len());
        for group in group_ids {
            let described =
                match self.forward_if_pinned::<Groups, Q>(&group, &single_group_request(group.clone())).await
                {
                    Some(response) => groups_of_response(response).into_iter().next(),
                    None => extract(self.call_group_coordinator(&group, call(group.clone())).await),
                };
            groups.extend(described.map(|group| items.admit(group)).transpose()?);
        }
        Ok(groups)
    }

    /// Looks up the topic of each partition that a coordinator request names. The results are in the order of
    /// `partitions`.
    ///
    /// # Errors
    /// Per partition: the error code for an unknown topic or partition, or the retriable
    /// COORDINATOR_LOAD_IN_PROGRESS if this node could not confirm that it is unknown.
    pub(crate) async fn resolve_topics(
        &self,
        partitions: &[(TopicNameOrId, i32)],
    ) -> Vec<Result<Arc<Topic>, ErrorCode>> {
        let deadline_ms = self.gate_deadline_ms();
        let found =
            self.broker.lookup.resolve_partitions(deadline_ms, partitions, |_, _, target| target.topic).await;
        let image = self.broker.node.image();
        let topic = |(found, (topic, _)): (Result<_, PartitionLookupError>, &(TopicNameOrId, i32))| {
            found.map_err(|absent| match absent {
                PartitionLookupError::Unknown(_) if find_topic(&image, topic).is_some() => {
                    ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
                }
                PartitionLookupError::Unknown(code) => code,
                PartitionLookupError::Unconfirmed => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            })
        };
        found.into_iter().zip(partitions).map(topic).collect()
    }

    /// Forwards a request once to every other node that leads a coordinator partition of kind `K`.
    pub(crate) async fn forward_to_all_coordinators<K: CoordinatorKind, Q: Request>(
        &self,
        request: &Q,
    ) -> Vec<Option<Q::Response>> {
        let local_node = self.broker.node.config.node;
        let mut others: BTreeMap<NodeId, PartitionKey> = BTreeMap::new();
        for key in topics::internal_topic_partitions(&self.broker.node.image(), K::TOPIC) {
            if let Some(node) = self.broker.coordinators.leader_of(key).filter(|node| *node != local_node) {
                others.entry(node).or_insert(key);
            }
        }
        let mut responses = Vec::with_capacity(others.len());
        for (node, key) in others {
            responses.push(self.forward_to_coordinator(Leader::of(key, node), request).await);
        }
        responses
    }

    /// Returns `None` if the request's result is unknown.
    async fn forward_to_coordinator<Q: Request>(
        &self,
        coordinator: Leader,
        request: &Q,
    ) -> Option<Q::Response> {
        let (origin, deadline_ms) = (self.forwarding_origin(), self.coordinator_deadline_ms());
        let coordinator = Callee::Leader(coordinator, self.connection.requester.clone());
        let response = self.broker.peers.call(coordinator, origin, (self.version, request), deadline_ms);
        // The fence keeps the order, so the next commit need not wait for this response.
        self.release_write_order();
        response.await.inspect(|_| increment(&self.broker.node.counters.coordinator_forwards))
    }

    /// Handles a request for one group at the local coordinator or, on the pinned address, by forwarding it
    /// to the coordinator's node.
    pub(crate) async fn handle_group_request<Q: Request + ErrorResponse + Clone>(
        self,
        group: String,
        request: Q,
        call: impl FnOnce(Q) -> GroupCall,
        extract: impl FnOnce(GroupReply) -> Option<Q::Response>,
    ) -> HandlerResult<Q::Response> {
        if let Some(response) = self.forward_if_pinned::<Groups, Q>(&group, &request).await {
            return Ok(Some(response));
        }
        extract(self.call_group_coordinator(&group, call(request)).await).map(Some).ok_or(UNEXPECTED_REPLY)
    }

    /// Like [`Context::handle_group_request`], for a request that waits for other members. That wait ends when the client
    /// disconnects, so that a LeaveGroup request behind it can run.
    pub(crate) async fn handle_rebalance_request<Q: Request + ErrorResponse + Clone>(
        mut self,
        group: String,
        request: Q,
        call: impl FnOnce(Q) -> GroupCall,
        extract: impl FnOnce(GroupReply) -> Option<Q::Response>,
    ) -> HandlerResult<Q::Response> {
        self.rebalance_wait_ms = self.rebalance_wait_ms.max(limits::REQUEST_TIMEOUT_MS_MAX);
        // After this wait, the first poll below passes the request to its coordinator.
        let _ = self.await_local_coordinator::<Groups>(&group).await;
        let connection = self.connection.clone();
        tokio::select! {
            biased;
            response = self.handle_group_request(group, request, call, extract) => response,
            () = connection.disconnected() => Err(CloseReason::Abandoned),
        }
    }

    /// Forwards a request that arrived on the pinned address to the coordinator for `name` on another node.
    /// Returns `None` if the connection is not pinned, or if no other node is known as the coordinator.
    ///
    /// If the result is unknown, the response has COORDINATOR_NOT_AVAILABLE, as when a write times out at Kafka's
    /// coordinator. Only the client may send the request again.
    pub(crate) async fn forward_if_pinned<K: CoordinatorKind, Q: Request + ErrorResponse + Clone>(
        &self,
        name: &str,
        request: &Q,
    ) -> Option<Q::Response> {
        if !self.connection.pinned {
            return None;
        }
        let Err(NoCoordinator::Elsewhere(node, key)) = self.await_local_coordinator::<K>(name).await else {
            return None;
        };
        let response = self.forward_to_coordinator(Leader::of(key, node), request).await;
        response.or_else(|| {
            let is_unproven = self.connection.requester.is_unproven();
            let code = if is_unproven {
                ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
            } else {
                ErrorCode::COORDINATOR_NOT_AVAILABLE
            };
            Some(request.clone().error_response(self.version, code))
        })
    }
}
