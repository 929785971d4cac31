//! Reads and writes the registry from one shard, and serves the registry calls of other nodes.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_coordinator::registry::{Command, Outcome, RegistryCoordinator, RegistryError, code};
use chronik_metadata::SCHEMAS_TOPIC;
use chronik_mutants::{Mutant, is_injected};
use chronik_replica::{GateError, GateErrorKind};
use chronik_wire::types::{NodeId, Offset, PartitionKey, TopicId};

use super::view::RegistryView;
use crate::limits;
use crate::shard::context::ShardContext;
use crate::shard::coordinators::finder::CoordinatorFinder;
use crate::shard::coordinators::topics::InternalTopic;
use crate::shard::internal_rpc::controller::ControllerClient;
use crate::shard::internal_rpc::metadata_waits::MetadataGateError;
use crate::shard::internal_rpc::peer_calls::{Callee, Leader, PeerCalls};
use crate::state::config::BrokerConfig;
use crate::state::fences::requester::Requester;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::NodeMessage;
use crate::state::internal_rpc::node_rpc::NodeRpc;
use crate::state::metadata::MetadataState;
use crate::state::runtime::{Runtime, timeout_at};
use crate::state::schemas::node::{NodeSchemas, SharedState};

const KEY: PartitionKey = PartitionKey::SCHEMAS;

/// The coordinator's reply to a command, or `None` if the command may or may not take effect.
type Reply = Option<Result<Outcome, RegistryError>>;

/// The result of sending a command to a node.
enum Delivery {
    Accepted(Reply),
    /// The node has no active coordinator or has rejected the fence, so the command can safely be sent again.
    Declined,
}

/// A shard's client for the Schema Registry.
pub struct RegistryClient {
    config: Arc<BrokerConfig>,
    metadata: Arc<MetadataState>,
    calls: PeerCalls,
    rpc: Arc<NodeRpc>,
    schemas: Arc<NodeSchemas>,
    hosts: Hosts,
    runtime: Rc<dyn Runtime>,
    controller: Rc<ControllerClient>,
    coordinators: Rc<CoordinatorFinder>,
}

impl RegistryClient {
    pub(crate) fn new(
        context: ShardContext,
        controller: Rc<ControllerClient>,
        coordinators: Rc<CoordinatorFinder>,
    ) -> Rc<RegistryClient> {
        let calls = PeerCalls::new(&context);
        let ShardContext { node, hosts, runtime } = context;
        Rc::new(RegistryClient {
            config: Arc::clone(&node.config),
            metadata: Arc::clone(&node.metadata),
            calls,
            rpc: Arc::clone(&node.rpc),
            schemas: Arc::clone(&node.schemas),
            hosts,
            runtime,
            controller,
            coordinators,
        })
    }

    /// Returns the deadline that is `timeout_ms` from now.
    pub fn deadline_in(&self, timeout_ms: u64) -> u64 {
        self.runtime.now_ms().saturating_add(timeout_ms)
    }

    /// Returns a state that contains every write that was acknowledged, at any node, before this call.
    ///
    /// # Errors
    /// 50002 to 50004 if this node cannot confirm such a state by the deadline. All are retriable.
    pub async fn read(&self, deadline_ms: u64) -> Result<RegistryView, RegistryError> {
        if !self.has_topic(deadline_ms).await? {
            return Ok(RegistryView(SharedState::default()));
        }
        let mut attempts = self.calls.attempts(limits::COORDINATOR_RETRY_MS, deadline_ms);
        while attempts.next().await {
            if let Some(state) = self.read_replica(deadline_ms).await? {
                return Ok(RegistryView(state));
            }
            let first_term = self.metadata.image().assignment(KEY).map_or(0, |known| known.first_term());
            let refresh = self
                .schemas
                .refresh_copy(first_term, async |from| self.fetch_changes(from, deadline_ms).await);
            if let Some(Some(state)) = timeout_at(&*self.runtime, deadline_ms, refresh).await {
                return Ok(RegistryView(state));
            }
        }
        Err(self.unserved_error())
    }

    /// Has the coordinator execute a command, and returns once its records are committed.
    ///
    /// If the fate of a registration is unknown, the result is [`Outcome::Stale`], because the caller's next read finds
    /// out. No other command is repeated: a second deletion would report that there is nothing to delete.
    ///
    /// # Errors
    /// The coordinator rejects the command, or 50001 to 50004. After 50002 the command may still take effect.
    pub async fn write(&self, command: Command, deadline_ms: u64) -> Result<Outcome, RegistryError> {
        if self.runtime.now_ms() >= deadline_ms {
            return Err(write_timeout_error());
        }
        let has_topic = self.has_topic(deadline_ms).await?;
        if !has_topic {
            if let Some(result) = RegistryCoordinator::result_without_state(&command) {
                return result;
            }
            self.create_topic(deadline_ms).await?;
        }
        let is_registration = matches!(command, Command::Register(_));
        let mut attempts = self.calls.attempts(limits::COORDINATOR_RETRY_MS, deadline_ms);
        while attempts.next().await {
            let until_ms = if is_registration { self.resend_deadline_ms(deadline_ms) } else { deadline_ms };
            let delivery = match self.coordinators.leader_of(KEY) {
                Some(node) if node == self.config.node => {
                    self.execute(command.clone(), &Requester::ThisNode, deadline_ms).await
                }
                Some(node) => self.forward(node, &command, until_ms).await,
                None => Delivery::Declined,
            };
            match delivery {
                Delivery::Accepted(Some(result)) => return result,
                Delivery::Accepted(None) if is_registration && attempts.next().await => {
                    return Ok(Outcome::Stale);
                }
                Delivery::Accepted(None) => return Err(write_timeout_error()),
                Delivery::Declined => {}
            }
        }
        Err(self.unserved_error())
    }

    /// Responds to a node without a replica with the changes that its copy lacks.
    pub(crate) async fn serve_read(self: Rc<Self>, node: NodeId, call_id: u64, from: Offset) {
        let state = self.read_replica(self.deadline_in(limits::INTERNAL_CALL_TIMEOUT_MS)).await;
        let reply = state.ok().flatten().map(|state| state.read().changes_since(from));
        self.rpc.send(node, NodeMessage::RegistryReply { call_id, reply });
    }

    /// Executes a command that another node has forwarded, and sends the reply.
    pub(crate) async fn serve_write(
        self: Rc<Self>,
        node: NodeId,
        call_id: u64,
        requester: Requester,
        command: Bytes,
    ) {
        let delivery = match serde_json::from_slice(&command) {
            Ok(command) => {
                self.execute(command, &requester, self.deadline_in(limits::INTERNAL_CALL_TIMEOUT_MS)).await
            }
            Err(error) => {
                tracing::warn!(from = node.0, %error, "cannot decode a Schema Registry command");
                Delivery::Declined
            }
        };
        let reply = match delivery {
            Delivery::Accepted(reply) => Some(serde_json::to_vec(&reply).unwrap_or_default().into()),
            Delivery::Declined => None,
        };
        self.calls.reply(node, call_id, &requester, NodeMessage::RegistryReply { call_id, reply });
    }

    /// Whether the topic exists. It cannot be deleted, so only its absence has to be confirmed.
    async fn has_topic(&self, deadline_ms: u64) -> Result<bool, RegistryError> {
        let exists = || self.metadata.image().topic_by_id(TopicId::SCHEMAS).is_some();
        if exists() {
            return Ok(true);
        }
        match self.controller.pass_metadata_gate(self.gate_deadline_ms(deadline_ms)).await {
            Ok(()) => Ok(exists()),
            Err(MetadataGateError::Rejected(error)) => Err(self.gate_error(error)),
            Err(MetadataGateError::ShuttingDown) => Err(self.stopping_error()),
        }
    }

    /// Creates the topic. The caller has passed the metadata read gate.
    async fn create_topic(&self, deadline_ms: u64) -> Result<(), RegistryError> {
        if self.metadata.image().topic(SCHEMAS_TOPIC).is_none() {
            self.coordinators.create_internal_topic(InternalTopic::Schemas, deadline_ms).await;
        }
        let message = match self.metadata.image().topic(SCHEMAS_TOPIC) {
            Some(topic) if topic.id == TopicId::SCHEMAS => return Ok(()),
            Some(_) => format!(
                "The Schema Registry cannot create its topic {SCHEMAS_TOPIC}, because an application has a topic \
                 with that name. Copy its records to another topic, then delete it."
            ),
            None => format!(
                "The Schema Registry cannot create its topic {SCHEMAS_TOPIC}. Retry; the log of node {} has the cause.",
                self.config.node
            ),
        };
        Err(RegistryError::new(code::STORE_FAILED, message))
    }

    /// Passes the read gate of this node's replica and returns its state. Returns `None` if the node has no working
    /// replica.
    async fn read_replica(&self, deadline_ms: u64) -> Result<Option<SharedState>, RegistryError> {
        let Some(state) = self.schemas.replica() else { return Ok(None) };
        if is_injected(Mutant::RegistryUngated) {
            return Ok(Some(state));
        }
        let deadline_ms = self.gate_deadline_ms(deadline_ms);
        let entered = self.hosts.run_on_host(KEY, move |host| host.enter_gate(KEY, deadline_ms)).await;
        match entered.map_err(|_| self.stopping_error())?.await {
            // If the replica was replaced meanwhile, the gate that was passed may be that of its successor.
            Ok(Ok(_)) => Ok(self.schemas.replica().filter(|current| Arc::ptr_eq(current, &state))),
            Ok(Err(error)) if matches!(error.kind, GateErrorKind::Behind | GateErrorKind::NoLeader) => {
                Err(self.gate_error(error))
            }
            Ok(Err(_)) | Err(_) => Ok(None),
        }
    }

    async fn fetch_changes(&self, from: Offset, deadline_ms: u64) -> Option<Bytes> {
        let leader = self.coordinators.leader_of(KEY).filter(|node| *node != self.config.node)?;
        let request = move |call_id, _| NodeMessage::RegistryRead { call_id, from };
        match self.calls.call(leader_on(leader), self.resend_deadline_ms(deadline_ms), request).await? {
            CallResponse::Bytes(changes) => Some(changes),
            _ => None,
        }
    }

    async fn execute(&self, command: Command, requester: &Requester, deadline_ms: u64) -> Delivery {
        let started_by_ms = deadline_ms.min(self.deadline_in(limits::CALL_RESEND_MS));
        let Ok(key) = self.coordinators.await_local::<RegistryCoordinator>("", started_by_ms).await else {
            return Delivery::Declined;
        };
        match self.coordinators.submit::<RegistryCoordinator>(key, command, None, requester).await {
            Some(reply) => {
                Delivery::Accepted(timeout_at(&*self.runtime, deadline_ms, reply).await.and_then(Result::ok))
            }
            None => Delivery::Declined,
        }
    }

    async fn forward(&self, node: NodeId, command: &Command, until_ms: u64) -> Delivery {
        let command: Bytes =
            serde_json::to_vec(command).expect("every map in a command has string keys").into();
        let message =
            move |call_id, fence| NodeMessage::RegistryWrite { call_id, fence, command: command.clone() };
        match self.calls.call(leader_on(node), until_ms, message).await {
            Some(CallResponse::Bytes(reply)) => {
                Delivery::Accepted(serde_json::from_slice(&reply).unwrap_or(None))
            }
            Some(_) => Delivery::Declined,
            None => Delivery::Accepted(None),
        }
    }

    fn unserved_error(&self) -> RegistryError {
        match self.coordinators.leader_of(KEY) {
            Some(leader) => RegistryError::new(
                code::LEADER_UNREACHABLE,
                "Error while forwarding the request to the leader",
            )
            .with_advice(format!("Node {leader} did not serve it in time. Retry, or use another node.")),
            None => self.no_leader_error(),
        }
    }

    fn gate_deadline_ms(&self, deadline_ms: u64) -> u64 {
        deadline_ms.min(self.deadline_in(self.config.gate_cap_ms))
    }

    fn resend_deadline_ms(&self, deadline_ms: u64) -> u64 {
        deadline_ms.min(self.deadline_in(limits::REGISTRY_RESEND_MS))
    }

    fn gate_error(&self, error: GateError) -> RegistryError {
        if error.kind == GateErrorKind::NoLeader {
            return self.no_leader_error();
        }
        RegistryError::new(code::TIMED_OUT, "Operation timed out").with_advice(format!(
            "Node {} cannot confirm that its schemas are up to date. Retry, or use another node.",
            self.config.node
        ))
    }

    fn no_leader_error(&self) -> RegistryError {
        RegistryError::new(code::NO_LEADER, "Leader not known.").with_advice(format!(
            "Node {} cannot reach a majority of the nodes. Retry, or use another node.",
            self.config.node
        ))
    }

    fn stopping_error(&self) -> RegistryError {
        let message = format!("Node {} is stopping.", self.config.node);
        RegistryError::new(code::LEADER_UNREACHABLE, message).with_advice("Use another node.")
    }
}

fn write_timeout_error() -> RegistryError {
    RegistryError::new(code::TIMED_OUT, "Operation timed out")
        .with_advice("The change was not confirmed, but may still take effect. Check it, then retry.")
}

fn leader_on(node: NodeId) -> Callee {
    Callee::Leader(Leader::of(KEY, node), Requester::ThisNode)
}
