//! The crate's integration tests. They share one binary, because each binary is compiled and linked separately.
//! Only `memory` has its own, because it measures the whole process.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod random_faults;
mod script;

mod ageing;
mod appends;
mod catch_up;
mod chaos;
mod compaction;
mod disk_faults;
mod divergence;
mod efficiency;
mod elections;
mod full_disk;
mod gate;
mod groups;
mod hibernation;
mod idle_groups;
mod liveness;
mod members;
mod panicking_disk;
mod raft_traps;
mod resource_limits;
mod retention;
mod scripts;
mod slow_disks;
mod snapshot_chunks;
mod statuses;
mod storage;
mod throttles;
mod transaction_chaos;
mod transactions;
mod transfers;
mod wiped_disk;
