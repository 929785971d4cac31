//! The parts of the simulator that do not depend on the broker: the event queue, the task executor and the
//! trace.

mod event_queue;
mod tasks;
mod trace;

pub(crate) use event_queue::EventQueue;
pub(crate) use tasks::{TaskOwner, Tasks};
pub(crate) use trace::Trace;
