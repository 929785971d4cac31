//! The directories and file names of a [`MemDisk`](super::MemDisk), both as they are now and as a power cut
//! would leave them.
//!
//! Most directories have only a few files, so their entries are stored in a sorted vector, which is smaller than a map.

use std::collections::BTreeMap;
use std::sync::Arc;

use chronik_splitmix::SplitMix;
use parking_lot::Mutex;

use super::content::Inode;
use crate::disk::DiskError;
use crate::limits::UNSYNCED_DIRECTORY_OPERATIONS_MAX;

type DirectoryEntries = Vec<(Box<str>, Arc<Inode>)>;

#[derive(Debug)]
enum DirectoryOperation {
    Create(Box<str>, Arc<Inode>),
    Remove(Box<str>),
    Rename(Box<str>, Box<str>),
}

#[derive(Debug, Default)]
struct Directory {
    live: DirectoryEntries,
    /// The entries as of the last directory sync.
    durable: DirectoryEntries,
    /// The operations since the last directory sync, oldest first.
    unsynced: Vec<DirectoryOperation>,
    /// Whether the directory itself survives a power cut.
    synced: bool,
}

impl Directory {
    fn apply_unsynced(&mut self, operation: DirectoryOperation) {
        apply_operation(&mut self.live, &operation);
        self.unsynced.push(operation);
        if self.unsynced.len() > UNSYNCED_DIRECTORY_OPERATIONS_MAX {
            apply_operation(&mut self.durable, &self.unsynced.remove(0));
        }
    }

    /// Makes the first `survivors` unsynced operations durable and discards the rest.
    fn persist_first_operations(&mut self, survivors: usize) {
        let has_lost_operations = survivors < self.unsynced.len();
        for operation in self.unsynced.drain(..).take(survivors) {
            apply_operation(&mut self.durable, &operation);
        }
        if has_lost_operations {
            self.live.clone_from(&self.durable);
        }
    }

    fn find(&self, name: &str) -> Option<&Arc<Inode>> {
        search(&self.live, name).ok().map(|index| &self.live[index].1)
    }
}

fn search(entries: &DirectoryEntries, name: &str) -> Result<usize, usize> {
    entries.binary_search_by(|(entry_name, _)| (**entry_name).cmp(name))
}

fn apply_operation(entries: &mut DirectoryEntries, operation: &DirectoryOperation) {
    let mut take = |name| search(entries, name).ok().map(|index| entries.remove(index).1);
    let (name, inode) = match operation {
        DirectoryOperation::Create(name, inode) => (name, Some(Arc::clone(inode))),
        DirectoryOperation::Remove(name) => return drop(take(name)),
        DirectoryOperation::Rename(from, to) => (to, take(from)),
    };
    let Some(inode) = inode else { return };
    match search(entries, name) {
        Ok(index) => entries[index].1 = inode,
        Err(index) => entries.insert(index, (name.clone(), inode)),
    }
}

/// All directories of a disk.
#[derive(Debug, Default)]
pub(super) struct DirectoryTree {
    dirs: BTreeMap<Box<str>, Directory>,
}

impl DirectoryTree {
    /// Returns a copy in which all directories and files are synced.
    pub(super) fn synced_copy(&self) -> DirectoryTree {
        let copy = |directory: &Directory| {
            let file = |(name, inode): &(Box<str>, Arc<Inode>)| {
                let content = inode.content.lock().synced_copy();
                (name.clone(), Arc::new(Inode { content: Mutex::new(content) }))
            };
            let live: DirectoryEntries = directory.live.iter().map(file).collect();
            Directory { durable: live.clone(), live, unsynced: Vec::new(), synced: true }
        };
        DirectoryTree {
            dirs: self.dirs.iter().map(|(name, directory)| (name.clone(), copy(directory))).collect(),
        }
    }

    pub(super) fn dir_names(&self) -> Vec<String> {
        self.dirs.keys().map(|name| name.to_string()).collect()
    }

    pub(super) fn file_names(&self, dir: &str) -> Vec<String> {
        let live = self.dirs.get(dir).map_or(&[][..], |directory| &directory.live);
        live.iter().map(|(name, _)| name.to_string()).collect()
    }

    pub(super) fn has_dir(&self, dir: &str) -> bool {
        self.dirs.contains_key(dir)
    }

    pub(super) fn create_dir(&mut self, dir: &str) {
        self.dirs.entry(dir.into()).or_default();
    }

    /// Removes a directory and returns the number of bytes freed.
    pub(super) fn remove_dir(&mut self, dir: &str) -> u64 {
        self.dirs.remove(dir).map_or(0, |directory| total_bytes(&directory.live))
    }

    pub(super) fn find(&self, dir: &str, name: &str) -> Option<Arc<Inode>> {
        self.dirs.get(dir)?.find(name).cloned()
    }

    pub(super) fn create(&mut self, dir: &str, name: &str) -> Result<Arc<Inode>, DiskError> {
        let directory =
            self.dirs.get_mut(dir).ok_or_else(|| DiskError::NotFound { file: dir.to_string() })?;
        if directory.find(name).is_some() {
            return Err(DiskError::AlreadyExists { file: format!("{dir}/{name}") });
        }
        let inode = Arc::new(Inode::default());
        directory.apply_unsynced(DirectoryOperation::Create(name.into(), Arc::clone(&inode)));
        Ok(inode)
    }

    /// Removes a file and returns the number of bytes freed.
    pub(super) fn remove(&mut self, dir: &str, name: &str) -> Result<u64, DiskError> {
        let missing = || DiskError::NotFound { file: format!("{dir}/{name}") };
        let directory = self.dirs.get_mut(dir).ok_or_else(missing)?;
        let inode = directory.find(name).cloned().ok_or_else(missing)?;
        directory.apply_unsynced(DirectoryOperation::Remove(name.into()));
        let freed = inode.content.lock().length();
        Ok(freed)
    }

    /// Renames a file and returns the size of the file that it replaced, or zero.
    pub(super) fn rename(&mut self, dir: &str, from: &str, to: &str) -> Result<u64, DiskError> {
        let missing = || DiskError::NotFound { file: format!("{dir}/{from}") };
        let directory = self.dirs.get_mut(dir).ok_or_else(missing)?;
        directory.find(from).ok_or_else(missing)?;
        let freed = directory.find(to).map_or(0, |inode| inode.content.lock().length());
        directory.apply_unsynced(DirectoryOperation::Rename(from.into(), to.into()));
        Ok(freed)
    }

    pub(super) fn sync_dir(&mut self, dir: &str) {
        if let Some(directory) = self.dirs.get_mut(dir) {
            directory.synced = true;
            directory.persist_first_operations(usize::MAX);
        }
    }

    pub(super) fn crash_dropping_unsynced(&mut self) {
        self.dirs.retain(|_, directory| directory.synced);
        for directory in self.dirs.values_mut() {
            directory.persist_first_operations(0);
            for (_, inode) in &directory.live {
                inode.content.lock().crash_dropping_unsynced();
            }
        }
    }

    pub(super) fn crash_tearing_unsynced(&mut self, random: &mut SplitMix) {
        self.dirs.retain(|_, directory| directory.synced || random.below(2) == 0);
        for directory in self.dirs.values_mut() {
            directory.synced = true;
            let survivors = random.below(directory.unsynced.len() as u64 + 1);
            directory.persist_first_operations(usize::try_from(survivors).unwrap_or(usize::MAX));
            for (_, inode) in &directory.live {
                inode.content.lock().crash_tearing_unsynced(random);
            }
        }
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.dirs.values().map(|directory| total_bytes(&directory.live)).sum()
    }

    /// Returns the directory, name and synced length of each file whose path passes `filter`, sorted by path.
    pub(super) fn list_synced_lengths(&self, filter: impl Fn(&str) -> bool) -> Vec<(String, String, u64)> {
        let mut files = Vec::new();
        for (dir, directory) in &self.dirs {
            let names = directory.live.iter().filter(|(name, _)| filter(&format!("{dir}/{name}")));
            files.extend(names.map(|(name, inode)| {
                (dir.to_string(), name.to_string(), inode.content.lock().synced_bytes())
            }));
        }
        files
    }

    pub(super) fn unsynced_bytes(&self) -> u64 {
        let files = self.dirs.values().flat_map(|directory| &directory.live);
        files.map(|(_, inode)| inode.content.lock().unsynced_bytes()).sum()
    }
}

fn total_bytes(names: &DirectoryEntries) -> u64 {
    names.iter().map(|(_, inode)| inode.content.lock().length()).sum()
}
