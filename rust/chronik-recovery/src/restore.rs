//! Prepares a disk for a restore, and verifies a backup or makes a new cluster from it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;
use std::sync::Arc;

use chronik_broker::stored::partition_of_directory;
use chronik_log::{Disk, DiskFile, MemDisk, recovery_marker};

use crate::archive::{BackupReader, Item};
use crate::error::RecoveryError;
use crate::inventory::{Inventory, metadata_directory};
use crate::new_cluster::{NewCluster, found_cluster};
use crate::progress::Progress;

/// Keeps any node from starting on `disk` until a restore has finished, and removes what an interrupted one has left.
///
/// # Errors
/// The disk fails, or has other replicas.
pub fn begin_restore(disk: &dyn Disk) -> Result<(), RecoveryError> {
    let mut replicas = disk.list_dirs()?;
    replicas.retain(|dir| partition_of_directory(dir).is_some());
    if !replicas.is_empty() && !recovery_marker::is_restoring(disk)? {
        return Err(RecoveryError::NotEmpty);
    }
    recovery_marker::write(disk, "")?;
    disk.remove_dirs(&replicas)?;
    for name in disk.list(recovery_marker::DIR)?.iter().filter(|name| *name != recovery_marker::FILE) {
        disk.remove(recovery_marker::DIR, name)?;
    }
    disk.wait_for_removals();
    Ok(())
}

/// Restores a backup to `disk`, after [`begin_restore`]. Returns the report for the operator.
///
/// # Errors
/// The backup is truncated or corrupt, it is incomplete or not current and `accept_loss` is not set, or the disk fails.
pub fn restore(
    mut backup: BackupReader<impl Read>,
    disk: &Arc<dyn Disk>,
    cluster: &NewCluster,
    accept_loss: bool,
    progress: &Progress,
) -> Result<String, RecoveryError> {
    progress.begin("extracting", backup.header().data_bytes);
    let (mut inventory, next) = extract_metadata(&mut backup, &**disk, progress)?;
    let mut targets = BTreeMap::new();
    for partition in &mut inventory.partitions {
        let stored = partition.directory();
        if cluster.node != inventory.node {
            // The log may already have removed a member with that id and the stored generation.
            partition.generation = partition.assignment().last_generation.saturating_add(1);
        }
        targets.insert(stored, partition.directory());
    }
    let target = |dir: &String| Some(targets.get(dir).unwrap_or(dir).clone());
    extract(&mut backup, next, &**disk, target, progress)?;
    inventory.verify(&**disk, progress)?;
    inventory.reject_corruption()?;
    let warning = backup.header().warning.clone().or_else(|| inventory.backup_warning());
    if !accept_loss {
        reject_backup_loss(warning.as_deref())?;
    }
    found_cluster(
        disk,
        &inventory,
        cluster,
        Some(backup.header().instant_ms),
        inventory.report(warning),
        progress,
    )
}

/// Decides, for a restore and for its dry run, whether a backup with this warning needs the operator's consent.
///
/// # Errors
/// It does.
pub fn reject_backup_loss(warning: Option<&str>) -> Result<(), RecoveryError> {
    warning.map_or(Ok(()), |warning| Err(RecoveryError::BackupLoss(warning.to_owned())))
}

/// Reads a backup without storing it. Returns a warning unless it is complete and current.
///
/// # Errors
/// The backup is truncated or corrupt.
pub fn verify_backup(
    mut backup: BackupReader<impl Read>,
    progress: &Progress,
) -> Result<Option<String>, RecoveryError> {
    progress.begin("verifying", backup.header().data_bytes);
    let (mut inventory, mut next) = extract_metadata(&mut backup, &MemDisk::new(), progress)?;
    let mut missing: BTreeSet<_> =
        inventory.partitions.iter().map(|partition| partition.directory()).collect();
    while let Some(item) = next {
        if let Item::File { dir, .. } = item {
            missing.remove(&dir);
        }
        next = backup.next_item(progress)?;
    }
    for partition in
        inventory.partitions.iter_mut().filter(|partition| missing.contains(&partition.directory()))
    {
        partition.mark_missing();
    }
    // Format version 1 records no warning, but its metadata shows most reasons for one.
    Ok(backup.header().warning.clone().or_else(|| inventory.backup_warning()))
}

/// Extracts the metadata log, whose directory sorts first. Also returns the item after it.
fn extract_metadata(
    backup: &mut BackupReader<impl Read>,
    disk: &dyn Disk,
    progress: &Progress,
) -> Result<(Inventory, Option<Item>), RecoveryError> {
    let first = backup.next_item(progress)?;
    let next =
        extract(backup, first, disk, |dir| Some(metadata_directory()).filter(|own| own == dir), progress)?;
    Ok((Inventory::capture_metadata(disk, backup.header().node, &Progress::default())?.0, next))
}

/// Writes the files from `next` on to the `target` of their directory. Returns the first file that has none.
fn extract(
    backup: &mut BackupReader<impl Read>,
    mut next: Option<Item>,
    disk: &dyn Disk,
    target: impl Fn(&String) -> Option<String>,
    progress: &Progress,
) -> Result<Option<Item>, RecoveryError> {
    let mut file: Option<Arc<dyn DiskFile>> = None;
    let mut dirs = BTreeSet::new();
    while let Some(item) = &next {
        match item {
            Item::File { dir, name } => {
                let Some(dir) = target(dir) else { break };
                disk.create_dir(&dir)?;
                file.replace(disk.create(&dir, name)?).map_or(Ok(()), |complete| complete.sync())?;
                dirs.insert(dir);
            }
            Item::Data(data) => {
                file.as_ref().map(|file| file.append(std::slice::from_ref(data))).transpose()?;
            }
        }
        next = backup.next_item(progress)?;
    }
    file.map_or(Ok(()), |complete| complete.sync())?;
    dirs.iter().try_for_each(|dir| disk.sync_dir(dir))?;
    Ok(next)
}
