//! The map from each key to its newest offset, like the `OffsetMap` of Kafka's log cleaner.
//!
//! A key is stored as its [`KeyFingerprint`], so an entry takes 24 bytes regardless of the key's length.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use chronik_wire::batch::KeyFingerprint;
use chronik_wire::types::Offset;

/// A hasher for map keys that are already hashes.
#[derive(Default)]
struct PassThroughHasher(u64);

impl Hasher for PassThroughHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(*byte);
        }
    }

    fn write_u64(&mut self, value: u64) {
        self.0 ^= value;
    }
}

/// The largest offset at which each key was seen.
#[derive(Default)]
pub(super) struct NewestOffsets {
    by_key: HashMap<KeyFingerprint, Offset, BuildHasherDefault<PassThroughHasher>>,
}

/// The memory per slot of the hash table, including its control byte.
const SLOT_BYTES: usize = size_of::<(KeyFingerprint, Offset)>() + 1;

/// The number of slots of a key map: a power of two, of which the table fills seven eighths.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MapSize(usize);

impl MapSize {
    /// Returns the size for the keys of `records` records, or the largest one within `bytes_max`.
    pub(crate) fn for_records(records: usize, bytes_max: usize) -> MapSize {
        let slots_max: usize = 1 << (bytes_max / SLOT_BYTES).max(8).ilog2();
        MapSize((records.clamp(1, slots_max).div_ceil(7) * 8).next_power_of_two().min(slots_max))
    }

    pub(super) fn bytes(self) -> usize {
        self.0 * SLOT_BYTES
    }
}

impl NewestOffsets {
    /// Allocates the whole table, because growing it would need the old and the new one at the same time.
    pub(super) fn with_size(size: MapSize) -> NewestOffsets {
        NewestOffsets {
            by_key: HashMap::with_capacity_and_hasher(size.0 / 8 * 7, BuildHasherDefault::default()),
        }
    }

    /// Records that `key` occurs at `offset`. Returns false if the key is new and the map is full.
    pub(super) fn insert(&mut self, key: KeyFingerprint, offset: Offset) -> bool {
        if self.by_key.len() == self.by_key.capacity() {
            return self.update(key, offset);
        }
        let newest = self.by_key.entry(key).or_insert(offset);
        *newest = offset.max(*newest);
        true
    }

    /// Records that `key` occurs at `offset` if the map has that key, and returns whether it has.
    pub(super) fn update(&mut self, key: KeyFingerprint, offset: Offset) -> bool {
        self.by_key.get_mut(&key).map(|newest| *newest = offset.max(*newest)).is_some()
    }

    pub(super) fn clear(&mut self) {
        self.by_key.clear();
    }

    /// Whether `key` was seen at an offset larger than `offset`.
    pub(super) fn is_superseded(&self, key: KeyFingerprint, offset: Offset) -> bool {
        self.by_key.get(&key).is_some_and(|newest| *newest > offset)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_key.is_empty()
    }

    /// Whether the keys of `records` more records fit.
    pub(super) fn has_capacity_for(&self, records: usize) -> bool {
        records <= self.by_key.capacity() - self.by_key.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_offset_wins_regardless_of_insertion_order() {
        let mut newest = NewestOffsets::with_size(MapSize::for_records(50_000, usize::MAX));
        for (key, offset) in [(&b"a"[..], 5), (b"b", 6), (b"a", 9), (b"a", 2), (b"", 1)] {
            newest.insert(KeyFingerprint::of(key), Offset(offset));
        }
        assert_eq!(newest.by_key.len(), 3);
        let is_superseded = |key, offset| newest.is_superseded(KeyFingerprint::of(key), Offset(offset));
        assert!(is_superseded(b"a", 5) && !is_superseded(b"a", 9));
        assert!(!is_superseded(b"b", 6) && !is_superseded(b"c", 0));
    }

    #[test]
    fn similar_keys_do_not_collide() {
        let mut newest = NewestOffsets::with_size(MapSize::for_records(50_000, usize::MAX));
        for number in 0..50_000_u32 {
            newest.insert(KeyFingerprint::of(&number.to_be_bytes()), Offset(i64::from(number)));
        }
        assert_eq!(newest.by_key.len(), 50_000);
    }
}
