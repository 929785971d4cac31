//! The messages between nodes, the queue of outgoing ones, and the calls that wait for a response.

pub(crate) mod calls;
pub(crate) mod level_report;
pub(crate) mod message;
pub(crate) mod node_rpc;
