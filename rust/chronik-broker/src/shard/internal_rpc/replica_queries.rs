//! Requests about single replicas on other nodes, which need no current metadata: their standing, the commit of an
//! empty entry, and copies of their entries for a repair.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use chronik_log::EntryAddress;
use chronik_replica::Host;
use chronik_wire::codec::Reader;
use chronik_wire::coded::Coded;
use chronik_wire::types::{NodeId, PartitionKey};

use super::peer_calls::{Callee, PeerCalls};
use crate::limits;
use crate::shard::context::ShardContext;
use crate::state::cluster::node_membership::NodeMembership;
use crate::state::cluster::shared_view::SharedView;
use crate::state::cluster::standing::Standing;
use crate::state::config::BrokerConfig;
use crate::state::hosts::Hosts;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::NodeMessage;
use crate::state::internal_rpc::node_rpc::NodeRpc;
use crate::state::local_replicas::LocalReplicas;
use crate::state::runtime::Runtime;
use crate::state::scrub_status::SharedScrubStatus;
use crate::state::set_aside::SetAsideData;

/// The node has not responded, or has not opened the replica yet.
pub(crate) struct NoResponse;

/// Sends and serves requests about replicas. Its surveys are in `replica_survey` and `set_aside_survey`.
pub(crate) struct ReplicaQueries {
    pub(super) config: Arc<BrokerConfig>,
    pub(super) view: Arc<SharedView>,
    pub(super) membership: Arc<NodeMembership>,
    pub(super) rpc: Arc<NodeRpc>,
    calls: PeerCalls,
    pub(super) replicas: Arc<LocalReplicas>,
    scrub: Arc<SharedScrubStatus>,
    pub(super) set_aside: Arc<SetAsideData>,
    pub(super) hosts: Hosts,
    pub(super) runtime: Rc<dyn Runtime>,
}

impl ReplicaQueries {
    pub(crate) fn new(context: ShardContext) -> Rc<ReplicaQueries> {
        let calls = PeerCalls::new(&context);
        let ShardContext { node, hosts, runtime } = context;
        Rc::new(ReplicaQueries {
            config: Arc::clone(&node.config),
            view: Arc::clone(&node.view),
            membership: Arc::clone(&node.membership),
            rpc: Arc::clone(&node.rpc),
            replicas: Arc::clone(&node.replicas),
            scrub: Arc::clone(&node.scrub),
            set_aside: Arc::clone(&node.set_aside),
            calls,
            hosts,
            runtime,
        })
    }

    /// Returns the standing of the partition's replica on `node`, or `None` if that replica has stopped.
    pub(crate) async fn request_standing(
        &self,
        node: NodeId,
        partition: PartitionKey,
    ) -> Result<Option<Standing>, NoResponse> {
        if node == self.config.node {
            return self.own_standing(partition).await;
        }
        let deadline_ms = self.runtime.now_ms() + limits::CALL_RESEND_MS;
        let request = move |call_id| NodeMessage::StandingRequest { call_id, partition };
        let reply = self.query(node, deadline_ms, request).await.ok_or(NoResponse)?;
        Coded::get(&mut Reader::new(reply)).map_err(|_| NoResponse)
    }

    pub(crate) async fn serve_standing(self: Rc<Self>, from: NodeId, call_id: u64, partition: PartitionKey) {
        let reply = self.own_standing(partition).await.ok().map(|standing| {
            let mut bytes = Vec::new();
            standing.put(&mut bytes);
            Bytes::from(bytes)
        });
        self.rpc.send(from, NodeMessage::ReplicaReply { call_id, reply });
    }

    async fn own_standing(&self, key: PartitionKey) -> Result<Option<Standing>, NoResponse> {
        let is_intact = !self.scrub.has_finding(key);
        let only_stopped_uncleanly = !self.membership.is_recovering_from_rollback();
        let read = move |host: &mut Host| {
            let Some((replica, state)) = host.replica(key).zip(host.voting_state(key)) else {
                return if host.may_still_open(key) { Err(NoResponse) } else { Ok(None) };
            };
            let (log, is_member) = (replica.log(), !replica.has_left_group());
            Ok(Some(Standing {
                last_entry: (log.term(log.last_index()).map_or(0, |term| term.0), log.last_index().0),
                can_vote: is_member && state.can_vote,
                awaits_reinstatement: is_member && state.is_only_suspended && only_stopped_uncleanly,
                is_intact,
                term: replica.term().0,
                voters: replica.membership().voters.len() as u32,
                high_watermark: replica.high_watermark(),
            }))
        };
        self.hosts.run_on_host(key, read).await.unwrap_or(Err(NoResponse))
    }

    /// Has the partition's leader append an empty entry. Returns whether that entry was committed in time.
    pub(crate) async fn commit_empty_entry(&self, leader: NodeId, partition: PartitionKey) -> bool {
        let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        if leader != self.config.node {
            let request = move |call_id| NodeMessage::EmptyEntryRequest { call_id, partition };
            return self.query(leader, deadline_ms, request).await.is_some();
        }
        let queued =
            self.hosts.run_on_host(partition, move |host| host.append_empty_entry(partition, deadline_ms));
        let Ok(outcome) = queued.await else { return false };
        matches!(outcome.await, Ok(Ok(_)))
    }

    pub(crate) async fn serve_empty_entry(
        self: Rc<Self>,
        from: NodeId,
        call_id: u64,
        partition: PartitionKey,
    ) {
        let reply = self.commit_empty_entry(self.config.node, partition).await.then(Bytes::new);
        self.rpc.send(from, NodeMessage::ReplicaReply { call_id, reply });
    }

    /// Returns the copy of an entry from the partition's replica on `node`, if that one is intact.
    pub(crate) async fn request_entry(
        &self,
        node: NodeId,
        partition: PartitionKey,
        address: EntryAddress,
    ) -> Option<Bytes> {
        let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        self.query(node, deadline_ms, move |call_id| NodeMessage::EntryRequest {
            call_id,
            partition,
            address,
        })
        .await
    }

    /// Reads the entry on its shard, which blocks on the disk. Repairs are rare, and request one entry at a time.
    pub(crate) async fn serve_entry(
        self: Rc<Self>,
        from: NodeId,
        call_id: u64,
        key: PartitionKey,
        address: EntryAddress,
    ) {
        let read = move |host: &mut Host| host.replica(key)?.log().read_for_repair(address);
        let reply = self.hosts.run_on_host(key, read).await.ok().flatten();
        self.rpc.send(from, NodeMessage::ReplicaReply { call_id, reply });
    }

    pub(crate) async fn query(
        &self,
        node: NodeId,
        until_ms: u64,
        request: impl Fn(u64) -> NodeMessage + 'static,
    ) -> Option<Bytes> {
        match self.calls.call(Callee::Node(node), until_ms, move |call_id, _| request(call_id)).await {
            Some(CallResponse::Bytes(bytes)) => Some(bytes),
            _ => None,
        }
    }
}
