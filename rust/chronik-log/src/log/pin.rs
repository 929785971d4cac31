//! Pins the files of a running log up to a committed entry, so that a backup can read them later.
//!
//! Committed bytes never change, and [`Disk::pin`](crate::Disk::pin) keeps them readable after retention, compaction
//! or the removal of the replica. The state file and the manifest do change, so they are encoded from memory.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::ControlFlow;

use bytes::Bytes;

use super::PartitionLog;
use super::walk::EntryFiles;
use crate::compaction::MANIFEST_FILE;
use crate::disk::{DiskError, PinnedFile};
use crate::error::LogError;
use crate::limits::LOOKUP_WINDOW_BYTES;
use crate::state::{HardState, LogState, STATE_FILE};
use crate::{Index, snapshot};

/// The files of a log as they were at one moment. They are not verified.
#[derive(Default)]
pub struct PinnedLog {
    files: BTreeMap<String, Content>,
}

enum Content {
    Memory(Bytes),
    /// A file, of which only the first `length_max` bytes belong to the pinned log.
    File {
        open: PinnedFile,
        length_max: u64,
    },
}

impl PartitionLog {
    /// Pins a log that ends with the entry at `through`, which must be committed and not before the newest snapshot.
    ///
    /// # Errors
    /// The end of that entry cannot be found in its segment.
    pub fn pin(&self, through: Index) -> Result<PinnedLog, LogError> {
        let mut pinned = PinnedLog::default();
        let mut pin = |name: String, length_max| {
            let open = self.dir.disk().pin(self.dir_name(), &name);
            pinned.files.insert(name, Content::File { open, length_max });
        };
        for (ordinal, segment) in self.segments.segments_from(0) {
            if segment.last_index() <= through {
                pin(self.segments.name(ordinal), segment.size_bytes);
            } else if segment.first_index <= through {
                let from = segment.position_before_index(through.next());
                let end = self.segments.walk(ordinal, from, LOOKUP_WINDOW_BYTES, &self.dir, |entry| {
                    Ok(match entry.header.index > through {
                        true => ControlFlow::Break(entry.position),
                        false => ControlFlow::Continue(()),
                    })
                })?;
                let name = self.segments.name(ordinal);
                pin(name.clone(), end.ok_or_else(|| LogError::corrupt(name, from, "entries are missing"))?);
            }
        }
        self.snapshots.stored_indexes().for_each(|index| pin(snapshot::file_name(index), u64::MAX));
        if let Some(prefix) = self.compacted.prefix() {
            prefix.file_names().into_iter().for_each(|name| pin(name, u64::MAX));
            pinned.insert(MANIFEST_FILE, prefix.manifest.encode());
        }
        // All entries count as synced, so that corruption of the last ones is not mistaken for a torn write.
        let hard = HardState { commit: through, ..self.hard_state() };
        pinned.insert(STATE_FILE, LogState { hard, synced_through: through, ..self.state.get() }.to_file());
        Ok(pinned)
    }
}

impl PinnedLog {
    /// Adds a file that exists only in memory.
    pub fn insert(&mut self, name: &str, bytes: Bytes) {
        self.files.insert(name.to_owned(), Content::Memory(bytes));
    }

    /// Returns the name and length of each file. A missing file is left out, which the verification reports if the
    /// log needs it.
    ///
    /// # Errors
    /// The disk fails.
    pub fn list(&self) -> Result<Vec<(String, u64)>, DiskError> {
        let describe = |(name, content): (&String, &Content)| match content {
            Content::Memory(bytes) => Some(Ok((name.clone(), bytes.len() as u64))),
            Content::File { open, length_max } => match open() {
                Err(DiskError::NotFound { .. }) => None,
                opened => Some(opened.map(|file| (name.clone(), file.len().min(*length_max)))),
            },
        };
        self.files.iter().filter_map(describe).collect()
    }

    /// Reads exactly `length` bytes of a file.
    ///
    /// # Errors
    /// The file does not have these bytes, or the disk fails.
    pub fn read(&self, name: &str, position: u64, length: usize) -> Result<Bytes, DiskError> {
        let check_end = |end: u64| match position.checked_add(length as u64).is_some_and(|to| to <= end) {
            true => Ok(()),
            false => {
                Err(DiskError::PastEnd { file: name.to_owned(), length: end, position, requested: length })
            }
        };
        match self.files.get(name).ok_or_else(|| DiskError::NotFound { file: name.to_owned() })? {
            Content::Memory(bytes) => check_end(bytes.len() as u64)
                .map(|()| bytes.slice(position as usize..position as usize + length)),
            Content::File { open, length_max } => {
                check_end(*length_max).and_then(|()| open()?.read_at(position, length, length))
            }
        }
    }
}

impl fmt::Debug for PinnedLog {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_list().entries(self.files.keys()).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{build_entries, filled_log, open};
    use super::*;
    use crate::{Disk, MemDisk};

    fn copy_of(pinned: &PinnedLog, dir: &str) -> MemDisk {
        let disk = MemDisk::new();
        disk.create_dir(dir).unwrap();
        for (name, length) in pinned.list().unwrap() {
            disk.create(dir, &name)
                .unwrap()
                .append(&[pinned.read(&name, 0, length as usize).unwrap()])
                .unwrap();
            assert!(pinned.read(&name, 1, length as usize).is_err());
        }
        disk
    }

    #[test]
    fn pinned_log_ends_at_its_entry_whatever_the_log_does_later() {
        for through in (1..=60).map(Index) {
            let mut log = filled_log(&MemDisk::new(), 1);
            (2..=60).for_each(|index| log.append(&build_entries(index..=index, 1)).unwrap());
            let (expected, dir) =
                (log.entries(Index(1), through.next(), u64::MAX).unwrap(), log.dir_name().to_owned());
            let pinned = log.pin(through).unwrap();
            log.append(&build_entries(through.0 + 1..=70, 9)).unwrap();
            log.destroy().unwrap();
            let copy = open(&copy_of(&pinned, &dir)).unwrap();
            assert_eq!((copy.last_index(), copy.hard_state().commit), (through, through));
            assert_eq!(copy.entries(Index(1), through.next(), u64::MAX).unwrap(), expected);
        }
    }

    #[test]
    fn truncated_last_entry_of_a_pinned_log_is_corruption() {
        let log = filled_log(&MemDisk::new(), 60);
        let (dir, last) = (log.dir_name(), log.segments.name(log.segments.all().len() - 1));
        let copy = copy_of(&log.pin(Index(60)).unwrap(), dir);
        let file = copy.open(dir, &last).unwrap();
        file.truncate(file.len() - 1).unwrap();
        assert!(matches!(open(&copy), Err(LogError::Corrupt { .. })));
    }
}
