//! Requests about single replicas on other nodes, which need no current metadata: their standing, and copies of their
//! entries for a repair.

use std::rc::Rc;

use bytes::Bytes;
use chronik_log::EntryAddress;
use chronik_replica::Host;
use chronik_wire::codec::Reader;
use chronik_wire::coded::Coded;
use chronik_wire::types::{NodeId, PartitionKey};

use super::controller::ControllerClient;
use crate::limits;
use crate::state::cluster::standing::Standing;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::NodeMessage;

/// The node has not responded, or has not opened the replica yet.
pub(crate) struct NoResponse;

impl ControllerClient {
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
        let request = |call_id| NodeMessage::StandingRequest { call_id, partition };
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
                return if host.is_opening(key) { Err(NoResponse) } else { Ok(None) };
            };
            let (log, is_member) = (replica.log(), !replica.has_left_group());
            Ok(Some(Standing {
                last_entry: (log.term(log.last_index()).map_or(0, |term| term.0), log.last_index().0),
                can_vote: is_member && state.can_vote,
                awaits_reinstatement: is_member && state.is_only_suspended && only_stopped_uncleanly,
                is_intact,
                term: Some(replica.term().0),
            }))
        };
        self.hosts.run_on_host(key, read).await.unwrap_or(Err(NoResponse))
    }

    /// Returns the copy of an entry from the partition's replica on `node`, if that one is intact.
    pub(crate) async fn request_entry(
        &self,
        node: NodeId,
        partition: PartitionKey,
        address: EntryAddress,
    ) -> Option<Bytes> {
        let deadline_ms = self.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
        self.query(node, deadline_ms, |call_id| NodeMessage::EntryRequest { call_id, partition, address })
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

    async fn query(
        &self,
        node: NodeId,
        until_ms: u64,
        request: impl FnOnce(u64) -> NodeMessage,
    ) -> Option<Bytes> {
        match self.call_node(node, until_ms, request).await {
            Ok(Some(CallResponse::Bytes(bytes))) => Some(bytes),
            _ => None,
        }
    }
}
