//! The messages that nodes exchange, and their wire format.
//!
//! They are decoded with the same bounded reader as Kafka messages: counts and lengths are checked against
//! the remaining input before anything is allocated, and payloads are slices of the received frame.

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
/// Unlike Raft messages, these rely on the guarantees of a connection: they arrive in order, and are not
/// delivered to a later incarnation of the receiver. A duplicate within one incarnation is harmless.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeMessage {
    /// Shows that the sender is alive. Sent every heartbeat interval.
    Heartbeat {
        /// The sender's incarnation, which changes when it restarts.
        incarnation: u64,
        /// The version of the sender's leadership announcements, from which the receiver detects missed ones.
        leadership_version: u64,
        /// The sender's levels, or `None` if it runs release 0.1.
        levels: Option<LevelReport>,
    },
    /// Requests the complete list of partitions that the receiver leads, after the sender has missed an
    /// announcement.
    LeadershipRequest,
    /// Announces leadership and ISR changes of the sender's replicas.
    Leadership {
        /// The first version of the sender's announcements that these changes include, or 0 for the complete
        /// list.
        from_version: u64,
        /// The last version of the sender's announcements that these changes include, or 0 if more chunks of
        /// the complete list follow.
        to_version: u64,
        /// The new leadership of each affected partition.
        changes: Vec<LeaderChange>,
    },
    /// A command for the controller, sent to the leader of the metadata group.
    ControllerCall {
        /// The id that the reply echoes.
        call_id: u64,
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
    /// The response to `SurveyRequest`.
    SurveyReply {
        /// The id from the request.
        call_id: u64,
        /// The encoded `Survey`, or `None` if it is too large to send.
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
        /// The sender's levels, or `None` if it runs release 0.1.
        levels: Option<LevelReport>,
    },
    /// The history of the sender's disk, for the receiver to check and record (see `cluster::rollback`).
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
}

/// Why a message from a peer could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerDecodeError {
    /// The message is truncated, or a length points past its end.
    #[error("peer message: {0}")]
    Malformed(#[from] DecodeError),
    /// The message kind is unknown to this release.
    #[error("peer message has unknown kind {0}")]
    UnknownKind(u8),
    /// A list or payload exceeds its size limit.
    #[error("peer message: {what} has {count} entries, at most {max} are allowed")]
    TooMany {
        /// The name of the list or payload.
        what: &'static str,
        /// The actual number of elements or bytes.
        count: usize,
        /// The maximum number of elements or bytes.
        max: usize,
    },
    /// The enclosed replica message is malformed.
    #[error("replica message: {0}")]
    Replica(String),
}

/// The client on whose behalf a node forwards a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForwardedClient {
    /// The client's principal, in the form `User:name`.
    pub principal: String,
    /// The client's IP address, for ACLs that name a host.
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
const KIND_REGISTRY_READ: u8 = 19;
const KIND_REGISTRY_WRITE: u8 = 20;
const KIND_REGISTRY_REPLY: u8 = 21;
const KIND_SURVEY_REQUEST: u8 = 28;
const KIND_SURVEY_REPLY: u8 = 29;

/// The initial capacity of the buffer for everything in a message except its payloads.
const HEAD_CAPACITY: usize = 64;
const KEY_BYTES: usize = 20;
const MEMBER_BYTES: usize = 4 + 16;
/// The smallest encoded `LeaderChange`: partition key, leader id, epoch, and the length of an empty ISR.
const LEADER_CHANGE_BYTES_MIN: usize = KEY_BYTES + 4 + 4 + 2;

impl PeerMessage {
    /// Returns the lowest cluster level (format version; see `cluster::levels`) at which this message may be
    /// sent.
    pub fn required_level(&self) -> Level {
        match self {
            PeerMessage::Replica(_, message) => message.required_level(),
            PeerMessage::Node(message) => message.required_level(),
        }
    }

    /// Encodes the message as chunks to be written in order. Payloads are not copied.
    pub fn encode(&self) -> Vec<Bytes> {
        match self {
            PeerMessage::Replica(key, message) => {
                let mut head = BytesMut::with_capacity(HEAD_CAPACITY);
                head.put_u8(KIND_REPLICA);
                put_partition_key(&mut head, *key);
                message.encode_with_header(head)
            }
            PeerMessage::Node(message) => message.encode(),
        }
    }

    /// Whether the message may overtake records that are queued for sending, because delaying it could cause
    /// elections. All node messages are urgent, except forwarded requests, registry writes and their responses.
    pub fn is_urgent(&self) -> bool {
        match self {
            PeerMessage::Replica(_, message) => message.is_urgent(),
            PeerMessage::Node(NodeMessage::ForwardRequest { .. } | NodeMessage::ForwardReply { .. }) => false,
            PeerMessage::Node(NodeMessage::RegistryWrite { .. } | NodeMessage::RegistryReply { .. }) => false,
            PeerMessage::Node(_) => true,
        }
    }

    /// Whether this is a Raft heartbeat, as opposed to a node heartbeat.
    pub fn is_raft_heartbeat(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_heartbeat())
    }

    /// Whether this is a Raft append from a leader.
    pub fn is_append(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_append())
    }

    /// Whether this is a Raft append without entries, which only carries the commit index.
    pub fn is_empty_append(&self) -> bool {
        matches!(self, PeerMessage::Replica(_, message) if message.is_empty_append())
    }

    /// Decodes one complete message.
    pub fn decode(bytes: Bytes) -> Result<PeerMessage, PeerDecodeError> {
        let mut reader = Reader::new(bytes);
        reader.set_context("kind");
        let kind = reader.read_u8()?;
        if kind == KIND_REPLICA {
            let key = read_partition_key(&mut reader)?;
            let message = ReplicaMessage::decode(read_remaining(&mut reader)?)
                .map_err(|error| PeerDecodeError::Replica(error.to_string()))?;
            return Ok(PeerMessage::Replica(key, message));
        }
        NodeMessage::decode(kind, &mut reader).map(PeerMessage::Node)
    }
}

impl NodeMessage {
    /// Returns the lowest cluster level at which this message may be sent.
    pub fn required_level(&self) -> Level {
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
            NodeMessage::RegistryRead { .. }
            | NodeMessage::RegistryWrite { .. }
            | NodeMessage::RegistryReply { .. } => Level::V3,
            NodeMessage::DiskHistory { .. } => Level::V2,
            NodeMessage::SurveyRequest { .. } | NodeMessage::SurveyReply { .. } => Level::V4,
            // The receiver sent a `DiskHistory`, so it supports level 2. It may be the only node that can
            // bring the sender to that level, so the reply must not be dropped.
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
            NodeMessage::QuorumStatusReply { call_id, has_reached_target } => {
                out.put_u8(KIND_QUORUM_STATUS_REPLY);
                out.put_u64(*call_id);
                out.put_u8(u8::from(*has_reached_target));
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
            NodeMessage::RegistryRead { call_id, from } => {
                out.put_u8(KIND_REGISTRY_READ);
                out.put_u64(*call_id);
                out.put_i64(from.0);
            }
            NodeMessage::RegistryWrite { call_id, command } => {
                out.put_u8(KIND_REGISTRY_WRITE);
                out.put_u64(*call_id);
                payload = Some(command.clone());
            }
            NodeMessage::RegistryReply { call_id, reply } => {
                out.put_u8(KIND_REGISTRY_REPLY);
                put_reply_header(&mut out, *call_id, reply, &mut payload);
            }
            NodeMessage::SurveyRequest { call_id, applied, partitions } => {
                out.put_u8(KIND_SURVEY_REQUEST);
                out.put_u64(*call_id);
                out.put_i64(applied.0);
                out.put_u32(partitions.len() as u32);
                partitions.iter().for_each(|key| put_partition_key(&mut out, *key));
            }
            NodeMessage::SurveyReply { call_id, reply } => {
                out.put_u8(KIND_SURVEY_REPLY);
                put_reply_header(&mut out, *call_id, reply, &mut payload);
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
        // Every message that has a call id, an incarnation or a version begins with that number.
        reader.set_context("number");
        Ok(match kind {
            KIND_HEARTBEAT => NodeMessage::Heartbeat {
                incarnation: reader.read_u64()?,
                leadership_version: reader.read_u64()?,
                levels: LevelReport::read_from_message_end(reader)?,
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
                has_reached_target: reader.read_u8()? != 0,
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
            KIND_REGISTRY_READ => {
                NodeMessage::RegistryRead { call_id: reader.read_u64()?, from: Offset(reader.read_i64()?) }
            }
            KIND_REGISTRY_WRITE => {
                NodeMessage::RegistryWrite { call_id: reader.read_u64()?, command: read_remaining(reader)? }
            }
            KIND_REGISTRY_REPLY => {
                let (call_id, is_present) = (reader.read_u64()?, reader.read_u8()? != 0);
                NodeMessage::RegistryReply { call_id, reply: is_present.then_some(read_remaining(reader)?) }
            }
            KIND_SURVEY_REQUEST => NodeMessage::SurveyRequest {
                call_id: reader.read_u64()?,
                applied: Offset(reader.read_i64()?),
                partitions: read_list(reader, "partitions", KEY_BYTES, read_partition_key)?,
            },
            KIND_SURVEY_REPLY => {
                let (call_id, is_present) = (reader.read_u64()?, reader.read_u8()? != 0);
                NodeMessage::SurveyReply { call_id, reply: is_present.then_some(read_payload(reader)?) }
            }
            KIND_VOTER_STATUS_REQUEST => NodeMessage::VoterStatusRequest { incarnation: reader.read_u64()? },
            KIND_VOTER_STATUS_REPLY => NodeMessage::VoterStatusReply {
                incarnation: reader.read_u64()?,
                directory: DirectoryId(reader.read_u128()?),
                members: read_initial_members(reader)?,
                levels: LevelReport::read_from_message_end(reader)?,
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

fn put_partition_key(out: &mut impl BufMut, key: PartitionKey) {
    out.put_u128(key.topic.0);
    out.put_i32(key.partition.0);
}

fn put_leader_change(out: &mut impl BufMut, change: &LeaderChange) {
    put_partition_key(out, change.key);
    out.put_i32(change.leader.map_or(-1, |leader| leader.0));
    out.put_i32(change.epoch.0);
    out.put_u16(change.isr.len() as u16);
    for member in &change.isr {
        out.put_i32(member.0);
    }
}

fn read_partition_key(reader: &mut Reader) -> Result<PartitionKey, DecodeError> {
    reader.set_context("partition key");
    Ok(PartitionKey::new(TopicId(reader.read_u128()?), PartitionIndex(reader.read_i32()?)))
}

/// Reads a list with a `u32` count. Each element occupies at least `element_bytes_min` bytes, which bounds
/// the allocation.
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

fn read_initial_members(reader: &mut Reader) -> Result<InitialMembers, PeerDecodeError> {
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
    let key = read_partition_key(reader)?;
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
            (any::<u64>(), any::<u64>(), any::<Option<u128>>()).prop_map(
                |(incarnation, leadership_version, origin)| {
                    let levels =
                        origin.map(|id| LevelReport { origin: DirectoryId(id), ..LevelReport::RELEASE_0_1 });
                    NodeMessage::Heartbeat { incarnation, leadership_version, levels }
                }
            ),
            Just(NodeMessage::LeadershipRequest),
            (any::<u64>(), any::<u64>(), prop::collection::vec(any_leader_change(), 0..5)).prop_map(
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
            (any::<u64>(), any::<i64>().prop_map(Offset))
                .prop_map(|(call_id, from)| NodeMessage::RegistryRead { call_id, from }),
            (any::<u64>(), any_payload())
                .prop_map(|(call_id, command)| NodeMessage::RegistryWrite { call_id, command }),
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
