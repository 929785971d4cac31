//! This node's copy of the Schema Registry's state, and its cache of parsed schemas.

mod cache;
pub(crate) mod node;
pub(crate) mod source;
