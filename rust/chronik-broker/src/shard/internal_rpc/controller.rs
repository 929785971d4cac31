//! Sends commands to the controller, which is the leader of the metadata group, and retries until it replies
//! or the deadline passes.
//!
//! Retries are idempotent, because each command has an id and the controller caches its replies. The command's fence
//! rejects a copy that arrives after its reply has left that cache (see `state/fences`). The client
//! follows leader changes itself, so callers never see a NOT_CONTROLLER error.

use std::rc::Rc;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use chronik_metadata::{Action, Command, CommandReply, ItemError, ReplyBody};
use chronik_replica::{Acks, AppendError, DiskMonitor, Host, Role};
use chronik_wire::batch::BatchBuilder;
use chronik_wire::codec::EncodeError;
use chronik_wire::error_code::ErrorCode;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionKey};

use super::peer_calls::{Callee, Leader, PeerCalls};
use crate::limits;
use crate::shard::context::ShardContext;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::shared_view::SharedView;
use crate::state::config::BrokerConfig;
use crate::state::counters::{BrokerCounters, increment};
use crate::state::fences::requester::Requester;
use crate::state::fences::subject::Subjects;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::NodeMessage;
use crate::state::internal_rpc::node_rpc::NodeRpc;
use crate::state::local_replicas::LocalReplicas;
use crate::state::metadata::MetadataState;
use crate::state::runtime::Runtime;

/// Why a controller call failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ControllerError {
    /// No reply arrived before the deadline. The command may still take effect.
    #[error(
        "The request timed out. The controller did not respond within {waited_ms} ms; a majority of the nodes may \
         be unreachable."
    )]
    TimedOut {
        /// The time spent waiting.
        waited_ms: u64,
    },
    /// The encoded command exceeds the size limit.
    #[error("The request is too large for one metadata command: {0}")]
    TooLarge(String),
    /// Too many calls from this node are in flight. Holds the limit.
    #[error("{0} controller requests are already in flight. Retry later.")]
    Overloaded(usize),
    /// The command was rejected as a whole.
    #[error("{}", .0.message)]
    Rejected(ItemError),
}

impl ControllerError {
    /// Converts a reply that is not of the expected type into an error, using the rejection in it if there is
    /// one.
    pub(crate) fn from_unexpected_reply(body: &ReplyBody) -> ControllerError {
        ControllerError::Rejected(body.rejection().cloned().unwrap_or_else(|| ItemError {
            code: ErrorCode::UNKNOWN_SERVER_ERROR,
            message: "unexpected response type from controller".to_owned(),
        }))
    }
}

/// A shard's client for the controller.
pub(crate) struct ControllerClient {
    pub(super) config: Arc<BrokerConfig>,
    counters: Arc<BrokerCounters>,
    pub(super) metadata: Arc<MetadataState>,
    pub(super) view: Arc<SharedView>,
    membership: Arc<NodeMembership>,
    pub(super) rpc: Arc<NodeRpc>,
    pub(crate) calls: PeerCalls,
    pub(super) replicas: Arc<LocalReplicas>,
    pub(crate) disk: Arc<DiskMonitor>,
    pub(super) hosts: Hosts,
    pub(super) runtime: Rc<dyn Runtime>,
}

impl ControllerClient {
    pub(crate) fn new(context: ShardContext) -> Rc<ControllerClient> {
        let calls = PeerCalls::new(&context);
        let ShardContext { node, hosts, runtime } = context;
        Rc::new(ControllerClient {
            config: Arc::clone(&node.config),
            counters: Arc::clone(&node.counters),
            metadata: Arc::clone(&node.metadata),
            view: Arc::clone(&node.view),
            membership: Arc::clone(&node.membership),
            rpc: Arc::clone(&node.rpc),
            replicas: Arc::clone(&node.replicas),
            disk: Arc::clone(&node.disk),
            calls,
            hosts,
            runtime,
        })
    }

    /// Sends `action` to the controller and returns the reply.
    pub(crate) async fn call(
        &self,
        action: Action,
        deadline_ms: u64,
    ) -> Result<CommandReply, ControllerError> {
        self.call_for(&Requester::ThisNode, action, deadline_ms).await
    }

    /// Like [`ControllerClient::call`], but every attempt has the fence of `requester`.
    pub(crate) async fn call_for(
        &self,
        requester: &Requester,
        action: Action,
        deadline_ms: u64,
    ) -> Result<CommandReply, ControllerError> {
        increment(&self.counters.controller_calls);
        // Use the higher cluster level: the one in the metadata image can be ahead of the one stored on the
        // disk, for example while the disk is full.
        let level = self.membership.active_level().max(self.metadata.image().level);
        action.check_level(level).map_err(ControllerError::Rejected)?;
        let started_ms = self.runtime.now_ms();
        let command = Command { id: self.rpc.next_command_id(), action };
        let bytes = command.encode().map_err(|error| ControllerError::TooLarge(error.to_string()))?;
        let (mut attempts, mut attempt) = (self.calls.attempts(limits::CALL_RESEND_MS, deadline_ms), 0);
        while attempts.next().await {
            let target = self.controller_node().await.or_else(|| self.choose_relay_node(attempt));
            match target {
                Some(node) if node == self.config.node => {
                    if let Some(reply) = self.apply_locally((&command, &bytes), requester, deadline_ms).await
                    {
                        return Ok(reply);
                    }
                }
                Some(node) => {
                    if let Some(reply) =
                        self.apply_remotely(node, requester, bytes.clone(), deadline_ms).await?
                    {
                        return Ok(reply);
                    }
                }
                None => {}
            }
            // A reply that is too large for a message is not sent. This node computes it when it applies the
            // command itself.
            if let Some(reply) = self.metadata.cached_reply(command.id) {
                return Ok(reply);
            }
            attempt += 1;
        }
        Err(ControllerError::TimedOut { waited_ms: self.runtime.now_ms() - started_ms })
    }

    /// Whether `level` is active. If so, this waits until the metadata has it too, because the controller rejects its commands
    /// before that.
    pub(crate) async fn has_level(&self, level: Level, deadline_ms: u64) -> Result<bool, ControllerError> {
        let started_ms = self.runtime.now_ms();
        if self.membership.active_level() >= level
            && !self.await_image(deadline_ms, |image| image.level >= level).await
        {
            return Err(ControllerError::TimedOut { waited_ms: self.runtime.now_ms() - started_ms });
        }
        Ok(self.metadata.image().level >= level)
    }

    /// Chooses a live peer, round-robin, to relay a command to the controller. Returns `None` if this node is
    /// registered. An unregistered node is in contact only with the nodes in its configuration, which need
    /// not include the controller.
    fn choose_relay_node(&self, attempt: usize) -> Option<NodeId> {
        let own_id = self.config.node;
        let live = self.view.with(|view| view.live_peers());
        let index = attempt.checked_rem(live.len())?;
        live.get(index).copied().filter(|_| !self.metadata.image().brokers.contains_key(&own_id))
    }

    /// Returns the reply that `action` would get now, without changing anything. It passes the metadata read
    /// gate and then evaluates the action on this node's state.
    pub(crate) async fn dry_run(
        &self,
        action: Action,
        deadline_ms: u64,
    ) -> Result<CommandReply, ControllerError> {
        let started_ms = self.runtime.now_ms();
        let gate_ms = deadline_ms.min(started_ms + self.config.gate_cap_ms);
        if self.pass_metadata_gate(gate_ms).await.is_err() {
            return Err(ControllerError::TimedOut { waited_ms: self.runtime.now_ms() - started_ms });
        }
        if let Err((_, error)) = self.metadata.check_limits(&action, &self.config.memory) {
            return Ok(CommandReply {
                offset: chronik_wire::types::Offset::UNKNOWN,
                body: ReplyBody::Rejected(error),
            });
        }
        Ok(self.metadata.dry_run(&Command { id: self.rpc.next_command_id(), action }))
    }

    /// Returns the leader of the metadata group according to the local replica or, failing that, the cluster
    /// view.
    pub(crate) async fn controller_node(&self) -> Option<NodeId> {
        let local_view =
            self.hosts.run_on_host(PartitionKey::META, |host| host.view(PartitionKey::META)).await.ok()?.ok();
        let raft_leader = local_view.and_then(|view| match view.role {
            Role::Leader => Some(self.config.node),
            Role::Follower => view.leader,
        });
        raft_leader
            .or_else(|| self.view.with(|view| view.live_leader(PartitionKey::META)).map(|(node, _)| node))
    }

    /// Appends a command to the local metadata log and returns its reply. Returns `None` if this node is not
    /// the leader, if the command is late, or if it was not applied in time.
    async fn apply_locally(
        &self,
        (command, bytes): (&Command, &Bytes),
        requester: &Requester,
        deadline_ms: u64,
    ) -> Option<CommandReply> {
        let id = command.id;
        if let Some(reply) = self.metadata.cached_reply(id) {
            return Some(reply);
        }
        if let Some(rejection) = self.reject_if_metadata_full(&command.action) {
            return Some(rejection);
        }
        let batch = build_command_batch(bytes, self.runtime.wall_ms())?;
        let (log, subjects) = (PartitionKey::META, Subjects::of_controller_command(command));
        let append = move |host: &mut Host| host.append(log, batch, Acks::All, deadline_ms);
        let queued = self.calls.fences.run_on_replica((&self.hosts, log), requester, subjects, append);
        match queued.await?.await.ok()? {
            Ok(_) => self.metadata.cached_reply(id),
            Err(AppendError::TimedOut | AppendError::NotEnoughReplicasAfterAppend) => {
                self.metadata.cached_reply(id)
            }
            Err(_) => None,
        }
    }

    /// Returns a rejection if the command would make the metadata exceed its size limit, or a node its memory limit.
    fn reject_if_metadata_full(&self, action: &Action) -> Option<CommandReply> {
        let (limit, error) = self.metadata.check_limits(action, &self.config.memory).err()?;
        increment(&self.counters.state_limit_rejections);
        let message = format!("rejecting a metadata change: {}", error.message);
        self.config.reached_limits.record(limit, message);
        Some(CommandReply { offset: self.metadata.image().offset, body: ReplyBody::Rejected(error) })
    }

    /// Sends a command to another node. Returns `None` if that node cannot apply it, or does not respond
    /// within the resend interval.
    async fn apply_remotely(
        &self,
        node: NodeId,
        requester: &Requester,
        command: Bytes,
        deadline_ms: u64,
    ) -> Result<Option<CommandReply>, ControllerError> {
        let resend_ms = deadline_ms.min(self.runtime.now_ms() + limits::CALL_RESEND_MS);
        let message =
            move |call_id, fence| NodeMessage::ControllerCall { call_id, fence, command: command.clone() };
        let controller = Callee::Leader(Leader::of(PartitionKey::META, node), requester.clone());
        match self.calls.call(controller, resend_ms, message).await {
            Some(CallResponse::Bytes(reply)) => Ok(CommandReply::decode(&reply).ok()),
            Some(CallResponse::Unsent) => Err(ControllerError::Overloaded(limits::PENDING_CALLS_MAX)),
            _ => Ok(None),
        }
    }

    /// Handles a command that another node sent, and sends the reply. If this node cannot apply the command
    /// of a node that has yet to register, it relays the command to the controller.
    pub(crate) async fn handle_call(
        self: Rc<Self>,
        from: NodeId,
        call_id: u64,
        requester: Requester,
        command: Bytes,
    ) {
        let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        let reply = match Command::decode(&command) {
            Ok(decoded) => match self.apply_locally((&decoded, &command), &requester, deadline_ms).await {
                None if !self.membership.is_known_node(from) => {
                    self.relay_to_controller(command, deadline_ms).await
                }
                reply => reply,
            },
            Err(error) => {
                tracing::warn!(
                    node = self.config.node.0,
                    from = from.0,
                    %error,
                    "cannot decode a controller request"
                );
                None
            }
        };
        let log_too_large = |error: &EncodeError| {
            tracing::warn!(
                from = from.0,
                %error,
                "controller reply is too large to send; the caller reads it from its log"
            );
        };
        let reply = reply.and_then(|reply| reply.encode().inspect_err(log_too_large).ok());
        self.calls.reply(from, call_id, &requester, NodeMessage::ControllerReply { call_id, reply });
    }

    /// Relays the command of an unregistered node to the controller.
    async fn relay_to_controller(&self, command: Bytes, deadline_ms: u64) -> Option<CommandReply> {
        let own_id = self.config.node;
        let controller = self.controller_node().await.filter(|node| *node != own_id)?;
        self.apply_remotely(controller, &Requester::ThisNode, command, deadline_ms).await.ok().flatten()
    }
}

/// Wraps an encoded command in a record batch. The size limit on commands ensures that this never returns
/// `None`.
fn build_command_batch(command: &[u8], wall_ms: i64) -> Option<BytesMut> {
    BatchBuilder::new().record(wall_ms, None, Some(command)).build_mut().ok()
}
