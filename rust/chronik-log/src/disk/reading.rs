//! Lists directories and reads files, for the writable and the read-only disk.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::ops::RangeInclusive;
use std::path::Path;

use bytes::Bytes;

use super::open_files::retry_if_out_of_descriptors;
use super::removal::is_pending_removal;
use super::{DiskError, platform};
use crate::limits::READ_ATTEMPTS_MAX;

/// Returns the sorted names of the directories in `root`, except those that are being removed.
pub(super) fn list_directories(root: &Path) -> Result<Vec<String>, DiskError> {
    let mut names = list_names(root)?;
    names.retain(|name| !is_pending_removal(name) && root.join(name).is_dir());
    Ok(names)
}

/// Returns the sorted names of a directory's entries, or an empty list if the directory does not exist.
pub(super) fn list_names(path: &Path) -> Result<Vec<String>, DiskError> {
    let entries = match retry_if_out_of_descriptors(|| fs::read_dir(path)) {
        Ok(entries) => entries,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(source) => return Err(DiskError::from_io("list", path, source)),
    };
    let mut names = Vec::new();
    for entry in entries {
        let entry = entry.map_err(|source| DiskError::from_io("list", path, source))?;
        // Skip names that are not UTF-8, because chronik never creates them.
        names.extend(entry.file_name().into_string());
    }
    names.sort();
    Ok(names)
}

/// Reads at `position` from a file of `length` bytes. `requested` gives the minimum and maximum number of
/// bytes.
pub(super) fn read_file(
    file: &File,
    path: &Path,
    length: u64,
    position: u64,
    requested: RangeInclusive<usize>,
) -> Result<Bytes, DiskError> {
    let at_least = *requested.start();
    let past_end =
        || DiskError::PastEnd { file: path.display().to_string(), length, position, requested: at_least };
    let available = usize::try_from(length.saturating_sub(position)).unwrap_or(usize::MAX);
    if at_least > available {
        return Err(past_end());
    }
    let max_length = at_least.max(*requested.end()).min(available);
    let mut buffer = Vec::with_capacity(max_length);
    let mut attempts = 1;
    while buffer.len() < max_length {
        let from = position + buffer.len() as u64;
        match platform::read_into_spare_capacity(file, &mut buffer, from) {
            Ok(0) => return Err(past_end()),
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            // A bad sector among the bytes that are read ahead must not fail the read of those before it.
            Err(_) if buffer.len() >= at_least => break,
            Err(error) if platform::is_media_error(&error) && attempts < READ_ATTEMPTS_MAX => attempts += 1,
            Err(source) => return Err(DiskError::from_io("read", path, source)),
        }
    }
    buffer.truncate(max_length);
    Ok(Bytes::from(buffer))
}
