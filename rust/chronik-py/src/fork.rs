//! `fork`: the child closes its copies of what belongs to the clusters of its parent, and can start one of its own.
//!
//! Its copies would keep ports and folders taken for as long as it lives. Python tells of a fork
//! (`chronik/_cluster/lifetime.py`), but runs the hooks of others as well around it; so the locks that a child needs are held
//! by hooks of the system's.

#![expect(unsafe_code, reason = "raw file descriptors and `pthread_atfork` handlers")]

use std::cell::RefCell;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::path::PathBuf;
use std::sync::Once;

use chronik_node::fork::{Claims, ForkGuard, lock_for_fork, take_claims};
use pyo3::prelude::*;
use rustix::net::sockopt::socket_type;
use rustix::net::{SocketType, getsockname};

use crate::calls::{CallTrackerGuard, lifecycle_calls};
use crate::logs::{self, LogReceiverGuard};

thread_local! {
    static FORK_LOCKS: RefCell<Option<(ForkGuard, LogReceiverGuard, CallTrackerGuard<'static>)>> = const { RefCell::new(None) };
}

/// Prepares for forks; to be called before the first cluster starts.
#[pyfunction]
pub(crate) fn expect_forks() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        // SAFETY: the functions live as long as the process, and do no more than take and release locks.
        // It fails for want of memory only; then a child may have to wait for a lock that nobody releases.
        let _ = unsafe {
            libc::pthread_atfork(Some(lock_before_fork), Some(unlock_after_fork), Some(unlock_after_fork))
        };
    });
}

extern "C" fn lock_before_fork() {
    // A thread about to end has no place for them any more, and forks all the same.
    let _ = FORK_LOCKS.try_with(|locks| {
        locks.replace(Some((lock_for_fork(), logs::lock_receiver_for_fork(), lifecycle_calls().lock())))
    });
}

extern "C" fn unlock_after_fork() {
    let _ = FORK_LOCKS.try_with(RefCell::take);
}

/// For the child of a fork: closes what belongs to the clusters of its parent.
#[pyfunction]
pub(crate) fn forget_parent() {
    lifecycle_calls().lock().clear();
    // As the other end of the queue (`take_claims`).
    std::mem::forget(logs::lock_receiver_for_fork().take());
    let claims = take_claims();
    if !claims.is_empty() {
        close_claimed(&claims);
    }
}

/// Where the system lists the descriptors of this process.
const FD_DIRECTORY: &str = if cfg!(target_os = "linux") { "/proc/self/fd" } else { "/dev/fd" };

fn close_claimed(claims: &Claims) {
    // Without the list the child keeps what it has, as any program does that forks.
    let Ok(entries) = std::fs::read_dir(FD_DIRECTORY) else { return };
    let fds = entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse::<RawFd>().ok());
    for fd in fds.collect::<Vec<_>>() {
        if is_claimed(fd, claims) {
            // SAFETY: what owns it in the parent lives on threads that this process does not have, and the handles of
            // clusters are never dropped here (`Cluster`).
            drop(unsafe { OwnedFd::from_raw_fd(fd) });
        }
    }
}

fn is_claimed(fd: RawFd, claims: &Claims) -> bool {
    // SAFETY: it is used for questions only, which the system refuses if the list itself was the descriptor.
    let descriptor = unsafe { BorrowedFd::borrow_raw(fd) };
    if let Ok(kind) = socket_type(descriptor) {
        let local = getsockname(descriptor).ok().and_then(|address| SocketAddr::try_from(address).ok());
        return kind == SocketType::STREAM && local.is_some_and(|address| claims.has_socket(address));
    }
    path_of(descriptor).is_some_and(|path| claims.has_file(&path))
}

#[cfg(target_os = "linux")]
fn path_of(descriptor: BorrowedFd<'_>) -> Option<PathBuf> {
    std::fs::read_link(format!("{FD_DIRECTORY}/{}", descriptor.as_raw_fd())).ok()
}

#[cfg(target_vendor = "apple")]
fn path_of(descriptor: BorrowedFd<'_>) -> Option<PathBuf> {
    use std::os::unix::ffi::OsStringExt;
    let path = rustix::fs::getpath(descriptor).ok()?;
    Some(std::ffi::OsString::from_vec(path.into_bytes()).into())
}
