//! TCP connections between nodes. Nodes in one process can also exchange messages through their shards.

pub(crate) mod tcp;
