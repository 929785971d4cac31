//! File permissions. Data directories and snapshot files hold records and SCRAM keys, so only their owner may read them.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

const PRIVATE_DIRECTORY: u32 = 0o700;
const PRIVATE_FILE: u32 = 0o600;
const GROUP_AND_OTHERS: u32 = 0o077;
const STICKY: u32 = 0o1000;
/// The subdirectory that every node creates at its first start.
const IDENTITY_DIRECTORY: &str = "node";

/// Creates or truncates a file. A new file is accessible only to its owner.
pub(crate) fn create_private_file(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(true).mode(PRIVATE_FILE).open(path)
}

/// Creates a data directory that only its owner can access, or tries to restrict an existing one that is
/// empty and not sticky.
///
/// A directory with contents keeps its mode: it may be shared, or open to a backup user on purpose. New subdirectories
/// and files are private in any case, so a warning is needed only for data that an earlier release wrote.
pub(crate) fn create_private_directory(path: &Path) -> io::Result<()> {
    if let Some(parent) = path.parent().filter(|parent| !parent.exists()) {
        fs::create_dir_all(parent)?;
    }
    DirBuilder::new().recursive(true).mode(PRIVATE_DIRECTORY).create(path)?;
    let mode = fs::metadata(path)?.mode();
    if mode & GROUP_AND_OTHERS == 0 {
        return Ok(());
    }
    if mode & STICKY == 0 && fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()) {
        // This fails for a volume that belongs to another user, which must still be usable.
        let _ = fs::set_permissions(path, Permissions::from_mode(PRIVATE_DIRECTORY));
    } else if fs::metadata(path.join(IDENTITY_DIRECTORY)).is_ok_and(|old| old.mode() & GROUP_AND_OTHERS != 0)
    {
        tracing::warn!(
            "other users can read the records and credentials in the data directory (mode {:o}); run: chmod -R \
             go-rwx {}",
            mode & 0o777,
            path.display()
        );
    }
    Ok(())
}
