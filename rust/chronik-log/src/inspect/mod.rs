//! Read-only inspection of a partition's files, for tools such as `chronik-server dump`. Nothing is repaired,
//! truncated or removed. Corruption is reported and skipped.
//!
//! [`LogFiles::open`] reads the state file and the end of the newest segment, regardless of the log's size.
//! [`LogFiles::describe_segment`] describes one segment from its index file or from its first and last entries.
//! [`LogFiles::open_segment_entries`] reads a whole segment.
//!
//! A node may be writing at the same time. A partly written entry then counts as the end of the log, and a
//! file that the node has removed yields `None`.

mod entries;
mod entry_file;
mod segment;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use chronik_wire::types::Offset;

use self::entry_file::EntryFile;
use crate::compaction::{self, Manifest};
use crate::dir_listing::DirListing;
use crate::disk::{Disk, DiskError};
use crate::error::LogError;
use crate::limits::INSPECTION_ATTEMPTS_MAX;
use crate::segment::{file_name, parse_file_name};
use crate::segment_header::SegmentId;
use crate::snapshot::{self, Snapshot};
use crate::state::{self, LogState, STATE_FILE};
use crate::{HardState, Index, Term};

pub use entries::{StoredEntries, StoredEntry};
pub use segment::{IndexCheck, StoredSegment};

/// A read-only view of one partition's files.
#[derive(Debug)]
pub struct LogFiles {
    disk: Arc<dyn Disk>,
    dir: String,
    state: Option<LogState>,
    /// The files of the compacted prefix, then the segments.
    files: Vec<EntryFile>,
    first_offset: Offset,
    newest: Option<StoredSegment>,
    snapshots: Vec<Index>,
    size_bytes: u64,
    corruptions: Vec<LogError>,
}

impl LogFiles {
    /// Inspects the directory of a partition, or a copy of one.
    ///
    /// # Errors
    /// If the disk fails. Corruption is not an error; see [`corruptions`](Self::corruptions).
    pub fn open(disk: &Arc<dyn Disk>, dir: &str) -> Result<LogFiles, LogError> {
        // A node that writes, rolls or drops a segment between two reads can make the files appear corrupt,
        // so retry before reporting corruption.
        for _ in 1..INSPECTION_ATTEMPTS_MAX {
            if let Ok(files) = inspect_dir(disk, dir)
                && files.corruptions.is_empty()
            {
                return Ok(files);
            }
        }
        inspect_dir(disk, dir)
    }

    /// Inspects a single segment or file of a compacted prefix. Returns `None` if `name` is neither.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn open_file(disk: &Arc<dyn Disk>, dir: &str, name: &str) -> Result<Option<LogFiles>, LogError> {
        let id = parse_file_name(name).map(|(generation, first_index)| SegmentId { generation, first_index });
        let compacted = compaction::parse_segment_id(name);
        let Some(id) = id.or(compacted) else { return Ok(None) };
        let is_compacted = compacted.is_some();
        let file = EntryFile { name: name.to_owned(), id, is_compacted, has_index: false };
        let mut files = LogFiles {
            size_bytes: disk.open(dir, name)?.len(),
            files: vec![file],
            ..LogFiles::empty(disk, dir)
        };
        files.read_bounds()?;
        Ok(Some(files))
    }

    fn empty(disk: &Arc<dyn Disk>, dir: &str) -> LogFiles {
        LogFiles {
            disk: Arc::clone(disk),
            dir: dir.to_owned(),
            state: None,
            files: Vec::new(),
            first_offset: Offset::ZERO,
            newest: None,
            snapshots: Vec::new(),
            size_bytes: 0,
            corruptions: Vec::new(),
        }
    }

    /// Returns the term, vote and commit index, or `None` if there is no valid state file.
    pub fn hard_state(&self) -> Option<HardState> {
        self.state.map(|state| state.hard)
    }

    /// Returns the first readable offset.
    pub fn log_start(&self) -> Offset {
        let written = self.state.map_or(Offset::ZERO, |state| state.log_start);
        written.max(self.first_offset).min(self.log_end())
    }

    /// Returns the offset after the last complete batch.
    pub fn log_end(&self) -> Offset {
        self.newest.as_ref().map_or(self.first_offset, |segment| segment.end_offset)
    }

    /// Returns the Raft term of the last entry, or `None` if the newest segment has no entry.
    pub fn last_term(&self) -> Option<Term> {
        self.newest.as_ref()?.last_entry.map(|(_, term)| term)
    }

    /// Returns the number of segments, including the files of the compacted prefix.
    pub fn segment_count(&self) -> usize {
        self.files.len()
    }

    /// Returns the Raft indexes of the stored snapshots, in ascending order.
    pub fn snapshot_indexes(&self) -> &[Index] {
        &self.snapshots
    }

    /// Reads the snapshot at `index`.
    ///
    /// # Errors
    /// If the snapshot is corrupt or the disk fails.
    pub fn read_snapshot(&self, index: Index) -> Result<Snapshot, LogError> {
        snapshot::load(&*self.disk, &self.dir, index)
    }

    /// Returns the total size of all files in the directory, or the size of the file given to
    /// [`open_file`](Self::open_file).
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// Returns the corruption found while opening, which reads only a small part of the log.
    pub fn corruptions(&self) -> &[LogError] {
        &self.corruptions
    }

    /// Consumes the view and returns the corruption found while opening.
    pub fn into_corruptions(self) -> Vec<LogError> {
        self.corruptions
    }

    /// Describes the segment at `file_index`, which must be less than [`segment_count`](Self::segment_count).
    /// Returns `None` if the file has since been removed.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn describe_segment(&self, file_index: usize) -> Result<Option<StoredSegment>, LogError> {
        none_if_not_found(segment::describe(
            &self.disk,
            &self.dir,
            &self.files[file_index],
            self.is_last(file_index),
        ))
    }

    /// Returns the entries of the segment at `file_index`, skipping those that are entirely below offset
    /// `from`. Returns `None` if the file has since been removed.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn open_segment_entries(
        &self,
        file_index: usize,
        from: Offset,
    ) -> Result<Option<StoredEntries>, LogError> {
        none_if_not_found(StoredEntries::open(
            &self.disk,
            &self.dir,
            &self.files[file_index],
            self.is_last(file_index),
            from,
        ))
    }

    fn is_last(&self, file_index: usize) -> bool {
        file_index + 1 == self.files.len()
    }

    /// Reads the first and last offsets of the log, and checks that no synced entry is missing at its end.
    fn read_bounds(&mut self) -> Result<(), LogError> {
        let Some(last) = self.files.len().checked_sub(1) else { return self.read_bounds_from_snapshot() };
        let mut newest = segment::describe(&self.disk, &self.dir, &self.files[last], true)?;
        self.first_offset = match last {
            0 => newest.base_offset,
            _ => segment::read_base_offset(&*self.disk, &self.dir, &self.files[0])?
                .unwrap_or(self.first_offset),
        };
        self.corruptions.append(&mut newest.corruptions);
        let last_index = newest.last_entry.map_or(newest.first_index.prev(), |(index, _)| index);
        let synced = self.state.map_or(Index::ZERO, |state| state.synced_through);
        if synced > last_index && !newest.is_compacted {
            let reason = format!("log ends at entry {last_index}, but was synced through entry {synced}");
            let path = format!("{}/{}", self.dir, newest.name);
            self.corruptions.push(LogError::corrupt(path, newest.size_bytes - newest.torn_bytes, reason));
        }
        self.newest = Some(newest);
        Ok(())
    }

    /// Handles a log without segments, which starts and ends at the snapshot before its first index.
    fn read_bounds_from_snapshot(&mut self) -> Result<(), LogError> {
        let before = self.state.map_or(Index::ZERO, |state| state.first_index.prev());
        if self.snapshots.contains(&before) {
            match snapshot::load(&*self.disk, &self.dir, before) {
                Ok(snapshot) => self.first_offset = snapshot.next_offset,
                Err(error) => self.record_corruption(error)?,
            }
        }
        Ok(())
    }

    /// Lists the files that belong to the log, by the same rules as recovery.
    fn find_files(&mut self, names: &DirListing) -> Result<(), LogError> {
        if names.has_manifest {
            match Manifest::read(&*self.disk, &self.dir) {
                Ok(manifest) => self.files.extend(manifest.files().map(|(name, id)| EntryFile {
                    name,
                    id,
                    is_compacted: true,
                    has_index: false,
                })),
                Err(error) => self.record_corruption(error)?,
            }
        }
        // Without a state file, assume the newest generation.
        let newest = names.segments.iter().map(|(generation, _)| *generation).max().unwrap_or(0);
        let (generation, first) =
            self.state.map_or((newest, Index::ZERO), |state| (state.generation, state.first_index));
        let live_segments = names.segments.iter().filter(|found| found.0 == generation && found.1 >= first);
        self.files.extend(live_segments.map(|(generation, first_index)| EntryFile {
            name: file_name(*generation, *first_index),
            id: SegmentId { generation: *generation, first_index: *first_index },
            is_compacted: false,
            has_index: names.index_files.contains(&(*generation, *first_index)),
        }));
        Ok(())
    }

    /// Records `error` if it is corruption, and returns any other error.
    fn record_corruption(&mut self, error: LogError) -> Result<(), LogError> {
        if !matches!(error, LogError::Corrupt { .. }) {
            return Err(error);
        }
        self.corruptions.push(error);
        Ok(())
    }
}

fn inspect_dir(disk: &Arc<dyn Disk>, dir: &str) -> Result<LogFiles, LogError> {
    let mut files = LogFiles::empty(disk, dir);
    // Read the state first, so that every entry that it marks as synced is in the files that are listed
    // afterwards.
    match state::read_with(&**disk, dir, crate::checksummed::BitErrors::Report) {
        Ok(state) => files.state = state,
        Err(error) => files.record_corruption(error)?,
    }
    let names = DirListing::read(&**disk, dir)?;
    if !names.has_state && !names.segments.is_empty() {
        let reason = "segments without a state file";
        files.corruptions.push(LogError::corrupt(format!("{dir}/{STATE_FILE}"), 0, reason));
    }
    files.find_files(&names)?;
    for name in disk.list(dir)? {
        files.size_bytes +=
            none_if_not_found(disk.open(dir, &name).map_err(LogError::from))?.map_or(0, |file| file.len());
    }
    files.snapshots.clone_from(&names.snapshots);
    files.read_bounds()?;
    Ok(files)
}

fn none_if_not_found<T>(found: Result<T, LogError>) -> Result<Option<T>, LogError> {
    match found {
        Err(LogError::Disk(DiskError::NotFound { .. })) => Ok(None),
        found => found.map(Some),
    }
}
