//! Identifies the page cache of a data directory, so that a node with durability `os` can tell whether the unsynced
//! writes of its previous process have survived.

use std::path::Path;

use chronik_log::{Disk, unclean_stop};

/// Makes the last stop count as clean if only the process was killed.
pub(crate) fn recover_from_kill(disk: &dyn Disk, directory: &Path) {
    if let Some(Err(error)) =
        cache_id(directory).map(|id| unclean_stop::sync_writes_of_killed_process(disk, &id))
    {
        tracing::warn!(%error, "cannot sync the logs of the previous process, so a kill counts as an unclean stop");
    }
}

/// Returns a value that changes when the machine boots, the volume is mounted again, or the directory is copied.
#[cfg(target_os = "linux")]
fn cache_id(directory: &Path) -> Option<String> {
    use rustix::fs::{AtFlags, CWD, StatxFlags, statx};

    /// `STATX_MNT_ID_UNIQUE`. Before Linux 6.8, the call returns an id that a later mount can have again.
    const UNIQUE_MOUNT_ID: StatxFlags = StatxFlags::from_bits_retain(0x4000);

    let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
    let fields = StatxFlags::INO | StatxFlags::BTIME | StatxFlags::MNT_ID | UNIQUE_MOUNT_ID;
    let lock = statx(CWD, directory.join("lock"), AtFlags::empty(), fields).ok()?;
    Some(format!(
        "{} {} {} {}.{}",
        boot_id.trim(),
        lock.stx_mnt_id,
        lock.stx_ino,
        lock.stx_btime.tv_sec,
        lock.stx_btime.tv_nsec
    ))
}

#[cfg(not(target_os = "linux"))]
fn cache_id(_directory: &Path) -> Option<String> {
    None
}
