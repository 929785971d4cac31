//! The disk reserve: a file that holds space in case other programs fill the volume. The space is released in
//! small amounts, and only just before a write, because those programs would otherwise use it up too.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};

use super::DiskError;
use super::platform::{allocate, links_of_path, private_file_options};

const FILE_NAME: &str = "space.reserved";

/// The reserve file of a data directory. It is created by the first [`grow_to`](Self::grow_to).
#[derive(Debug)]
pub(super) struct DiskReserve {
    path: PathBuf,
}

impl DiskReserve {
    pub(super) fn in_dir(root: &Path) -> DiskReserve {
        DiskReserve { path: root.join(FILE_NAME) }
    }

    /// Returns the size of the reserve. A file with other hard links counts as empty, because it must not be
    /// truncated.
    pub(super) fn bytes(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |file| if self.has_other_links() { 0 } else { file.len() })
    }

    fn has_other_links(&self) -> bool {
        links_of_path(&self.path).is_ok_and(|links| links.count > 1)
    }

    /// Grows the reserve to `bytes`.
    pub(super) fn grow_to(&self, bytes: u64) -> Result<(), DiskError> {
        if self.has_other_links() {
            fs::remove_file(&self.path).map_err(|source| DiskError::from_io("remove", &self.path, source))?;
        }
        let file = private_file_options().write(true).create(true).truncate(false).open(&self.path);
        let filled = file.and_then(|file| allocate(&file, bytes).or_else(|_| grow_by_writing(&file, bytes)));
        filled.map_err(|source| DiskError::from_io("reserve space in", &self.path, source))
    }

    /// Shrinks the reserve by up to `bytes`. Returns false if nothing was released.
    pub(super) fn release(&self, bytes: u64) -> bool {
        let length = self.bytes();
        let shorten = |file: File| file.set_len(length.saturating_sub(bytes));
        length > 0 && OpenOptions::new().write(true).open(&self.path).and_then(shorten).is_ok()
    }
}

/// Grows the file to `bytes` by writing to it. This is the fallback where `fallocate` is unavailable, as on
/// some network file systems.
fn grow_by_writing(mut file: &File, bytes: u64) -> io::Result<()> {
    let length = file.seek(SeekFrom::End(0))?;
    io::copy(&mut io::repeat(1).take(bytes.saturating_sub(length)), &mut file).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    #[cfg(unix)]
    fn reserve_allocates_blocks_and_releases_them_in_steps() {
        use std::os::unix::fs::MetadataExt;

        let folder = tempfile::tempdir().unwrap();
        let reserve = DiskReserve::in_dir(folder.path());
        let allocated = || fs::metadata(&reserve.path).unwrap().blocks() * 512;
        assert!(!reserve.release(MIB));
        reserve.grow_to(2 * MIB).unwrap();
        assert!(allocated() >= 2 * MIB, "the file must not be sparse");
        assert!(reserve.release(MIB) && reserve.bytes() == MIB && allocated() < 2 * MIB);
        grow_by_writing(&OpenOptions::new().write(true).open(&reserve.path).unwrap(), 3 * MIB).unwrap();
        assert_eq!(reserve.bytes(), 3 * MIB);
        assert!(reserve.release(9 * MIB) && !reserve.release(1));
    }

    #[test]
    fn a_file_with_another_link_is_replaced_and_never_truncated() {
        let folder = tempfile::tempdir().unwrap();
        let (reserve, link) = (DiskReserve::in_dir(folder.path()), folder.path().join("link"));
        reserve.grow_to(2 * MIB).unwrap();
        fs::hard_link(&reserve.path, &link).unwrap();
        assert!(!reserve.release(MIB) && reserve.bytes() == 0);
        reserve.grow_to(2 * MIB).unwrap();
        assert!(reserve.release(MIB));
        assert_eq!((reserve.bytes(), fs::metadata(&link).unwrap().len()), (MIB, 2 * MIB));
    }
}
