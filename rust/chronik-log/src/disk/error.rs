//! The errors of a disk.
//!
//! What an error of the operating system means for a disk, and what people can do about it: disks of file servers, of
//! FUSE and with quotas fail in ways that their few words do not explain. Pure: codes in, texts out.

use std::fmt;
use std::io::{self, ErrorKind};
use std::path::Path;

use rustix::io::Errno;

/// A failed disk operation; names the file.
#[derive(Debug, thiserror::Error)]
pub enum DiskError {
    /// No room left. Nothing was written.
    #[error("{}", .cause.message(.file))]
    Full {
        /// The file that could not grow.
        file: String,
        /// What there is too little of.
        cause: DiskFullCause,
    },
    /// No such file.
    #[error("file {file} does not exist")]
    NotFound {
        /// The missing file.
        file: String,
    },
    /// A file of that name is there already.
    #[error("file {file} already exists; remove it first")]
    AlreadyExists {
        /// The file in the way.
        file: String,
    },
    /// A read past the end of a file.
    #[error("cannot read {requested} bytes at position {position} of {file}: the file has {length} bytes")]
    PastEnd {
        /// The file.
        file: String,
        /// Its length, bytes.
        length: u64,
        /// Where the read begins.
        position: u64,
        /// How many bytes it wants at least.
        requested: usize,
    },
    /// A sync of this file failed before. Never retried.
    #[error("an earlier sync of {file} failed; stop the replica")]
    SyncFailed {
        /// The file.
        file: String,
    },
    /// The bytes are not in memory, and the reader [does not wait](super::at_hand).
    #[error("the requested bytes of {file} are not cached; read them from disk and retry")]
    NotCached {
        /// The file.
        file: String,
    },
    /// The handle belongs to a node that was killed or crashed since.
    #[error("file {file} was opened before the node went down; reopen the log")]
    Stale {
        /// The file.
        file: String,
    },
    /// Any other error of the operating system.
    #[error("cannot {action} {file}: {source}{}", Remedy(.source))]
    Io {
        /// The file or directory.
        file: String,
        /// What was tried.
        action: &'static str,
        /// The operating system's answer.
        source: io::Error,
    },
}

/// Why there was no room for a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskFullCause {
    /// The disk is full.
    Space,
    /// The user, group or project may not have more of it.
    Quota,
    /// The file may not grow further.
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
                format!("{file} has reached the file size limit; raise the limit (ulimit -f) and retry")
            }
        }
    }
}

const PERMISSION_REMEDY: &str = "give the user that runs the node read and write permission for this path";
const UNSUPPORTED_REMEDY: &str =
    "the file system does not support this operation; use a local file system such as ext4 or XFS";
const UNREACHABLE_REMEDY: &str =
    "the file server or FUSE process is not responding; remount the file system and restart the node";
const DESCRIPTOR_LIMIT_REMEDY: &str = "raise the open file limit (ulimit -n)";

/// What to do about an error. `NOTSUP` and `OPNOTSUPP` are the same on some systems.
const REMEDIES: &[(Errno, &str)] = &[
    (Errno::ACCESS, PERMISSION_REMEDY),
    (Errno::PERM, PERMISSION_REMEDY),
    (
        Errno::ROFS,
        "the file system is read-only, possibly after a disk error; repair it and remount it read-write",
    ),
    (
        Errno::IO,
        "the disk or its connection is failing; check the kernel log, replace the disk and restart the node",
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
    // Of a sync: a write without room waits for it.
    (Errno::NOSPC, "free space and restart the node"),
    (Errno::DQUOT, "raise the quota or free space, and restart the node"),
    (Errno::MFILE, DESCRIPTOR_LIMIT_REMEDY),
    (Errno::NFILE, DESCRIPTOR_LIMIT_REMEDY),
    (Errno::NOTDIR, "a file exists where a directory is expected; move or remove the file"),
];

/// What directories are answered with where a file system cannot sync them, as some of file servers and of FUSE cannot.
const DIRECTORY_SYNC_UNSUPPORTED_CODES: &[Errno] = &[Errno::INVAL, Errno::NOTSUP, Errno::OPNOTSUPP];

fn errno_of(error: &io::Error) -> Option<Errno> {
    error.raw_os_error().map(Errno::from_raw_os_error)
}

/// The remedy behind an error's own words, if there is one.
struct Remedy<'a>(&'a io::Error);

impl fmt::Display for Remedy<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let code = errno_of(self.0);
        match REMEDIES.iter().find(|(known, _)| Some(*known) == code) {
            Some((_, remedy)) => write!(f, "; {remedy}"),
            None => Ok(()),
        }
    }
}

/// Whether the process or the system has no descriptor left.
pub(crate) fn is_out_of_descriptors(error: &io::Error) -> bool {
    matches!(errno_of(error), Some(Errno::MFILE | Errno::NFILE))
}

/// Whether an error of a directory's sync says that its file system never syncs one.
pub(super) fn is_directory_sync_unsupported(error: &DiskError) -> bool {
    let DiskError::Io { source, .. } = error else { return false };
    errno_of(source).is_some_and(|code| DIRECTORY_SYNC_UNSUPPORTED_CODES.contains(&code))
}

impl DiskError {
    /// What the operating system answered when `action` was tried on `path`.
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

    /// As [`from_io`](Self::from_io), for a sync. One that finds no room is a fault as any other: what was written
    /// before is lost, and there is nothing to try again.
    pub(super) fn from_sync_failure(action: &'static str, path: &Path, source: io::Error) -> DiskError {
        DiskError::Io { file: path.display().to_string(), action, source }
    }
}

#[cfg(test)]
mod tests {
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
