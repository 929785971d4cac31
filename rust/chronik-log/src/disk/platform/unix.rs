//! File operations and error codes on Linux and macOS.

use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io::{self, ErrorKind, IoSlice, Seek};
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use bytes::Bytes;
use rustix::io::Errno;

use super::file_system::{Links, VolumeSpace};
use crate::limits::VECTORED_CHUNKS_MAX;

/// Creates a directory that only its owner can access.
pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// Returns options that make a new file accessible only to its owner.
pub(crate) fn private_file_options() -> OpenOptions {
    OpenOptions::new().mode(0o600).clone()
}

/// Returns options that open a directory so that it can be synced.
pub(crate) fn directory_options() -> OpenOptions {
    OpenOptions::new().read(true).clone()
}

/// Removes a file in a subdirectory of the data directory. Its name is free immediately, even if it is open.
pub(crate) fn remove_file(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
}

/// Removes a subdirectory of the data directory with its files, even if they are open.
pub(crate) fn remove_dir(path: &Path) -> io::Result<()> {
    fs::remove_dir_all(path)
}

/// Renames a file within a subdirectory of the data directory. It replaces `to`, even if that file is open.
pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)
}

/// Cleans up after a crash during [`remove_file`] or [`rename`]. Both are atomic on Unix.
pub(crate) fn recover_interrupted_operations(_root: &Path) -> io::Result<()> {
    Ok(())
}

pub(crate) fn volume_space(path: &Path) -> io::Result<Option<VolumeSpace>> {
    let stat = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Ok(VolumeSpace::if_reported(bytes(stat.f_bavail), bytes(stat.f_blocks)))
}

pub(crate) fn links_of_file(file: &File) -> io::Result<Links> {
    // Do not request the timestamps. Since Linux 6.13, that makes the next write update the inode, which the next sync
    // may have to store.
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, StatxFlags, statx};

        if let Ok(found) = statx(file, "", AtFlags::EMPTY_PATH, StatxFlags::INO | StatxFlags::NLINK) {
            return Ok(Links { file_id: found.stx_ino, count: found.stx_nlink.into() });
        }
    }
    file.metadata().map(links)
}

pub(crate) fn links_of_path(path: &Path) -> io::Result<Links> {
    fs::metadata(path).map(links)
}

fn links(metadata: Metadata) -> Links {
    Links { file_id: metadata.ino(), count: metadata.nlink() }
}

pub(crate) fn write_all_at(file: &File, bytes: &[u8], position: u64) -> io::Result<()> {
    file.write_all_at(bytes, position)
}

/// Writes the buffers consecutively from `start` and returns the position after the last byte.
pub(crate) fn write_buffers_at(file: &File, buffers: &[Bytes], start: u64) -> io::Result<u64> {
    let mut position = start;
    for group in buffers.chunks(VECTORED_CHUNKS_MAX) {
        let mut slices: Vec<IoSlice<'_>> = group.iter().map(|buffer| IoSlice::new(buffer)).collect();
        let mut remaining = slices.as_mut_slice();
        IoSlice::advance_slices(&mut remaining, 0);
        while !remaining.is_empty() {
            let written = match rustix::io::pwritev(file, remaining, position) {
                Ok(0) => return Err(ErrorKind::WriteZero.into()),
                Ok(written) => written,
                Err(Errno::INTR) => continue,
                Err(error) => return Err(error.into()),
            };
            position += written as u64;
            IoSlice::advance_slices(&mut remaining, written);
        }
    }
    Ok(position)
}

/// Copies up to `length` bytes of `original`, which other threads may be reading, into an empty file.
pub(crate) fn copy_content(mut original: &File, mut copy: &File, length: u64) -> io::Result<()> {
    original.rewind()?;
    io::copy(&mut io::Read::take(original, length), &mut copy).map(drop)
}

/// Extends `buffer`, at most to its capacity, with the bytes at `position`. Returns their number.
pub(crate) fn read_into_spare_capacity(
    file: &File,
    buffer: &mut Vec<u8>,
    position: u64,
) -> io::Result<usize> {
    // Read into uninitialized memory, because zeroing it first would cost more than the copy.
    Ok(rustix::io::pread(file, rustix::buffer::spare_capacity(buffer), position)?)
}

/// Like [`read_into_spare_capacity`], but reads only bytes that are in the page cache. Returns `None` if the
/// non-blocking read is unsupported or fails.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "rustix's preadv2 needs initialized memory")]
pub(crate) fn read_from_page_cache(file: &File, buffer: &mut Vec<u8>, position: u64) -> Option<usize> {
    use std::ffi::c_long;
    use std::os::fd::AsRawFd;

    let spare = buffer.spare_capacity_mut();
    let slices = [libc::iovec { iov_base: spare.as_mut_ptr().cast(), iov_len: spare.len() }];
    let (descriptor, flags) =
        (c_long::from(file.as_raw_fd()), rustix::io::ReadWriteFlags::NOWAIT.bits() as c_long);
    let (low, high) = (position as c_long, (position >> 32) as c_long);
    // SAFETY: `file` keeps the descriptor open, and the kernel writes only to the spare capacity. The wrapper function
    // would need glibc 2.26.
    let result = unsafe {
        libc::syscall(libc::SYS_preadv2, descriptor, slices.as_ptr(), slices.len(), low, high, flags)
    };
    let Ok(read) = usize::try_from(result) else {
        return (io::Error::last_os_error().kind() == ErrorKind::WouldBlock).then_some(0);
    };
    // SAFETY: the kernel has initialized that many bytes of the spare capacity.
    unsafe { buffer.set_len(buffer.len() + read) };
    Some(read)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn read_from_page_cache(_: &File, _: &mut Vec<u8>, _: u64) -> Option<usize> {
    None
}

/// Reads up to `length` bytes from the device. The kernel first writes back any dirty pages of the range.
#[cfg(target_os = "linux")]
pub(crate) fn read_direct(path: &Path, position: u64, length: usize) -> io::Result<Bytes> {
    use rustix::fs::{Mode, OFlags};

    use crate::limits::DIRECT_IO_ALIGNMENT_BYTES as ALIGNMENT;

    let flags = OFlags::RDONLY | OFlags::CLOEXEC | OFlags::DIRECT;
    let file = rustix::fs::open(path, flags, Mode::empty())?;
    let skipped = (position % ALIGNMENT as u64) as usize;
    let aligned_length = (skipped + length).next_multiple_of(ALIGNMENT);
    let mut buffer = vec![0_u8; aligned_length + ALIGNMENT];
    let start = buffer.as_ptr().align_offset(ALIGNMENT);
    let read = rustix::io::retry_on_intr(|| {
        rustix::io::pread(&file, &mut buffer[start..start + aligned_length], position - skipped as u64)
    })?;
    Ok(Bytes::from(buffer).slice(start + skipped..start + read.clamp(skipped, skipped + length)))
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn read_direct(_: &Path, _: u64, _: usize) -> io::Result<Bytes> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Writes to the device, and returns the number of bytes written. That is zero if the file system rejects direct I/O
/// or this alignment.
#[cfg(target_os = "linux")]
pub(crate) fn write_direct(file: &File, bytes: &[u8], position: u64) -> io::Result<usize> {
    use rustix::fs::{OFlags, fcntl_setfl};

    if fcntl_setfl(file, OFlags::DIRECT).is_err() {
        return Ok(0);
    }
    let written = rustix::io::retry_on_intr(|| rustix::io::pwrite(file, bytes, position));
    fcntl_setfl(file, OFlags::empty())?;
    if written == Err(Errno::INVAL) { Ok(0) } else { Ok(written?) }
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn write_direct(_: &File, _: &[u8], _: u64) -> io::Result<usize> {
    Ok(0)
}

/// Opens a file for direct writes that return once they are durable. Returns `None` if that is not possible.
#[cfg(target_os = "linux")]
pub(crate) fn open_for_durable_writes(path: &Path) -> Option<File> {
    OpenOptions::new().write(true).custom_flags(libc::O_DIRECT | libc::O_DSYNC).open(path).ok()
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn open_for_durable_writes(_: &Path) -> Option<File> {
    None
}

/// Grows the file to `bytes` and allocates its blocks.
#[cfg(target_os = "linux")]
pub(crate) fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::empty(), 0, bytes)?)
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn allocate(_: &File, _: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Submits the file's dirty pages to the device without waiting for them.
#[cfg(target_os = "linux")]
#[expect(unsafe_code, reason = "neither std nor rustix wraps sync_file_range")]
pub(crate) fn start_writeback(file: &File) {
    use std::os::fd::AsRawFd;

    // The flags that wait must not be used: they consume a writeback error, which the next sync would then miss.
    // SAFETY: `file` keeps the descriptor open, and the call accesses no memory.
    unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn start_writeback(_: &File) {}

/// Syncs the file system that holds the given file. Returns `None` on platforms without `syncfs`.
pub(crate) fn sync_file_system(any_of_its_files: &File) -> Option<io::Result<()>> {
    #[cfg(target_os = "linux")]
    return Some(rustix::fs::syncfs(any_of_its_files).map_err(io::Error::from));
    #[cfg(not(target_os = "linux"))]
    {
        let _ = any_of_its_files;
        None
    }
}

/// Whether any process has the file open other than through `file`. Returns `None` if that cannot be
/// determined.
///
/// Linux grants a write lease only to the sole user of a file; see fcntl(2).
#[cfg(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64")))]
#[expect(unsafe_code, reason = "neither std nor rustix wraps file leases")]
pub(crate) fn is_open_elsewhere(file: &File) -> Option<bool> {
    use std::ffi::c_int;
    use std::os::fd::AsRawFd;

    const F_SETSIG: c_int = 10;
    const F_SETLEASE: c_int = 1024;
    const F_WRLCK: c_int = 1;
    const F_UNLCK: c_int = 2;
    const SIGURG: c_int = 23;
    unsafe extern "C" {
        fn fcntl(descriptor: c_int, command: c_int, ...) -> c_int;
    }
    let control = |command: c_int, argument: c_int| {
        // SAFETY: `file` keeps the descriptor open, and these commands take one integer and access no memory.
        let result = unsafe { fcntl(file.as_raw_fd(), command, argument) };
        if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
    };
    // Opening a leased file signals the lease holder. The default signal, SIGIO, would terminate this
    // process, whereas SIGURG is ignored.
    match control(F_SETSIG, SIGURG).and_then(|()| control(F_SETLEASE, F_WRLCK)) {
        Ok(()) => control(F_SETLEASE, F_UNLCK).ok().map(|()| false),
        Err(error) => (error.kind() == ErrorKind::WouldBlock).then_some(true),
    }
}

#[cfg(not(all(target_os = "linux", any(target_arch = "x86_64", target_arch = "aarch64"))))]
pub(crate) fn is_open_elsewhere(_: &File) -> Option<bool> {
    None
}

/// The error codes that `MemDisk` injects.
pub(crate) const OUT_OF_DESCRIPTORS_CODE: i32 = Errno::MFILE.raw_os_error();
pub(crate) const DEVICE_ERROR_CODE: i32 = Errno::IO.raw_os_error();

pub(crate) const FILE_SIZE_REMEDY: &str = "raise the limit (ulimit -f) and retry";
const PERMISSION_REMEDY: &str = "give the user that runs the node read and write permission for this path";
const UNSUPPORTED_REMEDY: &str =
    "the file system does not support this operation; use a local file system such as ext4 or XFS";
const UNREACHABLE_REMEDY: &str =
    "the file server or FUSE process is not responding; remount the file system and restart the node";
const DESCRIPTOR_LIMIT_REMEDY: &str = "raise the open file limit (ulimit -n)";

/// The remedy for each error code. `NOTSUP` and `OPNOTSUPP` are the same code on some systems.
const REMEDIES: &[(Errno, &str)] = &[
    (Errno::ACCESS, PERMISSION_REMEDY),
    (Errno::PERM, PERMISSION_REMEDY),
    (
        Errno::ROFS,
        "the file system is read-only, possibly after a disk error; repair it and remount it read-write",
    ),
    (Errno::STALE, "the file handle is stale; remount the file system and restart the node"),
    (Errno::NOLCK, "the file server does not provide locks; start its lock service or use a local disk"),
    (Errno::INVAL, UNSUPPORTED_REMEDY),
    (Errno::NOSYS, UNSUPPORTED_REMEDY),
    (Errno::NOTSUP, UNSUPPORTED_REMEDY),
    (Errno::OPNOTSUPP, UNSUPPORTED_REMEDY),
    (Errno::NOTCONN, UNREACHABLE_REMEDY),
    (Errno::HOSTDOWN, UNREACHABLE_REMEDY),
    (Errno::HOSTUNREACH, UNREACHABLE_REMEDY),
    (Errno::TIMEDOUT, UNREACHABLE_REMEDY),
    (Errno::NODEV, UNREACHABLE_REMEDY),
    (Errno::NXIO, UNREACHABLE_REMEDY),
    // The block layer's codes for a lost path, and for a target that rejects the command.
    (Errno::NOLINK, UNREACHABLE_REMEDY),
    #[cfg(target_os = "linux")]
    (Errno::REMOTEIO, UNREACHABLE_REMEDY),
    // The remedies for `NOSPC` and `DQUOT` apply to failed syncs. For a write these errors become
    // `DiskError::Full`, and the write is retried when there is space.
    (Errno::NOSPC, "free space and restart the node"),
    (Errno::DQUOT, "raise the quota or free space, and restart the node"),
    (Errno::MFILE, DESCRIPTOR_LIMIT_REMEDY),
    (Errno::NFILE, DESCRIPTOR_LIMIT_REMEDY),
    (Errno::NOTDIR, "a file exists where a directory is expected; move or remove the file"),
];

/// The error codes of file systems that cannot sync directories, such as some network and FUSE file systems.
const DIRECTORY_SYNC_UNSUPPORTED_CODES: &[Errno] = &[Errno::INVAL, Errno::NOTSUP, Errno::OPNOTSUPP];

/// A buffered read reports every failure of the device as `EIO`. A direct read passes on the code of the block layer:
/// `ENODATA` for a medium error, and `EILSEQ` for a failed integrity check (`blk_errors` in `block/blk-core.c`). File
/// systems use `EBADMSG` for a wrong checksum, and `EUCLEAN` for corrupt structures.
#[cfg(target_os = "linux")]
const MEDIA_ERROR_CODES: &[Errno] = &[Errno::IO, Errno::NODATA, Errno::ILSEQ, Errno::BADMSG, Errno::UCLEAN];
/// macOS reports a failed read as `EIO`, with or without its cache.
#[cfg(not(target_os = "linux"))]
const MEDIA_ERROR_CODES: &[Errno] = &[Errno::IO, Errno::BADMSG];

fn errno_of(error: &io::Error) -> Option<Errno> {
    error.raw_os_error().map(Errno::from_raw_os_error)
}

/// Whether the process or the system has run out of file descriptors.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(errno_of(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Whether the device cannot read a sector, or the file system has found a checksum mismatch.
pub(crate) fn is_media_error(error: &io::Error) -> bool {
    errno_of(error).is_some_and(|code| MEDIA_ERROR_CODES.contains(&code))
}

/// Whether the error from a directory sync means that the file system does not support the operation.
pub(crate) fn is_sync_unsupported(error: &io::Error) -> bool {
    errno_of(error).is_some_and(|code| DIRECTORY_SYNC_UNSUPPORTED_CODES.contains(&code))
}

pub(crate) fn remedy_for(error: &io::Error) -> Option<&'static str> {
    if is_media_error(error) {
        return Some(
            "the disk or its connection is failing; check the kernel log, replace the disk and restart the node",
        );
    }
    let code = errno_of(error)?;
    REMEDIES.iter().find(|(known, _)| *known == code).map(|(_, remedy)| *remedy)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn the_codes_of_a_direct_read_distinguish_a_bad_sector_from_a_lost_device() {
        for (code, is_bad_sector) in [
            (Errno::NODATA, true),
            (Errno::ILSEQ, true),
            (Errno::UCLEAN, true),
            (Errno::NOLINK, false),
            (Errno::REMOTEIO, false),
            (Errno::TIMEDOUT, false),
        ] {
            let error = io::Error::from(code);
            assert_eq!(is_media_error(&error), is_bad_sector, "{error}");
            assert_eq!(remedy_for(&error) != Some(UNREACHABLE_REMEDY), is_bad_sector, "{error}");
        }
    }
}
