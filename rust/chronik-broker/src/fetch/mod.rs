//! Reads for clients: sessions, the read gate of each partition, waiting for records, and who else could answer.

pub(crate) mod cold_reads;
pub(crate) mod leader_hint;
pub(crate) mod parked;
pub(crate) mod partition;
pub(crate) mod preferred_replica;
pub(crate) mod progress;
pub(crate) mod session;
