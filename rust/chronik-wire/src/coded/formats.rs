//! The encodings that a field can select with `as`.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{Coded, Format, check_size};
use crate::codec::{DecodeError, Reader, put_unsigned_varlong, put_varlong};
use crate::types::{NodeId, Offset};

/// A number as a varint, with zigzag encoding if it is signed.
pub struct Varint;

impl Format<u64> for Varint {
    const BYTES_MIN: usize = 1;

    fn put(value: &u64, out: &mut Vec<u8>) {
        put_unsigned_varlong(out, *value);
    }

    fn get(from: &mut Reader) -> Result<u64, DecodeError> {
        from.read_unsigned_varlong()
    }
}

impl Format<u32> for Varint {
    const BYTES_MIN: usize = 1;

    fn put(value: &u32, out: &mut Vec<u8>) {
        put_unsigned_varlong(out, u64::from(*value));
    }

    fn get(from: &mut Reader) -> Result<u32, DecodeError> {
        from.read_unsigned_varint()
    }
}

impl Format<Offset> for Varint {
    const BYTES_MIN: usize = 1;

    fn put(value: &Offset, out: &mut Vec<u8>) {
        put_varlong(out, value.0);
    }

    fn get(from: &mut Reader) -> Result<Offset, DecodeError> {
        from.read_varlong().map(Offset)
    }
}

/// `None` is -1.
impl Format<Option<NodeId>> for Varint {
    const BYTES_MIN: usize = 1;

    fn put(value: &Option<NodeId>, out: &mut Vec<u8>) {
        put_varlong(out, value.map_or(-1, |node| node.0.into()));
    }

    fn get(from: &mut Reader) -> Result<Option<NodeId>, DecodeError> {
        let id = from.read_varlong()?;
        let id = i32::try_from(id).map_err(|_| DecodeError::unknown("node id", id as u64))?;
        Ok((id >= 0).then_some(NodeId(id)))
    }
}

/// An optional node id in 32 bits, with -1 for `None`.
pub struct OrMinusOne;

impl Format<Option<NodeId>> for OrMinusOne {
    const BYTES_MIN: usize = 4;

    fn put(value: &Option<NodeId>, out: &mut Vec<u8>) {
        value.unwrap_or(NodeId(-1)).put(out);
    }

    fn get(from: &mut Reader) -> Result<Option<NodeId>, DecodeError> {
        Ok(Some(NodeId::get(from)?).filter(|node| node.0 >= 0))
    }
}

/// A length of at most `MAX` as a varint, or a payload that is prefixed with such a length.
pub struct Bounded<const MAX: usize>;

impl<const MAX: usize> Format<usize> for Bounded<MAX> {
    const BYTES_MIN: usize = 1;

    fn put(value: &usize, out: &mut Vec<u8>) {
        put_unsigned_varlong(out, *value as u64);
    }

    fn get(from: &mut Reader) -> Result<usize, DecodeError> {
        from.read_bounded_varint(MAX)
    }
}

impl<const MAX: usize> Format<Bytes> for Bounded<MAX> {
    const BYTES_MIN: usize = 1;

    fn put(value: &Bytes, out: &mut Vec<u8>) {
        Self::put(&value.len(), out);
    }

    fn put_payloads(value: &Bytes, chunks: &mut Vec<Bytes>) {
        chunks.extend((!value.is_empty()).then(|| value.clone()));
    }

    fn get(from: &mut Reader) -> Result<Bytes, DecodeError> {
        let length = Self::get(from)?;
        from.take(length)
    }
}

/// A payload of at most `MAX` bytes that extends to the end of the message. An optional one follows a flag.
pub struct Rest<const MAX: usize = { usize::MAX }>;

impl<const MAX: usize> Format<Bytes> for Rest<MAX> {
    const BYTES_MIN: usize = 0;

    fn put(_: &Bytes, _: &mut Vec<u8>) {}

    fn put_payloads(value: &Bytes, chunks: &mut Vec<Bytes>) {
        chunks.push(value.clone());
    }

    fn get(from: &mut Reader) -> Result<Bytes, DecodeError> {
        check_size("payload", from.remaining(), MAX)?;
        from.take(from.remaining())
    }
}

impl<const MAX: usize> Format<Option<Bytes>> for Rest<MAX> {
    const BYTES_MIN: usize = 1;

    fn put(value: &Option<Bytes>, out: &mut Vec<u8>) {
        value.is_some().put(out);
    }

    fn put_payloads(value: &Option<Bytes>, chunks: &mut Vec<Bytes>) {
        chunks.extend(value.clone());
    }

    fn get(from: &mut Reader) -> Result<Option<Bytes>, DecodeError> {
        bool::get(from)?.then(|| Self::get(from)).transpose()
    }
}

/// A string or a list with a 16-bit length. A longer string is truncated.
pub struct Short;

impl Format<String> for Short {
    const BYTES_MIN: usize = 2;

    fn put(value: &String, out: &mut Vec<u8>) {
        let end = value.floor_char_boundary(usize::from(u16::MAX));
        (end as u16).put(out);
        out.extend(value.bytes().take(end));
    }

    fn get(from: &mut Reader) -> Result<String, DecodeError> {
        let length = from.read_u16()?;
        from.take_string(length.into())
    }
}

impl<T: Coded> Format<Vec<T>> for Short {
    const BYTES_MIN: usize = 2;

    fn put(value: &Vec<T>, out: &mut Vec<u8>) {
        u16::try_from(value.len()).expect("a short list is bounded before it is encoded").put(out);
        value.iter().for_each(|item| item.put(out));
    }

    fn get(from: &mut Reader) -> Result<Vec<T>, DecodeError> {
        (0..from.read_u16()?).map(|_| T::get(from)).collect()
    }
}

/// A map with at most `MAX` entries.
pub struct AtMost<const MAX: usize>;

impl<K: Coded + Ord, V: Coded, const MAX: usize> Format<BTreeMap<K, V>> for AtMost<MAX> {
    const BYTES_MIN: usize = 4;

    fn put(value: &BTreeMap<K, V>, out: &mut Vec<u8>) {
        value.put(out);
    }

    fn get(from: &mut Reader) -> Result<BTreeMap<K, V>, DecodeError> {
        let map: BTreeMap<K, V> = Coded::get(from)?;
        check_size("entries of a map", map.len(), MAX)?;
        Ok(map)
    }
}

/// An optional value at the end of a message, which older releases neither send nor read.
pub struct Trailing;

impl<T: Coded> Format<Option<T>> for Trailing {
    const BYTES_MIN: usize = 0;

    fn put(value: &Option<T>, out: &mut Vec<u8>) {
        if let Some(value) = value {
            value.put(out);
        }
    }

    fn get(from: &mut Reader) -> Result<Option<T>, DecodeError> {
        (from.remaining() > 0).then(|| T::get(from)).transpose()
    }
}

/// An optional value without a flag, because the message's kind implies that it is present.
pub struct Present;

impl<T: Coded> Format<Option<T>> for Present {
    const BYTES_MIN: usize = T::BYTES_MIN;

    fn put(value: &Option<T>, out: &mut Vec<u8>) {
        value.as_ref().expect("another kind encodes the message without this value").put(out);
    }

    fn get(from: &mut Reader) -> Result<Option<T>, DecodeError> {
        T::get(from).map(Some)
    }
}

/// An optional value without a flag, because the message's kind implies that it is absent.
pub struct Absent;

impl<T> Format<Option<T>> for Absent {
    const BYTES_MIN: usize = 0;

    fn put(_: &Option<T>, _: &mut Vec<u8>) {}

    fn get(_: &mut Reader) -> Result<Option<T>, DecodeError> {
        Ok(None)
    }
}
