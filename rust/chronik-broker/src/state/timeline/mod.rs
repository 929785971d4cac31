//! Records a cluster's recent history in a bounded buffer, for debugging: client requests, and changes of
//! leaders, nodes, groups and transactions.
//!
//! Only test clusters and the simulator have a timeline. It never affects the broker's behaviour. It contains
//! neither record contents nor secrets: `messages` lists the fields that are recorded.

mod buffer;
mod event;
mod json;
mod messages;
mod registry_trace;
mod request_trace;
mod requests;
mod topic_errors;
mod topic_names;

pub use self::buffer::Timeline;
pub use self::event::NodeStatus;
pub use self::registry_trace::{RegistryOutcome, RegistryTrace};
pub(crate) use self::request_trace::{InFlightRequest, RequestTrace};
