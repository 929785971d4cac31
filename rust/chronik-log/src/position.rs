//! Newtypes for Raft indexes and terms, which keep an index from being mistaken for a Kafka offset.
//!
//! An index counts *entries* from 1, and an offset counts *records* from 0. The only conversions between the
//! two are `PartitionLog::offset_after_index` and `PartitionLog::index_of_offset`.

use std::fmt;

use chronik_wire::codec::{DecodeError, Reader};
use chronik_wire::coded::Format;
use chronik_wire::coded::formats::Varint;

macro_rules! position {
    ($(#[$meta:meta])* $name:ident) => {
        $(#[$meta])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub u64);

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({})"), self.0)
            }
        }

        impl Format<$name> for Varint {
            const BYTES_MIN: usize = 1;

            fn put(value: &$name, out: &mut Vec<u8>) {
                Varint::put(&value.0, out);
            }

            fn get(from: &mut Reader) -> Result<$name, DecodeError> {
                Varint::get(from).map($name)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.0, f)
            }
        }
    };
}

position!(
    /// Position of an entry in the Raft log: counts entries from 1. Zero is "before the first entry".
    Index
);
position!(
    /// A Raft term. Zero is "no term".
    Term
);

impl Index {
    /// The index before the first entry.
    pub const ZERO: Index = Index(0);

    #[must_use]
    pub const fn next(self) -> Index {
        Index(self.0 + 1)
    }

    /// Returns the previous index, saturating at zero.
    #[must_use]
    pub const fn prev(self) -> Index {
        Index(self.0.saturating_sub(1))
    }
}

impl Term {
    /// The term before the first election.
    pub const ZERO: Term = Term(0);
}
