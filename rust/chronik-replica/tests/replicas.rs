//! Combines most integration tests into one binary, because each additional test binary takes about as long
//! to build as the crate itself. Tests that change or measure process-wide state have their own binaries.

mod harness;

mod appends;
mod catch_up;
mod chaos;
mod compaction;
mod disk_faults;
mod divergence;
mod efficiency;
mod full_disk;
mod gate;
mod hibernation;
mod idle_groups;
mod liveness;
mod members;
mod resource_limits;
mod retention;
mod snapshot_chunks;
mod storage;
mod throttles;
mod transaction_chaos;
mod transactions;
mod wiped_disk;
