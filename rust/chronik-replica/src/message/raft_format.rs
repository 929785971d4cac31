//! The wire format of a Raft message: a small header followed by the raw payloads.
//!
//! Raft's protobuf codec is not used, because it is not safe for bytes from the network and encoding with it
//! costs more CPU time than the rest of Raft. Only the Raft messages that replicas actually send can be
//! encoded; proposals, forwarded reads and local messages are rejected when decoding. The entries of an
//! append are contiguous, so their indexes are not sent but derived from the index of the message.

use bytes::{BufMut, Bytes};
use chronik_wire::codec::{DecodeError, Reader, put_unsigned_varlong, put_varlong};
use chronik_wire::coded::Format;
use raft::eraftpb::{ConfState, Entry, EntryType, Message, MessageType, Snapshot};

use crate::{entry, limits};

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

pub(super) struct RaftFormat;

impl Format<Message> for RaftFormat {
    /// The type, the flags and twelve varints.
    const BYTES_MIN: usize = 14;

    fn put(message: &Message, header: &mut Vec<u8>) {
        let kind = message.get_msg_type();
        let byte = RAFT_MESSAGE_TYPES.iter().find(|(known, _)| *known == kind).map(|(_, byte)| *byte);
        let has_snapshot = kind == MessageType::MsgSnapshot;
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
            assert_eq!(
                entry.index,
                message.index + 1 + position as u64,
                "entries of an append are contiguous"
            );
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
        }
    }

    fn put_payloads(message: &Message, chunks: &mut Vec<Bytes>) {
        let entries = message.entries.iter().map(|entry| &entry.data);
        let snapshot =
            (message.get_msg_type() == MessageType::MsgSnapshot).then(|| &message.get_snapshot().data);
        chunks.extend(entries.chain(snapshot).filter(|data| !data.is_empty()).cloned());
    }

    fn get(reader: &mut Reader) -> Result<Message, DecodeError> {
        reader.set_context("raft message");
        let byte = reader.read_u8()?;
        let kind = RAFT_MESSAGE_TYPES.iter().find(|(_, known)| *known == byte).map(|(kind, _)| *kind);
        let kind = kind.ok_or(DecodeError::unknown("raft message type", byte))?;
        let flags = reader.read_u8()?;
        if flags & !(REJECT | SNAPSHOT) != 0 || (flags & SNAPSHOT != 0) != (kind == MessageType::MsgSnapshot)
        {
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
}

/// A Raft message without payloads, which other fields may therefore follow.
pub(super) struct RaftHeader;

impl Format<Message> for RaftHeader {
    const BYTES_MIN: usize = RaftFormat::BYTES_MIN;

    fn put(message: &Message, out: &mut Vec<u8>) {
        assert!(message.entries.is_empty() && message.get_snapshot().data.is_empty(), "unexpected payload");
        RaftFormat::put(message, out);
    }

    fn get(from: &mut Reader) -> Result<Message, DecodeError> {
        RaftFormat::get(from)
    }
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
