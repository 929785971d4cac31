//! What the handlers of group requests share: find the coordinator, carry the request there or ask it, pick the answer.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_coordinator::groups::{Caller, GroupCall, GroupReply, GroupRequest, Groups};
use chronik_metadata::{Endpoint, Topic};
use chronik_wire::api::Request;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::error_response::TopicNameOrId;
use chronik_wire::types::{NodeId, PartitionKey};

use super::active::VerifiedTransaction;
use super::kinds::CoordinatorKind;
use super::{NoCoordinator, topics};
use crate::connection::CloseReason;
use crate::counters::count;
use crate::internal_rpc::message::ForwardedClient;
use crate::internal_rpc::peer_requests::RequestOrigin;
use crate::limits;
use crate::metadata::lookup::PartitionLookupError;
use crate::request::{Context, HandlerResult};

const UNEXPECTED_REPLY: CloseReason = CloseReason::CannotRespond("unexpected response type from coordinator");

impl Context {
    /// Who asks, as the machine of groups wants to know it.
    fn caller(&self) -> Caller {
        Caller {
            version: self.version,
            client_id: self.client_id.clone().unwrap_or_default(),
            client_host: format!("/{}", self.connection.peer.ip()),
            topics: self.permissions.topic_filter(),
        }
    }

    /// Who asks, as another node wants to know it.
    fn origin(&self) -> RequestOrigin {
        let client = (!self.permissions.is_unrestricted()).then(|| ForwardedClient {
            principal: self.broker.node.access.forwarded_principal(&self.connection.auth).to_owned(),
            address: self.connection.peer.ip(),
        });
        RequestOrigin { client_id: self.client_id.clone(), client }
    }

    /// The partition of a name's coordinator, if that is active on this node. Waits for one that is starting.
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

    /// Has a group's coordinator answer, if this node is it.
    pub(crate) async fn call_group_coordinator(&self, group: &str, call: GroupCall) -> GroupReply {
        self.call_coordinator::<Groups>(group, GroupRequest { call, caller: self.caller() }).await
    }

    /// Has a group's coordinator take what is part of a transaction.
    pub(crate) async fn call_group_coordinator_verified(
        &self,
        group: &str,
        call: GroupCall,
        verified: Option<VerifiedTransaction>,
    ) -> GroupReply {
        let request = GroupRequest { call, caller: self.caller() };
        self.call_coordinator_verified::<Groups>(group, request, verified).await
    }

    /// Has the coordinator of a name answer, if this node is it.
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
                let error_reply = K::error_reply(&request, ErrorCode::NOT_COORDINATOR);
                let reply = self.broker.coordinators.call_verified::<K>(key, request, verified);
                reply.await.unwrap_or(error_reply)
            }
            Err(error) => {
                count(&self.broker.node.counters.coordinator_refusals);
                K::error_reply(&request, error.error_code())
            }
        }
    }

    /// Asks every coordinator of a kind that this node should have, one request each.
    ///
    /// # Errors
    /// COORDINATOR_LOAD_IN_PROGRESS: one of them is not active yet.
    pub(crate) async fn call_all_local_coordinators<K: CoordinatorKind>(
        &self,
        request: impl Fn() -> K::Request,
    ) -> Result<Vec<K::Reply>, ErrorCode> {
        let local_node = self.broker.node.config.node;
        let mut replies = Vec::new();
        for key in topics::partitions(&self.broker.node.image(), K::TOPIC) {
            let coordinator = self.broker.coordinators.leader_of(key);
            if coordinator.is_none() && self.broker.node.background_tasks.opening_progress().is_some() {
                // Its log may be among those that are not open yet.
                return Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
            }
            if coordinator == Some(local_node) {
                self.broker.coordinators.await_started::<K>(key, self.coordinator_start_deadline_ms()).await;
                let reply = self.broker.coordinators.call::<K>(key, request()).await;
                replies.push(reply.ok_or(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS)?);
            }
        }
        Ok(replies)
    }

    /// The same of groups.
    pub(crate) async fn call_all_local_group_coordinators(
        &self,
        call: impl Fn() -> GroupCall,
    ) -> Result<Vec<GroupReply>, ErrorCode> {
        self.call_all_local_coordinators::<Groups>(|| GroupRequest { call: call(), caller: self.caller() })
            .await
    }

    /// The address of a node for this client.
    pub(crate) fn advertised_endpoint(&self, node: NodeId) -> Option<Endpoint> {
        let image = self.broker.node.image();
        let broker = image.brokers.get(&node)?;
        let pinned =
            broker.pinned.as_ref().filter(|_| self.connection.pinned && self.connection.listener.is_none());
        pinned.or_else(|| image.endpoint_of(node, self.connection.listener.as_deref())).cloned()
    }

    /// Refuses a request that names more groups than anybody has.
    pub(crate) fn check_group_count(&self, count: usize) -> Result<(), CloseReason> {
        if count > limits::REQUEST_GROUPS_MAX {
            return Err(CloseReason::CannotRespond("too many groups in one request"));
        }
        Ok(())
    }

    /// Describes groups one after the other, each at its coordinator: here, or, on the pinned address, wherever that
    /// is. `single_group_request` asks for one group, `extract` and `groups_of_response` take it out of what comes back.
    pub(crate) async fn describe_groups<Q: Request, G>(
        &self,
        group_ids: Vec<String>,
        single_group_request: impl Fn(String) -> Q,
        groups_of_response: impl Fn(Q::Response) -> Vec<G>,
        call: impl Fn(String) -> GroupCall,
        extract: impl Fn(GroupReply) -> Option<G>,
    ) -> Result<Vec<G>, CloseReason> {
        self.check_group_count(group_ids.len())?;
        let mut groups = Vec::with_capacity(group_ids.len());
        for group in group_ids {
            match self.forward_if_pinned::<Groups, Q>(&group, &single_group_request(group.clone())).await {
                Some(response) => groups.extend(groups_of_response(response).into_iter().next()),
                None => {
                    groups.extend(extract(self.call_group_coordinator(&group, call(group.clone())).await))
                }
            }
        }
        Ok(groups)
    }

    /// The topics of the partitions that a request to a coordinator names, in their order.
    ///
    /// # Errors
    /// Each on its own: the code for what does not exist; COORDINATOR_LOAD_IN_PROGRESS, so that the client tries again,
    /// where that could not be found out.
    pub(crate) async fn resolve_topics(
        &self,
        partitions: &[(TopicNameOrId, i32)],
    ) -> Vec<Result<Arc<Topic>, ErrorCode>> {
        let deadline_ms = self.gate_deadline_ms();
        let found = self.broker.lookup.find(deadline_ms, partitions, |_, _, target| target.topic).await;
        let topic = |found: Result<Arc<Topic>, PartitionLookupError>| {
            found.map_err(|absent| match absent {
                PartitionLookupError::Unknown(code) => code,
                PartitionLookupError::Unconfirmed => ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
            })
        };
        found.into_iter().map(topic).collect()
    }

    /// Carries a request to every other node that has coordinators of a kind.
    pub(crate) async fn forward_to_all_coordinators<K: CoordinatorKind, Q: Request>(
        &self,
        request: &Q,
    ) -> Vec<Option<Q::Response>> {
        let local_node = self.broker.node.config.node;
        let mut others: BTreeMap<NodeId, PartitionKey> = BTreeMap::new();
        for key in topics::partitions(&self.broker.node.image(), K::TOPIC) {
            if let Some(node) = self.broker.coordinators.leader_of(key).filter(|node| *node != local_node) {
                others.entry(node).or_insert(key);
            }
        }
        let mut responses = Vec::with_capacity(others.len());
        for other in others {
            responses
                .push(self.broker.coordinators.forward(other, self.version, self.origin(), request).await);
        }
        responses
    }

    /// Answers a request about one group: at its coordinator, or, on the pinned address, wherever that is.
    pub(crate) async fn handle_group_request<Q: Request>(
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

    /// On the pinned address: the answer of a name's coordinator at another node, if there is one that answers.
    pub(crate) async fn forward_if_pinned<K: CoordinatorKind, Q: Request>(
        &self,
        name: &str,
        request: &Q,
    ) -> Option<Q::Response> {
        if !self.connection.pinned {
            return None;
        }
        match self.await_local_coordinator::<K>(name).await {
            Err(NoCoordinator::Elsewhere(node, key)) => {
                self.broker.coordinators.forward((node, key), self.version, self.origin(), request).await
            }
            _ => None,
        }
    }
}
