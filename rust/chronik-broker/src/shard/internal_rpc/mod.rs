//! Calls to other nodes: controller commands, forwarded Kafka requests, waits for metadata, and replica surveys.

pub(crate) mod controller;
pub(crate) mod metadata_waits;
pub(crate) mod peer_calls;
pub(crate) mod peer_requests;
pub(crate) mod replica_queries;
pub(crate) mod replica_survey;
mod served_calls;
mod set_aside_survey;
