//! A shared value with a cached hash. A step changes few parts of a state, and copying and hashing the others
//! would take most of the checker's time.

use std::fmt;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

#[derive(Clone, PartialEq)]
pub(crate) struct Hashed<T> {
    hash: u64,
    value: Arc<T>,
}

impl<T: Clone + Hash> Hashed<T> {
    pub(crate) fn new(value: T) -> Hashed<T> {
        Hashed { hash: hash_of(&value), value: Arc::new(value) }
    }

    /// Runs `change` on a private copy of the value.
    pub(crate) fn update<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(Arc::make_mut(&mut self.value));
        self.hash = hash_of(&self.value);
        result
    }

    pub(crate) fn sort_key(&self) -> u64 {
        self.hash
    }
}

impl<T> Deref for Hashed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T> Hash for Hashed<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.hash);
    }
}

impl<T: fmt::Debug> fmt::Debug for Hashed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

fn hash_of(value: &impl Hash) -> u64 {
    /// Collects the fields, because SipHash is much faster on one slice than on many small ones.
    struct Buffer(Vec<u8>);

    impl Hasher for Buffer {
        fn write(&mut self, bytes: &[u8]) {
            self.0.extend_from_slice(bytes);
        }

        fn finish(&self) -> u64 {
            let mut hasher = DefaultHasher::new();
            hasher.write(&self.0);
            hasher.finish()
        }
    }

    let mut buffer = Buffer(Vec::with_capacity(1_000));
    value.hash(&mut buffer);
    buffer.finish()
}
