//! [`MemDisk`], an in-memory disk with realistic failure behavior. It loses unsynced data on a power cut and
//! keeps it when only the process dies. On request it also runs out of space, fails operations and flips
//! bits.
//!
//! The cluster keeps a clone of the handle while a node is down. Large payloads are shared instead of copied;
//! see [`content`].

mod content;
mod descriptors;
mod faults;
mod file;
mod shared;
mod tree;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use chronik_splitmix::SplitMix;

use self::content::Inode;
use self::descriptors::DescriptorCounter;
use self::faults::FaultInjector;
use self::file::MemFile;
use self::shared::{DescriptorGuard, MemDiskState};
use self::tree::DirectoryTree;
use super::{Disk, DiskError, DiskFile};

pub use self::faults::{DiskFault, FaultPlan, FileScope};

/// What happens to unsynced file data and directory operations on a power cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsyncedPolicy {
    /// All unsynced changes are lost.
    Drop,
    /// A random part survives. Each unsynced 512-byte sector either survives or keeps its earlier content. A
    /// file may have any length that it had, or grew through, since its last sync. Of the operations since
    /// the last directory sync, some prefix survives.
    Torn {
        /// Selects the surviving part. The same seed on the same disk state gives the same outcome.
        seed: u64,
    },
    /// All unsynced changes survive.
    Keep,
}

/// The location of a flipped bit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BitFlip {
    /// The directory of the file.
    pub dir: String,
    /// The name of the file.
    pub name: String,
    /// The byte position in the file.
    pub byte: u64,
    /// The bit in that byte, from 0 (least significant) to 7.
    pub bit: u8,
}

/// A point-in-time copy of a disk's contents. It shares memory with the disk.
#[derive(Debug)]
pub struct DiskImage(DirectoryTree);

/// An in-memory disk. A clone is another handle to the same disk.
#[derive(Clone, Debug, Default)]
pub struct MemDisk {
    shared: Arc<MemDiskState>,
}

impl MemDisk {
    /// Creates an empty disk without a quota.
    pub fn new() -> MemDisk {
        MemDisk::default()
    }

    /// Simulates a power cut. All open handles become stale.
    pub fn crash(&self, policy: UnsyncedPolicy) {
        self.simulate_process_kill();
        let mut tree = self.shared.tree.lock();
        match policy {
            UnsyncedPolicy::Keep => {}
            UnsyncedPolicy::Drop => tree.crash_dropping_unsynced(),
            UnsyncedPolicy::Torn { seed } => tree.crash_tearing_unsynced(&mut SplitMix::new(seed)),
        }
        self.shared.device.used_bytes.store(tree.used_bytes(), Ordering::Relaxed);
    }

    /// Simulates a process kill, which loses no data. All open handles become stale, and a file whose sync
    /// failed becomes writable again.
    pub fn simulate_process_kill(&self) {
        self.shared.device.incarnation.fetch_add(1, Ordering::Relaxed);
        self.shared.device.descriptors.close_all();
        self.shared.device.faults.restore_power();
    }

    /// Schedules a power cut: `changes` more mutating operations succeed, and then every operation fails.
    /// Call [`crash`](Self::crash) to decide what survived, or [`simulate_process_kill`](Self::simulate_process_kill) to keep everything; both
    /// restore the power.
    pub fn cut_power_after(&self, changes: u64) {
        self.shared.device.faults.cut_power_after(changes);
    }

    /// Whether the scheduled power cut has happened.
    pub fn is_power_cut(&self) -> bool {
        self.shared.device.faults.is_power_cut()
    }

    /// Simulates replacing the disk with an empty one. All open handles become stale.
    pub fn wipe(&self) {
        self.simulate_process_kill();
        *self.shared.tree.lock() = DirectoryTree::default();
        self.shared.device.used_bytes.store(0, Ordering::Relaxed);
    }

    /// Returns a copy of the current contents, including unsynced data.
    pub fn capture_image(&self) -> DiskImage {
        DiskImage(self.shared.tree.lock().synced_copy())
    }

    /// Replaces the disk's contents with `image`, fully synced. All open handles become stale.
    pub fn restore_image(&self, image: &DiskImage) {
        self.simulate_process_kill();
        let mut tree = self.shared.tree.lock();
        *tree = image.0.synced_copy();
        self.shared.device.used_bytes.store(tree.used_bytes(), Ordering::Relaxed);
    }

    /// Schedules a fault.
    ///
    /// # Panics
    /// If `FAULT_PLANS_MAX` plans are already pending.
    pub fn inject_fault(&self, plan: FaultPlan) {
        self.shared.device.faults.inject(plan);
    }

    /// Cancels all pending fault plans, and a scheduled power cut that has not happened yet.
    pub fn clear_faults(&self) {
        self.shared.device.faults.clear();
    }

    /// Returns how often `fault` has fired since the disk was created.
    pub fn faults_fired(&self, fault: DiskFault) -> u64 {
        self.shared.device.faults.fired_count(fault)
    }

    /// Limits the total size of all files, or removes the limit. Existing data is kept.
    pub fn set_quota(&self, bytes: Option<u64>) {
        self.shared.device.quota_bytes.store(bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Limits the number of open files, or removes the limit. Files that are already open stay open; opening
    /// another one beyond the limit fails with `EMFILE`.
    pub fn limit_open_files(&self, max: Option<u64>) {
        self.shared.device.descriptors.set_limit(max);
    }

    /// Returns how many operations have failed on the open file limit since the disk was created.
    pub fn rejected_opens(&self) -> u64 {
        self.shared.device.descriptors.rejected_opens()
    }

    /// Makes the next `count` file syncs fail. Each affected file rejects writes and syncs until the node
    /// restarts.
    pub fn fail_next_syncs(&self, count: u32) {
        self.inject_fault(FaultPlan {
            fault: DiskFault::Sync,
            scope: FileScope::everywhere(),
            skip: 0,
            times: count,
        });
    }

    /// Simulates bit rot by flipping one bit of a file. Returns false if the file or the byte does not exist.
    pub fn flip_bit(&self, dir: &str, name: &str, byte: u64, bit: u8) -> bool {
        let inode = self.shared.tree.lock().find(dir, name);
        inode.is_some_and(|inode| inode.content.lock().flip_bit(byte, bit))
    }

    /// Flips a bit that `seed` selects among the synced bytes of the files in `scope`. Returns its location,
    /// or `None` if there is no such byte. Calling [`flip_bit`](Self::flip_bit) with that location undoes the
    /// flip.
    pub fn flip_random_bit(&self, seed: u64, scope: &FileScope) -> Option<BitFlip> {
        let tree = self.shared.tree.lock();
        let files: Vec<(String, String, u64)> = tree.list_synced_lengths(|path| scope.matches(path));
        drop(tree);
        let total: u64 = files.iter().map(|(.., bytes)| bytes).sum();
        let mut random = SplitMix::new(seed);
        let mut byte = (total > 0).then(|| random.below(total))?;
        let bit = (random.below(8) & 7) as u8;
        for (dir, name, bytes) in files {
            if byte < bytes {
                return self.flip_bit(&dir, &name, byte, bit).then_some(BitFlip { dir, name, byte, bit });
            }
            byte -= bytes;
        }
        None
    }

    /// Deletes the files in `scope` and returns their number.
    pub fn remove_files(&self, scope: &FileScope) -> usize {
        let mut tree = self.shared.tree.lock();
        let files = tree.list_synced_lengths(|path| scope.matches(path));
        let freed: u64 = files.iter().filter_map(|(dir, name, _)| tree.remove(dir, name).ok()).sum();
        drop(tree);
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        files.len()
    }

    /// Whether a directory exists. Injected faults do not apply.
    pub fn has_dir(&self, dir: &str) -> bool {
        self.shared.tree.lock().has_dir(dir)
    }

    /// Returns the length of a file, or `None` if it does not exist.
    pub fn file_length(&self, dir: &str, name: &str) -> Option<u64> {
        let inode = self.shared.tree.lock().find(dir, name)?;
        let length = inode.content.lock().length();
        Some(length)
    }

    /// Returns the total size of all files.
    pub fn used_bytes(&self) -> u64 {
        self.shared.device.used_bytes.load(Ordering::Relaxed)
    }

    /// Returns the number of appended bytes that are not yet synced.
    pub fn unsynced_bytes(&self) -> u64 {
        self.shared.tree.lock().unsynced_bytes()
    }

    /// Returns the number of successful file syncs since the disk was created.
    pub fn sync_count(&self) -> u64 {
        self.shared.device.syncs.load(Ordering::Relaxed)
    }

    /// Returns how often the writeback of a file was started. That makes nothing durable.
    pub fn writeback_count(&self) -> u64 {
        self.shared.device.writebacks.load(Ordering::Relaxed)
    }

    /// Changes the quota, if the disk has one.
    fn change_quota(&self, change: impl Fn(u64) -> u64) {
        let changed = |quota| if quota == u64::MAX { quota } else { change(quota) };
        self.shared.device.quota_bytes.update(Ordering::Relaxed, Ordering::Relaxed, changed);
    }

    fn faults(&self) -> &FaultInjector {
        &self.shared.device.faults
    }

    fn descriptors(&self) -> &DescriptorCounter {
        &self.shared.device.descriptors
    }

    fn new_handle(&self, path: String, inode: Arc<Inode>) -> Arc<dyn DiskFile> {
        let incarnation = self.shared.device.incarnation.load(Ordering::Relaxed);
        let _descriptor = DescriptorGuard::acquire(&self.shared, incarnation);
        Arc::new(MemFile {
            shared: Arc::clone(&self.shared),
            path: path.into(),
            inode,
            incarnation,
            _descriptor,
        })
    }
}

impl Disk for MemDisk {
    fn list_dirs(&self) -> Result<Vec<String>, DiskError> {
        self.faults().check_power("")?;
        self.descriptors().check_available("list", "")?;
        Ok(self.shared.tree.lock().dir_names())
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError> {
        self.faults().check_power(dir)?;
        self.descriptors().check_available("list", dir)?;
        Ok(self.shared.tree.lock().file_names(dir))
    }

    fn create_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.faults().count_write_and_check_power(dir)?;
        self.shared.tree.lock().create_dir(dir);
        Ok(())
    }

    fn remove_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.faults().count_write_and_check_power(dir)?;
        let freed = self.shared.tree.lock().remove_dir(dir);
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        Ok(())
    }

    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let path = format!("{dir}/{name}");
        self.faults().count_write_and_check_power(&path)?;
        self.faults().fail_if_planned(DiskFault::Open, "open", &path)?;
        self.descriptors().check_available("open", &path)?;
        let inode = self.shared.tree.lock().create(dir, name)?;
        Ok(self.new_handle(path, inode))
    }

    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let path = format!("{dir}/{name}");
        self.faults().check_power(&path)?;
        self.faults().fail_if_planned(DiskFault::Open, "open", &path)?;
        self.descriptors().check_available("open", &path)?;
        match self.shared.tree.lock().find(dir, name) {
            Some(inode) => Ok(self.new_handle(path, inode)),
            None => Err(DiskError::NotFound { file: path }),
        }
    }

    fn remove(&self, dir: &str, name: &str) -> Result<(), DiskError> {
        self.faults().count_write_and_check_power(dir)?;
        let freed = self.shared.tree.lock().remove(dir, name)?;
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        Ok(())
    }

    fn rename(&self, dir: &str, from: &str, to: &str) -> Result<(), DiskError> {
        self.faults().count_write_and_check_power(dir)?;
        let freed = self.shared.tree.lock().rename(dir, from, to)?;
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        Ok(())
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.faults().count_write_and_check_power(dir)?;
        self.faults().fail_if_planned(DiskFault::SyncDir, "sync directory", dir)?;
        self.shared.tree.lock().sync_dir(dir);
        Ok(())
    }

    fn available_bytes(&self) -> Result<Option<u64>, DiskError> {
        let quota = self.shared.device.quota_bytes.load(Ordering::Relaxed);
        Ok((quota != u64::MAX).then(|| quota.saturating_sub(self.used_bytes())))
    }

    fn grow_reserve(&self, bytes: u64) -> Result<(), DiskError> {
        let growth =
            bytes.saturating_sub(self.shared.device.reserved_bytes.fetch_max(bytes, Ordering::Relaxed));
        self.change_quota(|quota| quota.saturating_sub(growth));
        Ok(())
    }

    fn reserved_bytes(&self) -> u64 {
        self.shared.device.reserved_bytes.load(Ordering::Relaxed)
    }

    fn release_reserved(&self, bytes: u64) -> bool {
        let bytes = bytes.min(self.reserved_bytes());
        self.shared.device.reserved_bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.change_quota(|quota| quota + bytes);
        bytes > 0
    }

    fn volume_bytes(&self) -> Result<Option<u64>, DiskError> {
        Ok(Some(self.shared.device.quota_bytes.load(Ordering::Relaxed)).filter(|quota| *quota != u64::MAX))
    }
}
