//! This node's copy of the Schema Registry's state, and its cache of parsed schemas.

pub(crate) mod node;
pub(crate) mod parsed;
