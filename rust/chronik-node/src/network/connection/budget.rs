//! Bounds the memory that client requests use. A connection is charged for its requests until they complete,
//! and for the buffer of a large frame while that frame arrives. When the budget is exhausted, connections
//! stop reading.
//!
//! Partially received frames alone could exhaust the budget and deadlock, each waiting for the others to
//! release memory. To prevent this, one connection that is in the middle of a large frame is exempt from the
//! limit until its frame is complete or times out.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::task::{Context, Waker};

/// The memory budget, in bytes, that all client connections of one node on one shard share.
#[derive(Debug)]
pub(crate) struct RequestBudget {
    used: Cell<usize>,
    max: usize,
    waiting: RefCell<Vec<Waker>>,
    /// Incremented whenever the waiting connections are woken, so that each registers its waker only once per
    /// wait.
    wake_generation: Cell<u64>,
    /// The ID of the share whose connection may finish its frame although the budget is exhausted.
    exempt_share: Cell<Option<u64>>,
    next_share_id: Cell<u64>,
}

impl RequestBudget {
    /// Creates a budget of `max` bytes.
    pub(crate) fn new(max: usize) -> Rc<RequestBudget> {
        Rc::new(RequestBudget {
            used: Cell::new(0),
            max,
            waiting: RefCell::new(Vec::new()),
            wake_generation: Cell::new(1),
            exempt_share: Cell::new(None),
            next_share_id: Cell::new(0),
        })
    }

    fn update_usage(&self, from: usize, to: usize) {
        let was_full = self.used.get() >= self.max;
        self.used.set(self.used.get() - from + to);
        if was_full && self.used.get() < self.max {
            self.wake_all();
        }
    }

    fn wake_all(&self) {
        self.wake_generation.set(self.wake_generation.get() + 1);
        for waker in self.waiting.take() {
            waker.wake();
        }
    }
}

/// The part of the budget that one connection uses. It is released on drop.
#[derive(Debug)]
pub(crate) struct BudgetShare {
    id: u64,
    budget: Rc<RequestBudget>,
    held_bytes: usize,
    queued_generation: u64,
}

impl BudgetShare {
    pub(crate) fn new(budget: Rc<RequestBudget>) -> BudgetShare {
        let id = budget.next_share_id.replace(budget.next_share_id.get() + 1);
        BudgetShare { id, budget, held_bytes: 0, queued_generation: 0 }
    }

    /// Records that the connection now holds `requests` bytes of complete requests and a buffer of `partial`
    /// bytes for an incomplete large frame.
    pub(crate) fn set_usage(&mut self, requests: usize, partial: usize) {
        let bytes = requests + partial;
        if bytes != self.held_bytes {
            self.budget.update_usage(self.held_bytes, bytes);
            self.held_bytes = bytes;
        }
        if partial == 0 && self.budget.exempt_share.get() == Some(self.id) {
            self.budget.exempt_share.set(None);
            self.budget.wake_all();
        }
    }

    /// Whether the connection may read more. `in_frame` is true in the middle of a large frame. If the result
    /// is false, the task is woken when it should check again.
    pub(crate) fn may_read(&mut self, in_frame: bool, context: &Context<'_>) -> bool {
        if self.budget.used.get() < self.budget.max {
            return true;
        }
        if in_frame && self.budget.exempt_share.get().is_none_or(|id| id == self.id) {
            self.budget.exempt_share.set(Some(self.id));
            return true;
        }
        if self.queued_generation != self.budget.wake_generation.get() {
            self.queued_generation = self.budget.wake_generation.get();
            self.budget.waiting.borrow_mut().push(context.waker().clone());
        }
        false
    }
}

impl Drop for BudgetShare {
    fn drop(&mut self) {
        self.set_usage(0, 0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exhausted_budget_blocks_reads_until_bytes_are_released() {
        let budget = RequestBudget::new(100);
        let (mut first, mut second) =
            (BudgetShare::new(Rc::clone(&budget)), BudgetShare::new(Rc::clone(&budget)));
        let context = Context::from_waker(Waker::noop());
        first.set_usage(99, 0);
        assert!(second.may_read(false, &context));
        first.set_usage(100, 0);
        assert!(!second.may_read(false, &context));
        assert!(!second.may_read(false, &context));
        assert_eq!(budget.waiting.borrow().len(), 1);
        drop(first);
        assert!(second.may_read(false, &context));
        assert!(budget.waiting.borrow().is_empty());
        assert_eq!(budget.used.get(), 0);
    }

    #[test]
    fn one_partial_frame_may_exceed_an_exhausted_budget() {
        let budget = RequestBudget::new(100);
        let (mut first, mut second) =
            (BudgetShare::new(Rc::clone(&budget)), BudgetShare::new(Rc::clone(&budget)));
        let context = Context::from_waker(Waker::noop());
        first.set_usage(0, 60);
        second.set_usage(0, 60);
        assert!(first.may_read(true, &context) && first.may_read(true, &context));
        assert!(!second.may_read(true, &context), "only one connection is exempt");
        first.set_usage(70, 0);
        assert!(second.may_read(true, &context), "the exemption moves on when the frame is complete");
        drop(second);
        first.set_usage(70, 60);
        assert!(first.may_read(true, &context), "the exemption ends when its connection closes");
    }
}
