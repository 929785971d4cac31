//! Access to the operating system: time, randomness, memory and descriptor limits, the data directory, and
//! `fork` handling. The calls that differ between systems are in `platform`.

pub(crate) mod clock;
pub(crate) mod data_dir;
pub(crate) mod descriptors;
pub(crate) mod directory_contents;
pub mod fork;
mod journal_thread;
pub(crate) mod memory;
pub(crate) mod page_cache;
pub(crate) mod polling;
pub(crate) mod random;
