//! Compares every kind of peer message with its recorded bytes. Nodes of different releases exchange these
//! messages, so a recorded line never changes. A new kind adds a line.

use bytes::Bytes;
use chronik_broker::{
    ForwardedClient, ForwardedOrder, LevelReport, LogicalTime, NodeCondition, NodeMessage, PeerMessage,
    RequestFence,
};
use chronik_log::{DiskEpoch, EntryAddress, Index, Lineage, StoredLevels, Term};
use chronik_replica::{
    Checkpoint, ChecksumComparison, LeaderChange, PrefixPosition, ReadIndexOutcome, ReplicaMessage,
    SnapshotId, Ticket, gate,
};
use chronik_wire::level::{Level, LevelSupport, ReleaseVersion};
use chronik_wire::types::{DirectoryId, LeaderEpoch, NodeId, Offset, PartitionIndex, PartitionKey, TopicId};
use raft::eraftpb::{Entry, Message, MessageType};

const KEY: PartitionKey = PartitionKey::new(TopicId(0xabc), PartitionIndex(7));
const PAYLOAD: Bytes = Bytes::from_static(b"payload");

fn node_messages() -> Vec<NodeMessage> {
    use NodeMessage::*;
    let (call_id, incarnation, applied, directory) = (301, 302, Offset(303), DirectoryId(304));
    let stored = StoredLevels { required: Level::V3, active: Level::V2 };
    let release = ReleaseVersion { major: 0, minor: 1, patch: 0 };
    let support = LevelSupport { release, min: Level::V1, max: Level::V1 };
    let levels = LevelReport { support, stored, origin: DirectoryId(9) };
    let change = |leader, isr| LeaderChange { key: KEY, leader, epoch: LeaderEpoch(5), isr };
    let changes = vec![change(Some(NodeId(0)), vec![NodeId(0), NodeId(2)]), change(None, vec![])];
    let client = |address| Some(ForwardedClient { principal: "User:a".to_owned(), address });
    let checked = DiskEpoch { rollbacks: 1, start: 2, token: 3, step: 4 };
    let condition = NodeCondition { disk_latency_ms: 306, needs_detour: true, is_isolated: false };
    let time = LogicalTime { incarnation, tick: 307 };
    let fence = |connection| RequestFence { connection, sequence: 308, time };
    let mut lineage = Lineage::default();
    lineage.record_start(305);
    vec![
        LeadershipRequest,
        ControllerReply { call_id, reply: None },
        ControllerReply { call_id, reply: Some(PAYLOAD) },
        AwaitTopics { call_id, applied, topics: vec![TopicId(1), TopicId(2)] },
        AwaitTopicsReply { call_id },
        ForwardRequest { call_id, fence: None, order: None, client: None, frame: PAYLOAD },
        ForwardRequest {
            call_id,
            fence: None,
            order: None,
            client: client([192, 0, 2, 1].into()),
            frame: PAYLOAD,
        },
        ForwardRequest {
            call_id,
            fence: None,
            order: None,
            client: client([1_u16; 8].into()),
            frame: PAYLOAD,
        },
        ForwardReply { call_id, frame: None },
        ForwardReply { call_id, frame: Some(Bytes::new()) },
        ForwardReply { call_id, frame: Some(PAYLOAD) },
        VoterStatusRequest { incarnation },
        VoterStatusReply { incarnation, directory, members: [(NodeId(1), DirectoryId(2))].into(), levels },
        QuorumStatusRequest { call_id, applied },
        QuorumStatusReply { call_id, has_reached_target: true },
        DiskHistory { incarnation, directory, lineage },
        DiskHistoryReply { incarnation, checked, missing: None },
        DiskHistoryReply { incarnation, checked, missing: Some(DiskEpoch { step: 5, ..checked }) },
        RegistryRead { call_id, from: applied },
        RegistryReply { call_id, reply: Some(PAYLOAD) },
        SurveyRequest { call_id, applied, partitions: vec![KEY] },
        SurveyReply { call_id, reply: Some(PAYLOAD) },
        SetAsideRequest { call_id, applied, partitions: vec![KEY] },
        StandingRequest { call_id, partition: KEY },
        EntryRequest { call_id, partition: KEY, address: EntryAddress::Segment { index: 5, term: 6 } },
        EntryRequest {
            call_id,
            partition: KEY,
            address: EntryAddress::Compacted { prefix: (Offset(1), Offset(2)), number: 3, position: 4 },
        },
        ReplicaReply { call_id, reply: Some(PAYLOAD) },
        Relayed { from: NodeId(1), to: NodeId(2), message: PAYLOAD },
        DetourProbe { incarnation, leadership_version: 4, is_response: true },
        ClockRequest { call_id },
        Stopping { incarnation },
        Heartbeat { incarnation, leadership_version: 4, levels, condition, time, holds_level: None },
        Leadership { from_version: 0, to_version: 2, changes: vec![], incarnation, time },
        ForwardRequest { call_id, fence: Some(fence(Some(309))), order: None, client: None, frame: PAYLOAD },
        ControllerCall { call_id, fence: fence(None), command: PAYLOAD },
        RegistryWrite { call_id, fence: fence(None), command: PAYLOAD },
        StaleFence { call_id, time },
        EmptyEntryRequest { call_id, partition: KEY },
        Leadership { from_version: 1, to_version: 2, changes, incarnation, time },
        Heartbeat { incarnation, leadership_version: 4, levels, condition, time, holds_level: Some(true) },
        ForwardRequest {
            call_id,
            fence: Some(fence(None)),
            order: Some(ForwardedOrder::Batch { id: 5, previous: Some(4) }),
            client: None,
            frame: PAYLOAD,
        },
        CallProbe { call_id },
        CallEnded { call_id },
        ForwardRequest {
            call_id,
            fence: Some(fence(Some(309))),
            order: Some(ForwardedOrder::Connection { accepted_at: time, proven_at: time }),
            client: None,
            frame: PAYLOAD,
        },
        Superseded { call_id, time },
        Unproven { call_id, time },
        TransactionsRequest { call_id, coordinator: KEY, open: vec![(KEY, 7)] },
    ]
}

fn replica_messages() -> Vec<ReplicaMessage> {
    use ReplicaMessage::*;
    let (request_id, term, index, member) = (301, Term(302), Index(303), 1 << 32 | 4);
    let raft = |msg_type| Message { msg_type, to: 1, from: 2, term: 3, index: 4, ..Message::default() };
    let entries = vec![Entry { index: 5, term: 3, data: PAYLOAD, ..Entry::default() }].into();
    let mut offer = raft(MessageType::MsgSnapshot);
    offer.mut_snapshot().mut_metadata().index = index.0;
    offer.mut_snapshot().mut_metadata().mut_conf_state().set_voters(vec![1, 2]);
    let checkpoint = Checkpoint { index: Index(304), checksum: 305 };
    let position = PrefixPosition { up_to: Offset(90), tombstones_below: Offset(7), file: 3, position: 306 };
    let id = SnapshotId { index, length: 1 << 20, crc: 307 };
    let response = |outcome| ReadIndexResponse { request_id, outcome };
    let (incarnation, ticket, version) =
        (310, Ticket(311), gate::StatusVersion { incarnation: 312, number: 313 });
    let voters = [1, 2, member].into_iter().collect();
    let follower =
        gate::ReplicaStatus { member, term, leader: 2, voters, read_index: None, checkpoint: None };
    let leader = gate::ReplicaStatus {
        member: 2,
        read_index: Some(gate::ReadIndex::at(Index(314))),
        checkpoint: Some(checkpoint),
        ..follower.clone()
    };
    let committed = gate::ReadIndex::at(index);
    let ahead =
        gate::ReadIndex { acknowledged: Some(gate::LogPosition { term, index: Index(315) }), ..committed };
    let acknowledging = gate::ReplicaStatus { read_index: Some(ahead), checkpoint: None, ..leader.clone() };
    let changes = vec![(KEY, Some(leader)), (KEY, Some(follower)), (KEY, None)];
    vec![
        Raft(Message { entries, ..raft(MessageType::MsgAppend) }),
        LearnerResponse(raft(MessageType::MsgAppendResponse)),
        ReadIndexRequest { request_id, wait_ms: 5_000 },
        response(ReadIndexOutcome::Ok { index: committed, term, checkpoint: None }),
        response(ReadIndexOutcome::Ok { index: committed, term, checkpoint: Some(checkpoint) }),
        response(ReadIndexOutcome::NotLeader { hint: None }),
        response(ReadIndexOutcome::NotLeader { hint: Some(NodeId(4)) }),
        response(ReadIndexOutcome::NotReady),
        Hibernate { term, index, checksum: None },
        Hibernate { term, index, checksum: Some(305) },
        PrefixRequest { position },
        PrefixChunk { position, bytes: PAYLOAD },
        Checksum { term, checkpoint, wants_reply: true },
        ChecksumReply { term, member, index, result: ChecksumComparison::Match },
        ChecksumReply { term, member, index, result: ChecksumComparison::Mismatch },
        ChecksumReply { term, member, index, result: ChecksumComparison::Unknown },
        Diverged { member },
        SnapshotOffer { message: offer, id },
        SnapshotRequest { id, position: 308, length: 309 },
        SnapshotChunk { id, position: 308, bytes: PAYLOAD },
        StatusRequest(gate::StatusRequest { incarnation, ticket, known: version }),
        StatusResponse(gate::StatusResponse { incarnation, ticket, version, since: 300, changes }),
        ReadsFailed,
        response(ReadIndexOutcome::Ok { index: ahead, term, checkpoint: Some(checkpoint) }),
        StatusResponse(gate::StatusResponse {
            incarnation,
            ticket,
            version,
            since: 300,
            changes: vec![(KEY, Some(acknowledging))],
        }),
        HeartbeatRequest,
        CompactedRequest,
        Compacted { end: Offset(310) },
    ]
}

#[test]
fn every_message_has_its_recorded_bytes() {
    let mut recorded = include_str!("peer_messages.hex").lines();
    let replica_messages = replica_messages().into_iter().map(|message| PeerMessage::Replica(KEY, message));
    for message in node_messages().into_iter().map(PeerMessage::Node).chain(replica_messages) {
        let bytes = message.encode().concat();
        let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        assert_eq!(Some(&*hex), recorded.next(), "{message:?}");
        assert_eq!(format!("{:?}", PeerMessage::decode(bytes.into()).unwrap()), format!("{message:?}"));
    }
    assert_eq!(recorded.next(), None);
}
