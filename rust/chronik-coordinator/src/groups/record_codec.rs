//! The framing of every record of `__consumer_offsets`: a key after its record type, and a value after its version.

use std::ops::RangeInclusive;

use bytes::Bytes;
use chronik_wire::codec::{DecodeError, Message, Reader, Writer};

use super::limits;
use crate::coordinator::CoordinatorRecord;

/// Encodes a record, prefixing the key with the record type and the value with its version.
pub(super) fn encode_record<K: Message, V: Message>(
    kind: i16,
    key: &K,
    value: Option<&V>,
    version: i16,
) -> CoordinatorRecord {
    CoordinatorRecord {
        key: encode_with_prefix(kind, key, 0),
        value: value.map(|value| encode_with_prefix(version, value, version)),
    }
}

pub(super) fn encode_with_prefix<M: Message>(prefix: i16, message: &M, version: i16) -> Bytes {
    let mut writer = Writer::with_capacity(limits::TYPICAL_RECORD_PART_BYTES);
    writer.put_i16(prefix);
    message.encode(&mut writer, version).expect("names and metadata are bounded when they are accepted");
    writer.finish_contiguous()
}

/// Decodes a message from the rest of a key or value, after the type or version prefix.
///
/// # Errors
/// The message does not decode, or bytes are left over.
pub(super) fn decode_remaining<M: Message>(mut reader: Reader, version: i16) -> Result<M, DecodeError> {
    let message = M::decode(&mut reader, version)?;
    reader.finish()?;
    Ok(message)
}

/// Decodes a version-prefixed value; returns `None` for a tombstone. `what` names the value in errors.
///
/// # Errors
/// The version is not in `versions`, or the value does not decode.
pub(super) fn decode_value<M: Message>(
    value: Option<&Bytes>,
    what: &'static str,
    versions: RangeInclusive<i16>,
) -> Result<Option<M>, DecodeError> {
    let Some(value) = value else { return Ok(None) };
    let mut reader = Reader::new(value.clone());
    let version = reader.read_i16()?;
    if !versions.contains(&version) {
        return Err(DecodeError::unknown(what, version.cast_unsigned()));
    }
    decode_remaining(reader, version).map(Some)
}
