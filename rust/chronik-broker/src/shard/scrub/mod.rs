//! The repair of corrupt files, and scrubbing: a node periodically reads all files that a restart would need and
//! verifies their checksums, so that corruption is repaired before another replica fails too.
//!
//! `pass` verifies files on shard 0: periodically at a rate that applies to the whole node, and immediately if a read
//! has failed, whether for a client, Raft, a compaction or the start. It takes only file names and sizes from a
//! replica, which wakes no hibernating group, and it reads on another thread. All corruption then takes one path:
//!
//! 1. The entries are copied from other replicas (`repair`).
//! 2. If that fails, `findings` stops the replica when that is safe, and `partitions::corrupt_replicas` has it copied
//!    again. A replica that cannot be opened begins with this step.
//! 3. If no replica is intact, the operator must accept the loss (`partitions::salvage`).

mod findings;
pub(crate) mod pass;
mod reader;
mod repair;
mod replica;
