//! Dispatches messages from other nodes to the components that handle them.

use std::rc::Rc;

use chronik_wire::types::NodeId;

use crate::api::parts::BrokerParts;
use crate::limits;
use crate::shard::internal_rpc::replica_survey::SurveySubject;
use crate::shard::losses;
use crate::state::internal_rpc::calls::CallResponse;
use crate::state::internal_rpc::message::NodeMessage;

/// Passes a message from another node to its handler. Runs on shard 0.
pub(crate) fn dispatch_node_message(broker: &Rc<BrokerParts>, from: NodeId, message: NodeMessage) {
    let BrokerParts { node, runtime, cluster, controller, peers, removal, replica_queries, .. } = &**broker;
    match message {
        NodeMessage::Heartbeat { incarnation, leadership_version, levels, condition, time, holds_level } => {
            node.fences.on_peer_time(from, time);
            cluster.on_level_report(from, levels, holds_level == Some(true));
            cluster.on_peer_condition(from, condition);
            cluster.on_heartbeat(from, incarnation, leadership_version);
            node.statuses.record_contact(from, runtime.now_ms());
        }
        NodeMessage::Relayed { from: sender, to, message } => {
            if to != node.config.node && peers.is_repeated_call(sender, &message) {
                return;
            }
            if let Some(message) = cluster.on_relayed(from, sender, to, message) {
                dispatch_node_message(broker, sender, message);
            }
        }
        // A probe has a meaning only inside `Relayed`.
        NodeMessage::DetourProbe { .. } => {}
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
        NodeMessage::Stopping { incarnation } => node.view.with(|view| view.on_stopping(from, incarnation)),
        NodeMessage::LeadershipRequest => cluster.send_leaderships(from),
        NodeMessage::Leadership { from_version, to_version, changes, incarnation, time } => {
            node.fences.on_peer_time(from, time);
            cluster.on_leadership_announcement(from, incarnation, from_version, to_version, &changes);
        }
        NodeMessage::ControllerCall { call_id, fence, command } => {
            let requester = node.fences.on_call(from, call_id, Some(fence), None);
            runtime.spawn(Box::pin(Rc::clone(controller).handle_call(from, call_id, requester, command)));
        }
        NodeMessage::AwaitTopics { call_id, applied, topics } => {
            let broker = Rc::clone(broker);
            runtime.spawn(Box::pin(async move {
                let deadline_ms = broker.runtime.now_ms() + limits::INTERNAL_CALL_TIMEOUT_MS;
                if broker.controller.await_topics_locally(applied, &topics, deadline_ms).await {
                    broker.node.rpc.send(from, NodeMessage::AwaitTopicsReply { call_id });
                }
            }));
        }
        NodeMessage::QuorumStatusRequest { call_id, applied } => {
            let has_reached_target = removal.has_metadata_group_reached_target(applied);
            node.rpc.send(from, NodeMessage::QuorumStatusReply { call_id, has_reached_target });
        }
        NodeMessage::ForwardRequest { call_id, fence, order, client, frame } => {
            peers.on_forwarded_request(from, call_id, fence, order, client, frame)
        }
        NodeMessage::SurveyRequest { call_id, applied, partitions } => {
            let subject = SurveySubject::AssignedReplica;
            runtime.spawn(Box::pin(
                Rc::clone(replica_queries).serve_survey(from, call_id, subject, applied, partitions),
            ));
        }
        NodeMessage::SetAsideRequest { call_id, applied, partitions } => {
            let subject = SurveySubject::SetAsideCopy;
            runtime.spawn(Box::pin(
                Rc::clone(replica_queries).serve_survey(from, call_id, subject, applied, partitions),
            ));
        }
        NodeMessage::StandingRequest { call_id, partition } => {
            runtime.spawn(Box::pin(Rc::clone(replica_queries).serve_standing(from, call_id, partition)));
        }
        NodeMessage::EntryRequest { call_id, partition, address } => {
            runtime
                .spawn(Box::pin(Rc::clone(replica_queries).serve_entry(from, call_id, partition, address)));
        }
        NodeMessage::EmptyEntryRequest { call_id, partition } => {
            runtime.spawn(Box::pin(Rc::clone(replica_queries).serve_empty_entry(from, call_id, partition)));
        }
        NodeMessage::TransactionsRequest { call_id, coordinator, open } => {
            runtime.spawn(Box::pin(losses::serve_unfinished(
                node.clone(),
                (from, call_id),
                coordinator,
                open,
            )));
        }
        NodeMessage::ClockRequest { call_id } => {
            let reply = Some(runtime.wall_ms().to_be_bytes().to_vec().into());
            node.rpc.send(from, NodeMessage::ReplicaReply { call_id, reply });
        }
        NodeMessage::RegistryRead { call_id, from: offset } => {
            runtime.spawn(Box::pin(Rc::clone(&broker.schemas).serve_read(from, call_id, offset)));
        }
        NodeMessage::RegistryWrite { call_id, fence, command } => {
            if peers.is_first_delivery(from, call_id) {
                let requester = node.fences.on_call(from, call_id, Some(fence), None);
                runtime.spawn(Box::pin(
                    Rc::clone(&broker.schemas).serve_write(from, call_id, requester, command),
                ));
            }
        }
        NodeMessage::StaleFence { call_id, time } => {
            node.fences.on_peer_time(from, time);
            node.rpc.calls.complete(call_id, CallResponse::StaleFence);
        }
        NodeMessage::Superseded { call_id, time } => {
            node.fences.on_peer_time(from, time);
            node.rpc.calls.complete(call_id, CallResponse::Superseded);
        }
        NodeMessage::Unproven { call_id, time } => {
            node.fences.on_peer_time(from, time);
            node.rpc.calls.complete(call_id, CallResponse::Unproven);
        }
        NodeMessage::CallProbe { call_id } => peers.on_probe(from, call_id),
        NodeMessage::CallEnded { call_id } => node.rpc.calls.end(call_id),
        NodeMessage::AwaitTopicsReply { call_id } => node.rpc.calls.complete(call_id, CallResponse::Done),
        NodeMessage::QuorumStatusReply { call_id, has_reached_target } => {
            node.rpc.calls.complete(
                call_id,
                if has_reached_target { CallResponse::Done } else { CallResponse::Rejected },
            );
        }
        NodeMessage::ControllerReply { call_id, reply: bytes }
        | NodeMessage::SurveyReply { call_id, reply: bytes }
        | NodeMessage::ReplicaReply { call_id, reply: bytes }
        | NodeMessage::RegistryReply { call_id, reply: bytes }
        | NodeMessage::ForwardReply { call_id, frame: bytes } => {
            node.rpc.calls.complete(call_id, bytes.map_or(CallResponse::Rejected, CallResponse::Bytes));
        }
    }
}
