//! A file that holds space for the time when other programs have taken the rest. It is given up a little at a time and
//! only for a write that follows at once, since they would take that too.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use super::DiskError;

const FILE_NAME: &str = "space.reserved";

/// The space set aside in a data directory; none until it is asked for.
#[derive(Debug)]
pub(super) struct DiskReserve {
    path: PathBuf,
}

impl DiskReserve {
    pub(super) fn in_dir(root: &Path) -> DiskReserve {
        DiskReserve { path: root.join(FILE_NAME) }
    }

    /// A file with other hard links counts as empty, because it must not be truncated.
    pub(super) fn bytes(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |file| if file.nlink() > 1 { 0 } else { file.len() })
    }

    /// Lets it grow to so many bytes.
    pub(super) fn fill(&self, bytes: u64) -> Result<(), DiskError> {
        if fs::metadata(&self.path).is_ok_and(|file| file.nlink() > 1) {
            fs::remove_file(&self.path).map_err(|source| DiskError::from_io("remove", &self.path, source))?;
        }
        let file = OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(&self.path);
        let filled = file.and_then(|file| allocate(&file, bytes).or_else(|_| write_up_to(&file, bytes)));
        filled.map_err(|source| DiskError::from_io("reserve space in", &self.path, source))
    }

    /// Gives up so many bytes, or what is left. False if that is nothing.
    pub(super) fn release(&self, bytes: u64) -> bool {
        let length = self.bytes();
        let shorten = |file: File| file.set_len(length.saturating_sub(bytes));
        length > 0 && OpenOptions::new().write(true).open(&self.path).and_then(shorten).is_ok()
    }
}

#[cfg(target_os = "linux")]
fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes)?)
}

#[cfg(not(target_os = "linux"))]
fn allocate(_: &File, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Where space cannot be allocated without writing it, as on some file servers.
fn write_up_to(mut file: &File, bytes: u64) -> io::Result<()> {
    let length = file.seek(SeekFrom::End(0))?;
    io::copy(&mut io::repeat(1).take(bytes.saturating_sub(length)), &mut file).map(drop)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn reserve_allocates_blocks_and_releases_them_in_steps() {
        let folder = tempfile::tempdir().unwrap();
        let reserve = DiskReserve::in_dir(folder.path());
        let allocated = || fs::metadata(&reserve.path).unwrap().blocks() * 512;
        assert!(!reserve.release(MIB));
        reserve.fill(2 * MIB).unwrap();
        assert!(allocated() >= 2 * MIB, "the file must not be sparse");
        assert!(reserve.release(MIB) && reserve.bytes() == MIB && allocated() < 2 * MIB);
        write_up_to(&OpenOptions::new().write(true).open(&reserve.path).unwrap(), 3 * MIB).unwrap();
        assert_eq!(reserve.bytes(), 3 * MIB);
        assert!(reserve.release(9 * MIB) && !reserve.release(1));
    }

    #[test]
    fn a_file_with_another_link_is_replaced_and_never_truncated() {
        let folder = tempfile::tempdir().unwrap();
        let (reserve, link) = (DiskReserve::in_dir(folder.path()), folder.path().join("link"));
        reserve.fill(2 * MIB).unwrap();
        fs::hard_link(&reserve.path, &link).unwrap();
        assert!(!reserve.release(MIB) && reserve.bytes() == 0);
        reserve.fill(2 * MIB).unwrap();
        assert!(reserve.release(MIB));
        assert_eq!((reserve.bytes(), fs::metadata(&link).unwrap().len()), (MIB, 2 * MIB));
    }
}
