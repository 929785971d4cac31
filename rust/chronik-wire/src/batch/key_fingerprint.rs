//! Identifies a record's key by a 128-bit hash, so that compaction never holds a key in memory.
//!
//! Two keys with the same hash would be treated as one, which is negligibly unlikely. The hash has no random seed, so it is
//! the same on all replicas.

use std::hash::{DefaultHasher, Hash, Hasher};

/// The hash of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyFingerprint {
    primary: u64,
    secondary: u64,
}

impl KeyFingerprint {
    pub fn of(key: &[u8]) -> KeyFingerprint {
        let mut hasher = DefaultHasher::new();
        hasher.write(key);
        KeyFingerprint::finish(hasher)
    }

    /// Completes the hash of a key that `hasher` has received in any number of chunks.
    pub(super) fn finish(mut hasher: DefaultHasher) -> KeyFingerprint {
        let primary = hasher.finish();
        // Derive the second 64 bits by feeding one more byte to the same hasher.
        hasher.write_u8(0xC4);
        KeyFingerprint { primary, secondary: hasher.finish() }
    }
}

impl Hash for KeyFingerprint {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.primary);
    }
}
