//! Charges the requests and the unsent responses of client connections to the node's memory budget.
//!
//! Half of the share of requests is for frames that are arriving, and half for requests that await their response.
//! A connection that lacks memory stops reading. One without outstanding requests may always read a small one, so
//! heartbeats and fetches never wait for producers.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Waker};

use chronik_broker::limits::{FETCH_RESPONSE_BYTES_MIN, RESPONSE_MEMORY_FACTOR};
use chronik_replica::MemoryUse::{Requests, Responses};
use chronik_replica::{Charge, MemoryBudget};
use parking_lot::Mutex;

use super::frame_pool::{FramePool, FrameTicket};
use crate::limits;

/// The part of the budget that the shards of a node share.
#[derive(Clone, Debug)]
pub struct ClientMemory {
    memory: Arc<MemoryBudget>,
    /// For the first large frame of a connection, so that clients which never complete one delay no running producer.
    first_frames: Arc<Mutex<FramePool>>,
    later_frames: Arc<Mutex<FramePool>>,
    /// Admits one request above `oversized_bytes` at a time, until its response.
    oversized_frames: Arc<Mutex<FramePool>>,
    oversized_bytes: usize,
}

impl ClientMemory {
    pub fn new(memory: Arc<MemoryBudget>) -> ClientMemory {
        let pool_bytes = memory.share(Requests) / 4;
        ClientMemory {
            memory,
            first_frames: FramePool::new(pool_bytes),
            later_frames: FramePool::new(pool_bytes),
            oversized_frames: FramePool::new(0),
            oversized_bytes: pool_bytes,
        }
    }

    /// Returns the budget of one of `shards` shards.
    pub fn for_shard(&self, shards: usize) -> Rc<RequestBudget> {
        Rc::new(RequestBudget {
            node: self.clone(),
            max: self.memory.share(Requests) / 2 / shards,
            used: Cell::new(0),
            arriving: Cell::new(0),
            charge: RefCell::new(self.memory.charge(Requests, 0)),
            waiting: RefCell::default(),
        })
    }
}

/// The memory budget, in bytes, that all client connections of one node on one shard share.
#[derive(Debug)]
pub struct RequestBudget {
    node: ClientMemory,
    max: usize,
    /// The size of the complete requests, which `max` limits.
    used: Cell<usize>,
    /// The size of the buffers of incomplete large frames.
    arriving: Cell<usize>,
    charge: RefCell<Charge>,
    /// The connections with an admitted frame that wait until `used` is below `max`.
    waiting: RefCell<Vec<Waker>>,
}

impl RequestBudget {
    fn max(&self) -> usize {
        self.node.memory.squeeze(self.max)
    }
}

/// The part of the budget that one connection uses. It is released on drop.
#[derive(Debug)]
pub(super) struct BudgetShare {
    budget: Rc<RequestBudget>,
    request_bytes: usize,
    arriving_bytes: usize,
    responses: Charge,
    /// The ticket of the frame that is arriving.
    ticket: Option<FrameTicket>,
    /// The ticket of an oversized request that awaits its response.
    oversized: Option<FrameTicket>,
    has_completed_frame: bool,
}

impl BudgetShare {
    pub(super) fn new(budget: Rc<RequestBudget>) -> BudgetShare {
        let responses = budget.node.memory.charge(Responses, 0);
        BudgetShare {
            budget,
            request_bytes: 0,
            arriving_bytes: 0,
            responses,
            ticket: None,
            oversized: None,
            has_completed_frame: false,
        }
    }

    /// Returns the size of the largest request that the memory limit allows.
    pub(super) fn frame_bytes_max(&self) -> usize {
        self.budget.node.memory.entry_bytes_max()
    }

    pub(super) fn on_frame_received(&mut self, bytes: usize) {
        if let Some(ticket) = self.ticket.take() {
            self.has_completed_frame = true;
            if bytes > self.budget.node.oversized_bytes {
                self.oversized = Some(ticket);
            }
        }
    }

    /// Records that the connection now holds `requests` bytes of complete requests, a buffer of `arriving` bytes for an
    /// incomplete large frame, and `unsent` bytes of responses.
    pub(super) fn set_usage(&mut self, requests: usize, arriving: usize, unsent: usize) {
        let budget = &*self.budget;
        self.responses.set(unsent * RESPONSE_MEMORY_FACTOR);
        self.oversized.take_if(|_| requests <= budget.node.oversized_bytes);
        budget.used.set(budget.used.get() + requests - self.request_bytes);
        budget.arriving.set(budget.arriving.get() + arriving - self.arriving_bytes);
        (self.request_bytes, self.arriving_bytes) = (requests, arriving);
        budget.charge.borrow_mut().set_rounded(budget.used.get() + budget.arriving.get());
        if budget.used.get() < budget.max() {
            budget.waiting.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Whether the connection may read more. `frame_bytes` is the length of the large frame that is arriving, or 0.
    /// If the result is false, the task is woken when it should check again.
    pub(super) fn may_read(&mut self, frame_bytes: usize, context: &Context<'_>) -> bool {
        let (RequestBudget { node, used, waiting, .. }, max) = (&*self.budget, self.budget.max());
        // A connection leaves as much memory as it holds. The completion of its own requests wakes it.
        if self.ticket.is_none() && self.request_bytes > max.saturating_sub(used.get()) {
            return false;
        }
        if frame_bytes <= limits::LARGE_FRAME_BYTES_INITIAL {
            return true;
        }
        let pool = match self.has_completed_frame {
            _ if frame_bytes > node.oversized_bytes => &node.oversized_frames,
            true => &node.later_frames,
            false => &node.first_frames,
        };
        if !self.ticket.get_or_insert_with(|| FrameTicket::new(pool, frame_bytes, context)).is_admitted() {
            return false;
        }
        if used.get() >= max && !waiting.borrow().iter().any(|waker| waker.will_wake(context.waker())) {
            waiting.borrow_mut().push(context.waker().clone());
        }
        used.get() < max
    }

    /// Whether other clients lack the memory of this connection's requests.
    pub(super) fn holds_contended_requests(&self) -> bool {
        self.ticket.iter().chain(&self.oversized).any(FrameTicket::is_contended)
            || (self.request_bytes > 0 && self.budget.used.get() >= self.budget.max())
            || (self.arriving_bytes > 0 && self.budget.node.memory.available(Requests) == 0)
    }

    pub(super) fn is_response_memory_short(&self) -> bool {
        self.budget.node.memory.is_short(Responses)
    }

    /// Whether this connection has a large unsent response although the others alone far exceed the share. Only
    /// responses that cannot shrink, such as Metadata, accumulate that far.
    pub(super) fn is_response_overdrawn(&self) -> bool {
        let (memory, own) = (&self.budget.node.memory, self.responses.bytes());
        own > RESPONSE_MEMORY_FACTOR * FETCH_RESPONSE_BYTES_MIN
            && memory.used(Responses).saturating_sub(own) > RESPONSE_MEMORY_FACTOR * memory.share(Responses)
    }
}

impl Drop for BudgetShare {
    fn drop(&mut self) {
        self.set_usage(0, 0, 0);
    }
}
