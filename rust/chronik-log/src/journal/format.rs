//! The encoding of the journal. All integers are big endian.
//!
//! ```text
//! sector      0 crc of 4.. · 4 number · 12 payload length · 14 payload, padded to 512 bytes
//! record      0 kind · 1 path length · 3 position · 11 data length · 15 path · data
//! checkpoint  0 magic · 8 crc of 12.. · 12 sectors in the ring · 20 first sector to replay
//! ```
//!
//! The payloads of consecutive sectors form a stream of records. Sector numbers increase forever, and a sector is stored
//! at its number modulo the size of the ring. A write within one sector is never torn, so after a power failure each
//! sector is either new or from the previous lap. Anything else is corruption, even in the last commit.

use bytes::{BufMut, Bytes};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::crc::crc32c;

use crate::limits::{self, DIRECT_IO_ALIGNMENT_BYTES, JOURNAL_BYTES_MAX};
use crate::{Term, checksummed};

pub(super) const SECTOR_BYTES: usize = limits::SECTOR_BYTES as usize;
/// A commit fills whole blocks, so that the device never rewrites a part of an earlier commit.
pub(super) const SECTORS_PER_BLOCK: u64 = (DIRECT_IO_ALIGNMENT_BYTES / SECTOR_BYTES) as u64;
pub(super) const CHECKPOINT_BYTES: usize = 28;

const SECTOR_HEADER_BYTES: usize = 14;
const RECORD_HEADER_BYTES: usize = 15;
const CHECKPOINT_MAGIC: [u8; 8] = *b"CHRJRNL1";
const APPEND: u8 = 1;
const REVOKE: u8 = 2;
const VOTE: u8 = 3;

/// Returns the number of sectors in a commit of `payload_bytes`.
pub(super) fn sectors_for(payload_bytes: usize) -> u64 {
    (payload_bytes.div_ceil(SECTOR_BYTES - SECTOR_HEADER_BYTES) as u64).next_multiple_of(SECTORS_PER_BLOCK)
}

/// Splits a payload into consecutive sectors.
pub(super) struct SectorEncoder<'a> {
    current: &'a [u8],
    remaining: std::slice::Iter<'a, Bytes>,
}

impl SectorEncoder<'_> {
    pub(super) fn new(payload: &[Bytes]) -> SectorEncoder<'_> {
        SectorEncoder { current: &[], remaining: payload.iter() }
    }

    /// Fills `sector` with the next part of the payload, which is empty after its end.
    pub(super) fn encode(&mut self, number: u64, sector: &mut [u8]) {
        let mut free = &mut sector[SECTOR_HEADER_BYTES..];
        while !free.is_empty() {
            if self.current.is_empty() {
                let Some(next) = self.remaining.next() else { break };
                self.current = next;
            }
            let (now, later) = self.current.split_at(self.current.len().min(free.len()));
            free.put_slice(now);
            self.current = later;
        }
        free.fill(0);
        let length = SECTOR_BYTES - SECTOR_HEADER_BYTES - free.len();
        let (crc, body) = sector.split_at_mut(4);
        let mut header = &mut *body;
        header.put_u64(number);
        header.put_u16(length as u16);
        crc.copy_from_slice(&crc32c(body).to_be_bytes());
    }
}

/// Returns the number and the payload of a sector, or `None` if it is invalid.
pub(super) fn decode_sector(sector: &[u8]) -> Option<(u64, &[u8])> {
    let (crc, body) = sector.split_first_chunk()?;
    let (number, rest) = body.split_first_chunk()?;
    let (length, rest) = rest.split_first_chunk()?;
    let payload = rest.get(..u16::from_be_bytes(*length).into())?;
    (u32::from_be_bytes(*crc) == crc32c(body)).then_some((u64::from_be_bytes(*number), payload))
}

/// Returns the sector with one bit flipped, if that makes it valid.
pub(super) fn correct_one_bit(sector: &[u8]) -> Option<Vec<u8>> {
    crate::checksummed::correct_one_bit(sector, |candidate| {
        decode_sector(candidate).map(|_| candidate.to_vec())
    })
}

pub(super) enum Record {
    /// Bytes that were appended to the segment `DIRECTORY/NAME`.
    Append {
        path: String,
        position: u64,
        data: Bytes,
    },
    /// Cancels the earlier records of a directory.
    Revoke {
        dir: String,
    },
    /// A new term or vote in the state file of a directory.
    Vote {
        dir: String,
        term: Term,
        vote: u64,
    },
    Unknown,
}

/// Encodes an append record except for its data, which follows.
pub(super) fn encode_append(path: &str, position: u64, data_bytes: usize) -> Bytes {
    encode_record(APPEND, path, position, data_bytes)
}

pub(super) fn encode_revoke(dir: &str) -> Bytes {
    encode_record(REVOKE, dir, 0, 0)
}

/// The term takes the place of the position.
pub(super) fn encode_vote(dir: &str, term: Term, vote: u64) -> Bytes {
    [&encode_record(VOTE, dir, term.0, size_of::<u64>())[..], &vote.to_be_bytes()].concat().into()
}

fn encode_record(kind: u8, path: &str, position: u64, data_bytes: usize) -> Bytes {
    let mut out = Vec::with_capacity(RECORD_HEADER_BYTES + path.len());
    out.put_u8(kind);
    out.put_u16(path.len() as u16);
    out.put_u64(position);
    out.put_u32(data_bytes as u32);
    out.put_slice(path.as_bytes());
    out.into()
}

/// Reads the next record. Fails only if the stream ends first.
pub(super) fn decode_record(stream: &mut Reader) -> Result<Record, DecodeError> {
    let (kind, path_bytes) = (stream.read_u8()?, stream.read_u16()?);
    let (position, data_bytes) = (stream.read_u64()?, stream.read_u32()?);
    let path = String::from_utf8_lossy(&stream.take(path_bytes.into())?).into_owned();
    let data = stream.take(data_bytes as usize)?;
    Ok(match kind {
        APPEND => Record::Append { path, position, data },
        REVOKE => Record::Revoke { dir: path },
        VOTE => Reader::new(data).read_u64().map_or(Record::Unknown, |vote| Record::Vote {
            dir: path,
            term: Term(position),
            vote,
        }),
        _ => Record::Unknown,
    })
}

/// The size of the ring, and the position from which it must be replayed.
#[derive(Clone, Copy, Debug)]
pub(super) struct Checkpoint {
    pub(super) ring_sectors: u64,
    pub(super) first_sector: u64,
}

impl Checkpoint {
    pub(super) fn encode(self) -> Bytes {
        let mut out = checksummed::begin_blob(CHECKPOINT_MAGIC, CHECKPOINT_BYTES);
        out.put_u64(self.ring_sectors);
        out.put_u64(self.first_sector);
        checksummed::fill_in_crc(&mut out);
        out.freeze()
    }

    pub(super) fn decode(bytes: &Bytes) -> Option<Checkpoint> {
        let mut body = checksummed::verify_and_open("journal checkpoint", CHECKPOINT_MAGIC, bytes).ok()?;
        let (ring_sectors, first_sector) = (body.read_u64().ok()?, body.read_u64().ok()?);
        let is_valid = (1..=JOURNAL_BYTES_MAX / limits::SECTOR_BYTES).contains(&ring_sectors)
            && (ring_sectors..u64::MAX - ring_sectors).contains(&first_sector);
        is_valid.then_some(Checkpoint { ring_sectors, first_sector })
    }
}
