//! Keeps the [pinned](super::Disk::pin) files of a [`FileDisk`](super::FileDisk) readable after their removal.
//!
//! A pin is only an entry in a table, so a backup of any number of files needs no file descriptors and no disk I/O
//! to begin. Just before a pinned file is removed or replaced, it gets a second hard link in the root directory,
//! which is deleted with the last pin of that file, or at the next start.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::read_only::open_read_only;
use super::reading::list_names;
use super::{DiskError, PinnedFile, platform};

/// The start of the names of the links. A number follows.
const LINK_PREFIX: &str = "backup.pinned-";

/// The pinned files of one data directory.
#[derive(Debug)]
pub(super) struct Pins {
    root: PathBuf,
    table: Arc<Mutex<Table>>,
}

#[derive(Debug, Default)]
struct Table {
    /// The pins of the files that still have their own name.
    pins: BTreeMap<PathBuf, Weak<Pin>>,
    links_created: u64,
    linked_bytes: u64,
}

#[derive(Debug)]
struct Pin {
    table: Arc<Mutex<Table>>,
    path: PathBuf,
    /// The name and size of the file after its removal. The file is lost if that link could not be created.
    link: Mutex<Option<(PathBuf, u64)>>,
}

impl Pins {
    /// Deletes the links that an earlier process has left.
    pub(super) fn open(root: &Path) -> Result<Pins, DiskError> {
        for name in list_names(root)?.iter().filter(|name| name.starts_with(LINK_PREFIX)) {
            let path = root.join(name);
            platform::remove_file(&path).map_err(|source| DiskError::from_io("remove", &path, source))?;
        }
        Ok(Pins { root: root.to_path_buf(), table: Arc::default() })
    }

    pub(super) fn pin(&self, path: PathBuf) -> PinnedFile {
        let mut table = self.table.lock();
        let pin = table.pins.get(&path).and_then(Weak::upgrade).unwrap_or_else(|| {
            Arc::new(Pin { table: Arc::clone(&self.table), path: path.clone(), link: Mutex::default() })
        });
        table.pins.insert(path, Arc::downgrade(&pin));
        Arc::new(move || {
            // The lock keeps the file from losing its name between the lookup and the open.
            let link = pin.link.lock();
            open_read_only(link.as_ref().map_or(&pin.path, |(name, _)| name))
        })
    }

    pub(super) fn linked_bytes(&self) -> u64 {
        self.table.lock().linked_bytes
    }

    /// Links the pinned file at `path`, or those in that directory. Call it before they lose their names.
    pub(super) fn keep(&self, path: &Path) {
        let mut table = self.table.lock();
        let below = table.pins.range(path.to_path_buf()..).map(|(pinned, _)| pinned);
        let paths: Vec<_> = below.take_while(|pinned| pinned.starts_with(path)).cloned().collect();
        let pins: Vec<_> = paths.iter().filter_map(|pinned| table.pins.remove(pinned)?.upgrade()).collect();
        let first = table.links_created;
        table.links_created += pins.len() as u64;
        drop(table);
        for (number, pin) in (first..).zip(pins) {
            let (mut link, name) = (pin.link.lock(), self.root.join(format!("{LINK_PREFIX}{number}")));
            // A backup must not keep the node from freeing space. Without the link, reading the file fails.
            let linked = fs::hard_link(&pin.path, &name).and_then(|()| fs::metadata(&name));
            let bytes = linked.map_or(0, |file| file.len());
            self.table.lock().linked_bytes += bytes;
            *link = Some((name, bytes));
        }
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        if let Some((link, bytes)) = self.link.get_mut() {
            // If this fails, the next start deletes the link.
            let _ = platform::remove_file(link);
            self.table.lock().linked_bytes -= *bytes;
            return;
        }
        let mut table = self.table.lock();
        // The file may have been pinned again meanwhile.
        if table.pins.get(&self.path).is_some_and(|pin| pin.strong_count() == 0) {
            table.pins.remove(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Disk, FileDisk};

    fn write(disk: &FileDisk, dir: &str, name: &str, text: &'static str) {
        disk.create_dir(dir).unwrap();
        disk.create(dir, name).unwrap().append(&[text.into()]).unwrap();
    }

    fn links(root: &Path) -> usize {
        list_names(root).unwrap().iter().filter(|name| name.starts_with(LINK_PREFIX)).count()
    }

    #[test]
    fn pinned_file_outlives_its_name_until_the_last_pin_is_dropped() {
        let root = tempfile::tempdir().unwrap();
        let disk = FileDisk::open(root.path()).unwrap();
        let files = [("a", "removed", "1"), ("a", "replaced", "2"), ("b", "file", "3"), ("b2", "kept", "4")];
        files.iter().for_each(|(dir, name, text)| write(&disk, dir, name, text));
        let pins = files.map(|(dir, name, _)| disk.pin(dir, name));
        let second = disk.pin("a", "removed");
        write(&disk, "a", "new", "5");
        disk.remove("a", "removed").unwrap();
        write(&disk, "a", "removed", "6");
        disk.rename("a", "new", "replaced").unwrap();
        disk.remove_dir("b").unwrap();
        for (pin, (_, _, text)) in pins.iter().zip(files) {
            assert_eq!(pin().unwrap().read_at(0, 1, 1).unwrap(), text);
        }
        assert_eq!(links(root.path()), 3);
        drop(pins);
        disk.remove_dir("b2").unwrap();
        assert_eq!(links(root.path()), 1);
        FileDisk::open(root.path()).unwrap();
        assert_eq!(links(root.path()), 0, "a start deletes the links that a crash has left");
        drop(second);
    }
}
