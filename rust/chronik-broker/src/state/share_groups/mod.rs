//! This node's share sessions, and the table through which requests reach the share-partition leaders.

pub(crate) mod connection_sessions;
pub(crate) mod leader_requests;
pub(crate) mod sessions;
pub(crate) mod table;
