//! The tests that share the harness, in one program: each of its own would take as long to build as the replica. What
//! changes the whole process has a program to itself.

mod harness;

mod appends;
mod catch_up;
mod chaos;
mod compaction;
mod disk_faults;
mod divergence;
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
mod transaction_chaos;
mod transactions;
mod wiped_disk;
