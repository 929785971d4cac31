//! What happened in a cluster, kept in a buffer of fixed size for whoever wants to look: requests of clients, leaders,
//! nodes, groups and transactions.
//!
//! Only clusters of tests and of the simulator have a timeline. Nothing here decides anything, and neither the content
//! of a record nor a secret gets in: `messages` names the fields that do.

mod buffer;
mod event;
mod json;
mod messages;
mod request_trace;
mod requests;
mod topic_errors;
mod topic_names;

pub use self::buffer::Timeline;
pub use self::event::NodeStatus;
pub(crate) use self::request_trace::{InFlightRequest, RequestTrace};
