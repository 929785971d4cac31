//! Determines whether a path is a data directory, a partition directory or a segment file.

use std::path::Path;
use std::sync::Arc;

use chronik_broker::stored::partition_of_directory;
use chronik_log::{Disk, LogError, ReadOnlyDisk, read_identity};

use super::DumpError;
use crate::platform::resolve_path;

/// The maximum number of data directories that the error message suggests when the user specifies their
/// parent directory.
const SUGGESTIONS_MAX: usize = 5;

/// The files to dump, on a disk that is opened read-only.
pub(super) enum DumpInput {
    DataDirectory(Arc<dyn Disk>),
    Partition { disk: Arc<dyn Disk>, dir: String },
    Segment { disk: Arc<dyn Disk>, dir: String, name: String },
}

impl DumpInput {
    pub(super) fn disk_mut(&mut self) -> &mut Arc<dyn Disk> {
        let (Self::DataDirectory(disk) | Self::Partition { disk, .. } | Self::Segment { disk, .. }) = self;
        disk
    }
}

pub(super) fn classify_path(path: &Path) -> Result<DumpInput, DumpError> {
    let display_path = path.display();
    let path = resolve_path(path).map_err(|error| {
        DumpError::NotFound(format!(
            "cannot open {display_path}: {error}; specify the data directory of a node"
        ))
    })?;
    let name =
        |path: &Path| path.file_name().map_or_else(|| ".".into(), |name| name.to_string_lossy().into_owned());
    let parent_of = |path: &Path| path.parent().unwrap_or(path).to_path_buf();
    let disk_at = |path: &Path| -> Arc<dyn Disk> { Arc::new(ReadOnlyDisk::new(path)) };
    if path.is_file() {
        let dir = parent_of(&path);
        return Ok(DumpInput::Segment {
            disk: disk_at(&parent_of(&dir)),
            dir: name(&dir),
            name: name(&path),
        });
    }
    // Report an unreadable directory here. Otherwise it would appear to be empty.
    std::fs::read_dir(&path).map_err(|error| {
        DumpError::NotFound(format!(
            "cannot read {display_path}: {error}; run this command as the user that runs the node"
        ))
    })?;
    let disk = disk_at(&path);
    if is_data_directory(&disk)? {
        return Ok(DumpInput::DataDirectory(disk));
    }
    let is_log_file = |name: &String| name == "state" || name.ends_with(".log");
    if disk.list(".").map_err(LogError::from)?.iter().any(is_log_file) {
        return Ok(DumpInput::Partition { disk: disk_at(&parent_of(&path)), dir: name(&path) });
    }
    let mut data_directories = disk.list_dirs().map_err(LogError::from)?;
    data_directories.retain(|name| is_data_directory(&disk_at(&path.join(name))).unwrap_or(false));
    data_directories.truncate(SUGGESTIONS_MAX);
    Err(DumpError::NotFound(match &*data_directories {
        [] => format!(
            "{display_path} is not a data directory: it has no node identity file and no partitions; specify the \
             node's --data-dir"
        ),
        _ => format!(
            "{display_path} is not a data directory, but contains some; specify one of: {}",
            data_directories.join(", ")
        ),
    }))
}

fn is_data_directory(disk: &Arc<dyn Disk>) -> Result<bool, LogError> {
    let has_identity = !matches!(read_identity(&**disk), Ok(None));
    Ok(has_identity || disk.list_dirs()?.iter().any(|dir| partition_of_directory(dir).is_some()))
}
