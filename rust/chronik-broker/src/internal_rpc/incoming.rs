//! What other nodes say, on its way to the part it is for.

use std::rc::Rc;

use chronik_wire::types::NodeId;

use crate::internal_rpc::calls::CallResponse;
use crate::internal_rpc::message::NodeMessage;
use crate::limits;
use crate::parts::BrokerParts;

/// Takes a message from another node.
pub(crate) fn receive(broker: &Rc<BrokerParts>, from: NodeId, message: NodeMessage) {
    let BrokerParts { node, runtime, cluster, controller, peers, removal, .. } = &**broker;
    match message {
        NodeMessage::Heartbeat { incarnation, leadership_version, levels } => {
            cluster.on_level_report(from, levels);
            cluster.on_heartbeat(from, incarnation, leadership_version);
        }
        NodeMessage::VoterStatusRequest { incarnation } => cluster.on_voter_status_request(from, incarnation),
        NodeMessage::VoterStatusReply { incarnation, directory, members, levels } => {
            cluster.on_voter_status_reply(from, incarnation, directory, &members, levels);
        }
        NodeMessage::DiskHistory { incarnation, directory, lineage } => {
            cluster.on_disk_history(from, incarnation, directory, &lineage);
        }
        NodeMessage::DiskHistoryReply { incarnation, checked, missing } => {
            cluster.on_disk_history_reply(from, incarnation, checked, missing);
        }
        NodeMessage::LeadershipRequest => cluster.send_leaderships(from),
        NodeMessage::Leadership { from_version, to_version, changes } => {
            cluster.on_announcement(from, from_version, to_version, &changes);
        }
        NodeMessage::ControllerCall { call, command } => {
            runtime.spawn(Box::pin(Rc::clone(controller).serve(from, call, command)));
        }
        NodeMessage::AwaitTopics { call, applied, topics } => {
            let broker = Rc::clone(broker);
            runtime.spawn(Box::pin(async move {
                let deadline_ms = broker.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
                if broker.controller.await_topics_here(applied, &topics, deadline_ms).await {
                    broker.node.rpc.send(from, NodeMessage::AwaitTopicsReply { call });
                }
            }));
        }
        NodeMessage::QuorumStatusRequest { call, applied } => {
            let settled = removal.is_quorum_settled(applied);
            node.rpc.send(from, NodeMessage::QuorumStatusReply { call, settled });
        }
        NodeMessage::ForwardRequest { call, client, frame } => peers.on_request(from, call, client, frame),
        NodeMessage::AwaitTopicsReply { call } => node.rpc.calls.complete(call, CallResponse::Done),
        NodeMessage::QuorumStatusReply { call, settled } => {
            node.rpc.calls.complete(call, if settled { CallResponse::Done } else { CallResponse::Rejected });
        }
        NodeMessage::ControllerReply { call, reply: bytes }
        | NodeMessage::ForwardReply { call, frame: bytes } => {
            node.rpc.calls.complete(call, bytes.map_or(CallResponse::Rejected, CallResponse::Bytes));
        }
    }
}
