//! Lists a partition's directory and classifies its files by name.

use crate::compaction::{self, MANIFEST_FILE};
use crate::disk::{Disk, TEMPORARY_SUFFIX};
use crate::error::LogError;
use crate::snapshot;
use crate::state::STATE_FILE;
use crate::{Index, SetAsideReason, index_file, segment};

/// The files of a partition's directory, by kind.
#[derive(Default)]
pub(crate) struct DirListing {
    pub(crate) has_state: bool,
    pub(crate) has_diverged: bool,
    pub(crate) segments: Vec<(u64, Index)>,
    pub(crate) index_files: Vec<(u64, Index)>,
    pub(crate) snapshots: Vec<Index>,
    pub(crate) has_manifest: bool,
    /// The files of compacted prefixes, including their index files.
    pub(crate) compacted: Vec<String>,
    /// The files that opening the log removes: partial ones, and the marker of a log that was set aside.
    pub(crate) temporary: Vec<String>,
}

impl DirListing {
    pub(crate) fn read(disk: &dyn Disk, dir: &str) -> Result<DirListing, LogError> {
        let mut names = DirListing::default();
        for name in disk.list(dir)? {
            if name == STATE_FILE {
                names.has_state = true;
            } else if let Some(segment) = segment::parse_file_name(&name) {
                names.segments.push(segment);
            } else if let Some(segment) = index_file::parse_file_name(&name) {
                names.index_files.push(segment);
            } else if name == SetAsideReason::Diverged.name() {
                names.has_diverged = true;
            } else if name == MANIFEST_FILE {
                names.has_manifest = true;
            } else if compaction::is_prefix_file_name(&name) {
                names.compacted.push(name);
            } else if let Some(index) = snapshot::parse_file_name(&name) {
                names.snapshots.push(index);
            } else if name.ends_with(TEMPORARY_SUFFIX) || SetAsideReason::of_marker(&name).is_some() {
                names.temporary.push(name);
            }
        }
        names.segments.sort_unstable();
        names.snapshots.sort_unstable();
        Ok(names)
    }
}
