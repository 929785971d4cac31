//! [`JournaledDisk`], which adds a journal to another disk.

use std::sync::Arc;

use super::buffers::BufferedFile;
use super::{Journal, JournalConfig};
use crate::disk::{AppendJournal, Disk, DiskError, DiskFile, PinnedFile, pin_opened};
use crate::segment;

/// A disk whose logs share a [`Journal`]. Its segments include the appends that are not written yet, and its disk reserve
/// excludes the part that is kept for a replay.
#[derive(Debug)]
pub struct JournaledDisk {
    inner: Arc<dyn Disk>,
    journal: Arc<Journal>,
}

impl JournaledDisk {
    /// Wraps a disk whose previous journal has been [replayed](super::replay). `wake` is called when
    /// [`Journal::maintain`] has work, and must not block.
    pub fn new(
        inner: Arc<dyn Disk>,
        config: JournalConfig,
        wake: impl Fn() + Send + Sync + 'static,
    ) -> JournaledDisk {
        let journal = Arc::new(Journal::new(Arc::clone(&inner), config, Arc::new(wake)));
        JournaledDisk { inner, journal }
    }

    /// Returns the journal, for the thread that maintains it.
    pub fn shared_journal(&self) -> Arc<Journal> {
        Arc::clone(&self.journal)
    }

    fn buffer_if_segment(&self, dir: &str, name: &str, file: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        match segment::parse_file_name(name) {
            Some(_) => BufferedFile::new(&format!("{dir}/{name}"), file, Arc::clone(&self.journal.buffers)),
            None => file,
        }
    }

    /// Completes a file before the inner disk accesses it by name.
    fn flush(&self, dir: &str, name: &str) -> Result<(), DiskError> {
        self.journal.buffers.get(&format!("{dir}/{name}")).map_or(Ok(()), |file| file.flush())
    }
}

impl Disk for JournaledDisk {
    fn journal(&self) -> Option<&dyn AppendJournal> {
        Some(&*self.journal)
    }

    fn remove(&self, dir: &str, name: &str) -> Result<(), DiskError> {
        self.inner.remove(dir, name)?;
        let path = format!("{dir}/{name}");
        self.journal.buffers.get(&path).iter().for_each(|file| file.on_removed());
        self.journal.close_segments(&path);
        Ok(())
    }

    fn remove_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.remove_dirs(&[dir.to_owned()])
    }

    fn remove_dirs(&self, dirs: &[String]) -> Result<(), DiskError> {
        self.inner.remove_dirs(dirs)?;
        for prefix in dirs.iter().map(|dir| format!("{dir}/")) {
            self.journal.buffers.with_prefix(&prefix).iter().for_each(|file| file.on_removed());
            self.journal.close_segments(&prefix);
        }
        Ok(())
    }

    fn list_dirs(&self) -> Result<Vec<String>, DiskError> {
        self.inner.list_dirs()
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError> {
        self.inner.list(dir)
    }

    fn create_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.inner.create_dir(dir)
    }

    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        Ok(self.buffer_if_segment(dir, name, self.inner.create(dir, name)?))
    }

    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        match self.journal.buffers.get(&format!("{dir}/{name}")) {
            Some(file) => Ok(file),
            None => Ok(self.buffer_if_segment(dir, name, self.inner.open(dir, name)?)),
        }
    }

    fn pin(&self, dir: &str, name: &str) -> PinnedFile {
        match self.flush(dir, name) {
            Ok(()) => self.inner.pin(dir, name),
            Err(_) => pin_opened(self, dir, name),
        }
    }

    fn pinned_bytes(&self) -> u64 {
        self.inner.pinned_bytes()
    }

    fn uncached_view(&self) -> Option<Arc<dyn Disk>> {
        self.inner.uncached_view()
    }

    fn rename(&self, dir: &str, from: &str, to: &str) -> Result<(), DiskError> {
        self.flush(dir, from)?;
        self.flush(dir, to)?;
        self.inner.rename(dir, from, to)
    }

    fn duplicate(&self, dir: &str, name: &str, to_dir: &str) -> Result<(), DiskError> {
        self.flush(dir, name)?;
        self.inner.duplicate(dir, name, to_dir)
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.inner.sync_dir(dir)
    }

    fn sync_files(&self, files: &[Arc<dyn DiskFile>]) -> Result<(), DiskError> {
        self.inner.sync_files(files)
    }

    fn wait_for_removals(&self) {
        self.inner.wait_for_removals();
    }

    fn close(&self) {
        self.inner.close();
    }

    fn available_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(self
            .inner
            .available_bytes()?
            .map(|bytes| bytes.saturating_sub(self.journal.buffers.bytes() as u64)))
    }

    fn grow_reserve(&self, bytes: u64) -> Result<(), DiskError> {
        let kept_bytes = self.journal.reserve.lock();
        self.inner.grow_reserve(bytes + *kept_bytes)
    }

    fn reserved_bytes(&self) -> u64 {
        let kept_bytes = self.journal.reserve.lock();
        self.inner.reserved_bytes().saturating_sub(*kept_bytes)
    }

    fn release_reserved(&self, bytes: u64) -> bool {
        let kept_bytes = self.journal.reserve.lock();
        let usable_bytes = self.inner.reserved_bytes().saturating_sub(*kept_bytes);
        usable_bytes > 0 && self.inner.release_reserved(bytes.min(usable_bytes))
    }

    fn volume_bytes(&self) -> Result<Option<u64>, DiskError> {
        self.inner.volume_bytes()
    }
}
