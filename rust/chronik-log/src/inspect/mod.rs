//! A partition's files as they lie there, for programs that only look: nothing is repaired, cut or removed, and damage
//! is named and passed over.
//!
//! [`LogFiles::open`] reads the state and the end of the newest segment, whatever the size of the log;
//! [`LogFiles::segment`] describes one segment by its index file or its end; [`LogFiles::entries`] reads one from
//! end to end. A node may be writing meanwhile: what it has half written is the end of the log, and what it removes
//! is gone.

mod entries;
mod segment;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use chronik_wire::types::Offset;

use crate::compaction::{self, Manifest};
use crate::dir_listing::DirListing;
use crate::disk::{Disk, DiskError};
use crate::error::LogError;
use crate::limits::INSPECTION_ATTEMPTS_MAX;
use crate::segment::{file_name, parse_file_name};
use crate::segment_header::SegmentId;
use crate::snapshot::{self, Snapshot};
use crate::state::{self, LogState, STATE_FILE};
use crate::{HardState, Index, Term, index_file};

pub use entries::{StoredEntries, StoredEntry};
pub use segment::{IndexCheck, StoredSegment};

/// The files of one partition.
#[derive(Debug)]
pub struct LogFiles {
    disk: Arc<dyn Disk>,
    dir: String,
    state: Option<LogState>,
    /// The compacted prefix, then the segments.
    files: Vec<EntryFile>,
    first_offset: Offset,
    newest: Option<StoredSegment>,
    snapshots: Vec<Index>,
    size_bytes: u64,
    corruptions: Vec<LogError>,
}

/// A file of entries.
#[derive(Clone, Debug)]
struct EntryFile {
    name: String,
    id: SegmentId,
    is_compacted: bool,
    has_index: bool,
}

impl EntryFile {
    fn index_name(&self) -> String {
        index_file::file_name(self.id.generation, self.id.first_index)
    }
}

impl LogFiles {
    /// Looks at the directory of a partition, or a copy of one.
    ///
    /// # Errors
    /// The disk fails. Damage is no error, see [`corruptions`](Self::corruptions).
    pub fn open(disk: &Arc<dyn Disk>, dir: &str) -> Result<LogFiles, LogError> {
        // A node that writes, rolls or drops a segment between two reads is no damage: then another look finds none.
        for _ in 1..INSPECTION_ATTEMPTS_MAX {
            if let Ok(files) = inspect_dir(disk, dir)
                && files.corruptions.is_empty()
            {
                return Ok(files);
            }
        }
        inspect_dir(disk, dir)
    }

    /// Looks at a single segment, or file of a compacted prefix; `None` if its name is that of another file.
    ///
    /// # Errors
    /// The disk fails.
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

    /// Term, vote and commit index; `None` without a state file.
    pub fn hard_state(&self) -> Option<HardState> {
        self.state.map(|state| state.hard)
    }

    /// The first readable offset.
    pub fn log_start(&self) -> Offset {
        let written = self.state.map_or(Offset::ZERO, |state| state.log_start);
        written.max(self.first_offset).min(self.log_end())
    }

    /// The offset after the last whole batch.
    pub fn log_end(&self) -> Offset {
        self.newest.as_ref().map_or(self.first_offset, |segment| segment.end_offset)
    }

    /// Term of the last entry, which is the leader epoch; `None` without an entry.
    pub fn last_term(&self) -> Option<Term> {
        self.newest.as_ref()?.last_entry.map(|(_, term)| term)
    }

    /// Segments and files of the compacted prefix.
    pub fn segment_count(&self) -> usize {
        self.files.len()
    }

    /// Indexes of the entries that there are snapshots of, ascending.
    pub fn snapshots(&self) -> &[Index] {
        &self.snapshots
    }

    /// Reads a snapshot.
    ///
    /// # Errors
    /// It is damaged, or the disk fails.
    pub fn snapshot(&self, index: Index) -> Result<Snapshot, LogError> {
        snapshot::load(&*self.disk, &self.dir, index)
    }

    /// Size of all files of the directory, bytes.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// What is damaged, as far as it was read.
    pub fn corruptions(&self) -> &[LogError] {
        &self.corruptions
    }

    /// The damage, without the files.
    pub fn into_corruptions(self) -> Vec<LogError> {
        self.corruptions
    }

    /// Describes segment `file_index`, which is less than [`segment_count`](Self::segment_count); `None` if it was removed
    /// since.
    ///
    /// # Errors
    /// The disk fails.
    pub fn segment(&self, file_index: usize) -> Result<Option<StoredSegment>, LogError> {
        none_if_not_found(segment::describe(
            &self.disk,
            &self.dir,
            &self.files[file_index],
            self.is_last(file_index),
        ))
    }

    /// The entries of segment `file_index` that reach beyond `from`; `None` if it was removed since.
    ///
    /// # Errors
    /// The disk fails.
    pub fn entries(&self, file_index: usize, from: Offset) -> Result<Option<StoredEntries>, LogError> {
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

    /// Reads where the log begins and where it ends.
    fn read_bounds(&mut self) -> Result<(), LogError> {
        let Some(last) = self.files.len().checked_sub(1) else { return self.read_bounds_from_snapshot() };
        let mut newest = segment::describe(&self.disk, &self.dir, &self.files[last], true)?;
        self.first_offset = match last {
            0 => newest.base_offset,
            _ => segment::base_offset(&*self.disk, &self.dir, &self.files[0])?.unwrap_or(self.first_offset),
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

    /// A log of which retention has left nothing stands where the snapshot before its first entry does.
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

    /// Lists the files that count, as opening the log would.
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
        // Without a state, the files of the newest generation are the most likely ones.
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

    /// Keeps damage for the caller; any other error ends the look.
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
    // The state comes first: whatever it says was synced is in the files that are listed after it.
    match state::read(&**disk, dir) {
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
