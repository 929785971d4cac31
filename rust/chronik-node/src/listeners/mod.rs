//! The accept loops of a node: one for Kafka clients and one for HTTP.

pub(crate) mod http;
mod http_connections;
pub(crate) mod http_thread;
pub(crate) mod kafka;
