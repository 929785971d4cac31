//! The crate's integration tests. They share one binary, because each binary is compiled and linked separately.
//! `footprint`, `file_disk` and `model` have their own, because they measure the process's memory or limit its
//! open files.
#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod common;

mod backups;
mod corruption;
mod journal;
mod mem_disk;
mod open_files;
mod power_cuts;
