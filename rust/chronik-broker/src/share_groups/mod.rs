//! Share groups (KIP-932) at work: several consumers read one partition, and every record goes to one of them at a
//! time.
//!
//! The path of a ShareFetch: [`sessions`] says which partitions the member shares; each is confirmed to be led here by
//! the read gate; its [`leader`], one task per group and partition, hands out records that [`log_read`] finds; there
//! are none, and the request waits for the log or for somebody to give records back. What members say of records goes
//! to the same task, which answers once [`coordinator_client`] has it written down by the share coordinator, wherever that is. The
//! rules of delivery are in `chronik-coordinator`.
//!
//! A leader's task ends with its leadership, with its state, or with the last session of its group. What it had handed
//! out is then nobody's, and the next one begins with what is written down.

mod acknowledgements;
mod connection_sessions;
mod coordinator_client;
pub(crate) mod initialize;
mod leader;
mod leader_requests;
mod log_read;
pub(crate) mod partitions;
mod rules;
mod sessions;
mod state_requests;
mod table;

pub(crate) use acknowledgements::PartitionAcknowledgements;
pub(crate) use connection_sessions::ConnectionShareSessions;
pub(crate) use coordinator_client::ShareCoordinatorClient;
pub(crate) use leader::ShareLeaders;
pub(crate) use leader_requests::{AcquiredBatches, ShareLeaderRequest};
pub(crate) use rules::{ShareRules, sessions_max};
pub(crate) use sessions::{SessionPlan, ShareMember};
pub(crate) use state_requests::StateRequest;
pub(crate) use table::{ShareHandle, ShareTable};
