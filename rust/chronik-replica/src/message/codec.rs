//! The wire format of a [`ReplicaMessage`]: a small header followed by the raw payloads.
//!
//! Raft's protobuf codec is not used, because it is not safe for bytes from the network and encoding with it
//! costs more CPU time than the rest of Raft. Only the Raft messages that replicas actually send can be
//! encoded; proposals, forwarded reads and local messages are rejected when decoding. The entries of an
//! append are contiguous, so their indexes are not sent but derived from the index of the message.

use bytes::{BufMut, Bytes, BytesMut};
use chronik_log::compaction::PrefixPosition;
use chronik_log::limits::{PREFIX_CHUNK_BYTES_MAX, SENT_SNAPSHOT_BYTES_MAX};
use chronik_log::{Index, Term};
use chronik_wire::codec::{DecodeError, DecodeErrorKind, Reader, put_unsigned_varlong, put_varlong};
use chronik_wire::types::{NodeId, Offset};
use raft::eraftpb::{ConfState, Entry, EntryType, Message, MessageType, Snapshot};

use super::{ChecksumComparison, ReadIndexOutcome, ReplicaMessage};
use crate::checksum::Checkpoint;
use crate::entry;
use crate::limits;
use crate::snapshot_transfer::SnapshotId;

const RAFT: u8 = 1;
const READ_INDEX_REQUEST: u8 = 2;
const READ_INDEX_RESPONSE: u8 = 3;
const HIBERNATE: u8 = 4;
const LEARNER_RESPONSE: u8 = 5;
const PREFIX_REQUEST: u8 = 6;
const PREFIX_CHUNK: u8 = 7;
const CHECKSUM: u8 = 8;
const CHECKSUM_REPLY: u8 = 9;
const DIVERGED: u8 = 10;
const HIBERNATE_WITH_CHECKSUM: u8 = 14;
const SNAPSHOT_OFFER: u8 = 11;
const SNAPSHOT_REQUEST: u8 = 12;
const SNAPSHOT_CHUNK: u8 = 13;

const OK: u8 = 0;
const NOT_LEADER: u8 = 1;
const NOT_READY: u8 = 2;
const OK_WITH_CHECKPOINT: u8 = 3;

const MATCH: u8 = 0;
const MISMATCH: u8 = 1;
const UNKNOWN: u8 = 2;

const REJECT: u8 = 1;
const SNAPSHOT: u8 = 2;

const DATA: u8 = 0;
const CONTROL: u8 = 1;
const MEMBER_CHANGE: u8 = 2;

/// The wire code of each Raft message type. Types that are not listed are never sent or accepted.
const RAFT_MESSAGE_TYPES: [(MessageType, u8); 10] = [
    (MessageType::MsgAppend, 1),
    (MessageType::MsgAppendResponse, 2),
    (MessageType::MsgRequestVote, 3),
    (MessageType::MsgRequestVoteResponse, 4),
    (MessageType::MsgSnapshot, 5),
    (MessageType::MsgHeartbeat, 6),
    (MessageType::MsgHeartbeatResponse, 7),
    (MessageType::MsgTimeoutNow, 8),
    (MessageType::MsgRequestPreVote, 9),
    (MessageType::MsgRequestPreVoteResponse, 10),
];

/// Whether Raft messages of this type may be sent to another node.
pub(crate) fn is_sendable(kind: MessageType) -> bool {
    RAFT_MESSAGE_TYPES.iter().any(|(known, _)| *known == kind)
}

impl ReplicaMessage {
    /// Encodes the message as a list of buffers: the header, followed by the payloads, which are not copied.
    /// The receiver decodes their concatenation.
    pub fn encode(&self) -> Vec<Bytes> {
        self.encode_with_header(BytesMut::new())
    }

    /// Like [`encode`](Self::encode), but appends the message's header to the bytes already in `header`.
    pub fn encode_with_header(&self, header: BytesMut) -> Vec<Bytes> {
        encode(self, header)
    }

    /// Decodes exactly one message. Its payloads are slices of `bytes`.
    ///
    /// # Errors
    /// The bytes are not a message that this release understands. Lengths are checked before any large
    /// allocation.
    pub fn decode(bytes: Bytes) -> Result<ReplicaMessage, DecodeError> {
        decode(bytes)
    }
}

fn encode(message: &ReplicaMessage, mut header: BytesMut) -> Vec<Bytes> {
    // Capacity for the header and one payload. The header's buffer is filled in last.
    let mut buffers = Vec::with_capacity(2);
    buffers.push(Bytes::new());
    match message {
        ReplicaMessage::Raft(message) => encode_raft(RAFT, message, &mut header, &mut buffers),
        ReplicaMessage::LearnerResponse(message) => {
            encode_raft(LEARNER_RESPONSE, message, &mut header, &mut buffers)
        }
        ReplicaMessage::ReadIndexRequest { request_id, wait_ms } => {
            header.put_u8(READ_INDEX_REQUEST);
            put_unsigned_varlong(&mut header, *request_id);
            put_unsigned_varlong(&mut header, u64::from(*wait_ms));
        }
        ReplicaMessage::ReadIndexResponse { request_id, outcome } => {
            header.put_u8(READ_INDEX_RESPONSE);
            put_unsigned_varlong(&mut header, *request_id);
            encode_read_index_outcome(outcome, &mut header);
        }
        ReplicaMessage::SnapshotOffer { message, id } => {
            encode_raft(SNAPSHOT_OFFER, message, &mut header, &mut buffers);
            assert_eq!(buffers.len(), 1, "an offer has no payload");
            encode_snapshot_id(id, &mut header);
        }
        ReplicaMessage::SnapshotRequest { id, position, length } => {
            header.put_u8(SNAPSHOT_REQUEST);
            encode_chunk_header(id, *position, *length, &mut header);
        }
        ReplicaMessage::SnapshotChunk { id, position, bytes } => {
            header.put_u8(SNAPSHOT_CHUNK);
            encode_chunk_header(id, *position, bytes.len(), &mut header);
            buffers.push(bytes.clone());
        }
        ReplicaMessage::PrefixRequest { position: prefix_position } => {
            header.put_u8(PREFIX_REQUEST);
            encode_prefix_position(prefix_position, &mut header);
        }
        ReplicaMessage::PrefixChunk { position: prefix_position, bytes } => {
            header.put_u8(PREFIX_CHUNK);
            encode_prefix_position(prefix_position, &mut header);
            put_unsigned_varlong(&mut header, bytes.len() as u64);
            if !bytes.is_empty() {
                buffers.push(bytes.clone());
            }
        }
        ReplicaMessage::Checksum { term, checkpoint, wants_reply } => {
            header.put_u8(CHECKSUM);
            put_unsigned_varlong(&mut header, term.0);
            encode_checkpoint(checkpoint, &mut header);
            header.put_u8(u8::from(*wants_reply));
        }
        ReplicaMessage::ChecksumReply { term, member, index, result } => {
            header.put_u8(CHECKSUM_REPLY);
            [term.0, *member, index.0]
                .into_iter()
                .for_each(|number| put_unsigned_varlong(&mut header, number));
            header.put_u8(match result {
                ChecksumComparison::Match => MATCH,
                ChecksumComparison::Mismatch => MISMATCH,
                ChecksumComparison::Unknown => UNKNOWN,
            });
        }
        ReplicaMessage::Diverged { member } => {
            header.put_u8(DIVERGED);
            put_unsigned_varlong(&mut header, *member);
        }
        ReplicaMessage::Hibernate { term, index, checksum } => {
            header.put_u8(if checksum.is_some() { HIBERNATE_WITH_CHECKSUM } else { HIBERNATE });
            put_unsigned_varlong(&mut header, term.0);
            put_unsigned_varlong(&mut header, index.0);
            checksum.iter().for_each(|checksum| header.put_u64(*checksum));
        }
    }
    buffers[0] = header.freeze();
    buffers
}

fn encode_snapshot_id(id: &SnapshotId, header: &mut BytesMut) {
    put_unsigned_varlong(header, id.index.0);
    put_unsigned_varlong(header, id.length as u64);
    header.put_u32(id.crc);
}

fn decode_snapshot_id(reader: &mut Reader) -> Result<SnapshotId, DecodeError> {
    reader.set_context("snapshot id");
    Ok(SnapshotId {
        index: Index(reader.read_unsigned_varlong()?),
        length: reader.read_bounded_varint(SENT_SNAPSHOT_BYTES_MAX as usize)?,
        crc: reader.read_u32()?,
    })
}

fn encode_chunk_header(id: &SnapshotId, position: usize, length: usize, header: &mut BytesMut) {
    encode_snapshot_id(id, header);
    put_unsigned_varlong(header, position as u64);
    put_unsigned_varlong(header, length as u64);
}

fn decode_chunk_header(reader: &mut Reader) -> Result<(SnapshotId, usize, usize), DecodeError> {
    let id = decode_snapshot_id(reader)?;
    reader.set_context("snapshot chunk");
    Ok((
        id,
        reader.read_bounded_varint(id.length)?,
        reader.read_bounded_varint(limits::SNAPSHOT_CHUNK_BYTES_MAX)?,
    ))
}

fn decode_snapshot_offer(reader: &mut Reader) -> Result<ReplicaMessage, DecodeError> {
    let (message, id) = (decode_raft(reader)?, decode_snapshot_id(reader)?);
    let snapshot = message.get_snapshot();
    let is_offer = message.get_msg_type() == MessageType::MsgSnapshot
        && message.entries.is_empty()
        && snapshot.data.is_empty()
        && snapshot.get_metadata().index == id.index.0;
    if !is_offer {
        return Err(DecodeError::inconsistent("a snapshot offer does not match its raft message"));
    }
    Ok(ReplicaMessage::SnapshotOffer { message, id })
}

fn encode_prefix_position(prefix_position: &PrefixPosition, header: &mut BytesMut) {
    put_varlong(header, prefix_position.up_to.0);
    put_varlong(header, prefix_position.tombstones_below.0);
    put_unsigned_varlong(header, u64::from(prefix_position.file));
    put_unsigned_varlong(header, prefix_position.position);
}

fn decode_prefix_position(reader: &mut Reader) -> Result<PrefixPosition, DecodeError> {
    reader.set_context("compacted prefix position");
    Ok(PrefixPosition {
        up_to: Offset(reader.read_varlong()?),
        tombstones_below: Offset(reader.read_varlong()?),
        file: reader.read_unsigned_varint()?,
        position: reader.read_unsigned_varlong()?,
    })
}

fn encode_checkpoint(checkpoint: &Checkpoint, header: &mut BytesMut) {
    put_unsigned_varlong(header, checkpoint.index.0);
    header.put_u64(checkpoint.checksum);
}

fn decode_checkpoint(reader: &mut Reader) -> Result<Checkpoint, DecodeError> {
    Ok(Checkpoint { index: Index(reader.read_unsigned_varlong()?), checksum: reader.read_u64()? })
}

fn encode_read_index_outcome(outcome: &ReadIndexOutcome, header: &mut BytesMut) {
    match outcome {
        ReadIndexOutcome::Ok { index, term, checkpoint } => {
            header.put_u8(if checkpoint.is_some() { OK_WITH_CHECKPOINT } else { OK });
            put_unsigned_varlong(header, index.0);
            put_unsigned_varlong(header, term.0);
            checkpoint.iter().for_each(|checkpoint| encode_checkpoint(checkpoint, header));
        }
        ReadIndexOutcome::NotLeader { hint } => {
            header.put_u8(NOT_LEADER);
            put_varlong(header, hint.map_or(-1, |node| i64::from(node.0)));
        }
        ReadIndexOutcome::NotReady => header.put_u8(NOT_READY),
    }
}

fn encode_raft(message_kind: u8, message: &Message, header: &mut BytesMut, buffers: &mut Vec<Bytes>) {
    let kind = message.get_msg_type();
    let byte = RAFT_MESSAGE_TYPES.iter().find(|(known, _)| *known == kind).map(|(_, byte)| *byte);
    let has_snapshot = kind == MessageType::MsgSnapshot;
    header.put_u8(message_kind);
    header.put_u8(byte.expect("only sendable raft messages reach the codec"));
    header.put_u8(if message.reject { REJECT } else { 0 } | if has_snapshot { SNAPSHOT } else { 0 });
    for number in [
        message.to,
        message.from,
        message.term,
        message.log_term,
        message.index,
        message.commit,
        message.commit_term,
        message.reject_hint,
        message.request_snapshot,
    ] {
        put_unsigned_varlong(header, number);
    }
    put_varlong(header, message.priority);
    put_unsigned_varlong(header, message.context.len() as u64);
    header.put_slice(&message.context);
    put_unsigned_varlong(header, message.get_entries().len() as u64);
    for (position, entry) in message.get_entries().iter().enumerate() {
        assert_eq!(entry.index, message.index + 1 + position as u64, "entries of an append are contiguous");
        assert_eq!(
            entry.get_entry_type(),
            EntryType::EntryNormal,
            "membership changes are passed to raft as normal entries"
        );
        header.put_u8(match entry {
            entry if entry::is_control(entry) => CONTROL,
            entry if entry::is_member_change(entry) => MEMBER_CHANGE,
            _ => DATA,
        });
        put_unsigned_varlong(header, entry.term);
        put_unsigned_varlong(header, entry.data.len() as u64);
        if !entry.data.is_empty() {
            buffers.push(entry.data.clone());
        }
    }
    if has_snapshot {
        let snapshot = message.get_snapshot();
        let metadata = snapshot.get_metadata();
        let state = metadata.get_conf_state();
        put_unsigned_varlong(header, metadata.index);
        put_unsigned_varlong(header, metadata.term);
        for members in [state.get_voters(), state.get_learners()] {
            put_unsigned_varlong(header, members.len() as u64);
            members.iter().for_each(|member| put_unsigned_varlong(header, *member));
        }
        put_unsigned_varlong(header, snapshot.data.len() as u64);
        if !snapshot.data.is_empty() {
            buffers.push(snapshot.data.clone());
        }
    }
}

fn decode(bytes: Bytes) -> Result<ReplicaMessage, DecodeError> {
    if bytes.len() > limits::MESSAGE_BYTES_MAX {
        let (value, max) = (bytes.len() as u64, limits::MESSAGE_BYTES_MAX as u64);
        return Err(DecodeError { at: "bytes of a message", kind: DecodeErrorKind::TooLarge { value, max } });
    }
    let mut reader = Reader::new(bytes);
    reader.set_context("message");
    let message = match reader.read_u8()? {
        RAFT => ReplicaMessage::Raft(decode_raft(&mut reader)?),
        LEARNER_RESPONSE => ReplicaMessage::LearnerResponse(decode_raft(&mut reader)?),
        READ_INDEX_REQUEST => ReplicaMessage::ReadIndexRequest {
            request_id: reader.read_unsigned_varlong()?,
            wait_ms: reader.read_unsigned_varint()?,
        },
        READ_INDEX_RESPONSE => ReplicaMessage::ReadIndexResponse {
            request_id: reader.read_unsigned_varlong()?,
            outcome: decode_read_index_outcome(&mut reader)?,
        },
        SNAPSHOT_OFFER => decode_snapshot_offer(&mut reader)?,
        SNAPSHOT_REQUEST => {
            let (id, position, length) = decode_chunk_header(&mut reader)?;
            ReplicaMessage::SnapshotRequest { id, position, length }
        }
        SNAPSHOT_CHUNK => {
            let (id, position, length) = decode_chunk_header(&mut reader)?;
            ReplicaMessage::SnapshotChunk { id, position, bytes: reader.take(length)? }
        }
        PREFIX_REQUEST => ReplicaMessage::PrefixRequest { position: decode_prefix_position(&mut reader)? },
        PREFIX_CHUNK => {
            let prefix_position = decode_prefix_position(&mut reader)?;
            let length = reader.read_bounded_varint(PREFIX_CHUNK_BYTES_MAX)?;
            ReplicaMessage::PrefixChunk { position: prefix_position, bytes: reader.take(length)? }
        }
        CHECKSUM => ReplicaMessage::Checksum {
            term: Term(reader.read_unsigned_varlong()?),
            checkpoint: decode_checkpoint(&mut reader)?,
            wants_reply: reader.read_u8()? != 0,
        },
        CHECKSUM_REPLY => ReplicaMessage::ChecksumReply {
            term: Term(reader.read_unsigned_varlong()?),
            member: reader.read_unsigned_varlong()?,
            index: Index(reader.read_unsigned_varlong()?),
            result: match reader.read_u8()? {
                MATCH => ChecksumComparison::Match,
                MISMATCH => ChecksumComparison::Mismatch,
                UNKNOWN => ChecksumComparison::Unknown,
                other => return Err(DecodeError::unknown("checksum comparison", other)),
            },
        },
        DIVERGED => ReplicaMessage::Diverged { member: reader.read_unsigned_varlong()? },
        kind @ (HIBERNATE | HIBERNATE_WITH_CHECKSUM) => ReplicaMessage::Hibernate {
            term: Term(reader.read_unsigned_varlong()?),
            index: Index(reader.read_unsigned_varlong()?),
            checksum: (kind == HIBERNATE_WITH_CHECKSUM).then(|| reader.read_u64()).transpose()?,
        },
        other => return Err(DecodeError::unknown("message kind", other)),
    };
    reader.finish()?;
    Ok(message)
}

fn decode_read_index_outcome(reader: &mut Reader) -> Result<ReadIndexOutcome, DecodeError> {
    match reader.read_u8()? {
        kind @ (OK | OK_WITH_CHECKPOINT) => Ok(ReadIndexOutcome::Ok {
            index: Index(reader.read_unsigned_varlong()?),
            term: Term(reader.read_unsigned_varlong()?),
            checkpoint: (kind == OK_WITH_CHECKPOINT).then(|| decode_checkpoint(reader)).transpose()?,
        }),
        NOT_LEADER => {
            let hint = reader.read_varlong()?;
            let hint = i32::try_from(hint).map_err(|_| DecodeError::unknown("leader hint", hint as u64))?;
            Ok(ReadIndexOutcome::NotLeader { hint: (hint >= 0).then_some(NodeId(hint)) })
        }
        NOT_READY => Ok(ReadIndexOutcome::NotReady),
        other => Err(DecodeError::unknown("ReadIndex outcome", other)),
    }
}

fn decode_raft(reader: &mut Reader) -> Result<Message, DecodeError> {
    reader.set_context("raft message");
    let byte = reader.read_u8()?;
    let kind = RAFT_MESSAGE_TYPES.iter().find(|(_, known)| *known == byte).map(|(kind, _)| *kind);
    let kind = kind.ok_or(DecodeError::unknown("raft message type", byte))?;
    let flags = reader.read_u8()?;
    if flags & !(REJECT | SNAPSHOT) != 0 || (flags & SNAPSHOT != 0) != (kind == MessageType::MsgSnapshot) {
        return Err(DecodeError::unknown("raft message flags", flags));
    }
    let mut message = Message::default();
    message.set_msg_type(kind);
    message.reject = flags & REJECT != 0;
    for number in [
        &mut message.to,
        &mut message.from,
        &mut message.term,
        &mut message.log_term,
        &mut message.index,
        &mut message.commit,
        &mut message.commit_term,
        &mut message.reject_hint,
        &mut message.request_snapshot,
    ] {
        *number = reader.read_unsigned_varlong()?;
    }
    message.priority = reader.read_varlong()?;
    let context_bytes = reader.read_bounded_varint(limits::MESSAGE_CONTEXT_BYTES_MAX)?;
    message.context = reader.take(context_bytes)?;
    let mut entries = decode_entry_headers(reader, message.index)?;
    let snapshot = if flags & SNAPSHOT != 0 { Some(decode_snapshot_header(reader)?) } else { None };
    for (entry, len) in &mut entries {
        entry.data = reader.take(*len)?;
    }
    message.set_entries(entries.into_iter().map(|(entry, _)| entry).collect::<Vec<_>>().into());
    if let Some((mut snapshot, len)) = snapshot {
        snapshot.data = reader.take(len)?;
        message.set_snapshot(snapshot);
    }
    Ok(message)
}

fn decode_entry_headers(
    reader: &mut Reader,
    previous_index: u64,
) -> Result<Vec<(Entry, usize)>, DecodeError> {
    const HEADER_BYTES_MIN: usize = 3;
    let count = reader.read_count(limits::MESSAGE_ENTRIES_MAX, HEADER_BYTES_MIN)?;
    let mut entries = Vec::with_capacity(count);
    for position in 0..count as u64 {
        let mut entry = Entry::default();
        match reader.read_u8()? {
            DATA => {}
            CONTROL => entry::mark_control(&mut entry),
            MEMBER_CHANGE => entry::mark_member_change(&mut entry),
            other => return Err(DecodeError::unknown("entry kind", other)),
        }
        entry.term = reader.read_unsigned_varlong()?;
        let index = previous_index.checked_add(1 + position);
        entry.index = index.ok_or(DecodeError::unknown("index before the entries", previous_index))?;
        let len = reader.read_bounded_varint(limits::MESSAGE_BYTES_MAX)?;
        entries.push((entry, len));
    }
    Ok(entries)
}

fn decode_snapshot_header(reader: &mut Reader) -> Result<(Snapshot, usize), DecodeError> {
    let mut snapshot = Snapshot::default();
    snapshot.mut_metadata().index = reader.read_unsigned_varlong()?;
    snapshot.mut_metadata().term = reader.read_unsigned_varlong()?;
    let mut state = ConfState::default();
    for members in [&mut state.voters, &mut state.learners] {
        let count = reader.read_count(limits::RAFT_MEMBERS_MAX, 1)?;
        for _ in 0..count {
            members.push(reader.read_unsigned_varlong()?);
        }
    }
    snapshot.mut_metadata().set_conf_state(state);
    let len = reader.read_bounded_varint(limits::MESSAGE_BYTES_MAX)?;
    Ok((snapshot, len))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn assert_round_trip(message: ReplicaMessage) {
        let buffers = message.encode();
        let encoded: Vec<u8> = buffers.iter().flat_map(|buffer| buffer.to_vec()).collect();
        assert_eq!(ReplicaMessage::decode(Bytes::from(encoded.clone())).unwrap(), message);
        for cut in 0..encoded.len() {
            assert!(ReplicaMessage::decode(Bytes::from(encoded[..cut].to_vec())).is_err(), "cut at {cut}");
        }
        let mut longer = encoded;
        longer.push(0);
        assert!(ReplicaMessage::decode(Bytes::from(longer)).is_err());
    }

    fn append_message() -> Message {
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgAppend);
        (message.to, message.from, message.term, message.log_term) = (1, 2, 300, 299);
        (message.index, message.commit) = (1_000_000, 999_999);
        let mut batch = Entry::default();
        (batch.index, batch.term, batch.data) = (1_000_001, 300, Bytes::from_static(b"batch"));
        let mut control = Entry::default();
        (control.index, control.term, control.data) = (1_000_002, 300, Bytes::from_static(b"control"));
        entry::mark_control(&mut control);
        let mut noop = Entry::default();
        (noop.index, noop.term) = (1_000_003, 301);
        let mut members = Entry::default();
        (members.index, members.term, members.data) = (1_000_004, 301, Bytes::from_static(b"members"));
        entry::mark_member_change(&mut members);
        message.set_entries(vec![batch, control, noop, members].into());
        message
    }

    #[test]
    fn every_message_round_trips_and_truncated_ones_are_rejected() {
        assert_round_trip(ReplicaMessage::Raft(append_message()));
        let mut reply = Message::default();
        reply.set_msg_type(MessageType::MsgHeartbeatResponse);
        (reply.reject, reply.reject_hint, reply.priority) = (true, 7, -3);
        reply.context = Bytes::from_static(&[9; 24]);
        assert_round_trip(ReplicaMessage::LearnerResponse(reply.clone()));
        assert_round_trip(ReplicaMessage::Raft(reply));
        let mut install = Message::default();
        install.set_msg_type(MessageType::MsgSnapshot);
        install.mut_snapshot().data = Bytes::from_static(b"state");
        install.mut_snapshot().mut_metadata().index = 77;
        install.mut_snapshot().mut_metadata().mut_conf_state().set_voters(vec![1, 2, 3]);
        install.mut_snapshot().mut_metadata().mut_conf_state().set_learners(vec![1 << 32 | 4]);
        assert_round_trip(ReplicaMessage::Raft(install.clone()));
        let id = SnapshotId { index: Index(77), length: 1 << 30, crc: u32::MAX };
        install.mut_snapshot().data.clear();
        assert_round_trip(ReplicaMessage::SnapshotOffer { message: install, id });
        assert_round_trip(ReplicaMessage::SnapshotRequest { id, position: 1 << 20, length: 300 });
        assert_round_trip(ReplicaMessage::SnapshotChunk {
            id,
            position: 5,
            bytes: Bytes::from_static(b"chunk"),
        });
        assert_round_trip(ReplicaMessage::ReadIndexRequest { request_id: u64::MAX, wait_ms: 5_000 });
        let checkpoint = Checkpoint { index: Index(4), checksum: u64::MAX };
        let outcome = ReadIndexOutcome::Ok { index: Index(5), term: Term(6), checkpoint: Some(checkpoint) };
        assert_round_trip(ReplicaMessage::ReadIndexResponse { request_id: 3, outcome });
        assert_round_trip(ReplicaMessage::Checksum { term: Term(6), checkpoint, wants_reply: true });
        for result in [ChecksumComparison::Match, ChecksumComparison::Mismatch, ChecksumComparison::Unknown] {
            assert_round_trip(ReplicaMessage::ChecksumReply {
                term: Term(6),
                member: 2,
                index: Index(4),
                result,
            });
        }
        assert_round_trip(ReplicaMessage::Hibernate { term: Term(4), index: Index(9), checksum: Some(7) });
        assert_round_trip(ReplicaMessage::Diverged { member: 1 << 32 | 4 });
        let ok = ReadIndexOutcome::Ok { index: Index(5), term: Term(6), checkpoint: None };
        let with_hint = ReadIndexOutcome::NotLeader { hint: Some(NodeId(0)) };
        for outcome in [ok, with_hint, ReadIndexOutcome::NotLeader { hint: None }, ReadIndexOutcome::NotReady]
        {
            assert_round_trip(ReplicaMessage::ReadIndexResponse { request_id: 3, outcome });
        }
        let prefix_position =
            PrefixPosition { up_to: Offset(90), tombstones_below: Offset(7), file: 3, position: 1 << 33 };
        assert_round_trip(ReplicaMessage::PrefixRequest { position: prefix_position });
        assert_round_trip(ReplicaMessage::PrefixChunk {
            position: prefix_position,
            bytes: Bytes::from_static(b"bytes of a file"),
        });
        assert_round_trip(ReplicaMessage::PrefixChunk { position: prefix_position, bytes: Bytes::new() });
        assert_round_trip(ReplicaMessage::Hibernate { term: Term(4), index: Index(9), checksum: None });
    }

    #[test]
    fn wire_format_is_stable() {
        let encoded = |message: ReplicaMessage| message.encode().concat();
        let mut install = Message::default();
        install.set_msg_type(MessageType::MsgSnapshot);
        (install.reject_hint, install.priority, install.context) = (200, -3, Bytes::from_static(b"context"));
        install.mut_snapshot().data = Bytes::from_static(b"state");
        install.mut_snapshot().mut_metadata().index = 77;
        install.mut_snapshot().mut_metadata().mut_conf_state().set_voters(vec![1, 2, 1 << 32 | 3]);
        let hint = ReadIndexOutcome::NotLeader { hint: Some(NodeId(4)) };
        let prefix_position =
            PrefixPosition { up_to: Offset(90), tombstones_below: Offset(7), file: 3, position: 300 };
        assert_eq!(
            encoded(ReplicaMessage::Raft(append_message())),
            b"\x01\x01\x00\x01\x02\xac\x02\xab\x02\xc0\x84=\xbf\x84=\x00\x00\x00\x00\x00\x04\x00\xac\
              \x02\x05\x01\xac\x02\x07\x00\xad\x02\x00\x02\xad\x02\x07batchcontrolmembers"
        );
        assert_eq!(
            encoded(ReplicaMessage::LearnerResponse(install)),
            b"\x05\x05\x02\x00\x00\x00\x00\x00\x00\x00\xc8\x01\x00\x05\x07context\x00M\x00\x03\x01\x02\
              \x83\x80\x80\x80\x10\x00\x05state"
        );
        assert_eq!(
            encoded(ReplicaMessage::ReadIndexResponse { request_id: 300, outcome: hint }),
            b"\x03\xac\x02\x01\x08"
        );
        assert_eq!(
            encoded(ReplicaMessage::PrefixChunk {
                position: prefix_position,
                bytes: Bytes::from_static(b"piece")
            }),
            b"\x07\xb4\x01\x0e\x03\xac\x02\x05piece"
        );
    }

    #[test]
    fn payloads_are_shared_not_copied() {
        let message = append_message();
        let payload = message.get_entries()[0].data.as_ptr();
        let buffers = ReplicaMessage::Raft(message).encode();
        assert_eq!(buffers.len(), 4, "header and three payloads");
        assert_eq!(buffers[1].as_ptr(), payload);
    }

    #[test]
    fn proposals_and_forwarded_reads_do_not_decode() {
        for kind in [MessageType::MsgPropose, MessageType::MsgReadIndex, MessageType::MsgHup] {
            assert!(!is_sendable(kind));
        }
        for byte in [0, 11, 15, 255] {
            let bytes = Bytes::from(vec![RAFT, byte, 0]);
            assert_eq!(ReplicaMessage::decode(bytes), Err(DecodeError::unknown("raft message type", byte)));
        }
    }

    proptest! {
        #[test]
        fn garbage_never_panics(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = ReplicaMessage::decode(Bytes::from(bytes));
        }

        #[test]
        fn garbled_appends_never_panic(at in 0usize..40, byte in any::<u8>()) {
            let buffers = ReplicaMessage::Raft(append_message()).encode();
            let mut encoded: Vec<u8> = buffers.iter().flat_map(|buffer| buffer.to_vec()).collect();
            let at = at % encoded.len();
            encoded[at] = byte;
            let _ = ReplicaMessage::decode(Bytes::from(encoded));
        }
    }
}
