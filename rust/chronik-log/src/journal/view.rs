//! A read-only view of a disk as a replay of its journal would leave it. The journal's records stay in memory, so the
//! size of the journal bounds that of the view.
//!
//! The node may be running. Its state files then soon mark entries as synced that the view lacks, so the view also keeps
//! those files as they were before it read the journal.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::files;
use super::replay::{Difference, ReplayMode, compare, for_each_segment};
use crate::disk::{DerivedFile, Disk, DiskError, DiskFile, reject_change};
use crate::error::LogError;
use crate::limits::{JOURNAL_CHECK_ATTEMPTS_MAX, LOOKUP_WINDOW_BYTES};
use crate::state::STATE_FILE;

/// The appends that a segment lacks, by position. They do not overlap, because a log revokes its records before it
/// replaces their bytes.
type Patches = BTreeMap<u64, Bytes>;

/// The disk of a node, with the records that only its journal has.
#[derive(Debug)]
pub struct ReplayedDisk {
    disk: Arc<dyn Disk>,
    patches: BTreeMap<String, Arc<Patches>>,
    /// Whether the journal has records that the segments lack, as after a crash.
    pub is_replay_needed: bool,
    /// The fault of a corrupt journal. The view then has only the records before it.
    pub corruption: Option<String>,
}

impl ReplayedDisk {
    /// Reads the journal of `disk`, if it has one.
    ///
    /// # Errors
    /// The disk fails.
    pub fn open(disk: Arc<dyn Disk>) -> Result<ReplayedDisk, LogError> {
        let states = if files::exists(&*disk)? { read_states(&*disk)? } else { Vec::new() };
        // A running node can overwrite or remove the journal during an attempt.
        let read = || read_patches(&*disk, ReplayMode::Strict);
        let (mut patches, corruption) =
            match (1..JOURNAL_CHECK_ATTEMPTS_MAX).fold(read(), |last, _| last.or_else(|_| read())) {
                Err(LogError::CorruptJournal { problem }) => {
                    (read_patches(&*disk, ReplayMode::Salvage)?, Some(problem))
                }
                patches => (patches?, None),
            };
        let is_replay_needed = !patches.is_empty();
        patches.extend(states);
        Ok(ReplayedDisk { disk, patches, is_replay_needed, corruption })
    }
}

/// Copies the state files. One that is missing or unreadable is left out, and the reader of its log reports it.
fn read_states(disk: &dyn Disk) -> Result<Vec<(String, Arc<Patches>)>, DiskError> {
    let read = |dir: String| {
        let bytes =
            disk.open(&dir, STATE_FILE).and_then(|file| file.read_at(0, 1, LOOKUP_WINDOW_BYTES)).ok()?;
        Some((format!("{dir}/{STATE_FILE}"), Arc::new(Patches::from([(0, bytes)]))))
    };
    Ok(disk.list_dirs()?.into_iter().filter_map(read).collect())
}

fn read_patches(disk: &dyn Disk, mode: ReplayMode) -> Result<BTreeMap<String, Arc<Patches>>, LogError> {
    let mut all = BTreeMap::new();
    for_each_segment(disk, mode, |dir, name, appends| {
        let segment = match disk.open(dir, name) {
            // The retention of a running node has just removed it.
            Err(DiskError::NotFound { .. }) => return Ok(()),
            // Opening its log reports it.
            Err(error) if error.is_unreadable() => return Ok(()),
            opened => opened?,
        };
        let mut patches = Patches::new();
        for (position, data) in appends {
            let is_lacking = match compare(&*segment, position, &data)? {
                Difference::None => false,
                Difference::Unwritten => true,
                Difference::Conflict => {
                    mode == ReplayMode::Strict || position == patched_length(&*segment, &patches)
                }
            };
            patches.extend(is_lacking.then_some((position, data)));
        }
        all.extend((!patches.is_empty()).then(|| (format!("{dir}/{name}"), Arc::new(patches))));
        Ok(())
    })?;
    Ok(all)
}

fn patched_length(file: &dyn DiskFile, patches: &Patches) -> u64 {
    patches.last_key_value().map_or(0, |(position, data)| position + data.len() as u64).max(file.len())
}

fn read_patched(
    file: &dyn DiskFile,
    patches: &Patches,
    from: u64,
    length: usize,
) -> Result<Bytes, DiskError> {
    let stored = file.len().saturating_sub(from).min(length as u64) as usize;
    let mut bytes = if stored == 0 { Vec::new() } else { file.read_at(from, stored, stored)?.to_vec() };
    bytes.resize(length, 0);
    for (position, data) in patches.range(..from + length as u64).rev() {
        let Some(data) = data.get(from.saturating_sub(*position) as usize..) else { break };
        let target = &mut bytes[position.saturating_sub(from) as usize..];
        let count = data.len().min(target.len());
        target[..count].copy_from_slice(&data[..count]);
    }
    Ok(bytes.into())
}

impl Disk for ReplayedDisk {
    fn list_dirs(&self) -> Result<Vec<String>, DiskError> {
        self.disk.list_dirs()
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError> {
        self.disk.list(dir)
    }

    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let (file, path) = (self.disk.open(dir, name)?, format!("{dir}/{name}"));
        let Some(patches) = self.patches.get(&path).cloned() else { return Ok(file) };
        let length = patched_length(&*file, &patches);
        let read = move |from, length| read_patched(&*file, &patches, from, length);
        Ok(Arc::new(DerivedFile { path, length, read }))
    }

    fn create_dir(&self, dir: &str) -> Result<(), DiskError> {
        reject_change(dir)
    }

    fn remove_dir(&self, dir: &str) -> Result<(), DiskError> {
        reject_change(dir)
    }

    fn create(&self, dir: &str, _name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        reject_change(dir)
    }

    fn remove(&self, dir: &str, _name: &str) -> Result<(), DiskError> {
        reject_change(dir)
    }

    fn rename(&self, dir: &str, _from: &str, _to: &str) -> Result<(), DiskError> {
        reject_change(dir)
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        reject_change(dir)
    }

    fn available_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(Some(0))
    }
}
