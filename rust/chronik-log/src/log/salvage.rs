//! Makes a corrupt log usable again by discarding what cannot be read. This loses records, and possibly a
//! vote, so it runs only at the operator's request.
//!
//! The log keeps one run of consecutive entries. A run begins at index 1 or after a snapshot. The newest run
//! is kept, because its snapshot has the most recent state, and because no offset is assigned twice if that
//! run reaches the old log end. Every step can be repeated after a crash.

use std::ops::Range;
use std::sync::Arc;

use chronik_wire::types::Offset;

use super::recovery::{self, IntactRun};
use crate::compaction::{MANIFEST_FILE, Manifest, Prefix};
use crate::config::LogConfig;
use crate::dir_listing::DirListing;
use crate::disk::Disk;
use crate::error::LogError;
use crate::state::{self, LogState};
use crate::{Index, index_file, snapshot};

/// The part of a corrupt log that can be kept.
#[derive(Debug)]
pub struct Salvage {
    disk: Arc<dyn Disk>,
    dir: String,
    state: LogState,
    run: IntactRun,
    drops_prefix: bool,
}

impl Salvage {
    /// Reads the log in `dir` and chooses what to keep. Removes the index files, but no data.
    ///
    /// # Errors
    /// The disk fails.
    pub fn plan(disk: &Arc<dyn Disk>, dir: &str) -> Result<Salvage, LogError> {
        let names = DirListing::read(&**disk, dir)?;
        // An index file would make the scan skip corrupt entries.
        let segment_index_files =
            names.index_files.iter().map(|(generation, at)| index_file::file_name(*generation, *at));
        let prefix_index_files = names.compacted.iter().filter(|name| name.ends_with(".index")).cloned();
        segment_index_files.chain(prefix_index_files).try_for_each(|name| disk.remove(dir, &name))?;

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
        Ok(Salvage { disk: Arc::clone(disk), dir: dir.to_owned(), state, run, drops_prefix })
    }

    /// Returns the offsets that the log will keep.
    pub fn kept_offsets(&self) -> Range<Offset> {
        self.state.log_start..self.run.offsets.end
    }

    /// Durably discards everything outside the kept range.
    ///
    /// # Errors
    /// The disk fails or is full.
    pub fn apply(self) -> Result<(), LogError> {
        let Salvage { disk, dir, state, drops_prefix, .. } = self;
        if drops_prefix {
            disk.remove(&dir, MANIFEST_FILE)?;
        }
        recovery::scan_intact_entries(&disk, &dir, state, true)?;
        Ok(state::replace(&*disk, &dir, &state)?)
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
