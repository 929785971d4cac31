//! File operations and error codes on Windows.
//!
//! NTFS on current Windows versions removes and replaces open files as Unix does. Other file systems, and Wine,
//! keep the name of a removed file until its last handle closes, and cannot replace an open file. All of them can
//! rename one, so such a file is first moved to a unique name in the root of the data directory:
//!
//! - `UNIQUE.deleted` is a removed file.
//! - `DIRECTORY+FILE+UNIQUE.replaced` is a file that is being replaced. After a crash, it gets its name back unless
//!   the replacement has taken it, so the replacement is still all or nothing.

use std::fs::{self, File, OpenOptions};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, BufWriter, ErrorKind, Write};
use std::os::windows::ffi::OsStrExt;
use std::os::windows::fs::{FileExt, OpenOptionsExt};
use std::os::windows::io::AsRawHandle;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{ptr, thread};

use bytes::Bytes;
use windows_sys::Win32::Foundation as codes;
use windows_sys::Win32::Storage::FileSystem::{
    BY_HANDLE_FILE_INFORMATION, FILE_FLAG_BACKUP_SEMANTICS, GetDiskFreeSpaceExW, GetFileInformationByHandle,
};

use super::file_system::{Links, VolumeSpace};
use crate::limits::{SHARING_RETRY_PAUSES_MS, WRITE_BUFFER_BYTES};

const DELETED_SUFFIX: &str = ".deleted";
const REPLACED_SUFFIX: &str = ".replaced";

/// The directory inherits the access control list of its parent.
pub(crate) fn create_private_dir(path: &Path) -> io::Result<()> {
    fs::create_dir(path)
}

/// The file inherits the access control list of its directory.
pub(crate) fn private_file_options() -> OpenOptions {
    OpenOptions::new()
}

pub(crate) fn directory_options() -> OpenOptions {
    // `FlushFileBuffers` requires write access.
    OpenOptions::new().write(true).custom_flags(FILE_FLAG_BACKUP_SEMANTICS).clone()
}

pub(crate) fn remove_file(path: &Path) -> io::Result<()> {
    delete_via(path, &unique_path_in_root(path, "", DELETED_SUFFIX))
}

/// Deletes a file under the name `deleted`, so that its own name is free even if it is open.
fn delete_via(path: &Path, deleted: &Path) -> io::Result<()> {
    match retry_while_in_use(|| fs::rename(path, deleted)) {
        Ok(()) => {
            // If this fails, the next start deletes the file.
            let _ = retry_while_in_use(|| fs::remove_file(deleted));
            Ok(())
        }
        // A full disk may have no space for the new name.
        Err(_) => fs::remove_file(path),
    }
}

pub(crate) fn remove_dir(path: &Path) -> io::Result<()> {
    // Of a linked directory, only the link is removed.
    if !path.is_symlink() {
        for entry in fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()? {
            if entry.file_type()?.is_file()
                && let Err(error) = remove_file(&entry.path())
                && error.kind() != ErrorKind::NotFound
            {
                return Err(error);
            }
        }
    }
    retry_while_in_use(|| fs::remove_dir_all(path))
}

pub(crate) fn rename(from: &Path, to: &Path) -> io::Result<()> {
    retry_while_in_use(|| match fs::rename(from, to) {
        Err(error) if code_of(&error) == Some(codes::ERROR_ACCESS_DENIED) && to.is_file() => {
            replace_open_file(from, to)
        }
        renamed => renamed,
    })
}

fn replace_open_file(from: &Path, to: &Path) -> io::Result<()> {
    let name_of = |path: &Path| path.file_name().unwrap_or_default().display().to_string();
    let origin = format!("{}+{}+", name_of(to.parent().unwrap_or(to)), name_of(to));
    let replaced = unique_path_in_root(to, &origin, REPLACED_SUFFIX);
    fs::rename(to, &replaced)?;
    if let Err(error) = fs::rename(from, to) {
        // If this fails too, the next start restores the file.
        retry_while_in_use(|| fs::rename(&replaced, to)).map_err(io::Error::other)?;
        return Err(error);
    }
    // The old file must lose this name now, or a start could restore it after the new file has been removed.
    // Wrapping the error prevents a retry of the completed rename.
    delete_via(&replaced, &unique_path_in_root(to, "", DELETED_SUFFIX)).map_err(io::Error::other)
}

pub(crate) fn recover_interrupted_operations(root: &Path) -> io::Result<()> {
    for entry in fs::read_dir(root)?.collect::<io::Result<Vec<_>>>()? {
        let Ok(name) = entry.file_name().into_string() else { continue };
        if name.strip_suffix(DELETED_SUFFIX).is_some_and(is_unique_part) {
            // This fails if the deletion only waits for a backup to close the file.
            let _ = fs::remove_file(entry.path());
        } else if let Some(origin) = name.strip_suffix(REPLACED_SUFFIX)
            && let [dir, file, unique] = origin.split('+').collect::<Vec<_>>()[..]
            && is_unique_part(unique)
        {
            let original = root.join(dir).join(file);
            if root.join(dir).try_exists()? && !original.try_exists()? {
                retry_while_in_use(|| fs::rename(entry.path(), &original))?;
            } else {
                delete_via(&entry.path(), &unique_path_in_root(&original, "", DELETED_SUFFIX))?;
            }
        }
    }
    Ok(())
}

/// Returns an unused path in the data directory that has `file` in one of its subdirectories.
fn unique_path_in_root(file: &Path, prefix: &str, suffix: &str) -> PathBuf {
    let unique = RandomState::new().hash_one(file);
    file.parent().unwrap_or(file).with_file_name(format!("{prefix}{unique:016x}{suffix}"))
}

fn is_unique_part(text: &str) -> bool {
    text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Virus scanners and the search indexer briefly open new files in a way that prevents renames and removals.
fn retry_while_in_use(mut operation: impl FnMut() -> io::Result<()>) -> io::Result<()> {
    const IN_USE: [u32; 3] =
        [codes::ERROR_SHARING_VIOLATION, codes::ERROR_ACCESS_DENIED, codes::ERROR_DIR_NOT_EMPTY];
    for pause_ms in SHARING_RETRY_PAUSES_MS {
        match operation() {
            Err(error) if code_of(&error).is_some_and(|code| IN_USE.contains(&code)) => {
                thread::sleep(Duration::from_millis(pause_ms));
            }
            result => return result,
        }
    }
    operation()
}

#[expect(unsafe_code, reason = "std does not report free space")]
pub(crate) fn volume_space(path: &Path) -> io::Result<Option<VolumeSpace>> {
    // The path of a network share must end with a separator.
    let path: Vec<u16> = path.join("").as_os_str().encode_wide().chain([0]).collect();
    let (mut available_bytes, mut total_bytes) = (0, 0);
    // SAFETY: the path is null-terminated, two outputs point to live integers, and the third is optional.
    match unsafe {
        GetDiskFreeSpaceExW(path.as_ptr(), &mut available_bytes, &mut total_bytes, ptr::null_mut())
    } {
        0 => Err(io::Error::last_os_error()),
        _ => Ok(VolumeSpace::if_reported(available_bytes, total_bytes)),
    }
}

#[expect(unsafe_code, reason = "std's accessors for these fields are unstable")]
pub(crate) fn links_of_file(file: &File) -> io::Result<Links> {
    let mut info = BY_HANDLE_FILE_INFORMATION::default();
    // SAFETY: `file` keeps the handle open, and the output points to a live structure.
    if unsafe { GetFileInformationByHandle(file.as_raw_handle(), &mut info) } == 0 {
        return Err(io::Error::last_os_error());
    }
    let file_id = (u64::from(info.nFileIndexHigh) << 32) | u64::from(info.nFileIndexLow);
    Ok(Links { file_id, count: info.nNumberOfLinks.into() })
}

pub(crate) fn links_of_path(path: &Path) -> io::Result<Links> {
    links_of_file(&File::open(path)?)
}

/// Writes at its own position. The file's cursor is unusable, because every read on another thread moves it.
struct PositionedWriter<'a> {
    file: &'a File,
    position: u64,
}

impl Write for PositionedWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.seek_write(bytes, self.position).inspect(|written| self.position += *written as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) fn write_all_at(file: &File, bytes: &[u8], position: u64) -> io::Result<()> {
    PositionedWriter { file, position }.write_all(bytes)
}

/// Windows has no vectored write for cached files, so small buffers are joined to save system calls.
pub(crate) fn write_buffers_at(file: &File, buffers: &[Bytes], start: u64) -> io::Result<u64> {
    let length: usize = buffers.iter().map(Bytes::len).sum();
    let mut writer =
        BufWriter::with_capacity(length.min(WRITE_BUFFER_BYTES), PositionedWriter { file, position: start });
    buffers.iter().try_for_each(|buffer| writer.write_all(buffer))?;
    writer.flush()?;
    Ok(start + length as u64)
}

pub(crate) fn copy_content(original: &File, copy: &File, length: u64) -> io::Result<()> {
    let mut writer = PositionedWriter { file: copy, position: 0 };
    let mut buffer = vec![0; WRITE_BUFFER_BYTES];
    loop {
        let rest = (length - writer.position).min(WRITE_BUFFER_BYTES as u64) as usize;
        match original.seek_read(&mut buffer[..rest], writer.position)? {
            0 => return Ok(()),
            read => writer.write_all(&buffer[..read])?,
        }
    }
}

pub(crate) fn read_into_spare_capacity(
    file: &File,
    buffer: &mut Vec<u8>,
    position: u64,
) -> io::Result<usize> {
    let filled = buffer.len();
    buffer.resize(buffer.capacity(), 0);
    let read = file.seek_read(&mut buffer[filled..], position);
    buffer.truncate(filled + read.as_ref().unwrap_or(&0));
    read
}

pub(crate) fn read_from_page_cache(_: &File, _: &mut Vec<u8>, _: u64) -> Option<usize> {
    None
}

pub(crate) fn read_direct(_: &Path, _: u64, _: usize) -> io::Result<Bytes> {
    Err(ErrorKind::Unsupported.into())
}

pub(crate) fn open_for_durable_writes(_: &Path) -> Option<File> {
    None
}

/// Files are not sparse by default, so extending one allocates its clusters.
pub(crate) fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    file.set_len(bytes.max(file.metadata()?.len()))
}

pub(crate) fn write_direct(_: &File, _: &[u8], _: u64) -> io::Result<usize> {
    Ok(0)
}

pub(crate) fn start_writeback(_: &File) {}

pub(crate) fn sync_file_system(_: &File) -> Option<io::Result<()>> {
    None
}

pub(crate) fn is_open_elsewhere(_: &File) -> Option<bool> {
    None
}

pub(crate) const OUT_OF_DESCRIPTORS_CODE: i32 = codes::ERROR_TOO_MANY_OPEN_FILES.cast_signed();
pub(crate) const DEVICE_ERROR_CODE: i32 = codes::ERROR_IO_DEVICE.cast_signed();

pub(crate) const FILE_SIZE_REMEDY: &str = "use an NTFS volume";

fn code_of(error: &io::Error) -> Option<u32> {
    error.raw_os_error().map(i32::cast_unsigned)
}

pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    error.raw_os_error() == Some(OUT_OF_DESCRIPTORS_CODE)
}

pub(crate) fn is_media_error(error: &io::Error) -> bool {
    matches!(
        code_of(error),
        Some(
            codes::ERROR_IO_DEVICE
                | codes::ERROR_CRC
                | codes::ERROR_SECTOR_NOT_FOUND
                | codes::ERROR_READ_FAULT
                | codes::ERROR_DEVICE_HARDWARE_ERROR
                | codes::ERROR_DISK_OPERATION_FAILED
                | codes::ERROR_DISK_CORRUPT
                | codes::ERROR_FILE_CORRUPT
                | codes::ERROR_DATA_CHECKSUM_ERROR
        )
    )
}

pub(crate) fn is_sync_unsupported(error: &io::Error) -> bool {
    matches!(
        code_of(error),
        Some(codes::ERROR_INVALID_FUNCTION | codes::ERROR_INVALID_PARAMETER | codes::ERROR_NOT_SUPPORTED)
    )
}

pub(crate) fn remedy_for(error: &io::Error) -> Option<&'static str> {
    Some(match code_of(error)? {
        codes::ERROR_ACCESS_DENIED => {
            "give the user that runs the node read and write permission for this path"
        }
        codes::ERROR_SHARING_VIOLATION | codes::ERROR_LOCK_VIOLATION => {
            "close the program that has the file open, and exclude the data directory from virus scans"
        }
        codes::ERROR_WRITE_PROTECT => "the volume is read-only; make it writable and restart the node",
        codes::ERROR_NOT_READY
        | codes::ERROR_DEVICE_NOT_CONNECTED
        | codes::ERROR_NO_SUCH_DEVICE
        | codes::ERROR_SEM_TIMEOUT
        | codes::ERROR_NETNAME_DELETED
        | codes::ERROR_UNEXP_NET_ERR => {
            "the drive or file server is not responding; reconnect it and restart the node"
        }
        codes::ERROR_DISK_FULL | codes::ERROR_HANDLE_DISK_FULL => "free space and restart the node",
        codes::ERROR_DISK_QUOTA_EXCEEDED => "raise the quota or free space, and restart the node",
        codes::ERROR_TOO_MANY_OPEN_FILES => "close other files or connections of this process",
        codes::ERROR_DIRECTORY => "a file exists where a directory is expected; move or remove the file",
        _ if is_media_error(error) => {
            "the disk or its connection is failing; check the event log, replace the disk and restart the node"
        }
        _ if is_sync_unsupported(error) => {
            "the file system does not support this operation; use a local NTFS volume"
        }
        _ => return None,
    })
}
