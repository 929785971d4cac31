//! What this node knows about its own membership and about the other nodes. The protocols that maintain this
//! state are in `shard::cluster`.

pub(crate) mod bootstrap;
pub(crate) mod disk_history;
pub(crate) mod node_membership;
pub(crate) mod peer_process;
pub(crate) mod readiness_state;
pub(crate) mod shared_view;
pub(crate) mod standing;
mod startup;
pub(crate) mod view;
