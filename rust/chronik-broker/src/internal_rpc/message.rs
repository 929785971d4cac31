//! Messages between nodes: what replicas say to each other, and what nodes say to each other.
//!
//! They are read as Kafka's messages are: counts and lengths are checked against what remains before anything is
//! allocated, and payloads are slices of the received frame.

use std::net::{IpAddr, Ipv6Addr};

use bytes::{BufMut, Bytes, BytesMut};
use chronik_log::limits::IDENTITY_MEMBERS_MAX;
use chronik_log::{DiskEpoch, InitialMembers, Lineage};
use chronik_replica::{LeaderChange, ReplicaMessage};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::level::Level;
use chronik_wire::types::{DirectoryId, LeaderEpoch, NodeId, Offset, PartitionIndex, PartitionKey, TopicId};

use super::level_report::LevelReport;
use crate::limits;

/// Anything one node sends to another.
#[derive(Debug, Clone)]
pub enum PeerMessage {
    /// From a replica of a partition to its counterpart.
    Replica(PartitionKey, ReplicaMessage),
    /// From node to node.
    Node(NodeMessage),
}

/// What nodes tell each other beside replication. Unlike Raft's messages these rely on a connection: they come in order
/// and not after the end of the receiver's process. A copy within its incarnation does no harm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeMessage {
    /// "I am alive", every heartbeat interval.
    Heartbeat {
        /// The sender's start number.
        incarnation: u64,
        /// Version of the sender's own leaderships, so that a receiver notices what it missed.
        leadership_version: u64,
        /// The sender's levels; `None` from release 0.1.
        levels: Option<LevelReport>,
    },
    /// The sender wants every leadership of the receiver, having missed some.
    LeadershipRequest,
    /// Changes of what the sender leads, versions `from_version..=to_version` of them.
    Leadership {
        /// First version that these changes cover.
        from_version: u64,
        /// Last version that they cover.
        to_version: u64,
        /// The changes.
        changes: Vec<LeaderChange>,
    },
    /// A command for the controller, sent to the leader of the metadata group.
    ControllerCall {
        /// The caller's number for the call.
        call_id: u64,
        /// An encoded command.
        command: Bytes,
    },
    /// The answer to a call: an encoded reply, or none when the receiver does not lead the group.
    ControllerReply {
        /// The call answered.
        call_id: u64,
        /// The encoded reply.
        reply: Option<Bytes>,
    },
    /// "Tell me when you know these topics and all their leaders."
    AwaitTopics {
        /// The caller's number for the call.
        call_id: u64,
        /// The metadata offset that the receiver must have applied.
        applied: Offset,
        /// Topics whose leaders must be known; deleted ones count as known.
        topics: Vec<TopicId>,
    },
    /// The receiver of `AwaitTopics` has got there.
    AwaitTopicsReply {
        /// The call answered.
        call_id: u64,
    },
    /// "Does the metadata group consist of the members that the metadata wants?", to its leader.
    QuorumStatusRequest {
        /// The caller's number for the call.
        call_id: u64,
        /// The metadata offset that the receiver must have acted on.
        applied: Offset,
    },
    /// The answer to `QuorumStatusRequest`; no, too, when the sender does not lead the group.
    QuorumStatusReply {
        /// The call answered.
        call_id: u64,
        /// Whether it does.
        settled: bool,
    },
    /// A Kafka request carried to the leader on behalf of a client of the sender's pinned address.
    ForwardRequest {
        /// The caller's number for the call.
        call_id: u64,
        /// Whose rights count; `None` if there is nothing left to look at.
        client: Option<ForwardedClient>,
        /// The whole request frame.
        frame: Bytes,
    },
    /// "Is your disk new, or which disks does the cluster consist of?"
    VoterStatusRequest {
        /// The asker's start number.
        incarnation: u64,
    },
    /// What the sender's disk is.
    VoterStatusReply {
        /// The incarnation of the asker; 0 when nobody asked.
        incarnation: u64,
        /// The sender's disk.
        directory: DirectoryId,
        /// The disks the cluster was bootstrapped with; empty from a disk that is new or not among them.
        members: InitialMembers,
        /// The sender's levels; `None` from release 0.1.
        levels: Option<LevelReport>,
    },
    /// The history of the sender's disk, for the receiver to check and record.
    DiskHistory {
        /// The sender's start number.
        incarnation: u64,
        /// The sender's disk.
        directory: DirectoryId,
        /// The epochs that are stored on it.
        lineage: Lineage,
    },
    /// The response to `DiskHistory`.
    DiskHistoryReply {
        /// The start number in the request.
        incarnation: u64,
        /// The newest epoch in the request, or the default epoch if its lineage is empty.
        checked: DiskEpoch,
        /// An epoch of that disk which the sender has seen and the lineage lacks.
        missing: Option<DiskEpoch>,
    },
    /// The response to a forwarded request, without its length prefix; none when it must be closed instead.
    ForwardReply {
        /// The call answered.
        call_id: u64,
        /// The response frame.
        frame: Option<Bytes>,
    },
}

/// Bytes from a peer that are no message.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerDecodeError {
    /// The message ends early, or a length points past its end.
    #[error("peer message: {0}")]
    Malformed(#[from] DecodeError),
    /// A kind this version does not know.
    #[error("peer message has unknown kind {0}")]
    UnknownKind(u8),
    /// A list or payload is over its bound.
    #[error("peer message: {what} has {count} entries, at most {max} are allowed")]
    TooMany {
        /// What is too long.
        what: &'static str,
        /// Its length.
        count: usize,
        /// The bound.
        max: usize,
    },
    /// A replica message does not decode.
    #[error("replica message: {0}")]
    Replica(String),
}

/// The client for whom a node passes a request on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedClient {
    /// Who it is, as `User:name`.
    pub principal: String,
    /// Where it calls from.
    pub address: IpAddr,
}

const KIND_REPLICA: u8 = 0;
const KIND_HEARTBEAT: u8 = 1;
const KIND_LEADERSHIP_REQUEST: u8 = 2;
const KIND_LEADERSHIP: u8 = 3;
const KIND_CONTROLLER_CALL: u8 = 4;
const KIND_CONTROLLER_REPLY: u8 = 5;
const KIND_AWAIT_TOPICS: u8 = 6;
const KIND_AWAIT_TOPICS_REPLY: u8 = 7;
const KIND_FORWARD_REQUEST: u8 = 8;
const KIND_FORWARD_REPLY: u8 = 9;
const KIND_VOTER_STATUS_REQUEST: u8 = 10;
const KIND_VOTER_STATUS_REPLY: u8 = 11;
const KIND_QUORUM_STATUS_REQUEST: u8 = 12;
const KIND_QUORUM_STATUS_REPLY: u8 = 13;
const KIND_FORWARD_REQUEST_WITH_CLIENT: u8 = 14;
const KIND_DISK_HISTORY: u8 = 17;
const KIND_DISK_HISTORY_REPLY: u8 = 18;

/// The initial capacity of the buffer for everything in a message except its payloads.
const HEAD_CAPACITY: usize = 64;
const KEY_BYTES: usize = 20;
const MEMBER_BYTES: usize = 4 + 16;
/// Smallest leadership entry: key, flag, epoch, empty in-sync set.
const LEADER_CHANGE_BYTES_MIN: usize = KEY_BYTES + 4 + 4 + 2;

impl PeerMessage {
    /// The lowest cluster level at which this message may be sent.
    pub fn level(&self) -> Level {
        match self {
            PeerMessage::Replica(_, message) => message.level(),
            PeerMessage::Node(message) => message.level(),
        }
    }

    /// The message as pieces to be written one after the other; payloads are not copied.
    pub fn encode(&self) -> Vec<Bytes> {
        match self {
            PeerMessage::Replica(key, message) => {
                let mut head = BytesMut::with_capacity(HEAD_CAPACITY);
                head.put_u8(KIND_REPLICA);
                put_key(&mut head, *key);
                message.encode_with_header(head)
            }
            PeerMessage::Node(message) => message.encode(),
        }
    }

    /// Whether the message tells that somebody lives, leads or holds something. Such messages are small, and groups
    /// elect other leaders when they come late: they may go before the records that wait to be sent.
    pub fn is_urgent(&self) -> bool {
        match self {
            PeerMessage::Replica(_, message) => message.is_urgent(),
            PeerMessage::Node(NodeMessage::ForwardRequest { .. } | NodeMessage::ForwardReply { .. }) => false,
            PeerMessage::Node(_) => true,
        }
    }

    /// Whether it is a heartbeat of a group.
    pub fn is_heartbeat(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_heartbeat())
    }

    /// Whether it is an append of a group's leader.
    pub fn is_append(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_append())
    }

    /// Whether it is an append without entries, which only tells what is committed.
    pub fn is_empty_append(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_empty_append())
    }

    /// Reads one whole message.
    pub fn decode(bytes: Bytes) -> Result<PeerMessage, PeerDecodeError> {
        let mut reader = Reader::new(bytes);
        reader.set_context("kind");
        let kind = reader.read_u8()?;
        if kind == KIND_REPLICA {
            let key = read_key(&mut reader)?;
            let message = ReplicaMessage::decode(read_remaining(&mut reader)?)
                .map_err(|error| PeerDecodeError::Replica(error.to_string()))?;
            return Ok(PeerMessage::Replica(key, message));
        }
        NodeMessage::decode(kind, &mut reader).map(PeerMessage::Node)
    }
}

impl NodeMessage {
    /// The lowest cluster level at which this message may be sent.
    pub fn level(&self) -> Level {
        match self {
            NodeMessage::Heartbeat { .. }
            | NodeMessage::LeadershipRequest
            | NodeMessage::Leadership { .. }
            | NodeMessage::ControllerCall { .. }
            | NodeMessage::ControllerReply { .. }
            | NodeMessage::AwaitTopics { .. }
            | NodeMessage::AwaitTopicsReply { .. }
            | NodeMessage::QuorumStatusRequest { .. }
            | NodeMessage::QuorumStatusReply { .. }
            | NodeMessage::ForwardRequest { .. }
            | NodeMessage::VoterStatusRequest { .. }
            | NodeMessage::VoterStatusReply { .. }
            | NodeMessage::ForwardReply { .. } => Level::V1,
            NodeMessage::DiskHistory { .. } => Level::V2,
            // Its receiver has shown that it reads level 2, and may be the only node that can bring the sender there.
            NodeMessage::DiskHistoryReply { .. } => Level::V1,
        }
    }

    fn encode(&self) -> Vec<Bytes> {
        let mut out = Vec::with_capacity(HEAD_CAPACITY);
        let mut payload = None;
        match self {
            NodeMessage::Heartbeat { incarnation, leadership_version, levels } => {
                out.put_u8(KIND_HEARTBEAT);
                out.put_u64(*incarnation);
                out.put_u64(*leadership_version);
                levels.iter().for_each(|levels| levels.put(&mut out));
            }
            NodeMessage::LeadershipRequest => out.put_u8(KIND_LEADERSHIP_REQUEST),
            NodeMessage::Leadership { from_version, to_version, changes } => {
                out.put_u8(KIND_LEADERSHIP);
                out.put_u64(*from_version);
                out.put_u64(*to_version);
                out.put_u32(changes.len() as u32);
                for change in changes {
                    put_leader_change(&mut out, change);
                }
            }
            NodeMessage::ControllerCall { call_id, command } => {
                out.put_u8(KIND_CONTROLLER_CALL);
                out.put_u64(*call_id);
                payload = Some(command.clone());
            }
            NodeMessage::ControllerReply { call_id, reply } => {
                out.put_u8(KIND_CONTROLLER_REPLY);
                put_reply_header(&mut out, *call_id, reply, &mut payload);
            }
            NodeMessage::AwaitTopics { call_id, applied, topics } => {
                out.put_u8(KIND_AWAIT_TOPICS);
                out.put_u64(*call_id);
                out.put_i64(applied.0);
                out.put_u32(topics.len() as u32);
                for topic in topics {
                    out.put_u128(topic.0);
                }
            }
            NodeMessage::AwaitTopicsReply { call_id } => {
                out.put_u8(KIND_AWAIT_TOPICS_REPLY);
                out.put_u64(*call_id);
            }
            NodeMessage::QuorumStatusRequest { call_id, applied } => {
                out.put_u8(KIND_QUORUM_STATUS_REQUEST);
                out.put_u64(*call_id);
                out.put_i64(applied.0);
            }
            NodeMessage::QuorumStatusReply { call_id, settled } => {
                out.put_u8(KIND_QUORUM_STATUS_REPLY);
                out.put_u64(*call_id);
                out.put_u8(u8::from(*settled));
            }
            NodeMessage::ForwardRequest { call_id, client, frame } => {
                out.put_u8(if client.is_some() {
                    KIND_FORWARD_REQUEST_WITH_CLIENT
                } else {
                    KIND_FORWARD_REQUEST
                });
                out.put_u64(*call_id);
                client.iter().for_each(|client| put_client(&mut out, client));
                payload = Some(frame.clone());
            }
            NodeMessage::ForwardReply { call_id, frame } => {
                out.put_u8(KIND_FORWARD_REPLY);
                put_reply_header(&mut out, *call_id, frame, &mut payload);
            }
            NodeMessage::DiskHistory { incarnation, directory, lineage } => {
                out.put_u8(KIND_DISK_HISTORY);
                out.put_u64(*incarnation);
                out.put_u128(directory.0);
                lineage.encode(&mut out);
            }
            NodeMessage::DiskHistoryReply { incarnation, checked, missing } => {
                out.put_u8(KIND_DISK_HISTORY_REPLY);
                out.put_u64(*incarnation);
                checked.encode(&mut out);
                out.put_u8(u8::from(missing.is_some()));
                missing.iter().for_each(|epoch| epoch.encode(&mut out));
            }
            NodeMessage::VoterStatusRequest { incarnation } => {
                out.put_u8(KIND_VOTER_STATUS_REQUEST);
                out.put_u64(*incarnation);
            }
            NodeMessage::VoterStatusReply { incarnation, directory, members, levels } => {
                out.put_u8(KIND_VOTER_STATUS_REPLY);
                out.put_u64(*incarnation);
                out.put_u128(directory.0);
                out.put_u32(members.len() as u32);
                for (node, directory) in members {
                    out.put_i32(node.0);
                    out.put_u128(directory.0);
                }
                levels.iter().for_each(|levels| levels.put(&mut out));
            }
        }
        std::iter::once(Bytes::from(out)).chain(payload).collect()
    }

    fn decode(kind: u8, reader: &mut Reader) -> Result<NodeMessage, PeerDecodeError> {
        // All that have a number begin with it.
        reader.set_context("number");
        Ok(match kind {
            KIND_HEARTBEAT => NodeMessage::Heartbeat {
                incarnation: reader.read_u64()?,
                leadership_version: reader.read_u64()?,
                levels: LevelReport::read_tail(reader)?,
            },
            KIND_LEADERSHIP_REQUEST => NodeMessage::LeadershipRequest,
            KIND_LEADERSHIP => NodeMessage::Leadership {
                from_version: reader.read_u64()?,
                to_version: reader.read_u64()?,
                changes: read_list(reader, "leaderships", LEADER_CHANGE_BYTES_MIN, read_leader_change)?,
            },
            KIND_CONTROLLER_CALL => {
                NodeMessage::ControllerCall { call_id: reader.read_u64()?, command: read_payload(reader)? }
            }
            KIND_CONTROLLER_REPLY => {
                let (call_id, is_present) = (reader.read_u64()?, reader.read_u8()? != 0);
                let reply = read_payload(reader)?;
                NodeMessage::ControllerReply { call_id, reply: is_present.then_some(reply) }
            }
            KIND_AWAIT_TOPICS => NodeMessage::AwaitTopics {
                call_id: reader.read_u64()?,
                applied: Offset(reader.read_i64()?),
                topics: read_list(reader, "topics", 16, |reader| reader.read_u128().map(TopicId))?,
            },
            KIND_AWAIT_TOPICS_REPLY => NodeMessage::AwaitTopicsReply { call_id: reader.read_u64()? },
            KIND_QUORUM_STATUS_REQUEST => NodeMessage::QuorumStatusRequest {
                call_id: reader.read_u64()?,
                applied: Offset(reader.read_i64()?),
            },
            KIND_QUORUM_STATUS_REPLY => NodeMessage::QuorumStatusReply {
                call_id: reader.read_u64()?,
                settled: reader.read_u8()? != 0,
            },
            KIND_FORWARD_REQUEST => NodeMessage::ForwardRequest {
                call_id: reader.read_u64()?,
                client: None,
                frame: read_remaining(reader)?,
            },
            KIND_FORWARD_REQUEST_WITH_CLIENT => NodeMessage::ForwardRequest {
                call_id: reader.read_u64()?,
                client: Some(read_client(reader)?),
                frame: read_remaining(reader)?,
            },
            KIND_FORWARD_REPLY => {
                let (call_id, is_present) = (reader.read_u64()?, reader.read_u8()? != 0);
                let frame = read_remaining(reader)?;
                NodeMessage::ForwardReply { call_id, frame: is_present.then_some(frame) }
            }
            KIND_VOTER_STATUS_REQUEST => NodeMessage::VoterStatusRequest { incarnation: reader.read_u64()? },
            KIND_VOTER_STATUS_REPLY => NodeMessage::VoterStatusReply {
                incarnation: reader.read_u64()?,
                directory: DirectoryId(reader.read_u128()?),
                members: read_members(reader)?,
                levels: LevelReport::read_tail(reader)?,
            },
            KIND_DISK_HISTORY => NodeMessage::DiskHistory {
                incarnation: reader.read_u64()?,
                directory: DirectoryId(reader.read_u128()?),
                lineage: Lineage::decode(reader)?,
            },
            KIND_DISK_HISTORY_REPLY => NodeMessage::DiskHistoryReply {
                incarnation: reader.read_u64()?,
                checked: DiskEpoch::decode(reader)?,
                missing: (reader.read_u8()? != 0).then(|| DiskEpoch::decode(reader)).transpose()?,
            },
            unknown => return Err(PeerDecodeError::UnknownKind(unknown)),
        })
    }
}

fn put_reply_header(out: &mut impl BufMut, call_id: u64, value: &Option<Bytes>, payload: &mut Option<Bytes>) {
    out.put_u64(call_id);
    out.put_u8(u8::from(value.is_some()));
    payload.clone_from(value);
}

fn put_client(out: &mut impl BufMut, client: &ForwardedClient) {
    out.put_u128(match client.address {
        IpAddr::V4(address) => address.to_ipv6_mapped().to_bits(),
        IpAddr::V6(address) => address.to_bits(),
    });
    out.put_u32(client.principal.len() as u32);
    out.put_slice(client.principal.as_bytes());
}

fn read_client(reader: &mut Reader) -> Result<ForwardedClient, DecodeError> {
    let address = Ipv6Addr::from_bits(reader.read_u128()?).to_canonical();
    let length = reader.read_u32()? as usize;
    Ok(ForwardedClient { principal: reader.take_string(length)?, address })
}

fn put_key(out: &mut impl BufMut, key: PartitionKey) {
    out.put_u128(key.topic.0);
    out.put_i32(key.partition.0);
}

fn put_leader_change(out: &mut impl BufMut, change: &LeaderChange) {
    put_key(out, change.key);
    out.put_i32(change.leader.map_or(-1, |leader| leader.0));
    out.put_i32(change.epoch.0);
    out.put_u16(change.isr.len() as u16);
    for member in &change.isr {
        out.put_i32(member.0);
    }
}

fn read_key(reader: &mut Reader) -> Result<PartitionKey, DecodeError> {
    reader.set_context("partition key");
    Ok(PartitionKey::new(TopicId(reader.read_u128()?), PartitionIndex(reader.read_i32()?)))
}

/// A list whose elements take so many bytes at least.
fn read_list<T>(
    reader: &mut Reader,
    what: &'static str,
    element_bytes_min: usize,
    mut read: impl FnMut(&mut Reader) -> Result<T, DecodeError>,
) -> Result<Vec<T>, DecodeError> {
    reader.set_context(what);
    let count = reader.read_u32()? as usize;
    let mut list = reader.allocate_array(count, element_bytes_min)?;
    for _ in 0..count {
        list.push(read(reader)?);
    }
    Ok(list)
}

fn read_members(reader: &mut Reader) -> Result<InitialMembers, PeerDecodeError> {
    let members = read_list(reader, "members", MEMBER_BYTES, |reader| {
        Ok((NodeId(reader.read_i32()?), DirectoryId(reader.read_u128()?)))
    })?;
    let (count, max) = (members.len(), IDENTITY_MEMBERS_MAX);
    if count > max {
        return Err(PeerDecodeError::TooMany { what: "members", count, max });
    }
    Ok(members.into_iter().collect())
}

fn read_remaining(reader: &mut Reader) -> Result<Bytes, DecodeError> {
    reader.take(reader.remaining())
}

fn read_payload(reader: &mut Reader) -> Result<Bytes, PeerDecodeError> {
    let (count, max) = (reader.remaining(), limits::NODE_MESSAGE_BYTES_MAX);
    if count > max {
        return Err(PeerDecodeError::TooMany { what: "payload", count, max });
    }
    Ok(read_remaining(reader)?)
}

fn read_leader_change(reader: &mut Reader) -> Result<LeaderChange, DecodeError> {
    let key = read_key(reader)?;
    let (leader, epoch) = (reader.read_i32()?, LeaderEpoch(reader.read_i32()?));
    let members = usize::from(reader.read_u16()?);
    let mut isr = reader.allocate_array(members, 4)?;
    for _ in 0..members {
        isr.push(NodeId(reader.read_i32()?));
    }
    Ok(LeaderChange { key, leader: (leader >= 0).then_some(NodeId(leader)), epoch, isr })
}

#[cfg(test)]
mod tests {
    use chronik_wire::codec::DecodeErrorKind;
    use proptest::prelude::*;

    use super::*;

    fn encode_to_bytes(message: &NodeMessage) -> Bytes {
        Bytes::from(PeerMessage::Node(message.clone()).encode().concat())
    }

    fn any_change() -> impl Strategy<Value = LeaderChange> {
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
            (any::<u64>(), any::<u64>(), any::<Option<u128>>()).prop_map(
                |(incarnation, leadership_version, origin)| {
                    let levels =
                        origin.map(|id| LevelReport { origin: DirectoryId(id), ..LevelReport::RELEASE_0_1 });
                    NodeMessage::Heartbeat { incarnation, leadership_version, levels }
                }
            ),
            Just(NodeMessage::LeadershipRequest),
            (any::<u64>(), any::<u64>(), prop::collection::vec(any_change(), 0..5)).prop_map(
                |(from_version, to_version, changes)| NodeMessage::Leadership {
                    from_version,
                    to_version,
                    changes
                }
            ),
            (any::<u64>(), any_payload())
                .prop_map(|(call_id, command)| NodeMessage::ControllerCall { call_id, command }),
            (any::<u64>(), prop::option::of(any_payload()))
                .prop_map(|(call_id, reply)| NodeMessage::ControllerReply { call_id, reply }),
            (any::<u64>(), any::<i64>(), prop::collection::vec(any::<u128>().prop_map(TopicId), 0..5))
                .prop_map(|(call_id, applied, topics)| NodeMessage::AwaitTopics {
                    call_id,
                    applied: Offset(applied),
                    topics
                }),
            any::<u64>().prop_map(|call_id| NodeMessage::AwaitTopicsReply { call_id }),
            (any::<u64>(), any::<u128>(), any::<bool>(), any::<bool>()).prop_map(
                |(incarnation, directory, is_reply, is_missing)| {
                    let mut lineage = Lineage::default();
                    lineage.start(incarnation);
                    let checked = lineage.newest().unwrap();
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
            (any::<u64>(), any::<bool>())
                .prop_map(|(call_id, settled)| NodeMessage::QuorumStatusReply { call_id, settled }),
            (any::<u64>(), any::<Option<(String, IpAddr)>>(), any_payload()).prop_map(
                |(call_id, client, frame)| {
                    let client = client.map(|(principal, address)| ForwardedClient {
                        principal,
                        address: address.to_canonical(),
                    });
                    NodeMessage::ForwardRequest { call_id, client, frame }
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
    fn heartbeat_with_levels_encoding_is_stable() {
        let stored = chronik_log::StoredLevels { required: Level::V2, active: Level::V1 };
        let levels = Some(LevelReport { stored, origin: DirectoryId(9), ..LevelReport::RELEASE_0_1 });
        let bytes =
            encode_to_bytes(&NodeMessage::Heartbeat { incarnation: 3, leadership_version: 4, levels });
        assert_eq!(bytes[..17], [1, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0, 4]);
        assert_eq!(bytes[17..31], [0, 1, 0, 1, 0, 0, 0, 1, 0, 0, 0, 2, 0, 1], "supported and stored levels");
        assert_eq!(bytes[31..], 9_u128.to_be_bytes());
    }

    #[test]
    fn oversized_count_is_rejected_before_allocation() {
        let mut bytes = BytesMut::new();
        bytes.put_u8(KIND_LEADERSHIP);
        bytes.put_u64(1);
        bytes.put_u64(1);
        bytes.put_u32(u32::MAX);
        let result = PeerMessage::decode(bytes.freeze());
        let Err(PeerDecodeError::Malformed(error)) = result else { panic!("{result:?}") };
        assert!(matches!(error.kind, DecodeErrorKind::ArrayTooLong { .. }) && error.at == "leaderships");
    }
}
