//! The frames of a peer connection, and their checksums. All integers are big endian.
//!
//! ```text
//! length of the rest · crc of that length · checksum of the message · message
//! ```
//!
//! TCP's own checksum has 16 bits, and proxies compute it again. The length has its own CRC, because a receiver would
//! otherwise wait for the end of a frame that is far shorter than it claims.
//!
//! The sender does not read the records of an append. The checksum covers each entry's stored CRC instead, which for a
//! batch includes the CRC of its producer. The receiver verifies the records against that CRC, so they are protected from
//! the producer to every replica.

use bytes::{Buf, BufMut, Bytes};
use chronik_broker::PeerMessage;
use chronik_mutants::{Mutant, is_injected};
use chronik_wire::codec::DecodeError;
use chronik_wire::crc::{crc32c, crc32c_append};
use chronik_wire::frame::FrameError;
use chronik_wire::level::{Level, LevelSupport};

/// The size of the two CRCs that precede a message.
pub const CHECKSUMS_BYTES: usize = 8;

/// The format of the frames on one connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Framing {
    /// Without checksums, for a peer that supports only level 8.
    Plain,
    Checked,
}

/// Why a peer's frame was rejected. Its connection must be closed.
#[derive(Debug, thiserror::Error)]
pub enum PeerFrameError {
    #[error("its length has a CRC mismatch")]
    Length,
    #[error(transparent)]
    Frame(#[from] FrameError),
    #[error("it has a CRC mismatch")]
    Checksum,
    #[error("it cannot be decoded: {0}")]
    Decode(#[from] DecodeError),
}

impl Framing {
    /// Returns the format for a peer. It does not depend on the active level, so both sides agree on it.
    pub fn with_peer(support: LevelSupport) -> Framing {
        if support.max >= Level::V9 { Framing::Checked } else { Framing::Plain }
    }

    /// Encodes a frame without its length, as chunks to be written in order.
    pub fn encode(self, message: &PeerMessage) -> Vec<Bytes> {
        let mut chunks = message.encode();
        if self == Framing::Checked {
            let mut checksums = Vec::with_capacity(CHECKSUMS_BYTES);
            checksums.put_u32(length_crc(CHECKSUMS_BYTES + chunks.iter().map(Bytes::len).sum::<usize>()));
            checksums.put_u32(checksum(message, &chunks));
            chunks.insert(0, checksums.into());
        }
        chunks
    }

    /// Verifies the length of a frame of which `received` has arrived so far.
    pub fn verify_length(self, length: usize, received: &[u8]) -> Result<(), PeerFrameError> {
        let stated = received.first_chunk().filter(|_| self == Framing::Checked);
        stated.is_none_or(|crc| u32::from_be_bytes(*crc) == length_crc(length)).ok_or(PeerFrameError::Length)
    }

    /// Verifies and decodes a complete frame.
    pub fn decode(self, mut frame: Bytes) -> Result<PeerMessage, PeerFrameError> {
        if self == Framing::Plain {
            return Ok(PeerMessage::decode(frame)?);
        }
        self.verify_length(frame.len(), &frame)?;
        let stated = frame.try_get_u64().map_err(|_| PeerFrameError::Length)? as u32;
        let message = PeerMessage::decode(frame.clone())?;
        let is_intact = stated == checksum(&message, &[frame])
            && message.entries().all(|entry| entry.has_intact_records());
        (is_intact || is_injected(Mutant::PeerChecksumIgnored)).ok_or(PeerFrameError::Checksum)?;
        Ok(message)
    }
}

fn length_crc(length: usize) -> u32 {
    crc32c(&(length as u32).to_be_bytes())
}

/// Returns the CRC of the entries' CRCs, followed by the part of `encoded` that precedes their payloads.
fn checksum(message: &PeerMessage, encoded: &[Bytes]) -> u32 {
    let (mut crc, mut remaining) = (0, encoded.iter().map(Bytes::len).sum::<usize>());
    for entry in message.entries() {
        crc = crc32c_append(crc, &entry.payload_crc().to_be_bytes());
        remaining -= entry.data.len();
    }
    for chunk in encoded {
        if remaining == 0 {
            break;
        }
        let covered = &chunk[..chunk.len().min(remaining)];
        (crc, remaining) = (crc32c_append(crc, covered), remaining - covered.len());
    }
    crc
}

#[cfg(test)]
mod tests {
    use chronik_replica::ReplicaMessage;
    use chronik_wire::batch::BatchBuilder;
    use chronik_wire::types::PartitionKey;
    use raft::eraftpb::{Entry, Message, MessageType};

    use super::*;

    fn raft_message(msg_type: MessageType, entries: Vec<Entry>) -> PeerMessage {
        let message = Message { msg_type, term: 3, entries: entries.into(), ..Message::default() };
        PeerMessage::Replica(PartitionKey::META, ReplicaMessage::Raft(message))
    }

    fn append(batch: Bytes) -> PeerMessage {
        let control = Entry { index: 2, data: "control".into(), context: "c".into(), ..Entry::default() };
        let entries = vec![Entry { index: 1, data: batch, ..Entry::default() }, control];
        raft_message(MessageType::MsgAppend, entries)
    }

    fn batch() -> Bytes {
        BatchBuilder::new().record(1_000, None, Some(b"amount=1000")).build_mut().unwrap().freeze()
    }

    #[test]
    fn every_flipped_bit_of_a_frame_is_detected() {
        let vote = raft_message(MessageType::MsgRequestVoteResponse, Vec::new());
        for message in [append(batch()), vote, PeerMessage::Node(chronik_broker::testing::heartbeat())] {
            let frame = Framing::Checked.encode(&message).concat();
            assert_eq!(Framing::Checked.decode(frame.clone().into()).unwrap().encode(), message.encode());
            for bit in 0..8 * frame.len() {
                let mut flipped = frame.clone();
                flipped[bit / 8] ^= 1 << (bit % 8);
                assert!(Framing::Checked.decode(flipped.into()).is_err(), "bit {bit} of {message:?}");
            }
            assert!(
                (0..32).all(|bit| Framing::Checked
                    .verify_length(frame.len() ^ (1 << bit), &frame[..4])
                    .is_err())
            );
        }
    }

    #[test]
    fn records_that_changed_in_the_memory_of_the_sender_are_rejected() {
        let mut changed = batch().to_vec();
        *changed.last_mut().unwrap() ^= 1;
        let frame = Framing::Checked.encode(&append(changed.into())).concat();
        assert!(matches!(Framing::Checked.decode(frame.into()), Err(PeerFrameError::Checksum)));
    }

    #[test]
    fn a_peer_of_the_previous_release_gets_the_bare_message() {
        let framing = Framing::with_peer(LevelSupport { max: Level::V8, ..LevelSupport::CURRENT });
        let message = append(batch());
        assert_eq!(framing.encode(&message), message.encode());
        assert!(framing.decode(message.encode().concat().into()).is_ok());
    }
}
