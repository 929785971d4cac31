//! A node as it is seen from outside Kafka's protocol: by the web UI, by metrics, in the log.
//!
//! Nothing here changes a cluster, wakes a sleeping partition or passes a read gate.

mod access;
mod progress;
mod replicas;

pub use self::access::{Visibility, authenticate, certificate_principal};
pub(crate) use self::progress::all_progress;
pub(crate) use self::replicas::inventory;
pub use self::replicas::{Inventory, ReplicaStatus};
