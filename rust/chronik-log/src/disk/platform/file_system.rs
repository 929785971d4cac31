//! What every platform reports about its file system.

/// The size of a file system, and how much of it this process may still use.
pub(crate) struct VolumeSpace {
    pub(crate) available_bytes: u64,
    pub(crate) total_bytes: u64,
}

impl VolumeSpace {
    /// Returns `None` for a file system that reports no size, such as ramfs or tmpfs with `size=0`. It is not full.
    pub(super) fn if_reported(available_bytes: u64, total_bytes: u64) -> Option<VolumeSpace> {
        (total_bytes > 0).then_some(VolumeSpace { available_bytes, total_bytes })
    }
}

/// The identity of a file within its file system, and its number of hard links.
pub(crate) struct Links {
    pub(crate) file_id: u64,
    pub(crate) count: u64,
}
