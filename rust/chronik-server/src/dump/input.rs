//! Finds out what a path names: a data directory, the directory of one partition, or a segment.

use std::path::Path;
use std::sync::Arc;

use chronik_broker::stored::partition_of_directory;
use chronik_log::{Disk, LogError, ReadOnlyDisk, read_identity};

use super::DumpError;

/// Data directories that are named to somebody who named the one above them.
const HINTS_MAX: usize = 5;

/// What is to be shown, on a disk that is only looked at.
pub(super) enum DumpInput {
    DataDirectory(Arc<dyn Disk>),
    Partition { disk: Arc<dyn Disk>, dir: String },
    Segment { disk: Arc<dyn Disk>, dir: String, name: String },
}

pub(super) fn find(path: &Path) -> Result<DumpInput, DumpError> {
    let shown = path.display();
    let path = path.canonicalize().map_err(|error| {
        DumpError::NothingThere(format!("cannot open {shown}: {error}; specify the data directory of a node"))
    })?;
    let name =
        |path: &Path| path.file_name().map_or_else(|| ".".into(), |name| name.to_string_lossy().into_owned());
    let above = |path: &Path| path.parent().unwrap_or(path).to_path_buf();
    let disk_at = |path: &Path| -> Arc<dyn Disk> { Arc::new(ReadOnlyDisk::new(path)) };
    if path.is_file() {
        let dir = above(&path);
        return Ok(DumpInput::Segment { disk: disk_at(&above(&dir)), dir: name(&dir), name: name(&path) });
    }
    // A directory that may not be read says so here, and not that it is empty.
    std::fs::read_dir(&path).map_err(|error| {
        DumpError::NothingThere(format!(
            "cannot read {shown}: {error}; run this command as the user that runs the node"
        ))
    })?;
    let disk = disk_at(&path);
    if is_data_directory(&disk)? {
        return Ok(DumpInput::DataDirectory(disk));
    }
    let has_log = |name: &String| name == "state" || name.ends_with(".log");
    if disk.list(".").map_err(LogError::from)?.iter().any(has_log) {
        return Ok(DumpInput::Partition { disk: disk_at(&above(&path)), dir: name(&path) });
    }
    let mut below = disk.list_dirs().map_err(LogError::from)?;
    below.retain(|name| is_data_directory(&disk_at(&path.join(name))).unwrap_or(false));
    below.truncate(HINTS_MAX);
    Err(DumpError::NothingThere(match &*below {
        [] => format!(
            "{shown} is not a data directory: it has no node identity file and no partitions; specify the \
             node's --data-dir"
        ),
        _ => format!(
            "{shown} is not a data directory, but contains some; specify one of: {}",
            below.join(", ")
        ),
    }))
}

fn is_data_directory(disk: &Arc<dyn Disk>) -> Result<bool, LogError> {
    let has_identity = !matches!(read_identity(&**disk), Ok(None));
    Ok(has_identity || disk.list_dirs()?.iter().any(|dir| partition_of_directory(dir).is_some()))
}
