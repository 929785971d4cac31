//! Reserves the memory of a large request before it is read. An admitted frame can therefore always be completed,
//! and partial frames cannot deadlock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Waker};

use parking_lot::Mutex;

/// Memory for frames, which the shards of a node share. An unused pool admits one frame of any size.
#[derive(Debug, Default)]
pub(super) struct FramePool {
    capacity: usize,
    used: usize,
    /// The size and the task of each waiting frame, by ticket number. A connection has at most one.
    waiting: BTreeMap<u64, (usize, Waker)>,
    next_number: u64,
    prefers_newest: bool,
}

impl FramePool {
    pub(super) fn new(capacity: usize) -> Arc<Mutex<FramePool>> {
        Arc::new(Mutex::new(FramePool { capacity, ..FramePool::default() }))
    }

    fn try_reserve(&mut self, bytes: usize) -> bool {
        let fits = self.used == 0 || self.used + bytes <= self.capacity;
        self.used += if fits { bytes } else { 0 };
        fits
    }

    /// Admits the oldest and the newest frame in turn. No frame starves, and a client that arrives after hundreds of
    /// stalled ones does not wait until each of them has timed out.
    fn admit_waiting(&mut self) {
        loop {
            let next = if self.prefers_newest { self.waiting.pop_last() } else { self.waiting.pop_first() };
            let Some((number, (bytes, waker))) = next else { return };
            if !self.try_reserve(bytes) {
                self.waiting.insert(number, (bytes, waker));
                return;
            }
            self.prefers_newest = !self.prefers_newest;
            waker.wake();
        }
    }
}

/// A frame's position in the queue of a pool, and then its reservation.
#[derive(Debug)]
pub(super) struct FrameTicket {
    pool: Arc<Mutex<FramePool>>,
    number: u64,
    bytes: usize,
}

impl FrameTicket {
    /// Requests `bytes`. If the frame has to wait, the task is woken at its admission.
    pub(super) fn new(shared: &Arc<Mutex<FramePool>>, bytes: usize, context: &Context<'_>) -> FrameTicket {
        let mut pool = shared.lock();
        let number = pool.next_number;
        pool.next_number += 1;
        if !(pool.waiting.is_empty() && pool.try_reserve(bytes)) {
            pool.waiting.insert(number, (bytes, context.waker().clone()));
        }
        FrameTicket { pool: Arc::clone(shared), number, bytes }
    }

    pub(super) fn is_admitted(&self) -> bool {
        !self.pool.lock().waiting.contains_key(&self.number)
    }

    pub(super) fn is_contended(&self) -> bool {
        !self.pool.lock().waiting.is_empty()
    }
}

impl Drop for FrameTicket {
    fn drop(&mut self) {
        let mut pool = self.pool.lock();
        if pool.waiting.remove(&self.number).is_none() {
            pool.used -= self.bytes;
        }
        pool.admit_waiting();
    }
}
