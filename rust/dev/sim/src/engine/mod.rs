//! What runs a simulation and knows nothing of brokers: time, the agenda of what happens when, tasks, the trace.

mod event_queue;
mod tasks;
mod trace;

pub(crate) use event_queue::EventQueue;
pub(crate) use tasks::{TaskOwner, Tasks};
pub(crate) use trace::Trace;
