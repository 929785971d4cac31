//! Makes a corrupt log usable again by discarding what cannot be read. This loses records, and possibly a
//! vote, so it runs only at the operator's request. The log is first set aside as it was.
//!
//! The log keeps one run of consecutive entries. A run begins at index 1 or after a snapshot. The newest run
//! is kept, because its snapshot has the most recent state, and because no offset is assigned twice if that
//! run reaches the old log end. Every step can be repeated after a crash.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::recovery::{self, IntactRun};
use crate::compaction::{MANIFEST_FILE, Manifest, Prefix};
use crate::config::LogConfig;
use crate::dir_listing::DirListing;
use crate::disk::Disk;
use crate::error::LogError;
use crate::frozen::{FrozenLog, is_log_file_name};
use crate::segment_header::partition_of_directory;
use crate::set_aside::mark_diverged;
use crate::state::{self, LogState};
use crate::{Index, index_file, segment, snapshot};

/// The directories of the logs that a salvage has set aside have generations from this one on, which no replica reaches.
pub const SALVAGED_GENERATION_MIN: u32 = 4_000_000_000;

/// The part of a corrupt log that can be kept.
#[derive(Debug)]
pub struct Salvage {
    disk: Arc<dyn Disk>,
    dir: String,
    state: LogState,
    run: IntactRun,
    drops_prefix: bool,
    /// The log start offset before the salvage.
    old_start: Offset,
    drops_end: bool,
    /// The length that each remaining file will have.
    lengths: BTreeMap<String, u64>,
}

impl Salvage {
    /// Reads the log in `dir` and chooses what to keep. It changes nothing.
    ///
    /// # Errors
    /// The disk fails.
    pub fn plan(real_disk: &Arc<dyn Disk>, dir: &str) -> Result<Salvage, LogError> {
        let view = Arc::new(FrozenLog::capture(&**real_disk, dir, &Arc::default())?);
        let disk = &(Arc::clone(&view) as Arc<dyn Disk>);
        let names = DirListing::read(&**disk, dir)?;
        let old = none_if_corrupt(state::read(&**disk, dir))?.flatten().unwrap_or_default();
        let generation = names.segments.last().map_or(0, |(generation, _)| *generation).max(old.generation);
        let mut starts = vec![Index(1)];
        for index in &names.snapshots {
            starts.extend(none_if_corrupt(snapshot::load(&**disk, dir, *index))?.map(|_| index.next()));
        }
        let fallback_start = starts[starts.len() - 1];
        starts.retain(|start| names.segments.binary_search(&(generation, *start)).is_ok());

        let mut first_index = starts.first().copied().unwrap_or(fallback_start);
        let (mut state, run) = loop {
            let state = LogState { first_index, synced_through: first_index.prev(), generation, ..old };
            let run = recovery::scan_intact_entries(disk, dir, state, false)?;
            match starts.iter().find(|start| **start > run.last_index.next()) {
                Some(later) => first_index = *later,
                None => break (state, run),
            }
        };
        let joins_run = |up_to: Offset| run.offsets.start <= up_to && up_to <= run.offsets.end;
        let keeps_prefix = names.has_manifest && intact_compacted_end(disk, dir)?.is_some_and(joins_run);
        if !keeps_prefix {
            state.log_start = state.log_start.max(run.offsets.start);
        }
        state.log_start = state.log_start.min(run.offsets.end);
        state.hard.commit = state.hard.commit.min(run.last_index);
        let drops_prefix = names.has_manifest && !keeps_prefix;
        let drops_end =
            run.ends_at_invalid_data || run.last_index < old.synced_through || names.segments.is_empty();
        if run.ends_at_invalid_data {
            recovery::scan_intact_entries(disk, dir, state, true)?;
        }
        let lengths = view.files().into_iter().map(|(name, file)| (name, file.len())).collect();
        let (disk, dir, old_start) =
            (Arc::clone(real_disk), dir.to_owned(), old.log_start.min(state.log_start));
        Ok(Salvage { disk, dir, state, run, drops_prefix, old_start, drops_end, lengths })
    }

    /// Returns the directory of the log.
    pub fn dir(&self) -> &str {
        &self.dir
    }

    /// Returns the offsets that the log will keep.
    pub fn kept_offsets(&self) -> Range<Offset> {
        self.state.log_start..self.run.offsets.end
    }

    /// Returns the offsets before the kept ones that the log will lose.
    pub fn lost_first_offsets(&self) -> Range<Offset> {
        self.old_start..self.state.log_start
    }

    /// Whether the log shows that it had entries after the kept ones.
    pub fn loses_last_entries(&self) -> bool {
        self.drops_end
    }

    /// Sets the log aside, and then discards its corrupt part. Returns the directory of the copy.
    ///
    /// # Errors
    /// The disk fails or is full.
    pub fn apply(self) -> Result<String, LogError> {
        let (disk, dir) = (&*self.disk, &*self.dir);
        disk.journal().map_or(Ok(()), |journal| journal.revoke(dir))?;
        let partition = partition_of_directory(dir);
        let taken = disk.list_dirs()?;
        let mut names = (SALVAGED_GENERATION_MIN..).map(|generation| format!("{partition}-{generation}"));
        let copy = names
            .find(|name| !taken.contains(name))
            .expect("a disk has fewer directories than there are names");
        mark_diverged(disk, &copy)?;
        for name in disk.list(dir)?.iter().filter(|name| is_log_file_name(name)) {
            disk.duplicate(dir, name, &copy)?;
        }
        disk.sync_dir(&copy)?;
        self.discard().map(|()| copy)
    }

    /// Durably discards everything outside the kept range.
    fn discard(self) -> Result<(), LogError> {
        let (disk, dir) = (&*self.disk, &*self.dir);
        disk.create_dir(dir)?;
        let names = DirListing::read(disk, dir)?;
        for (generation, first_index) in names.index_files {
            disk.remove(dir, &index_file::file_name(generation, first_index))?;
        }
        if self.drops_prefix {
            disk.remove(dir, MANIFEST_FILE)?;
        }
        for (generation, first_index) in names.segments.into_iter().rev() {
            let name = segment::file_name(generation, first_index);
            let Some(&length) = self.lengths.get(&name) else {
                disk.remove(dir, &name)?;
                continue;
            };
            let file = disk.open(dir, &name)?;
            if file.len() > length {
                file.truncate(length)?;
                file.sync()?;
            }
        }
        Ok(state::replace(disk, dir, &self.state)?)
    }
}

/// Returns the end offset of the compacted prefix, or `None` if one of its files is missing or corrupt.
fn intact_compacted_end(disk: &Arc<dyn Disk>, dir: &str) -> Result<Option<Offset>, LogError> {
    let interval = LogConfig::default().index_interval_bytes;
    let prefix =
        Manifest::read(&**disk, dir).and_then(|manifest| Prefix::load(disk, dir, manifest, interval));
    Ok(none_if_corrupt(prefix)?.map(|prefix| prefix.manifest.up_to))
}

fn none_if_corrupt<T>(result: Result<T, LogError>) -> Result<Option<T>, LogError> {
    match result {
        Err(error) if error.corrupt_file().is_some() => Ok(None),
        result => result.map(Some),
    }
}
