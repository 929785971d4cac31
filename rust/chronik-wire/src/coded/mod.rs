//! chronik's own binary encoding, for peer messages, metadata commands and snapshots. A type declares its encoding
//! with [`coded_struct`] or [`coded_enum`].
//!
//! The [`Coded`] trait is implemented here for numbers, strings, lists and maps. Integers are big-endian, and
//! strings and lists have a 32-bit length prefix. Lengths are untrusted: [`Reader`] checks each one against
//! the remaining input *before* anything is allocated.
//!
//! Decoding must not panic on any input. It must also accept only one encoding per value, because snapshots
//! are compared byte by byte. Map keys must therefore be in ascending order, and booleans must be 0 or 1.

pub mod formats;
mod macros;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;

use crate::codec::{DecodeError, DecodeErrorKind, EncodeError, Reader};
use crate::error_code::ErrorCode;
use crate::level::{Level, LevelSupport, ReleaseVersion};
use crate::limits;
use crate::types::{DirectoryId, LeaderEpoch, NodeId, Offset, PartitionIndex, PartitionKey, TopicId};
pub use crate::{coded_by_number, coded_enum, coded_struct};

/// The error for map or set keys that are out of order or repeated.
const NOT_ORDERED: DecodeErrorKind = DecodeErrorKind::Inconsistent("keys are not strictly ascending");

/// A value that can be encoded to bytes and decoded from untrusted bytes.
pub trait Coded: Sized {
    /// The minimum encoded size of a value, in bytes. It is used to reject list lengths that the input cannot
    /// hold.
    const BYTES_MIN: usize;

    /// Appends the encoded value to `out`.
    fn put(&self, out: &mut Vec<u8>);

    /// Appends the payloads: buffers that follow the output of `put` and are shared instead of copied. Only the
    /// last field of an enum variant can have payloads, and such a value must be encoded with [`encode_chunks`].
    fn put_payloads(&self, _chunks: &mut Vec<Bytes>) {}

    /// Decodes one value and advances the reader past it.
    ///
    /// # Errors
    /// The input is truncated or invalid. The reader's position is then unspecified.
    fn get(from: &mut Reader) -> Result<Self, DecodeError>;
}

/// An encoding of `T` that a field selects instead of the type's own. The items correspond to those of [`Coded`].
pub trait Format<T> {
    const BYTES_MIN: usize;

    fn put(value: &T, out: &mut Vec<u8>);

    fn put_payloads(_value: &T, _chunks: &mut Vec<Bytes>) {}

    fn get(from: &mut Reader) -> Result<T, DecodeError>;
}

macro_rules! coded_number {
    ($($type:ty: $read:ident),*) => {$(
        impl Coded for $type {
            const BYTES_MIN: usize = size_of::<$type>();

            fn put(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            fn get(from: &mut Reader) -> Result<Self, DecodeError> {
                from.$read()
            }
        }
    )*};
}
coded_number!(
    u8: read_u8,
    i16: read_i16,
    u16: read_u16,
    i32: read_i32,
    u32: read_u32,
    i64: read_i64,
    u64: read_u64,
    u128: read_u128
);

macro_rules! coded_newtype {
    ($($type:ident($inner:ty)),*) => {$(
        impl Coded for $type {
            const BYTES_MIN: usize = size_of::<$inner>();

            fn put(&self, out: &mut Vec<u8>) {
                self.0.put(out);
            }

            fn get(from: &mut Reader) -> Result<Self, DecodeError> {
                Ok($type(<$inner>::get(from)?))
            }
        }
    )*};
}
coded_newtype!(
    ErrorCode(i16),
    LeaderEpoch(i32),
    Level(u16),
    DirectoryId(u128),
    NodeId(i32),
    Offset(i64),
    PartitionIndex(i32),
    TopicId(u128)
);

coded_struct!(PartitionKey { topic: TopicId, partition: PartitionIndex });
coded_struct!(ReleaseVersion { major: u16, minor: u16, patch: u16 });
coded_struct!(LevelSupport { min: Level, max: Level, release: ReleaseVersion });

/// The unit value, as in `Result<(), E>`, is encoded as zero bytes.
impl Coded for () {
    const BYTES_MIN: usize = 0;

    fn put(&self, _out: &mut Vec<u8>) {}

    fn get(_from: &mut Reader) -> Result<Self, DecodeError> {
        Ok(())
    }
}

impl Coded for bool {
    const BYTES_MIN: usize = 1;

    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        match from.read_u8()? {
            0 => Ok(false),
            1 => Ok(true),
            value => Err(DecodeError::unknown("flag", value)),
        }
    }
}

fn put_length(length: usize, out: &mut Vec<u8>) {
    u32::try_from(length).expect("every list is bounded far below 4 GiB before it is encoded").put(out);
}

fn put_str(value: &str, out: &mut Vec<u8>) {
    put_length(value.len(), out);
    out.extend_from_slice(value.as_bytes());
}

/// Reads the length of a list and checks that the remaining input can hold that many elements of at least
/// `element_bytes_min` bytes.
fn get_length(from: &mut Reader, element_bytes_min: usize) -> Result<usize, DecodeError> {
    let length = from.read_u32()? as usize;
    from.check_elements_fit(length, element_bytes_min)?;
    Ok(length)
}

/// Rejects a size or a count above `max`.
pub fn check_size(at: &'static str, size: usize, max: usize) -> Result<(), DecodeError> {
    let kind = DecodeErrorKind::TooLarge { value: size as u64, max: max as u64 };
    if size > max { Err(DecodeError { at, kind }) } else { Ok(()) }
}

impl Coded for String {
    const BYTES_MIN: usize = 4;

    fn put(&self, out: &mut Vec<u8>) {
        put_str(self, out);
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let length = get_length(from, 1)?;
        check_size("string", length, limits::STRING_BYTES_MAX)?;
        from.take_string(length)
    }
}

impl Coded for Arc<str> {
    const BYTES_MIN: usize = 4;

    fn put(&self, out: &mut Vec<u8>) {
        put_str(self, out);
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        String::get(from).map(Arc::from)
    }
}

impl Coded for Bytes {
    const BYTES_MIN: usize = 4;

    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        out.extend_from_slice(self);
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let length = get_length(from, 1)?;
        from.take(length)
    }
}

impl<T: Coded> Coded for Arc<T> {
    const BYTES_MIN: usize = T::BYTES_MIN;

    fn put(&self, out: &mut Vec<u8>) {
        T::put(self, out);
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        T::get(from).map(Arc::new)
    }
}

impl<T: Coded> Coded for Option<T> {
    const BYTES_MIN: usize = 1;

    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        if let Some(value) = self {
            value.put(out);
        }
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        if bool::get(from)? { T::get(from).map(Some) } else { Ok(None) }
    }
}

impl<T: Coded, E: Coded> Coded for Result<T, E> {
    const BYTES_MIN: usize = 1;

    fn put(&self, out: &mut Vec<u8>) {
        self.is_ok().put(out);
        match self {
            Ok(value) => value.put(out),
            Err(error) => error.put(out),
        }
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        if bool::get(from)? { T::get(from).map(Ok) } else { E::get(from).map(Err) }
    }
}

impl<A: Coded, B: Coded> Coded for (A, B) {
    const BYTES_MIN: usize = A::BYTES_MIN + B::BYTES_MIN;

    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        Ok((A::get(from)?, B::get(from)?))
    }
}

impl<T: Coded> Coded for Vec<T> {
    const BYTES_MIN: usize = 4;

    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        for value in self {
            value.put(out);
        }
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let length = get_length(from, T::BYTES_MIN)?;
        // A value can be larger in memory than in its encoding, so the initial capacity is capped and the
        // vector grows as elements are decoded.
        let mut values = Vec::with_capacity(length.min(1_024));
        for _ in 0..length {
            values.push(T::get(from)?);
        }
        Ok(values)
    }
}

impl<T: Coded + Ord> Coded for BTreeSet<T> {
    const BYTES_MIN: usize = 4;

    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        self.iter().for_each(|item| item.put(out));
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let list = Vec::<T>::get(from)?;
        if !list.is_sorted_by(|a, b| a < b) {
            return Err(from.error(NOT_ORDERED));
        }
        Ok(list.into_iter().collect())
    }
}

impl<K: Coded + Ord, V: Coded> Coded for BTreeMap<K, V> {
    const BYTES_MIN: usize = 4;

    fn put(&self, out: &mut Vec<u8>) {
        put_length(self.len(), out);
        for (key, value) in self {
            key.put(out);
            value.put(out);
        }
    }

    fn get(from: &mut Reader) -> Result<Self, DecodeError> {
        let length = get_length(from, K::BYTES_MIN + V::BYTES_MIN)?;
        let mut map = BTreeMap::new();
        for _ in 0..length {
            let (key, value) = (K::get(from)?, V::get(from)?);
            if map.last_key_value().is_some_and(|(last, _)| *last >= key) {
                return Err(from.error(NOT_ORDERED));
            }
            map.insert(key, value);
        }
        Ok(map)
    }
}

/// Encodes a value as chunks to be written in order: its fields, then its payloads. The receiver decodes their
/// concatenation.
pub fn encode_chunks(value: &impl Coded) -> Vec<Bytes> {
    /// Enough for the fields of the frequent peer messages.
    const HEAD_CAPACITY: usize = 64;
    let mut head = Vec::with_capacity(HEAD_CAPACITY);
    value.put(&mut head);
    let mut chunks = Vec::with_capacity(2);
    chunks.push(head.into());
    value.put_payloads(&mut chunks);
    chunks
}

/// Returns the encoded size of `value`, in bytes.
pub fn encoded_bytes(value: &impl Coded) -> usize {
    let mut out = Vec::new();
    value.put(&mut out);
    out.len()
}

/// Decodes a value that is prefixed with a version byte. Rejects any other version, trailing bytes, and input
/// longer than `bytes_max`.
pub fn decode_versioned<T: Coded>(
    bytes: &Bytes,
    version: u8,
    label: &'static str,
    bytes_max: usize,
) -> Result<T, DecodeError> {
    check_size(label, bytes.len(), bytes_max)?;
    let mut reader = Reader::new(bytes.clone());
    reader.set_context(label);
    let found = reader.read_u8()?;
    if found != version {
        return Err(reader.error(DecodeErrorKind::UnsupportedVersion { version: found.into() }));
    }
    let value = T::get(&mut reader)?;
    reader.finish()?;
    Ok(value)
}

/// Encodes a value prefixed with a version byte. Fails if the result is longer than `bytes_max`.
pub fn encode_versioned<T: Coded>(value: &T, version: u8, bytes_max: usize) -> Result<Bytes, EncodeError> {
    let mut out = vec![version];
    value.put(&mut out);
    if out.len() > bytes_max {
        return Err(EncodeError::TooLong { length: out.len(), max: bytes_max });
    }
    Ok(out.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip<T: Coded + PartialEq + std::fmt::Debug>(value: T) {
        let mut out = Vec::new();
        value.put(&mut out);
        assert!(out.len() >= T::BYTES_MIN);
        let mut reader = Reader::new(out.into());
        assert_eq!(T::get(&mut reader), Ok(value));
        assert_eq!(reader.finish(), Ok(()));
    }

    #[test]
    fn values_round_trip() {
        round_trip(0x1234_5678_u32);
        round_trip(String::from("größe"));
        round_trip(vec![(NodeId(1), Some(true)), (NodeId(-1), None)]);
        round_trip(BTreeMap::from([(String::from("a"), 1_u8), (String::from("b"), 2)]));
        round_trip::<Result<u8, String>>(Err(String::from("no")));
    }

    #[test]
    fn level_support_encoding_is_stable() {
        let release = ReleaseVersion { major: 4, minor: 5, patch: 6 };
        let support = LevelSupport { release, min: Level(1), max: Level(3) };
        let mut out = Vec::new();
        support.put(&mut out);
        assert_eq!(out, [0, 1, 0, 3, 0, 4, 0, 5, 0, 6]);
        round_trip(support);
    }

    #[test]
    fn list_longer_than_input_is_rejected_before_allocation() {
        let bytes = Bytes::from_static(&[0xff, 0xff, 0xff, 0xff, 1, 2, 3]);
        let error = Vec::<u64>::get(&mut Reader::new(bytes)).expect_err("impossible length");
        assert!(matches!(error.kind, DecodeErrorKind::ArrayTooLong { remaining: 3, .. }));
    }

    #[test]
    fn map_with_unordered_keys_is_rejected() {
        let mut out = Vec::new();
        vec![(2_u8, 0_u8), (1, 0)].put(&mut out);
        let error = <BTreeMap<u8, u8> as Coded>::get(&mut Reader::new(out.into())).unwrap_err();
        assert_eq!(error.kind, NOT_ORDERED);
    }

    #[test]
    fn string_above_size_limit_is_rejected() {
        let encode_and_decode = |length| {
            let mut out = Vec::new();
            "x".repeat(length).put(&mut out);
            String::get(&mut Reader::new(out.into()))
        };
        assert!(encode_and_decode(limits::STRING_BYTES_MAX).is_ok());
        let error = encode_and_decode(limits::STRING_BYTES_MAX + 1).unwrap_err();
        assert!(matches!(error.kind, DecodeErrorKind::TooLarge { .. }));
    }
}
