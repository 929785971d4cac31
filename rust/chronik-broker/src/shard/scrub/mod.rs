//! Scrubbing: a node periodically reads all files that a restart would need and verifies their checksums, so
//! that corruption is repaired before another replica fails too.
//!
//! One task per node, on shard 0, makes the passes (`pass`), so the rate limit applies to the whole node. It
//! takes only file names and sizes from a replica, which wakes no hibernating group, and it reads on another
//! thread. `findings` has a corrupt file repaired from other replicas (`repair`), or else decides when its replica is
//! replaced. `scrub_status` holds the progress for the metrics.

mod findings;
pub(crate) mod pass;
mod reader;
mod repair;
mod replica;
