//! The file operations and error codes that differ between operating systems. Each submodule provides the same
//! items, which are documented in `unix`.

#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

#[cfg(unix)]
pub(crate) use unix::*;
#[cfg(windows)]
pub(crate) use windows::*;

/// The size of a file system, and how much of it this process may still use.
pub(crate) struct VolumeSpace {
    pub(crate) available_bytes: u64,
    pub(crate) total_bytes: u64,
}

/// The identity of a file within its file system, and its number of hard links.
pub(crate) struct Links {
    pub(crate) file_id: u64,
    pub(crate) count: u64,
}
