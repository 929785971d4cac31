//! This node's copy of the cluster metadata: the replicated state, the view of it that clients get, and topic
//! lookup and configuration.

pub(crate) mod lookup;
pub(crate) mod replica;
pub(crate) mod state;
pub(crate) mod topic_configs;
pub(crate) mod topics;
pub(crate) mod view;
