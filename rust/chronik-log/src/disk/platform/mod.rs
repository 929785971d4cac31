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

impl VolumeSpace {
    /// Returns `None` for a file system that reports no size, such as ramfs or tmpfs with `size=0`. It is not full.
    fn if_reported(available_bytes: u64, total_bytes: u64) -> Option<VolumeSpace> {
        (total_bytes > 0).then_some(VolumeSpace { available_bytes, total_bytes })
    }
}

/// The identity of a file within its file system, and its number of hard links.
pub(crate) struct Links {
    pub(crate) file_id: u64,
    pub(crate) count: u64,
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::path::Path;

    #[test]
    fn a_file_system_without_a_size_is_not_full() {
        assert!(super::volume_space(Path::new("/proc")).unwrap().is_none());
        assert!(super::volume_space(&std::env::temp_dir()).unwrap().is_some());
    }
}
