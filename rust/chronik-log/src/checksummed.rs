//! The common framing of checksummed blobs: a magic number, the CRC32C of the body, and the body.
//!
//! ```text
//! 0 magic · 8 crc of 12.. · 12 body                                          (big endian)
//! ```

use bytes::{BufMut, Bytes, BytesMut};
use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::crc::crc32c;

const MAGIC_BYTES: usize = 8;
const HEAD_BYTES: usize = MAGIC_BYTES + 4;

/// Starts a blob with a capacity of `bytes`. The caller appends the body and then calls [`fill_in_crc`].
pub(crate) fn begin_blob(magic: [u8; MAGIC_BYTES], bytes: usize) -> BytesMut {
    let mut out = BytesMut::with_capacity(bytes);
    out.put_slice(&magic);
    out.put_u32(0);
    out
}

/// Fills in the CRC of the body.
pub(crate) fn fill_in_crc(out: &mut BytesMut) {
    let crc = crc32c(&out[HEAD_BYTES..]);
    out[MAGIC_BYTES..HEAD_BYTES].copy_from_slice(&crc.to_be_bytes());
}

/// Verifies the magic number and the CRC, and returns a reader for the body. `description` names the blob in
/// errors.
pub(crate) fn verify_and_open(
    description: &'static str,
    magic: [u8; MAGIC_BYTES],
    bytes: &Bytes,
) -> Result<Reader, DecodeError> {
    let mut reader = Reader::new(bytes.clone());
    reader.set_context(description);
    let found = reader.take(MAGIC_BYTES)?;
    let crc = reader.read_u32()?;
    if found != magic[..] {
        return Err(DecodeError::inconsistent("unexpected magic number"));
    }
    if crc != crc32c(&bytes[HEAD_BYTES..]) {
        return Err(DecodeError::inconsistent("CRC mismatch"));
    }
    Ok(reader)
}

/// Returns what `decode` makes of `bytes` with one bit flipped. Up to 512 bytes, CRC32C has a Hamming distance of at least
/// 6, so no record with up to four wrong bits is corrected to other content.
pub(crate) fn correct_one_bit<T>(bytes: &[u8], decode: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
    let mut candidate = bytes.to_vec();
    (0..8 * bytes.len()).find_map(|bit| {
        candidate[bit / 8] ^= 1 << (bit % 8);
        let decoded = decode(&candidate);
        candidate[bit / 8] = bytes[bit / 8];
        decoded
    })
}

/// What a read does about a single wrong bit.
#[derive(Clone, Copy)]
pub(crate) enum BitErrors {
    Correct,
    /// For scrubbing, which then rewrites the record.
    Report,
}

impl BitErrors {
    pub(crate) fn decode<T, E>(self, bytes: &[u8], decode: impl Fn(&[u8]) -> Result<T, E>) -> Result<T, E> {
        decode(bytes).or_else(|error| match self {
            BitErrors::Correct => correct_one_bit(bytes, |candidate| decode(candidate).ok()).ok_or(error),
            BitErrors::Report => Err(error),
        })
    }
}
