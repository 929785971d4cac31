//! Keeps a codec's buffer or context for the next batch on the same thread. For a small batch, creating one costs
//! several times as much as using it.

use std::cell::Cell;
use std::thread::LocalKey;

use crate::limits::MAX_REUSED_CODEC_BYTES;

/// A value that returns to its thread's slot when this is dropped, unless it has grown large.
pub(super) struct Reused<T: 'static> {
    value: Option<T>,
    slot: &'static LocalKey<Cell<Option<T>>>,
    size_bytes: fn(&T) -> usize,
}

impl<T: Default> Reused<T> {
    pub(super) fn take(slot: &'static LocalKey<Cell<Option<T>>>, size_bytes: fn(&T) -> usize) -> Self {
        Reused { value: slot.take(), slot, size_bytes }
    }

    pub(super) fn get(&mut self) -> &mut T {
        self.value.get_or_insert_default()
    }
}

impl<T> Drop for Reused<T> {
    fn drop(&mut self) {
        self.slot.set(self.value.take().filter(|value| (self.size_bytes)(value) <= MAX_REUSED_CODEC_BYTES));
    }
}
