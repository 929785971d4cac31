//! Access to the operating system: time, randomness, memory and descriptor limits, the data directory and its
//! permissions, and `fork` handling.

pub(crate) mod clock;
pub(crate) mod data_dir;
pub(crate) mod descriptors;
pub mod fork;
pub(crate) mod memory;
pub(crate) mod permissions;
pub(crate) mod random;
pub(crate) mod tuning;
