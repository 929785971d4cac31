//! The fetch path. The header of `handlers::fetch` follows a request through it.
//!
//! | module | contents |
//! |---|---|
//! | `request` | one request in progress: its waits, its log reads and its response |
//! | `partition_state` | the state machine of one partition within a request |
//! | `replica_steps` | the code that runs on the replica's shard: the admission to the read gate, and the read |
//! | `session`, `subscription` | the state between requests, which decides the partitions that a request visits |
//! | `backlogs` | the reads that the next request can continue without the read gate |
//! | `preferred_replica`, `ignored_redirects` | redirects to a follower (KIP-392) |
//! | `leader_hint` | the current leader in an error response (KIP-951) |

mod backlogs;
mod ignored_redirects;
pub(crate) mod leader_hint;
mod partition_state;
mod preferred_replica;
mod replica_steps;
pub(crate) mod request;
pub(crate) mod session;
pub(crate) mod subscription;
