//! The messages that nodes exchange, and their wire format.
//!
//! They are decoded with the same bounded reader as Kafka messages: counts and lengths are checked against
//! the remaining input before anything is allocated, and payloads are slices of the received frame.
//!
//! A new message needs a variant, a line in the declaration, and a sample in tests/peer_messages.rs.

use std::net::{IpAddr, Ipv6Addr};

use bytes::Bytes;
use chronik_log::limits::IDENTITY_MEMBERS_MAX;
use chronik_log::{DiskEpoch, EntryAddress, InitialMembers, Lineage};
use chronik_replica::{LeaderChange, ReplicaMessage};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::formats::{Absent, AtMost, Present, Rest, Trailing};
use chronik_wire::coded::{Coded, coded_enum, coded_struct, encode_chunks};
use chronik_wire::types::{DirectoryId, NodeId, Offset, PartitionKey, TopicId};

use super::level_report::LevelReport;
use crate::limits::NODE_MESSAGE_BYTES_MAX;

/// Any message from one node to another.
#[derive(Debug, Clone)]
pub enum PeerMessage {
    /// A message between two replicas of the given partition.
    Replica(PartitionKey, ReplicaMessage),
    /// A message that is addressed to the node rather than to one of its replicas.
    Node(NodeMessage),
}

/// A message between nodes that is not part of replication.
///
/// These can be lost, repeated or overtaken, so those that change a log carry a fence (see `state::fences`). Unlike Raft
/// messages, they are not delivered to a later incarnation of the receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeMessage {
    /// Shows that the sender is alive. Sent every heartbeat interval.
    Heartbeat {
        /// The sender's incarnation, which changes when it restarts.
        incarnation: u64,
        /// The version of the sender's leadership announcements, from which the receiver detects missed ones.
        leadership_version: u64,
        levels: LevelReport,
        condition: NodeCondition,
        time: LogicalTime,
        /// Whether the sender holds the cluster level (see `shard::cluster::levels`). Release 0.8 omits and ignores it.
        holds_level: Option<bool>,
    },
    /// A message that travels through a third node, because the direct link is cut (see `shard::cluster::detours`).
    Relayed {
        /// The original sender.
        from: NodeId,
        /// The final receiver.
        to: NodeId,
        /// The encoded node message.
        message: Bytes,
    },
    /// Shows that the sender can be reached through the node that relays it. Its first fields are those of `Heartbeat`.
    DetourProbe {
        incarnation: u64,
        leadership_version: u64,
        /// Whether this is the response to a probe.
        is_response: bool,
    },
    /// Requests the complete list of partitions that the receiver leads, after the sender has missed an
    /// announcement.
    LeadershipRequest,
    /// Announces leadership and ISR changes of the sender's replicas.
    Leadership {
        /// The first version of the sender's announcements that these changes include, or 0 for the complete
        /// list.
        from_version: u64,
        /// The last version of the sender's announcements that these changes include.
        to_version: u64,
        /// The new leadership of each affected partition.
        changes: Vec<LeaderChange>,
        /// The sender's incarnation, with which the versions restart.
        incarnation: u64,
        time: LogicalTime,
    },
    /// A command for the controller, sent to the leader of the metadata group.
    ControllerCall {
        /// The id that the reply echoes.
        call_id: u64,
        fence: RequestFence,
        /// The encoded `Command`.
        command: Bytes,
    },
    /// The response to `ControllerCall`.
    ControllerReply {
        /// The id from the request.
        call_id: u64,
        /// The encoded `CommandReply`, or `None` if the sender could not apply the command or the reply is
        /// too large to send.
        reply: Option<Bytes>,
    },
    /// Requests a reply as soon as the receiver has applied the given metadata and knows all leaders of the
    /// given topics.
    AwaitTopics {
        /// The id that the reply echoes.
        call_id: u64,
        /// The metadata offset that the receiver must have applied.
        applied: Offset,
        /// The topics whose partition leaders must be known. Deleted topics are ignored.
        topics: Vec<TopicId>,
    },
    /// The response to `AwaitTopics`. It is sent only if the condition was met in time.
    AwaitTopicsReply {
        /// The id from the request.
        call_id: u64,
    },
    /// Asks the leader of the metadata group whether the group's Raft membership matches the members that the
    /// metadata assigns to it.
    QuorumStatusRequest {
        /// The id that the reply echoes.
        call_id: u64,
        /// The metadata offset that the receiver must have reconciled its replicas with.
        applied: Offset,
    },
    /// The response to `QuorumStatusRequest`.
    QuorumStatusReply {
        /// The id from the request.
        call_id: u64,
        /// Whether the group has reached its target members. False if the sender is not the leader.
        has_reached_target: bool,
    },
    /// A Kafka request for the receiver to serve, sent by a node for itself or on behalf of a client, such as
    /// a client of its pinned address, where it presents itself as the only broker.
    ForwardRequest {
        /// The id that the reply echoes.
        call_id: u64,
        /// `None` for a request that changes no log.
        fence: Option<RequestFence>,
        /// Set only with a fence, and from cluster level 9 on.
        order: Option<ForwardedOrder>,
        /// The client whose ACLs apply, or `None` if the request needs no further authorization.
        client: Option<ForwardedClient>,
        /// The request frame, without its length prefix.
        frame: Bytes,
    },
    /// Requests the Schema Registry's state from a replica, which passes the read gate first.
    RegistryRead {
        /// The id that the reply echoes.
        call_id: u64,
        /// The end offset of the sender's copy of the state.
        from: Offset,
    },
    /// A command for the Schema Registry's coordinator.
    RegistryWrite {
        /// The id that the reply echoes.
        call_id: u64,
        fence: RequestFence,
        /// The command, as JSON.
        command: Bytes,
    },
    /// The response to `RegistryRead` or `RegistryWrite`.
    RegistryReply {
        /// The id from the request.
        call_id: u64,
        /// The changes to the copy, or the command's result as JSON. `None` if the sender did not serve the call.
        reply: Option<Bytes>,
    },
    /// Requests the state of the receiver's replicas, before an unclean election.
    SurveyRequest {
        /// The id that the reply echoes.
        call_id: u64,
        /// The metadata offset that the receiver must have reconciled its replicas with.
        applied: Offset,
        /// The partitions to report.
        partitions: Vec<PartitionKey>,
    },
    /// Like `SurveyRequest`, but for the best set-aside log that the receiver has of each partition.
    SetAsideRequest {
        /// The id that the reply echoes.
        call_id: u64,
        /// The metadata offset that the receiver must have reconciled its replicas with.
        applied: Offset,
        /// The partitions to report.
        partitions: Vec<PartitionKey>,
    },
    /// The response to `SurveyRequest` or `SetAsideRequest`.
    SurveyReply {
        /// The id from the request.
        call_id: u64,
        /// The encoded `Survey`, or `None` if it is too large to send.
        reply: Option<Bytes>,
    },
    /// Requests the `Standing` of the receiver's replica of a partition.
    StandingRequest {
        /// The id that the reply echoes.
        call_id: u64,
        partition: PartitionKey,
    },
    /// Requests the receiver's copy of an entry that is corrupt on the sender's disk.
    EntryRequest {
        /// The id that the reply echoes.
        call_id: u64,
        partition: PartitionKey,
        address: EntryAddress,
    },
    /// Requests that the leader of a partition commit an empty entry (see `shard::cluster::rollback_recovery`).
    EmptyEntryRequest {
        /// The id that the reply echoes. The reply has an empty payload if the entry is committed.
        call_id: u64,
        partition: PartitionKey,
    },
    /// Asks a transaction coordinator which of these open transactions it will end (see `shard::losses`).
    TransactionsRequest {
        /// The id that the reply echoes. The reply's payload is the encoded subset.
        call_id: u64,
        coordinator: PartitionKey,
        /// The partition and the producer id of each.
        open: Vec<(PartitionKey, i64)>,
    },
    /// Requests the receiver's wall clock, as big-endian milliseconds.
    ClockRequest {
        /// The id that the reply echoes.
        call_id: u64,
    },
    /// Announces an orderly shutdown. The sender is down once its connection ends.
    Stopping {
        /// The sender's incarnation.
        incarnation: u64,
    },
    /// The response to `StandingRequest`, `EntryRequest`, `EmptyEntryRequest`, `TransactionsRequest` or `ClockRequest`.
    ReplicaReply {
        /// The id from the request.
        call_id: u64,
        /// The encoded standing, the entry or the time, or `None` if the sender does not have it.
        reply: Option<Bytes>,
    },
    /// Requests the receiver's disk id and its list of initial members (see `cluster::bootstrap`).
    VoterStatusRequest {
        /// The sender's incarnation, which the reply echoes.
        incarnation: u64,
    },
    /// The response to `VoterStatusRequest`. It is also sent unsolicited to distribute the list of initial
    /// members.
    VoterStatusReply {
        /// The incarnation from the request, or 0 if the message is unsolicited.
        incarnation: u64,
        /// The id of the sender's disk.
        directory: DirectoryId,
        /// The disks that the cluster was bootstrapped with. Empty if the sender has not stored that list
        /// yet.
        members: InitialMembers,
        levels: LevelReport,
    },
    /// The history of the sender's disk, for the receiver to check and record (see `shard::cluster::rollback`).
    DiskHistory {
        /// The sender's incarnation, which the reply echoes.
        incarnation: u64,
        /// The id of the sender's disk.
        directory: DirectoryId,
        /// The epochs that are stored on that disk.
        lineage: Lineage,
    },
    /// The response to `DiskHistory`.
    DiskHistoryReply {
        /// The incarnation from the request.
        incarnation: u64,
        /// The newest disk epoch in the request, or the default epoch if the request lists none.
        checked: DiskEpoch,
        /// An epoch of the checked disk that the sender has seen but the request's history lacks, which
        /// indicates that the disk was restored from an older copy.
        missing: Option<DiskEpoch>,
    },
    /// The response to `ForwardRequest`.
    ForwardReply {
        /// The id from the request.
        call_id: u64,
        /// The response frame without its length prefix. `None` if the request has no response (`acks=0`), or
        /// failed in a way that would close a client's connection.
        frame: Option<Bytes>,
    },
    /// The response to a call that was not executed, because the time in its fence is too old.
    StaleFence {
        /// The id from the request.
        call_id: u64,
        /// The sender's logical time.
        time: LogicalTime,
    },
    /// The response to a call with `ForwardedOrder::Connection` that was not executed, because its client may have a newer
    /// connection.
    Superseded {
        /// The id from the request.
        call_id: u64,
        /// The sender's logical time.
        time: LogicalTime,
    },
    /// Like `Superseded`, but the sender cannot tell whether a newer connection exists, so the client may retry on this one.
    Unproven {
        /// The id from the request.
        call_id: u64,
        /// The sender's logical time.
        time: LogicalTime,
    },
    /// Follows a `ForwardRequest` that has no response yet, on the same route. Sent from cluster level 9 on.
    CallProbe { call_id: u64 },
    /// The response to `CallProbe` if the sender is not serving the call. It follows the call's response, if there is one,
    /// so a caller that still waits knows that a message was lost.
    CallEnded { call_id: u64 },
}

/// A moment in the history of one node (see `state::fences`).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogicalTime {
    /// The node's incarnation, with which the ticks restart.
    pub incarnation: u64,
    pub tick: u64,
}

coded_struct!(LogicalTime { incarnation: u64, tick: u64 });

/// The values by which the receiver of a request detects that it is late (see `state::fences`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestFence {
    /// The client connection from which the request is forwarded, or `None` if the node itself counts as the sender.
    pub connection: Option<u64>,
    /// The call id with which the request was first sent.
    pub sequence: u64,
    /// A time of the receiver at which the sender was still waiting for the request.
    pub time: LogicalTime,
}

coded_struct!(RequestFence { connection: Option<u64>, sequence: u64, time: LogicalTime });

/// The position of a forwarded request among the other requests of its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardedOrder {
    /// A batch (see `state::batch_streams`).
    Batch {
        id: u64,
        /// The id of the batch before it, unless the sender knows that it is stored.
        previous: Option<u64>,
    },
    /// Any other request of a client (see `state::fences`).
    Connection {
        /// The receiver's time that the sender knew when it accepted the client's connection.
        accepted_at: LogicalTime,
        /// The same for the moment when that connection was last proven.
        proven_at: LogicalTime,
    },
}

coded_enum!(ForwardedOrder, "forwarded order" {
    0 => Batch { id, previous },
    1 => Connection { accepted_at, proven_at },
});

/// What keeps a live node from working normally.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct NodeCondition {
    /// The longest recent wait for one disk operation, in milliseconds.
    pub disk_latency_ms: u64,
    /// Whether the node reaches some peer only through another one.
    pub needs_detour: bool,
    /// Whether the node receives messages from no peer, or its disk is too full to store new metadata.
    pub is_isolated: bool,
}

coded_struct!(NodeCondition { disk_latency_ms: u64, needs_detour: bool, is_isolated: bool });

/// The client on whose behalf a node forwards a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedClient {
    /// The client's principal, in the form `User:name`.
    pub principal: String,
    /// The client's IP address, for ACLs that name a host.
    pub address: IpAddr,
}

/// The kind of [`PeerMessage::Replica`]. All other kinds are node messages.
const KIND_REPLICA: u8 = 0;

coded_enum!(NodeMessage, "node message" {
    1 => Heartbeat { incarnation, leadership_version, levels, condition, time, holds_level as Trailing },
    2 => LeadershipRequest,
    3 => Leadership { from_version, to_version, changes, incarnation, time },
    5 => ControllerReply { call_id, reply as Rest<NODE_MESSAGE_BYTES_MAX> },
    6 => AwaitTopics { call_id, applied, topics },
    7 => AwaitTopicsReply { call_id },
    8 if fence.is_none() && client.is_none() =>
        ForwardRequest { call_id, fence as Absent, order as Absent, client as Absent, frame as Rest },
    9 => ForwardReply { call_id, frame as Rest },
    10 => VoterStatusRequest { incarnation },
    11 => VoterStatusReply { incarnation, directory, members as AtMost<IDENTITY_MEMBERS_MAX>, levels },
    12 => QuorumStatusRequest { call_id, applied },
    13 => QuorumStatusReply { call_id, has_reached_target },
    14 if fence.is_none() =>
        ForwardRequest { call_id, fence as Absent, order as Absent, client as Present, frame as Rest },
    17 => DiskHistory { incarnation, directory, lineage },
    18 => DiskHistoryReply { incarnation, checked, missing },
    19 => RegistryRead { call_id, from },
    21 => RegistryReply { call_id, reply as Rest },
    28 => SurveyRequest { call_id, applied, partitions },
    29 => SurveyReply { call_id, reply as Rest<NODE_MESSAGE_BYTES_MAX> },
    40 => SetAsideRequest { call_id, applied, partitions },
    41 => StandingRequest { call_id, partition },
    42 => EntryRequest { call_id, partition, address },
    43 => ReplicaReply { call_id, reply as Rest },
    44 => Relayed { from, to, message as Rest },
    45 => DetourProbe { incarnation, leadership_version, is_response },
    60 => ClockRequest { call_id },
    61 => Stopping { incarnation },
    70 if order.is_none() =>
        ForwardRequest { call_id, fence as Present, order as Absent, client, frame as Rest },
    71 => ControllerCall { call_id, fence, command as Rest<NODE_MESSAGE_BYTES_MAX> },
    72 => RegistryWrite { call_id, fence, command as Rest },
    73 => StaleFence { call_id, time },
    74 => EmptyEntryRequest { call_id, partition },
    75 => ForwardRequest { call_id, fence as Present, order as Present, client, frame as Rest },
    76 => CallProbe { call_id },
    77 => CallEnded { call_id },
    78 => Superseded { call_id, time },
    79 => Unproven { call_id, time },
    80 => TransactionsRequest { call_id, coordinator, open },
});

impl Coded for PeerMessage {
    const BYTES_MIN: usize = 1;

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            PeerMessage::Replica(key, message) => {
                (KIND_REPLICA, *key).put(out);
                message.put(out);
            }
            PeerMessage::Node(message) => message.put(out),
        }
    }

    fn put_payloads(&self, chunks: &mut Vec<Bytes>) {
        match self {
            PeerMessage::Replica(_, message) => message.put_payloads(chunks),
            PeerMessage::Node(message) => message.put_payloads(chunks),
        }
    }

    fn get(from: &mut Reader) -> Result<PeerMessage, DecodeError> {
        if from.peek_u8() != Some(KIND_REPLICA) {
            return NodeMessage::get(from).map(PeerMessage::Node);
        }
        let (_kind, key) = <(u8, PartitionKey)>::get(from)?;
        Ok(PeerMessage::Replica(key, ReplicaMessage::decode(from.take(from.remaining())?)?))
    }
}

impl Coded for ForwardedClient {
    const BYTES_MIN: usize = u128::BYTES_MIN + String::BYTES_MIN;

    fn put(&self, out: &mut Vec<u8>) {
        let address = match self.address {
            IpAddr::V4(address) => address.to_ipv6_mapped(),
            IpAddr::V6(address) => address,
        };
        address.to_bits().put(out);
        self.principal.put(out);
    }

    /// Accepts a principal of any length, as authentication does.
    fn get(from: &mut Reader) -> Result<ForwardedClient, DecodeError> {
        let address = Ipv6Addr::from_bits(from.read_u128()?).to_canonical();
        let length = from.read_u32()? as usize;
        Ok(ForwardedClient { principal: from.take_string(length)?, address })
    }
}

impl PeerMessage {
    /// Encodes the message as chunks to be written in order. Payloads are not copied.
    pub fn encode(&self) -> Vec<Bytes> {
        encode_chunks(self)
    }

    /// Whether the message may overtake records that are queued for sending, because delaying it could cause
    /// elections. All node messages are urgent, except forwarded and relayed ones, registry writes and the responses that
    /// can carry records.
    pub fn is_urgent(&self) -> bool {
        match self {
            PeerMessage::Replica(_, message) => message.is_urgent(),
            PeerMessage::Node(NodeMessage::ForwardRequest { .. } | NodeMessage::ForwardReply { .. }) => false,
            PeerMessage::Node(NodeMessage::RegistryWrite { .. } | NodeMessage::RegistryReply { .. }) => false,
            PeerMessage::Node(NodeMessage::ReplicaReply { .. } | NodeMessage::Relayed { .. }) => false,
            // These must stay behind the messages whose loss they detect.
            PeerMessage::Node(NodeMessage::CallProbe { .. } | NodeMessage::CallEnded { .. }) => false,
            PeerMessage::Node(_) => true,
        }
    }

    /// Returns the entries of a Raft append.
    pub fn entries(&self) -> impl Iterator<Item = chronik_log::Entry> {
        let message = if let PeerMessage::Replica(_, message) = self { Some(message) } else { None };
        message.into_iter().flat_map(ReplicaMessage::entries)
    }

    /// Whether this is a Raft append from a leader.
    pub fn is_append(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_append())
    }

    /// Whether this is a Raft append without entries, which only carries the commit index.
    pub fn is_empty_append(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_empty_append())
    }

    /// Decodes one complete message. Bytes after a node message are ignored, so a later release can add fields.
    pub fn decode(bytes: Bytes) -> Result<PeerMessage, DecodeError> {
        PeerMessage::get(&mut Reader::new(bytes))
    }
}

impl NodeMessage {
    /// Whether the message may take a detour. Messages about the disk or the levels of a node concern its direct
    /// peers only.
    pub(crate) fn may_be_relayed(&self) -> bool {
        matches!(
            self,
            NodeMessage::ForwardRequest { .. }
                | NodeMessage::ForwardReply { .. }
                | NodeMessage::StaleFence { .. }
                | NodeMessage::Superseded { .. }
                | NodeMessage::Unproven { .. }
                | NodeMessage::CallProbe { .. }
                | NodeMessage::CallEnded { .. }
                | NodeMessage::LeadershipRequest
                | NodeMessage::Leadership { .. }
                | NodeMessage::ControllerCall { .. }
                | NodeMessage::ControllerReply { .. }
                | NodeMessage::AwaitTopics { .. }
                | NodeMessage::AwaitTopicsReply { .. }
                | NodeMessage::RegistryRead { .. }
                | NodeMessage::RegistryWrite { .. }
                | NodeMessage::RegistryReply { .. }
        )
    }
}

#[cfg(test)]
mod tests {
    use chronik_wire::codec::DecodeErrorKind;
    use chronik_wire::types::{LeaderEpoch, NodeId, PartitionIndex};
    use proptest::prelude::*;

    use super::*;
    use crate::testing::{LEVEL_REPORT, heartbeat};

    const FENCE: RequestFence =
        RequestFence { connection: None, sequence: 1, time: LogicalTime { incarnation: 1, tick: 2 } };

    fn encode_to_bytes(message: &NodeMessage) -> Bytes {
        Bytes::from(PeerMessage::Node(message.clone()).encode().concat())
    }

    fn any_leader_change() -> impl Strategy<Value = LeaderChange> {
        (
            any::<u128>(),
            any::<i32>(),
            prop::option::of(0..i32::MAX),
            any::<i32>(),
            prop::collection::vec(any::<i32>(), 0..4),
        )
            .prop_map(|(topic, partition, leader, epoch, isr)| LeaderChange {
                key: PartitionKey::new(TopicId(topic), PartitionIndex(partition)),
                leader: leader.map(NodeId),
                epoch: LeaderEpoch(epoch),
                isr: isr.into_iter().map(NodeId).collect(),
            })
    }

    fn any_payload() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(any::<u8>(), 0..64).prop_map(Bytes::from)
    }

    fn any_message() -> impl Strategy<Value = NodeMessage> {
        prop_oneof![
            Just(heartbeat()),
            Just(NodeMessage::LeadershipRequest),
            (any::<(u64, u64, u64)>(), prop::collection::vec(any_leader_change(), 0..5)).prop_map(
                |((from_version, to_version, incarnation), changes)| NodeMessage::Leadership {
                    from_version,
                    to_version,
                    changes,
                    incarnation,
                    time: FENCE.time
                }
            ),
            (any::<u64>(), any_payload()).prop_map(|(call_id, command)| NodeMessage::ControllerCall {
                call_id,
                fence: FENCE,
                command
            }),
            (any::<u64>(), prop::option::of(any_payload()))
                .prop_map(|(call_id, reply)| NodeMessage::ControllerReply { call_id, reply }),
            (any::<u64>(), any::<i64>(), prop::collection::vec(any::<u128>().prop_map(TopicId), 0..5))
                .prop_map(|(call_id, applied, topics)| NodeMessage::AwaitTopics {
                    call_id,
                    applied: Offset(applied),
                    topics
                }),
            any::<u64>().prop_map(|call_id| NodeMessage::AwaitTopicsReply { call_id }),
            (any::<u64>(), any::<i64>().prop_map(Offset))
                .prop_map(|(call_id, from)| NodeMessage::RegistryRead { call_id, from }),
            (any::<u64>(), any_payload()).prop_map(|(call_id, command)| NodeMessage::RegistryWrite {
                call_id,
                fence: FENCE,
                command
            }),
            (any::<u64>(), prop::option::of(any_payload()))
                .prop_map(|(call_id, reply)| NodeMessage::RegistryReply { call_id, reply }),
            (any::<u64>(), any::<u128>(), any::<bool>(), any::<bool>()).prop_map(
                |(incarnation, directory, is_reply, is_missing)| {
                    let mut lineage = Lineage::default();
                    lineage.record_start(incarnation);
                    let checked = lineage.current_epoch().unwrap();
                    if is_reply {
                        NodeMessage::DiskHistoryReply {
                            incarnation,
                            checked,
                            missing: is_missing.then_some(checked),
                        }
                    } else {
                        NodeMessage::DiskHistory { incarnation, directory: DirectoryId(directory), lineage }
                    }
                }
            ),
            (any::<u64>(), any::<i64>().prop_map(Offset))
                .prop_map(|(call_id, applied)| NodeMessage::QuorumStatusRequest { call_id, applied }),
            (any::<u64>(), any::<bool>()).prop_map(|(call_id, has_reached_target)| {
                NodeMessage::QuorumStatusReply { call_id, has_reached_target }
            }),
            (any::<u64>(), any::<Option<(String, IpAddr)>>(), any_payload()).prop_map(
                |(call_id, client, frame)| {
                    let client = client.map(|(principal, address)| ForwardedClient {
                        principal,
                        address: address.to_canonical(),
                    });
                    NodeMessage::ForwardRequest { call_id, fence: None, order: None, client, frame }
                }
            ),
            (any::<u64>(), prop::option::of(any_payload()))
                .prop_map(|(call_id, frame)| NodeMessage::ForwardReply { call_id, frame }),
        ]
    }

    proptest! {
        #[test]
        fn node_messages_round_trip(message in any_message()) {
            match PeerMessage::decode(encode_to_bytes(&message)) {
                Ok(PeerMessage::Node(decoded)) => prop_assert_eq!(decoded, message),
                other => prop_assert!(false, "{:?}", other),
            }
        }

        #[test]
        fn decoding_arbitrary_bytes_does_not_panic(bytes in prop::collection::vec(any::<u8>(), 0..256)) {
            let _ = PeerMessage::decode(Bytes::from(bytes));
        }
    }

    #[test]
    fn oversized_count_is_rejected_before_allocation() {
        let empty = NodeMessage::Leadership {
            from_version: 1,
            to_version: 1,
            changes: vec![],
            incarnation: 1,
            time: FENCE.time,
        };
        let mut bytes = encode_to_bytes(&empty).to_vec();
        // The count follows the kind and the two versions.
        bytes[17..21].fill(u8::MAX);
        let error = PeerMessage::decode(bytes.into()).unwrap_err();
        assert!(matches!(error.kind, DecodeErrorKind::ArrayTooLong { .. }));
        assert_eq!(error.at, "node message Leadership");
    }

    #[test]
    fn oversized_payload_and_member_list_are_rejected() {
        let command = vec![0; NODE_MESSAGE_BYTES_MAX + 1].into();
        let directory = DirectoryId(1);
        let members = (0..=IDENTITY_MEMBERS_MAX as i32).map(|node| (NodeId(node), directory)).collect();
        for message in [
            NodeMessage::ControllerCall { call_id: 1, fence: FENCE, command },
            NodeMessage::VoterStatusReply { incarnation: 1, directory, members, levels: LEVEL_REPORT },
        ] {
            let error = PeerMessage::decode(encode_to_bytes(&message)).unwrap_err();
            assert!(matches!(error.kind, DecodeErrorKind::TooLarge { .. }), "{error}");
        }
    }
}
