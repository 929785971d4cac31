//! Communication between nodes: injected link faults, in-process message queues, and TCP connections between
//! processes.

pub(crate) mod backlog;
pub(crate) mod delayed;
pub(crate) mod links;
pub(crate) mod tcp;
