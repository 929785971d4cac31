//! The data path of share groups (KIP-932), in which several consumers read one partition and each record is
//! acquired by one of them at a time. A share-partition is one group's delivery state for one partition.
//!
//! A record is delivered and acknowledged in these steps:
//!
//! 1. A ShareFetch arrives. [`sessions`] determines the partitions in the member's share session.
//! 2. [`partitions`] confirms at the read gate that this node leads each of them.
//! 3. The [`leader`] of each share-partition, a task of its own, reads the log ([`log_read`]) and acquires
//!    available records for the member. If there are none, the request waits for new or released records.
//! 4. The member's acknowledgements go to the same task. It replies once [`coordinator_client`] has persisted
//!    them at the share coordinator, which may be on another node.
//!
//! The delivery rules themselves are in `chronik-coordinator`.
//!
//! A leader's task stops when a task for a newer leader epoch replaces it, when the share coordinator rejects
//! one of its writes (after a leader change, or after its state was deleted or reinitialized), or when the
//! group's last session on this node closes. Acquisitions are not persisted, so the next leader delivers
//! unacknowledged records again.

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
