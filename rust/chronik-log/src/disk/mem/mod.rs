//! A disk in memory that behaves like one: it loses what was not synced when the power goes, keeps it when
//! only the process goes, fills up, fails to sync and rots on request.
//!
//! The cluster keeps a clone of the handle while a node is down. Holds no payload twice: see [`content`].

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

/// What becomes of unsynced bytes and names when the machine loses power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnsyncedPolicy {
    /// All of it is lost.
    Drop,
    /// An arbitrary part survives: any of the unsynced 512-byte sectors, the others read as what was there
    /// before; any length that the file had since its last sync, or on the way there; and the names made since
    /// the last directory sync up to some point.
    Torn {
        /// Chooses the part; the same seed on the same disk gives the same outcome.
        seed: u64,
    },
    /// All of it survives.
    Keep,
}

/// A bit that rotted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BitFlip {
    /// Directory of the file.
    pub dir: String,
    /// Its name.
    pub name: String,
    /// Position in it, bytes.
    pub byte: u64,
    /// Which bit of that byte.
    pub bit: u8,
}

/// Everything that was on a disk at one instant. Shares its bytes with the disk.
#[derive(Debug)]
pub struct DiskImage(DirectoryTree);

/// A disk in memory. Cloning gives another handle to the same disk.
#[derive(Clone, Debug, Default)]
pub struct MemDisk {
    shared: Arc<MemDiskState>,
}

impl MemDisk {
    /// An empty disk without a quota.
    pub fn new() -> MemDisk {
        MemDisk::default()
    }

    /// The machine loses power. Handles opened before fail from now on.
    pub fn crash(&self, policy: UnsyncedPolicy) {
        self.kill();
        let mut tree = self.shared.tree.lock();
        match policy {
            UnsyncedPolicy::Keep => {}
            UnsyncedPolicy::Drop => tree.crash_drop(),
            UnsyncedPolicy::Torn { seed } => tree.crash_torn(&mut SplitMix::new(seed)),
        }
        self.shared.device.used_bytes.store(tree.used_bytes(), Ordering::Relaxed);
    }

    /// The process dies, the machine lives: nothing is lost. Handles opened before fail from now on, and a file
    /// whose sync failed may be written again.
    pub fn kill(&self) {
        self.shared.device.incarnation.fetch_add(1, Ordering::Relaxed);
        self.shared.device.descriptors.close_all();
        self.shared.device.faults.restore_power();
    }

    /// The power goes in the middle of what the node does: `changes` more operations that change the disk succeed,
    /// then every operation fails until [`crash`](Self::crash) says what survived, or [`kill`](Self::kill) that
    /// all did.
    pub fn cut_power_after(&self, changes: u64) {
        self.shared.device.faults.cut_power_after(changes);
    }

    /// Whether a power cut that was announced has come.
    pub fn is_power_cut(&self) -> bool {
        self.shared.device.faults.is_power_cut()
    }

    /// The disk is replaced by an empty one. Handles opened before fail from now on.
    pub fn wipe(&self) {
        self.kill();
        *self.shared.tree.lock() = DirectoryTree::default();
        self.shared.device.used_bytes.store(0, Ordering::Relaxed);
    }

    /// Everything on the disk as of now, synced or not.
    pub fn image(&self) -> DiskImage {
        DiskImage(self.shared.tree.lock().synced_copy())
    }

    /// The disk holds what an image holds, all of it synced, and nothing else. Handles opened before fail from now on.
    pub fn restore(&self, image: &DiskImage) {
        self.kill();
        let mut tree = self.shared.tree.lock();
        *tree = image.0.synced_copy();
        self.shared.device.used_bytes.store(tree.used_bytes(), Ordering::Relaxed);
    }

    /// Lets an operation fail some time.
    ///
    /// # Panics
    /// If more plans wait than a disk takes.
    pub fn inject(&self, plan: FaultPlan) {
        self.shared.device.faults.inject(plan);
    }

    /// Forgets the plans that were injected, and a power cut that was announced and has not come.
    pub fn clear_faults(&self) {
        self.shared.device.faults.clear();
    }

    /// How often a fault was played since the disk was made.
    pub fn faults_fired(&self, fault: DiskFault) -> u64 {
        self.shared.device.faults.fired_count(fault)
    }

    /// Bounds the bytes in all files, or lifts the bound. Files already there stay.
    pub fn set_quota(&self, bytes: Option<u64>) {
        self.shared.device.quota_bytes.store(bytes.unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Bounds the files that the node has open at a time, or lifts the bound. Those that are open stay so; whatever
    /// opens another one fails as it does when a process runs out of descriptors.
    pub fn limit_open_files(&self, max: Option<u64>) {
        self.shared.device.descriptors.set_limit(max);
    }

    /// How often something could not be opened for want of a descriptor, since the disk was made.
    pub fn rejected_opens(&self) -> u64 {
        self.shared.device.descriptors.rejected_opens()
    }

    /// The next `count` file syncs fail, and those files with them until the node restarts.
    pub fn fail_next_syncs(&self, count: u32) {
        self.inject(FaultPlan {
            fault: DiskFault::Sync,
            scope: FileScope::everywhere(),
            skip: 0,
            times: count,
        });
    }

    /// The medium rots: one bit of a file flips. False if the file has no such byte.
    pub fn flip_bit(&self, dir: &str, name: &str, byte: u64, bit: u8) -> bool {
        let inode = self.shared.tree.lock().find(dir, name);
        inode.is_some_and(|inode| inode.content.lock().flip_bit(byte, bit))
    }

    /// The medium rots at a place that `seed` chooses among the synced bytes of the files in `scope`; says where,
    /// or `None` if there is no such byte. [`flip_bit`](Self::flip_bit) with the same place takes it back.
    pub fn flip_random_bit(&self, seed: u64, scope: &FileScope) -> Option<BitFlip> {
        let tree = self.shared.tree.lock();
        let files: Vec<(String, String, u64)> = tree.synced_bytes(|path| scope.matches(path));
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

    /// Files in `scope` are lost, with their names. Returns how many there were.
    pub fn remove_files(&self, scope: &FileScope) -> usize {
        let mut tree = self.shared.tree.lock();
        let files = tree.synced_bytes(|path| scope.matches(path));
        let freed: u64 = files.iter().filter_map(|(dir, name, _)| tree.remove(dir, name).ok()).sum();
        drop(tree);
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        files.len()
    }

    /// Length of a file, bytes; `None` if there is none.
    pub fn file_bytes(&self, dir: &str, name: &str) -> Option<u64> {
        let inode = self.shared.tree.lock().find(dir, name)?;
        let length = inode.content.lock().length();
        Some(length)
    }

    /// Bytes in all files.
    pub fn used_bytes(&self) -> u64 {
        self.shared.device.used_bytes.load(Ordering::Relaxed)
    }

    /// Bytes that a power cut would lose.
    pub fn unsynced_bytes(&self) -> u64 {
        self.shared.tree.lock().unsynced_bytes()
    }

    /// File syncs that succeeded since the disk was made.
    pub fn sync_count(&self) -> u64 {
        self.shared.device.syncs.load(Ordering::Relaxed)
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
        self.faults().admit_read("")?;
        self.descriptors().check_available("list", "")?;
        Ok(self.shared.tree.lock().dir_names())
    }

    fn list(&self, dir: &str) -> Result<Vec<String>, DiskError> {
        self.faults().admit_read(dir)?;
        self.descriptors().check_available("list", dir)?;
        Ok(self.shared.tree.lock().file_names(dir))
    }

    fn create_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.faults().admit_change(dir)?;
        self.shared.tree.lock().create_dir(dir);
        Ok(())
    }

    fn remove_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.faults().admit_change(dir)?;
        let freed = self.shared.tree.lock().remove_dir(dir);
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        Ok(())
    }

    fn create(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let path = format!("{dir}/{name}");
        self.faults().admit_change(&path)?;
        self.faults().check(DiskFault::Open, "open", &path)?;
        self.descriptors().check_available("open", &path)?;
        let inode = self.shared.tree.lock().create(dir, name)?;
        Ok(self.new_handle(path, inode))
    }

    fn open(&self, dir: &str, name: &str) -> Result<Arc<dyn DiskFile>, DiskError> {
        let path = format!("{dir}/{name}");
        self.faults().admit_read(&path)?;
        self.faults().check(DiskFault::Open, "open", &path)?;
        self.descriptors().check_available("open", &path)?;
        match self.shared.tree.lock().find(dir, name) {
            Some(inode) => Ok(self.new_handle(path, inode)),
            None => Err(DiskError::NotFound { file: path }),
        }
    }

    fn remove(&self, dir: &str, name: &str) -> Result<(), DiskError> {
        self.faults().admit_change(dir)?;
        let freed = self.shared.tree.lock().remove(dir, name)?;
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        Ok(())
    }

    fn rename(&self, dir: &str, from: &str, to: &str) -> Result<(), DiskError> {
        self.faults().admit_change(dir)?;
        let freed = self.shared.tree.lock().rename(dir, from, to)?;
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        Ok(())
    }

    fn sync_dir(&self, dir: &str) -> Result<(), DiskError> {
        self.faults().admit_change(dir)?;
        self.faults().check(DiskFault::SyncDir, "sync directory", dir)?;
        self.shared.tree.lock().sync_dir(dir);
        Ok(())
    }

    fn available_bytes(&self) -> Result<Option<u64>, DiskError> {
        let quota = self.shared.device.quota_bytes.load(Ordering::Relaxed);
        Ok((quota != u64::MAX).then(|| quota.saturating_sub(self.used_bytes())))
    }
}
