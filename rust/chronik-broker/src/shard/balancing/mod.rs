//! The background tasks that keep the cluster balanced. Every node runs them on shard 0.
//!
//! - [`leaders`] takes back the leadership of the partitions that prefer this node.
//! - [`replicas`] starts reassignments while this node is the controller, and [`batch`] chooses them.
//! - [`throttles`] keeps this node's replication throttles up to date.
//!
//! Tests: tests/balancing.rs.

mod batch;
pub(crate) mod leaders;
pub(crate) mod replicas;
pub(crate) mod throttles;
