//! Messages between nodes, and requests that another node answers: the controller's, a leader's, a whole client request.

pub(crate) mod calls;
pub(crate) mod controller;
pub(crate) mod incoming;
pub(crate) mod level_report;
pub(crate) mod message;
pub(crate) mod metadata_waits;
pub(crate) mod node_rpc;
pub(crate) mod peer_requests;
