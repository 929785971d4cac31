//! Estimates the size of the parts of a group, in a snapshot and in memory.
//!
//! A footprint depends only on the current contents, so all copies of a state agree on it.

use std::iter::Sum;
use std::ops::{Add, Sub};

/// An upper bound on the bytes that a record takes in a snapshot in addition to its strings and lists.
pub(crate) const RECORD_OVERHEAD_BYTES: usize = 80;
/// The header and padding of a string, and its handle.
const TEXT_OVERHEAD_BYTES: usize = 40;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Footprint {
    /// The records in a snapshot. Each one adds the group id and [`RECORD_OVERHEAD_BYTES`] to `stored`.
    pub(super) records: usize,
    pub(super) stored: usize,
    pub(super) memory: usize,
}

impl Footprint {
    pub(super) fn memory(memory: usize) -> Footprint {
        Footprint { records: 0, stored: 0, memory }
    }

    /// Returns the footprint of strings that each have their own allocation.
    pub(super) fn texts(texts: impl IntoIterator<Item: AsRef<[u8]>>) -> Footprint {
        let lengths = texts.into_iter().map(|text| text.as_ref().len());
        lengths
            .map(|bytes| Footprint {
                records: 0,
                stored: bytes + size_of::<u32>(),
                memory: bytes + TEXT_OVERHEAD_BYTES,
            })
            .sum()
    }
}

impl Add for Footprint {
    type Output = Footprint;

    fn add(self, Footprint { records, stored, memory }: Footprint) -> Footprint {
        Footprint {
            records: self.records + records,
            stored: self.stored + stored,
            memory: self.memory + memory,
        }
    }
}

impl Sub for Footprint {
    type Output = Footprint;

    fn sub(self, Footprint { records, stored, memory }: Footprint) -> Footprint {
        Footprint {
            records: self.records - records,
            stored: self.stored - stored,
            memory: self.memory - memory,
        }
    }
}

impl Sum for Footprint {
    fn sum<I: Iterator<Item = Footprint>>(parts: I) -> Footprint {
        parts.fold(Footprint::default(), Add::add)
    }
}
