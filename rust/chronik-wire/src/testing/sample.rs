//! Generates sample values from a string of random bytes. Once the bytes run out, every value is minimal, so
//! a failing case shrinks by shortening the string.

use bytes::Bytes;

use crate::codec::{Layout, Records};
use crate::error_code::ErrorCode;
use crate::types::TopicId;

/// The random bytes from which samples are generated.
#[derive(Debug, Clone)]
pub struct SampleSource {
    bytes: Vec<u8>,
    used: usize,
}

impl SampleSource {
    pub fn new(bytes: Vec<u8>) -> Self {
        SampleSource { bytes, used: 0 }
    }

    /// Returns the next byte, or 0 if none is left.
    pub fn byte(&mut self) -> u8 {
        let byte = self.bytes.get(self.used).copied().unwrap_or(0);
        self.used += 1;
        byte
    }

    fn next_bytes<const N: usize>(&mut self) -> [u8; N] {
        std::array::from_fn(|_| self.byte())
    }

    /// Returns a count from 0 to 3, so that nested arrays stay small.
    fn small_count(&mut self) -> usize {
        usize::from(self.byte() % 4)
    }
}

/// A type that can generate values which survive a round trip in a given layout. Fields that the version
/// lacks keep their default, and null occurs only where it is allowed.
pub trait Sample {
    /// Generates a value that `layout` can represent.
    fn sample(source: &mut SampleSource, layout: Layout) -> Self;
}

macro_rules! numbers {
    ($($type:ty),*) => {
        $(impl Sample for $type {
            fn sample(source: &mut SampleSource, _: Layout) -> Self {
                <$type>::from_be_bytes(source.next_bytes())
            }
        })*
    };
}

numbers!(i8, i16, u16, i32, u32, i64);

impl Sample for f64 {
    /// Never generates NaN, which would not compare equal after a round trip.
    fn sample(source: &mut SampleSource, layout: Layout) -> Self {
        f64::from(i32::sample(source, layout)) / 8.0
    }
}

impl Sample for bool {
    fn sample(source: &mut SampleSource, _: Layout) -> Self {
        source.byte() & 1 == 1
    }
}

impl Sample for ErrorCode {
    fn sample(source: &mut SampleSource, layout: Layout) -> Self {
        ErrorCode(i16::sample(source, layout))
    }
}

impl Sample for TopicId {
    fn sample(source: &mut SampleSource, _: Layout) -> Self {
        TopicId(u128::from_be_bytes(source.next_bytes()))
    }
}

impl Sample for String {
    fn sample(source: &mut SampleSource, _: Layout) -> Self {
        let alphabet = ['a', 'Z', '7', '.', '_', 'ä', '\u{1f980}'];
        // Occasionally generate a string whose length needs a two-byte varint.
        let length = match source.byte() {
            250.. => 200,
            other => usize::from(other % 6),
        };
        (0..length).map(|_| alphabet[usize::from(source.byte()) % alphabet.len()]).collect()
    }
}

impl Sample for Bytes {
    fn sample(source: &mut SampleSource, _: Layout) -> Self {
        // Occasionally generate enough bytes for the writer to share them instead of copying.
        let length = match source.byte() {
            240.. => 700,
            other => usize::from(other % 9),
        };
        (0..length).map(|_| source.byte()).collect()
    }
}

impl Sample for Records {
    fn sample(source: &mut SampleSource, layout: Layout) -> Self {
        (0..source.small_count()).map(|_| Bytes::sample(source, layout)).collect()
    }
}

impl<T: Sample> Sample for Vec<T> {
    fn sample(source: &mut SampleSource, layout: Layout) -> Self {
        (0..source.small_count()).map(|_| T::sample(source, layout)).collect()
    }
}

impl<T: Sample> Sample for Option<T> {
    fn sample(source: &mut SampleSource, layout: Layout) -> Self {
        let null = layout.nullable && source.byte().is_multiple_of(4);
        (!null).then(|| T::sample(source, layout))
    }
}
