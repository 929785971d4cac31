//! The file operations and error codes that differ between operating systems. `unix` and `windows` provide the same
//! items, which are documented in `unix`.

mod file_system;
#[cfg(unix)]
mod unix;
#[cfg(windows)]
mod windows;

pub(crate) use file_system::VolumeSpace;
#[cfg(unix)]
pub(crate) use unix::*;
#[cfg(windows)]
pub(crate) use windows::*;

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::path::Path;

    #[test]
    fn a_file_system_without_a_size_is_not_full() {
        assert!(super::volume_space(Path::new("/proc")).unwrap().is_none());
        assert!(super::volume_space(&std::env::temp_dir()).unwrap().is_some());
    }
}
