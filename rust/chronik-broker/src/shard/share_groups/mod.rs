//! The data path of share groups (KIP-932), in which several consumers read one partition and each record is
//! acquired by one of them at a time. A share-partition is one group's delivery state for one partition.
//!
//! A record is delivered and acknowledged in these steps:
//!
//! 1. A ShareFetch arrives. `state::share_groups` determines the partitions in the member's share session.
//! 2. `api::share_groups` confirms at the read gate that this node leads each of them.
//! 3. The [`leader`] of each share-partition, a task of its own, reads the log ([`log_read`]) and acquires
//!    available records for the member. If there are none, the request waits for new or released records.
//! 4. The member's acknowledgements go to the same task. It replies once [`coordinator_client`] has persisted
//!    them at the share coordinator, which may be on another node.
//! 5. The task writes the records that have failed to the group's dead-letter queue ([`dead_letters`]), if it has one.
//!
//! The delivery rules themselves are in `chronik-coordinator`.
//!
//! A leader's task stops when a task for a newer leader epoch replaces it, when the share coordinator rejects
//! one of its writes (after a leader change, or after its state was deleted or reinitialized), or when the
//! group's last session on this node closes. Acquisitions are not persisted, so the next leader delivers
//! unacknowledged records again.

pub(crate) mod acknowledgements;
pub(crate) mod coordinator_client;
mod dead_letter_batch;
pub(crate) mod dead_letters;
pub(crate) mod leader;
mod log_read;
mod receipts;
pub(crate) mod rules;
pub(crate) mod state_requests;
