//! Handles files that a backup also uses, through a hard link or an open descriptor. Changing such a file
//! would change the backup, so the node first replaces it with a private copy under the same name.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use super::error::is_directory_sync_unsupported;
use super::open_files::{Descriptor, open_directory, retry_if_out_of_descriptors};
use super::{DiskError, LinkState, platform};
use crate::disk::TEMPORARY_SUFFIX;

/// Returns the hard link state of `file`, which was opened as `path`.
pub(super) fn hard_link_state(file: &File, path: &Path) -> io::Result<LinkState> {
    let open = platform::links_of_file(file)?;
    if open.count == 1 {
        return Ok(LinkState::Exclusive);
    }
    // Some file systems do not count links, so a count of zero does not prove a deletion.
    match platform::links_of_path(path) {
        Ok(named) if named.file_id != open.file_id => Ok(LinkState::Deleted),
        Ok(named) => Ok(if named.count > 1 { LinkState::Shared } else { LinkState::Exclusive }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(LinkState::Deleted),
        Err(error) => Err(error),
    }
}

/// Durably replaces `shared`, the open file of `descriptor`, with a copy of up to `length` bytes. Other links and
/// readers keep the original.
pub(super) fn replace_by_copy(descriptor: &Descriptor, shared: &File, length: u64) -> Result<(), DiskError> {
    let path = descriptor.path();
    let to_disk_error = |source| DiskError::from_io("copy the shared file", path, source);
    let mut temporary = path.as_os_str().to_owned();
    temporary.push(format!(".copy{TEMPORARY_SUFFIX}"));
    let temporary = PathBuf::from(temporary);
    // Open the directory first, so that running out of descriptors fails before anything is changed.
    let parent = path.parent().unwrap_or(path);
    let directory = open_directory(parent).map_err(to_disk_error)?;
    let copy = write_copy(shared, &temporary, length)
        .and_then(|copy| platform::rename(&temporary, path).map(|()| copy));
    descriptor
        .replace_file(copy.inspect_err(|_| drop(platform::remove_file(&temporary))).map_err(to_disk_error)?);
    match directory
        .sync_all()
        .map_err(|source| DiskError::from_sync_failure("sync directory", parent, source))
    {
        Err(error) if is_directory_sync_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

fn write_copy(original: &File, path: &Path, length: u64) -> io::Result<File> {
    // A file left by an interrupted copy may itself have other links, so do not overwrite it.
    let _ = platform::remove_file(path);
    let copy = retry_if_out_of_descriptors(|| {
        platform::private_file_options().read(true).write(true).create_new(true).open(path)
    })?;
    platform::copy_content(original, &copy, length)?;
    copy.sync_data()?;
    Ok(copy)
}
