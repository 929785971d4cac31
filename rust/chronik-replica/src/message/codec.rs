//! Declares the wire format of a [`ReplicaMessage`].

use bytes::Bytes;
use chronik_log::limits::{PREFIX_CHUNK_BYTES_MAX, SENT_SNAPSHOT_BYTES_MAX};
use chronik_log::{Index, Term};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::formats::{Absent, Bounded, Present, Varint};
use chronik_wire::coded::{Coded, Format, check_size, coded_enum, coded_struct, encode_chunks};
use chronik_wire::types::PartitionKey;
use raft::eraftpb::MessageType;
use smallvec::SmallVec;

use super::raft_format::{RaftFormat, RaftHeader};
use super::{ChecksumComparison, ReadIndexOutcome, ReplicaMessage};
use crate::checksum::Checkpoint;
use crate::gate::{
    LogPosition, ReadIndex, ReplicaStatus, StatusRequest, StatusResponse, StatusVersion, Ticket,
};
use crate::limits::{MESSAGE_BYTES_MAX, RAFT_MEMBERS_MAX, SNAPSHOT_CHUNK_BYTES_MAX};
use crate::snapshot_transfer::SnapshotId;

type MemberCount = Bounded<RAFT_MEMBERS_MAX>;
type SnapshotBytes = Bounded<{ SENT_SNAPSHOT_BYTES_MAX as usize }>;

coded_enum!(ReplicaMessage, "replica message" {
    1 => Raft(message as RaftFormat),
    2 => ReadIndexRequest { request_id as Varint, wait_ms as Varint },
    3 => ReadIndexResponse { request_id as Varint, outcome },
    4 if checksum.is_none() => Hibernate { term as Varint, index as Varint, checksum as Absent },
    5 => LearnerResponse(message as RaftFormat),
    6 => PrefixRequest { position },
    7 => PrefixChunk { position, bytes as Bounded<PREFIX_CHUNK_BYTES_MAX> },
    8 => Checksum { term as Varint, checkpoint, wants_reply },
    9 => ChecksumReply { term as Varint, member as Varint, index as Varint, result },
    10 => Diverged { member as Varint },
    11 => SnapshotOffer { message as RaftHeader, id },
    12 => SnapshotRequest { id, position as SnapshotBytes, length as Bounded<SNAPSHOT_CHUNK_BYTES_MAX> },
    13 => SnapshotChunk { id, position as SnapshotBytes, bytes as Bounded<SNAPSHOT_CHUNK_BYTES_MAX> },
    14 => Hibernate { term as Varint, index as Varint, checksum as Present },
    15 => StatusRequest(request),
    16 => StatusResponse(response),
    17 => ReadsFailed,
    18 => HeartbeatRequest,
    19 => CompactedRequest,
    20 => Compacted { end as Varint },
});

coded_enum!(ReadIndexOutcome, "ReadIndex outcome" {
    4 if index.acknowledged.is_some() => Ok { index, term as Varint, checkpoint },
    0 if checkpoint.is_none() => Ok { index as CommittedOnly, term as Varint, checkpoint as Absent },
    1 => NotLeader { hint as Varint },
    2 => NotReady,
    3 => Ok { index as CommittedOnly, term as Varint, checkpoint as Present },
});

coded_enum!(ChecksumComparison, "checksum comparison" { 0 => Match, 1 => Mismatch, 2 => Unknown });
coded_struct!(Checkpoint { index: Index as Varint, checksum: u64 });
coded_struct!(LogPosition { term: Term as Varint, index: Index as Varint });
coded_struct!(ReadIndex { committed: Index as Varint, acknowledged: Option<LogPosition> as Present });
coded_struct!(SnapshotId { index: Index as Varint, length: usize as SnapshotBytes, crc: u32 });
coded_struct!(StatusVersion { incarnation: u64, number: u64 as Varint });
coded_struct!(StatusRequest { incarnation: u64, ticket: Ticket as Varint, known: StatusVersion });
coded_struct!(StatusResponse {
    incarnation: u64,
    ticket: Ticket as Varint,
    version: StatusVersion,
    since: u64 as Varint,
    changes: Vec<(PartitionKey, Option<ReplicaStatus>)>,
});
coded_struct!(ReplicaStatus {
    member: u64 as Varint,
    term: Term as Varint,
    leader: u64 as Varint,
    voters: SmallVec<u64, 3> as RaftIds,
    read_index: Option<ReadIndex> as Tagged,
    checkpoint: Option<Checkpoint>,
});

impl Format<Ticket> for Varint {
    const BYTES_MIN: usize = 1;

    fn put(ticket: &Ticket, out: &mut Vec<u8>) {
        Varint::put(&ticket.0, out);
    }

    fn get(from: &mut Reader) -> Result<Ticket, DecodeError> {
        Varint::get(from).map(Ticket)
    }
}

/// A count, followed by that many Raft ids as varints.
struct RaftIds;

impl Format<SmallVec<u64, 3>> for RaftIds {
    const BYTES_MIN: usize = 1;

    fn put(ids: &SmallVec<u64, 3>, out: &mut Vec<u8>) {
        MemberCount::put(&ids.len(), out);
        ids.iter().for_each(|id| Varint::put(id, out));
    }

    fn get(from: &mut Reader) -> Result<SmallVec<u64, 3>, DecodeError> {
        let count: usize = MemberCount::get(from)?;
        (0..count).map(|_| <Varint as Format<u64>>::get(from)).collect()
    }
}

/// A read index without an acknowledged entry.
struct CommittedOnly;

impl Format<ReadIndex> for CommittedOnly {
    const BYTES_MIN: usize = 1;

    fn put(index: &ReadIndex, out: &mut Vec<u8>) {
        Varint::put(&index.committed, out);
    }

    fn get(from: &mut Reader) -> Result<ReadIndex, DecodeError> {
        Varint::get(from).map(ReadIndex::at)
    }
}

/// A tag, followed by nothing (0), a read index without an acknowledged entry (1), or one with it (2).
struct Tagged;

impl Format<Option<ReadIndex>> for Tagged {
    const BYTES_MIN: usize = 1;

    fn put(index: &Option<ReadIndex>, out: &mut Vec<u8>) {
        match index {
            None => out.push(0),
            Some(index @ ReadIndex { acknowledged: None, .. }) => {
                out.push(1);
                CommittedOnly::put(index, out);
            }
            Some(index) => {
                out.push(2);
                index.put(out);
            }
        }
    }

    fn get(from: &mut Reader) -> Result<Option<ReadIndex>, DecodeError> {
        match from.read_u8()? {
            0 => Ok(None),
            1 => CommittedOnly::get(from).map(Some),
            2 => ReadIndex::get(from).map(Some),
            unknown => Err(DecodeError::unknown("read index", unknown)),
        }
    }
}

impl ReplicaMessage {
    /// Encodes the message as a list of buffers: the header, followed by the payloads, which are not copied.
    /// The receiver decodes their concatenation.
    pub fn encode(&self) -> Vec<Bytes> {
        encode_chunks(self)
    }

    /// Decodes and validates exactly one message. Its payloads are slices of `bytes`.
    ///
    /// # Errors
    /// The bytes are not a message that this release understands. Lengths are checked before any large
    /// allocation.
    pub fn decode(bytes: Bytes) -> Result<ReplicaMessage, DecodeError> {
        check_size("bytes of a message", bytes.len(), MESSAGE_BYTES_MAX)?;
        let mut reader = Reader::new(bytes);
        let message = ReplicaMessage::get(&mut reader)?;
        reader.finish()?;
        message.check_fields_agree()?;
        Ok(message)
    }

    fn check_fields_agree(&self) -> Result<(), DecodeError> {
        match self {
            ReplicaMessage::SnapshotOffer { message, id } => {
                let snapshot = message.get_snapshot();
                let is_offer = message.get_msg_type() == MessageType::MsgSnapshot
                    && message.entries.is_empty()
                    && snapshot.data.is_empty()
                    && snapshot.get_metadata().index == id.index.0;
                is_offer
                    .then_some(())
                    .ok_or(DecodeError::inconsistent("a snapshot offer does not match its raft message"))
            }
            ReplicaMessage::SnapshotRequest { id, position, .. }
            | ReplicaMessage::SnapshotChunk { id, position, .. } => {
                check_size("snapshot chunk", *position, id.length)
            }
            ReplicaMessage::StatusResponse(response) => {
                let is_consistent = response.statuses().all(|status| {
                    let commit = status.read_index.map(|index| index.committed);
                    (commit.is_none() || status.member == status.leader)
                        && status.checkpoint.is_none_or(|checkpoint| Some(checkpoint.index) <= commit)
                });
                is_consistent.ok_or(DecodeError::inconsistent("a status contradicts itself"))
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use chronik_log::compaction::PrefixPosition;
    use chronik_wire::types::{NodeId, Offset};
    use proptest::prelude::*;
    use raft::eraftpb::{Entry, Message};

    use super::*;
    use crate::entry;
    use crate::message::is_sendable;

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
        for acknowledged in [None, Some(LogPosition { term: Term(6), index: Index(300) })] {
            let index = ReadIndex { committed: Index(5), acknowledged };
            let outcome = ReadIndexOutcome::Ok { index, term: Term(6), checkpoint: Some(checkpoint) };
            assert_round_trip(ReplicaMessage::ReadIndexResponse { request_id: 3, outcome });
        }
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
        let ok = ReadIndexOutcome::Ok { index: ReadIndex::at(Index(5)), term: Term(6), checkpoint: None };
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
    fn contradictory_snapshot_messages_are_rejected() {
        let id = SnapshotId { index: Index(77), length: 10, crc: 0 };
        let mut message = Message::default();
        message.set_msg_type(MessageType::MsgSnapshot);
        for invalid in [
            ReplicaMessage::SnapshotOffer { message, id },
            ReplicaMessage::SnapshotRequest { id, position: 11, length: 1 },
            ReplicaMessage::SnapshotChunk { id, position: 11, bytes: Bytes::new() },
        ] {
            assert!(ReplicaMessage::decode(invalid.encode().concat().into()).is_err(), "{invalid:?}");
        }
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
            let bytes = Bytes::from(vec![1, byte, 0]);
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
