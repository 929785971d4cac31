//! An open file of a [`MemDisk`](super::MemDisk), which applies the disk's quota and injected faults to each
//! operation.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use parking_lot::MutexGuard;

use super::content::{Content, Inode};
use super::faults::DiskFault;
use super::shared::{DescriptorGuard, MemDiskState};
use crate::disk::non_blocking::{self, ColdBytes};
use crate::disk::{DiskError, DiskFile, DiskFullCause};

/// A file handle that is valid for one incarnation of the node. Clones share one descriptor.
#[derive(Clone, Debug)]
pub(super) struct MemFile {
    pub(super) shared: Arc<MemDiskState>,
    /// The `dir/name` under which the file was opened.
    pub(super) path: Box<str>,
    pub(super) inode: Arc<Inode>,
    pub(super) incarnation: u64,
    /// Held only so that the descriptor is released when the last clone is dropped.
    pub(super) _descriptor: Arc<DescriptorGuard>,
}

impl MemFile {
    fn lock_content(&self) -> Result<MutexGuard<'_, Content>, DiskError> {
        if self.shared.device.incarnation.load(Ordering::Relaxed) != self.incarnation {
            return Err(DiskError::Stale { file: self.path.to_string() });
        }
        Ok(self.inode.content.lock())
    }

    /// Locks the content for a mutating operation. Fails if the handle is stale, the power is off or a sync
    /// has failed.
    fn lock_content_for_write(&self) -> Result<MutexGuard<'_, Content>, DiskError> {
        let content = self.lock_content()?;
        self.shared.device.faults.count_write_and_check_power(&self.path)?;
        if content.sync_failed_in == Some(self.incarnation) {
            return Err(DiskError::SyncFailed { file: self.path.to_string() });
        }
        Ok(content)
    }

    fn check_fault(&self, fault: DiskFault, action: &'static str) -> Result<(), DiskError> {
        self.shared.device.faults.fail_if_planned(fault, action, &self.path)
    }

    /// Charges `bytes` to the quota, or fails with [`DiskError::Full`].
    fn reserve_space(&self, bytes: u64) -> Result<(), DiskError> {
        let device = &self.shared.device;
        let quota = device.quota_bytes.load(Ordering::Relaxed);
        let used = device.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        if bytes > 0 && used.saturating_add(bytes) > quota {
            device.used_bytes.fetch_sub(bytes, Ordering::Relaxed);
            return Err(DiskError::Full { file: self.path.to_string(), cause: DiskFullCause::Space });
        }
        Ok(())
    }
}

impl DiskFile for MemFile {
    fn len(&self) -> u64 {
        self.inode.content.lock().length()
    }

    fn append(&self, buffers: &[Bytes]) -> Result<u64, DiskError> {
        let mut content = self.lock_content_for_write()?;
        let position = content.length();
        if let Err(error) = self.check_fault(DiskFault::Write, "append to") {
            let partial = first_half(buffers);
            self.reserve_space(partial.len() as u64)?;
            content.append(std::slice::from_ref(&partial), partial.len());
            return Err(error);
        }
        let total = buffers.iter().map(Bytes::len).sum::<usize>();
        self.reserve_space(total as u64)?;
        content.append(buffers, total);
        Ok(position)
    }

    fn write_at(&self, position: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let mut content = self.lock_content_for_write()?;
        self.check_fault(DiskFault::Write, "write")?;
        if self.shared.device.faults.should_fail(DiskFault::FullOnOverwrite, &self.path) {
            return Err(DiskError::Full { file: self.path.to_string(), cause: DiskFullCause::Space });
        }
        // In-place writes may exceed the quota. The files that they grow are tiny and hold votes, and
        // elections must continue on a full disk.
        let growth = (position + bytes.len() as u64).saturating_sub(content.length());
        self.shared.device.used_bytes.fetch_add(growth, Ordering::Relaxed);
        content.write_at(position, bytes);
        Ok(())
    }

    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError> {
        let content = self.lock_content()?;
        let device = &self.shared.device;
        device.faults.check_power(&self.path)?;
        if non_blocking::is_enabled() && device.faults.should_fail(DiskFault::ColdRead, &self.path) {
            let file = Arc::new(self.clone());
            return Err(non_blocking::record_miss(&self.path, ColdBytes { file, position, length: at_most }));
        }
        self.check_fault(DiskFault::Read, "read")?;
        let past_end = || DiskError::PastEnd {
            file: self.path.to_string(),
            length: content.length(),
            position,
            requested: at_least,
        };
        // The number of positions at which a read of this length can start.
        let start_positions = (content.length() + 1).checked_sub(at_least as u64).ok_or_else(past_end)?;
        let misdirected = (start_positions > 1 && position < start_positions)
            .then(|| device.faults.try_fire(DiskFault::MisdirectedRead, &self.path))
            .flatten();
        let from = misdirected.map_or(position, |mut random| {
            (position + 1 + random.below(start_positions - 1)) % start_positions
        });
        content.read(from, at_least, at_most).ok_or_else(past_end)
    }

    fn truncate(&self, length: u64) -> Result<(), DiskError> {
        let mut content = self.lock_content_for_write()?;
        self.check_fault(DiskFault::Write, "truncate")?;
        let freed = content.length().saturating_sub(length);
        content.truncate(length);
        self.shared.device.used_bytes.fetch_sub(freed, Ordering::Relaxed);
        Ok(())
    }

    fn start_writeback(&self) {
        self.shared.device.writebacks.fetch_add(1, Ordering::Relaxed);
    }

    fn sync(&self) -> Result<(), DiskError> {
        let mut content = self.lock_content_for_write()?;
        let device = &self.shared.device;
        if let Err(error) = self.check_fault(DiskFault::Sync, "sync") {
            content.sync_failed_in = Some(self.incarnation);
            content.fail_sync();
            return Err(error);
        }
        device.syncs.fetch_add(1, Ordering::Relaxed);
        content.sync();
        Ok(())
    }
}

/// Returns the bytes that an interrupted write leaves in the file.
fn first_half(buffers: &[Bytes]) -> Bytes {
    let mut bytes = buffers.concat();
    bytes.truncate(bytes.len() / 2);
    Bytes::from(bytes)
}
