//! Disk errors.
//!
//! This module classifies operating system errors and adds a remedy to their messages, because the system's
//! own text rarely explains failures of network file systems, FUSE or quotas. It performs no I/O.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::Path;

use super::platform;

/// A failed disk operation. Every variant names the affected file.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// There is no space for the write. Nothing was written.
    #[error("{}", .cause.message(.file))]
    Full {
        /// The path of the file that could not be written.
        file: String,
        /// The limit that was reached.
        cause: DiskFullCause,
    },
    /// The file does not exist.
    #[error("file {file} does not exist")]
    NotFound {
        /// The path of the missing file.
        file: String,
    },
    /// A file with this name already exists.
    #[error("file {file} already exists; remove it first")]
    AlreadyExists {
        /// The path of the existing file.
        file: String,
    },
    /// A read extends past the end of the file.
    #[error("cannot read {requested} bytes at position {position} of {file}: the file has {length} bytes")]
    PastEnd {
        file: String,
        /// The length of the file in bytes.
        length: u64,
        /// The byte position at which the read starts.
        position: u64,
        /// The minimum number of bytes requested.
        requested: usize,
    },
    /// An earlier sync of this file failed. A failed sync is never retried.
    #[error("an earlier sync of {file} failed; stop the replica")]
    SyncFailed { file: String },
    /// The bytes are not in the page cache, and the read is [non-blocking](super::read_non_blocking).
    #[error("the requested bytes of {file} are not cached; read them from disk and retry")]
    NotCached { file: String },
    /// The handle was opened before a simulated kill or crash of the node, or the simulated power is cut.
    #[error("file {file} was opened before the node went down; reopen the log")]
    Stale { file: String },
    /// Any other operating system error.
    #[error("cannot {action} {file}: {source}{}", Remedy(.source))]
    Io {
        /// The path of the file or directory.
        file: String,
        /// The failed operation, as a verb for the message, such as "open" or "append to".
        action: &'static str,
        source: io::Error,
    },
}

/// The reason why a write had no space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFullCause {
    /// The file system is full (`ENOSPC`).
    Space,
    /// The quota of the user, group or project is exhausted (`EDQUOT`).
    Quota,
    /// The file has reached the size limit (`EFBIG`).
    FileSize,
}

impl DiskFullCause {
    pub(crate) fn message(self, file: &str) -> String {
        match self {
            DiskFullCause::Space => format!("disk is full while writing {file}; free space and retry"),
            DiskFullCause::Quota => {
                format!("disk quota exceeded while writing {file}; raise the quota or free space, and retry")
            }
            DiskFullCause::FileSize => {
                format!("{file} has reached the file size limit; {}", platform::FILE_SIZE_REMEDY)
            }
        }
    }
}

/// Displays the remedy for an error as a suffix of its message, or nothing if no remedy is known.
struct Remedy<'a>(&'a io::Error);

impl fmt::Display for Remedy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match platform::remedy_for(self.0) {
            Some(remedy) => write!(f, "; {remedy}"),
            None => Ok(()),
        }
    }
}

/// Whether the error from a directory sync means that the file system does not support the operation.
pub(super) fn is_directory_sync_unsupported(error: &DiskError) -> bool {
    let DiskError::Io { source, .. } = error else { return false };
    platform::is_sync_unsupported(source)
}

impl DiskError {
    /// Whether the device has failed to read a file, as on a bad sector. A failed write or sync does not count.
    pub fn is_unreadable(&self) -> bool {
        matches!(self, DiskError::Io { action: "read" | "open", source, .. } if platform::is_media_error(source))
    }

    /// Classifies the operating system error `source`, which `action` on `path` returned.
    pub fn from_io(action: &'static str, path: &Path, source: io::Error) -> DiskError {
        let file = path.display().to_string();
        let cause = match source.kind() {
            ErrorKind::StorageFull => DiskFullCause::Space,
            ErrorKind::QuotaExceeded => DiskFullCause::Quota,
            ErrorKind::FileTooLarge => DiskFullCause::FileSize,
            ErrorKind::NotFound => return DiskError::NotFound { file },
            ErrorKind::AlreadyExists => return DiskError::AlreadyExists { file },
            _ => return DiskError::Io { file, action, source },
        };
        DiskError::Full { file, cause }
    }

    /// Wraps the error of a sync as [`DiskError::Io`]. Unlike [`from_io`](Self::from_io), it treats a lack of
    /// space like any other I/O error, because the written data is already lost and a retry cannot help.
    pub(super) fn from_sync_failure(action: &'static str, path: &Path, source: io::Error) -> DiskError {
        DiskError::Io { file: path.display().to_string(), action, source }
    }
}

#[cfg(all(test, unix))]
mod tests {
    use rustix::io::Errno;

    use super::*;

    const PATH: &str = "/data/t-0/state";

    fn os_error(code: Errno) -> io::Error {
        io::Error::from_raw_os_error(code.raw_os_error())
    }

    #[test]
    fn every_error_names_the_path_and_a_remedy() {
        for (code, action, expected, remedy) in [
            (Errno::NOSPC, "append to", "disk is full", "free space"),
            (Errno::DQUOT, "append to", "quota exceeded", "raise the quota"),
            (Errno::FBIG, "append to", "file size limit", "ulimit -f"),
            (Errno::NOLCK, "lock", "cannot lock", "lock service"),
            (Errno::OPNOTSUPP, "lock", "cannot lock", "use a local file system"),
            (Errno::NOTSUP, "sync", "cannot sync", "use a local file system"),
            (Errno::INVAL, "sync", "cannot sync", "use a local file system"),
            (Errno::ROFS, "create", "cannot create", "remount it read-write"),
            (Errno::ACCESS, "open", "cannot open", "read and write permission"),
            (Errno::STALE, "read", "cannot read", "remount the file system"),
            (Errno::NOTCONN, "read", "cannot read", "remount the file system"),
            (Errno::IO, "sync", "cannot sync", "the kernel log"),
            (Errno::MFILE, "open", "cannot open", "ulimit -n"),
        ] {
            let text = DiskError::from_io(action, Path::new(PATH), os_error(code)).to_string();
            let (description, advice) =
                text.split_once("; ").unwrap_or_else(|| panic!("no remedy in {text:?}"));
            assert!(description.contains(expected) && description.contains(PATH), "{text}");
            assert!(advice.contains(remedy), "{text}");
        }
    }

    #[test]
    fn error_without_an_errno_has_no_remedy() {
        let panicked = DiskError::from_io("sync", Path::new(PATH), io::Error::other("a panic"));
        assert_eq!(panicked.to_string(), format!("cannot sync {PATH}: a panic"));
    }

    #[test]
    fn out_of_space_during_sync_is_an_io_error_not_disk_full() {
        for code in [Errno::NOSPC, Errno::DQUOT] {
            let error = DiskError::from_sync_failure("sync", Path::new(PATH), os_error(code));
            assert!(matches!(error, DiskError::Io { .. }), "{error}");
            assert!(error.to_string().contains("restart the node"), "{error}");
        }
    }

    #[test]
    fn only_unsupported_operation_errors_disable_directory_syncs() {
        let is_unsupported = |code| {
            is_directory_sync_unsupported(&DiskError::from_sync_failure(
                "sync directory",
                Path::new("/data"),
                os_error(code),
            ))
        };
        assert!([Errno::INVAL, Errno::NOTSUP, Errno::OPNOTSUPP].into_iter().all(is_unsupported));
        assert!(
            ![Errno::IO, Errno::NOSPC, Errno::DQUOT, Errno::STALE, Errno::ACCESS]
                .into_iter()
                .any(is_unsupported)
        );
    }
}
