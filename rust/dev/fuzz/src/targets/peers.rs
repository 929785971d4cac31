//! Fuzzes the decoding of the messages that nodes and replicas send to each other.

use bytes::Bytes;
use chronik_broker::{LogicalTime, NodeMessage, PeerMessage, RequestFence};
use chronik_metadata::unclean_election::{RunningReplica, Survey, SurveyStatus};
use chronik_replica::{
    Checkpoint, ChecksumComparison, Index, LeaderChange, PrefixPosition, ReadIndexOutcome, ReplicaMessage,
    Term, gate,
};
use chronik_wire::types::{LeaderEpoch, NodeId, Offset, PartitionIndex, PartitionKey, TopicId};

use crate::FuzzOutcome;
use crate::memory::with_memory_limit;

/// The memory allowance per input byte. An empty Raft entry takes three bytes on the wire, but a whole struct
/// in memory.
const BYTES_PER_BYTE: usize = 96;
const FLOOR_BYTES: usize = 64 * 1024;

/// Decodes `data` as one message. A message that decodes must survive a round trip through its encoding.
pub fn run(data: &[u8]) -> FuzzOutcome {
    let bytes = Bytes::copy_from_slice(data);
    let allowed = FLOOR_BYTES + BYTES_PER_BYTE * bytes.len();
    let Ok(message) = with_memory_limit("a peer message", allowed, || PeerMessage::decode(bytes)) else {
        return FuzzOutcome::Rejected;
    };
    let written = Bytes::from(message.encode().concat());
    let again = PeerMessage::decode(written.clone()).expect("our own encoding decodes");
    match (&message, &again) {
        (PeerMessage::Replica(key, message), PeerMessage::Replica(same_key, same)) => {
            assert_eq!((key, message), (same_key, same));
            assert!(message.size_bytes() <= FLOOR_BYTES + BYTES_PER_BYTE * data.len());
        }
        (PeerMessage::Node(message), PeerMessage::Node(same)) => assert_eq!(message, same),
        _ => panic!("{message:?} came back as {again:?}"),
    }
    assert_eq!(Bytes::from(again.encode().concat()), written);
    if let PeerMessage::Node(NodeMessage::SurveyReply { reply: Some(reply), .. }) = message
        && let Ok(survey) = with_memory_limit("a survey", allowed, || Survey::decode(&reply))
    {
        assert_eq!(Survey::decode(&survey.encode().expect("a decoded survey encodes")), Ok(survey));
    }
    FuzzOutcome::Accepted
}

fn sample_survey() -> Survey {
    let replica = RunningReplica {
        incarnation: 1,
        generation: 0,
        term: 2,
        last_entry: (2, 9),
        applied: 8,
        high_watermark: Offset(5),
        log_end: Offset(6),
        voters: vec![(NodeId(1), 0), (NodeId(2), 0)],
        can_vote: true,
        is_reliable: true,
    };
    Survey {
        live: vec![NodeId(1)],
        replicas: vec![SurveyStatus::Failed, SurveyStatus::Running(replica.into())],
    }
}

/// Returns sample node, replica and Raft messages.
pub fn seeds() -> Vec<Vec<u8>> {
    let key = PartitionKey::new(TopicId(7), PartitionIndex(1));
    let change =
        LeaderChange { key, leader: Some(NodeId(1)), epoch: LeaderEpoch(4), isr: vec![NodeId(1), NodeId(2)] };
    let bytes = Bytes::from_static(b"bytes");
    let fence = RequestFence { connection: Some(2), sequence: 1, time: LogicalTime::default() };
    let nodes = [
        chronik_broker::testing::heartbeat(),
        NodeMessage::LeadershipRequest,
        NodeMessage::Leadership {
            from_version: 1,
            to_version: 2,
            changes: vec![change.clone(), change],
            incarnation: 3,
            time: fence.time,
        },
        NodeMessage::ControllerCall { call_id: 1, fence, command: bytes.clone() },
        NodeMessage::ControllerReply { call_id: 1, reply: Some(bytes.clone()) },
        NodeMessage::AwaitTopics { call_id: 1, applied: Offset(3), topics: vec![TopicId(1), TopicId(2)] },
        NodeMessage::AwaitTopicsReply { call_id: 1 },
        NodeMessage::ForwardRequest {
            call_id: 1,
            fence: None,
            order: None,
            client: None,
            frame: bytes.clone(),
        },
        NodeMessage::ForwardReply { call_id: 1, frame: None },
        NodeMessage::SurveyRequest { call_id: 1, applied: Offset(3), partitions: vec![key] },
        NodeMessage::SurveyReply { call_id: 1, reply: sample_survey().encode().ok() },
        NodeMessage::RegistryRead { call_id: 1, from: Offset(3) },
        NodeMessage::ForwardRequest {
            call_id: 1,
            fence: Some(fence),
            order: None,
            client: None,
            frame: bytes.clone(),
        },
        NodeMessage::RegistryWrite { call_id: 1, fence, command: bytes.clone() },
        NodeMessage::RegistryReply { call_id: 1, reply: Some(bytes.clone()) },
    ];
    let position =
        PrefixPosition { up_to: Offset(300), tombstones_below: Offset(7), file: 1, position: 1 << 20 };
    let snapshot = chronik_replica::SnapshotId { index: Index(9), length: 300, crc: 7 };
    let checkpoint = Checkpoint { index: Index(9), checksum: 77 };
    let (incarnation, ticket, version) =
        (7, gate::Ticket(300), gate::StatusVersion { incarnation: 8, number: 9 });
    let acknowledged = Some(gate::LogPosition { term: Term(2), index: Index(11) });
    let read_index = gate::ReadIndex { committed: Index(9), acknowledged };
    let status = gate::ReplicaStatus {
        member: 1,
        term: Term(2),
        leader: 1,
        voters: (1..=3).collect(),
        read_index: Some(read_index),
        checkpoint: Some(checkpoint),
    };
    let changes = vec![(key, Some(status)), (key, None)];
    let replicas = [
        ReplicaMessage::StatusRequest(gate::StatusRequest { incarnation, ticket, known: version }),
        ReplicaMessage::StatusResponse(gate::StatusResponse {
            incarnation,
            ticket,
            version,
            since: 3,
            changes,
        }),
        ReplicaMessage::Checksum { term: Term(2), checkpoint, wants_reply: true },
        ReplicaMessage::ChecksumReply {
            term: Term(2),
            member: 3,
            index: Index(9),
            result: ChecksumComparison::Mismatch,
        },
        ReplicaMessage::Diverged { member: 3 },
        ReplicaMessage::ReadIndexRequest { request_id: 300, wait_ms: 5_000 },
        ReplicaMessage::ReadIndexResponse {
            request_id: 300,
            outcome: ReadIndexOutcome::Ok { index: read_index, term: Term(2), checkpoint: Some(checkpoint) },
        },
        ReplicaMessage::ReadIndexResponse {
            request_id: 1,
            outcome: ReadIndexOutcome::NotLeader { hint: Some(NodeId(2)) },
        },
        ReplicaMessage::Hibernate { term: Term(4), index: Index(9), checksum: None },
        ReplicaMessage::SnapshotRequest { id: snapshot, position: 64, length: 64 },
        ReplicaMessage::SnapshotChunk { id: snapshot, position: 64, bytes: bytes.clone() },
        ReplicaMessage::PrefixRequest { position },
        ReplicaMessage::PrefixChunk { position, bytes: bytes.clone() },
    ];
    let messages = nodes.into_iter().map(PeerMessage::Node);
    let messages = messages.chain(replicas.into_iter().map(|message| PeerMessage::Replica(key, message)));
    let mut seeds: Vec<Vec<u8>> = messages.map(|message| message.encode().concat()).collect();
    seeds.extend(raft_messages(key));
    seeds
}

/// Returns Raft messages, which are encoded by hand because this crate does not depend on `raft`. Each
/// consists of a header and fields whose values fit into one byte.
fn raft_messages(key: PartitionKey) -> Vec<Vec<u8>> {
    let hibernate = ReplicaMessage::Hibernate { term: Term(1), index: Index(1), checksum: None };
    let encoded = PeerMessage::Replica(key, hibernate.clone()).encode().concat();
    let envelope = &encoded[..encoded.len() - hibernate.encode().concat().len()];
    let common_fields = [1, 2, 3, 2, 4, 4, 0, 0, 0, 0];
    let append = [&[1, 1, 0][..], &common_fields, &[0, 2, 0, 3, 5, 1, 3, 0], b"batch"].concat();
    let heartbeat = [&[1, 6, 0][..], &common_fields, &[3, b'c', b't', b'x', 0]].concat();
    let snapshot = [&[1, 5, 2][..], &common_fields, &[0, 0, 9, 3, 3, 1, 2, 3, 5], b"state"].concat();
    [append, heartbeat, snapshot].iter().map(|message| [envelope, message].concat()).collect()
}
