//! Read-only access to a node's state outside the Kafka protocol, for the web UI, metrics and log output.
//!
//! Nothing here changes the cluster, wakes a hibernating partition or passes a read gate.

mod access;
mod progress;
mod replicas;

pub use self::access::{Visibility, authenticate};
pub(crate) use self::progress::collect_task_and_follower_progress;
pub(crate) use self::replicas::collect_inventory;
pub use self::replicas::{Inventory, ReplicaSummary};
