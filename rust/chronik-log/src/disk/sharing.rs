//! Handles files that a backup also uses, through a hard link or an open descriptor. Changing such a file
//! would change the backup, so the node first replaces it with a private copy under the same name.

use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Seek};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::error::is_directory_sync_unsupported;
use super::open_files::{Descriptor, open_directory, retry_if_out_of_descriptors};
use super::{DiskError, LinkState};
use crate::snapshot::TEMPORARY_SUFFIX;

/// Returns the hard link state of `file`, which was opened as `path`.
pub(super) fn hard_link_state(file: &File, path: &Path) -> io::Result<LinkState> {
    let open = file.metadata()?;
    if open.nlink() == 1 {
        return Ok(LinkState::Exclusive);
    }
    // Some file systems do not count links, so a count of zero does not prove a deletion.
    match fs::metadata(path) {
        Ok(named) if named.ino() != open.ino() => Ok(LinkState::Deleted),
        Ok(named) => Ok(if named.nlink() > 1 { LinkState::Shared } else { LinkState::Exclusive }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(LinkState::Deleted),
        Err(error) => Err(error),
    }
}

/// Whether any process has the file open other than through `file`. Returns `None` if that cannot be
/// determined.
///
/// Linux grants a write lease only to the sole user of a file; see fcntl(2).
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[expect(unsafe_code, reason = "neither std nor rustix wraps file leases")]
pub(super) fn is_open_elsewhere(file: &File) -> Option<bool> {
    use std::ffi::c_int;
    use std::os::fd::AsRawFd;

    const F_SETSIG: c_int = 10;
    const F_SETLEASE: c_int = 1024;
    const F_WRLCK: c_int = 1;
    const F_UNLCK: c_int = 2;
    const SIGURG: c_int = 23;
    unsafe extern "C" {
        fn fcntl(descriptor: c_int, command: c_int, ...) -> c_int;
    }
    let control = |command: c_int, argument: c_int| {
        // SAFETY: `file` keeps the descriptor open, and these commands take one integer and access no memory.
        let result = unsafe { fcntl(file.as_raw_fd(), command, argument) };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    };
    // Opening a leased file signals the lease holder. The default signal, SIGIO, would terminate this
    // process, whereas SIGURG is ignored.
    match control(F_SETSIG, SIGURG).and_then(|()| control(F_SETLEASE, F_WRLCK)) {
        Ok(()) => control(F_SETLEASE, F_UNLCK).ok().map(|()| false),
        Err(error) => (error.kind() == ErrorKind::WouldBlock).then_some(true),
    }
}

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
pub(super) fn is_open_elsewhere(_: &File) -> Option<bool> {
    None
}

/// Durably replaces `shared`, the open file of `descriptor`, with a copy. Other links and readers keep the
/// original.
pub(super) fn replace_by_copy(descriptor: &Descriptor, shared: &File) -> Result<(), DiskError> {
    let path = descriptor.path();
    let to_disk_error = |source| DiskError::from_io("copy the shared file", path, source);
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(format!(".copy{TEMPORARY_SUFFIX}"));
    let temporary = PathBuf::from(temporary);
    // Open the directory first, so that running out of descriptors fails before anything is changed.
    let parent = path.parent().unwrap_or(path);
    let directory = open_directory(parent).map_err(to_disk_error)?;
    let copy = write_copy(shared, &temporary).and_then(|copy| fs::rename(&temporary, path).map(|()| copy));
    descriptor.replace_file(copy.inspect_err(|_| drop(fs::remove_file(&temporary))).map_err(to_disk_error)?);
    match directory
        .sync_all()
        .map_err(|source| DiskError::from_sync_failure("sync directory", parent, source))
    {
        Err(error) if is_directory_sync_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

fn write_copy(mut original: &File, path: &Path) -> io::Result<File> {
    // A file left by an interrupted copy may itself have other links, so do not overwrite it.
    let _ = fs::remove_file(path);
    let mut copy = retry_if_out_of_descriptors(|| {
        OpenOptions::new().read(true).write(true).create_new(true).mode(0o600).open(path)
    })?;
    original.rewind()?;
    io::copy(&mut original, &mut copy)?;
    copy.sync_data()?;
    Ok(copy)
}
