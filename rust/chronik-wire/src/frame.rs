//! Splits a byte stream into frames. This module does no I/O; the caller owns the socket and the buffer.
//!
//! A frame is a 32-bit length followed by that many bytes. The length is validated before memory is reserved,
//! and [`bytes_to_reserve`] grows the buffer in proportion to the bytes received, not to the declared length.

use bytes::{Buf, Bytes, BytesMut};
use thiserror::Error;

use crate::limits::{MAX_FRAME_BYTES, MAX_HEALTH_CHECK_FRAME_BYTES};

/// The size of the length field at the start of a frame.
pub const LENGTH_BYTES: usize = 4;

/// The minimum amount by which the read buffer grows.
const MIN_RESERVE_BYTES: usize = 4 * 1024;

/// The maximum amount by which the read buffer grows.
const MAX_RESERVE_BYTES: usize = 8 * 1024 * 1024;

/// A frame of at least this size takes over the read buffer if no bytes follow it. The memory is then not
/// shared, so a record batch in the frame can be made mutable without a copy.
const OWN_BUFFER_BYTES: usize = 64 * 1024;

/// The limits on the frames that a connection may send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameLimits {
    /// The maximum size of a frame, excluding its length field.
    pub max_frame_bytes: usize,
}

impl FrameLimits {
    /// The limits for a connection that is authenticated or needs no authentication.
    pub const DEFAULT: FrameLimits = FrameLimits { max_frame_bytes: MAX_FRAME_BYTES };

    /// The limits for the responses that the health check reads.
    pub const HEALTH_CHECK: FrameLimits = FrameLimits { max_frame_bytes: MAX_HEALTH_CHECK_FRAME_BYTES };
}

impl Default for FrameLimits {
    fn default() -> Self {
        FrameLimits::DEFAULT
    }
}

/// An error for a stream that is not the Kafka protocol or exceeds its limits. The connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum FrameError {
    /// The frame length is negative.
    #[error("frame length {length} is negative; is the peer a kafka client?")]
    Negative { length: i32 },
    /// The frame length exceeds the connection's limit.
    #[error("frame of {length} bytes exceeds the limit of {max} bytes")]
    TooLarge { length: usize, max: usize },
    /// The first bytes are those of an HTTP request or response.
    #[error("peer speaks http on a kafka port; check the address it was given")]
    Http,
    /// The first bytes are those of a TLS handshake.
    #[error("peer starts tls on a plain kafka port; set its security protocol to plaintext")]
    Tls,
}

/// Removes the next frame from the buffer and returns it without its length field. Returns `None` if the
/// frame is not yet complete.
pub fn next_frame(buffer: &mut BytesMut, limits: &FrameLimits) -> Result<Option<Bytes>, FrameError> {
    let Some(length) = frame_length(buffer, limits)? else {
        return Ok(None);
    };
    if buffer.len() < LENGTH_BYTES + length {
        return Ok(None);
    }
    buffer.advance(LENGTH_BYTES);
    if length >= OWN_BUFFER_BYTES && buffer.len() == length {
        return Ok(Some(std::mem::take(buffer).freeze()));
    }
    Ok(Some(buffer.split_to(length).freeze()))
}

/// Returns the length field for a frame that consists of `chunks`.
///
/// # Errors
/// [`FrameError::TooLarge`] if the length does not fit the field.
pub fn length_prefix(chunks: &[Bytes]) -> Result<[u8; LENGTH_BYTES], FrameError> {
    let length = chunks.iter().map(Bytes::len).sum();
    i32::try_from(length)
        .map(i32::to_be_bytes)
        .map_err(|_| FrameError::TooLarge { length, max: i32::MAX as usize })
}

/// Returns how much capacity to reserve before the next read: the missing part of the current frame, but no
/// more than has already been received, clamped to fixed bounds. Invalid lengths are left for [`next_frame`]
/// to report.
pub fn bytes_to_reserve(buffer: &[u8], limits: &FrameLimits) -> usize {
    let missing = match frame_length(buffer, limits) {
        Ok(Some(length)) => (LENGTH_BYTES + length).saturating_sub(buffer.len()),
        Ok(None) | Err(_) => 0,
    };
    missing.min(buffer.len()).clamp(MIN_RESERVE_BYTES, MAX_RESERVE_BYTES)
}

/// Returns the validated length of the first frame in the buffer, or `None` if the length field is
/// incomplete.
pub fn frame_length(buffer: &[u8], limits: &FrameLimits) -> Result<Option<usize>, FrameError> {
    let Some(prefix) = buffer.first_chunk::<LENGTH_BYTES>() else {
        return Ok(None);
    };
    if let Some(error) = detect_other_protocol(prefix) {
        return Err(error);
    }
    let length = i32::from_be_bytes(*prefix);
    let Ok(length) = usize::try_from(length) else {
        return Err(FrameError::Negative { length });
    };
    if length > limits.max_frame_bytes {
        return Err(FrameError::TooLarge { length, max: limits.max_frame_bytes });
    }
    Ok(Some(length))
}

/// Detects HTTP and TLS clients that connect to a Kafka port by accident. As frame lengths, these prefixes
/// all exceed [`MAX_FRAME_BYTES`].
fn detect_other_protocol(prefix: &[u8; LENGTH_BYTES]) -> Option<FrameError> {
    match prefix {
        b"GET " | b"POST" | b"PUT " | b"HEAD" | b"DELE" | b"PATC" | b"OPTI" | b"CONN" | b"TRAC" | b"HTTP"
        | b"PRI " => Some(FrameError::Http),
        [0x16, 0x03, _, _] => Some(FrameError::Tls),
        _ => None,
    }
}
