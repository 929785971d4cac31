//! Copies the logs that `survivors` has chosen to one disk, which `new_cluster` then makes a cluster of.
//!
//! That disk is empty, or it is the first survivor. Each copy gets a directory of a new generation, so no replica is
//! overwritten. A finished copy is just one more replica, and an interrupted recovery in place therefore reaches the
//! same result when it is repeated with the same disks.

use std::sync::Arc;

use chronik_log::{Disk, DiskError, FrozenLog, LogError, recovery_marker};

use crate::choice::Choice;
use crate::error::RecoveryError;
use crate::limits;
use crate::new_cluster::{NewCluster, found_cluster, lock_out_earlier_releases};
use crate::progress::Progress;
use crate::survivors::{COPY_MARKER_FILE, Survivors, has_copy_marker};

impl Survivors {
    /// Writes a new cluster to `disk`, after [`verify`](Self::verify) and [`begin_restore`](crate::begin_restore).
    /// Returns the report. The caller must [reject](Self::reject_losses) the losses that are not accepted.
    ///
    /// # Errors
    /// A disk fails, or the copies do not fit.
    pub fn restore(
        mut self,
        disk: &Arc<dyn Disk>,
        cluster: &NewCluster,
        progress: &Progress,
    ) -> Result<String, RecoveryError> {
        let copies = self.plan_copies(&**disk, false)?;
        self.copy_all(&copies, &**disk, progress)?;
        found_cluster(disk, &self.inventory, cluster, None, self.report(), progress)
    }

    /// Like [`restore`](Self::restore), but `disk` is that of the first survivor, whose journal must be replayed.
    ///
    /// # Errors
    /// A disk fails. Or, before any change to a replica, [`check_in_place`](Self::check_in_place) fails or the copies do
    /// not fit.
    pub fn recover_in_place(
        mut self,
        disk: &Arc<dyn Disk>,
        cluster: &NewCluster,
        progress: &Progress,
    ) -> Result<String, RecoveryError> {
        self.check_in_place()?;
        remove_copy_markers(&**disk, self.all[0].has_all_copies())?;
        let copies = self.plan_copies(&**disk, true)?;
        // The partitions that an interrupted run has changed now look intact.
        let report = self.all[0].unfinished_report.clone().unwrap_or_else(|| self.report());
        recovery_marker::write(&**disk, &report)?;
        lock_out_earlier_releases(disk, cluster)?;
        self.copy_all(&copies, &**disk, progress)?;
        found_cluster(disk, &self.inventory, cluster, None, report, progress)
    }

    /// Checks that the first survivor can become the new cluster.
    ///
    /// # Errors
    /// Its metadata log is corrupt, or its interrupted recovery had other disks.
    pub fn check_in_place(&self) -> Result<(), RecoveryError> {
        self.all[0].metadata.clone().map_err(RecoveryError::CannotRecoverInPlace)?;
        self.describe_changed_sources().map_or(Ok(()), |change| Err(RecoveryError::CannotResume(change)))
    }

    /// Assigns each partition its directory on `disk`, and returns the indexes of those that must be copied.
    fn plan_copies(&mut self, disk: &dyn Disk, is_in_place: bool) -> Result<Vec<usize>, RecoveryError> {
        let mut copies = Vec::new();
        for (index, (partition, choice)) in
            self.inventory.partitions.iter_mut().zip(&self.choices).enumerate()
        {
            let best = choice.candidates.first();
            if is_in_place && choice.merged.is_none() && best.is_some_and(|best| best.survivor == 0) {
                continue;
            }
            let used = self.all.iter().filter_map(|survivor| survivor.replicas.get(&partition.key)).flatten();
            partition.generation =
                used.copied().fold(partition.assignment().last_generation, u32::max).saturating_add(1);
            copies.extend(best.map(|_| index));
        }
        check_free_space(disk, self.size_of(&copies)).map(|()| copies)
    }

    fn size_of(&self, copies: &[usize]) -> u64 {
        copies.iter().map(|index| self.inventory.partitions[*index].size_bytes).sum()
    }

    fn copy_all(&self, copies: &[usize], disk: &dyn Disk, progress: &Progress) -> Result<(), LogError> {
        progress.begin("copying", self.size_of(copies));
        copies.iter().try_for_each(|index| {
            let (partition, choice) = (&self.inventory.partitions[*index], &self.choices[*index]);
            progress
                .count_as(partition.size_bytes, || self.copy(choice, disk, &partition.directory(), progress))
        })
    }

    fn copy(&self, choice: &Choice, disk: &dyn Disk, dir: &str, progress: &Progress) -> Result<(), LogError> {
        disk.create_dir(dir)?;
        disk.create(dir, COPY_MARKER_FILE)?.sync()?;
        disk.sync_dir(dir)?;
        if let Some(merged) = &choice.merged {
            merged.write(disk, dir)?;
        } else if let Some(best) = choice.candidates.first() {
            let from = &self.all[best.survivor].disk;
            FrozenLog::capture(from, &best.data.directory(), &progress.done_bytes)?.copy_to(disk, dir)?;
        }
        disk.remove(dir, COPY_MARKER_FILE)?;
        Ok(disk.sync_dir(dir)?)
    }
}

fn check_free_space(disk: &dyn Disk, copied_bytes: u64) -> Result<(), RecoveryError> {
    let needed_bytes = copied_bytes + limits::COPY_FREE_BYTES_MIN;
    match disk.available_bytes()? {
        Some(free_bytes) if copied_bytes > 0 && free_bytes < needed_bytes => Err(RecoveryError::NoSpace {
            needed_mib: needed_bytes.div_ceil(1 << 20),
            free_mib: free_bytes >> 20,
        }),
        _ => Ok(()),
    }
}

/// Removes the unfinished copies of an interrupted run. Release 0.6 kept the markers until it had replaced the
/// metadata, so marked copies can also be complete.
fn remove_copy_markers(disk: &dyn Disk, are_complete: bool) -> Result<(), DiskError> {
    for dir in disk.list_dirs()? {
        if !has_copy_marker(disk, &dir)? {
            continue;
        }
        // The marker file goes last, so that a partial copy is never taken for a replica.
        let mut partial =
            disk.list(&dir)?.into_iter().filter(|name| !are_complete && name != COPY_MARKER_FILE);
        partial.try_for_each(|name| disk.remove(&dir, &name))?;
        disk.sync_dir(&dir)?;
        disk.remove(&dir, COPY_MARKER_FILE)?;
        if are_complete { disk.sync_dir(&dir)? } else { disk.remove_dir(&dir)? }
    }
    disk.wait_for_removals();
    Ok(())
}
