//! What the child of a `fork` must let go of.
//!
//! A child gets a copy of every descriptor and of no thread. Its copies would keep the ports of a cluster taken, and
//! the folders locked, for as long as it lives. So ports and folders are claimed here, and the child asks which of its
//! descriptors belong to a claim. Closing them is up to the caller. Only processes that run Python fork.
//!
//! Process-wide locks that the child uses are `std::sync::Mutex`, unlike all other blocking locks. Unlocking a contended
//! `parking_lot` mutex can hand it to a waiting thread, and the parent's threads do not exist in the child.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::telemetry::logs::{self, FeedGuard};

static CLAIMS: Mutex<Claims> =
    Mutex::new(Claims { addresses: BTreeMap::new(), directories: BTreeMap::new() });

/// Addresses and folders, each with the number of its claims: a node that restarts binds its port anew.
#[derive(Debug, Default)]
pub struct Claims {
    addresses: BTreeMap<SocketAddr, usize>,
    directories: BTreeMap<PathBuf, usize>,
}

impl Claims {
    /// Whether a TCP socket with this local address is a node's: one that listens, or a connection it has accepted.
    pub fn has_socket(&self, local: SocketAddr) -> bool {
        let covers_address = |claimed: &SocketAddr| {
            claimed.port() == local.port() && (claimed.ip().is_unspecified() || claimed.ip() == local.ip())
        };
        self.addresses.keys().any(covers_address)
    }

    /// Whether a file is a node's.
    pub fn has_file(&self, path: &Path) -> bool {
        self.directories.keys().any(|directory| path.starts_with(directory))
    }

    /// Whether there is nothing to let go of.
    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty() && self.directories.is_empty()
    }
}

/// An address that is ours until this is dropped.
#[derive(Debug)]
pub(crate) struct PortClaim(SocketAddr);

impl PortClaim {
    /// Claims the address that `bind` binds what it returns to; no fork comes in between.
    pub(crate) fn bind<T>(bind: impl FnOnce() -> io::Result<(T, SocketAddr)>) -> io::Result<(T, PortClaim)> {
        let mut claims = lock_claims();
        let (bound, address) = bind()?;
        *claims.addresses.entry(address).or_default() += 1;
        Ok((bound, PortClaim(address)))
    }

    /// What was bound.
    pub(crate) fn address(&self) -> SocketAddr {
        self.0
    }
}

impl Drop for PortClaim {
    fn drop(&mut self) {
        release_claim(&mut lock_claims().addresses, &self.0);
    }
}

/// A folder whose files are ours until this is dropped.
#[derive(Debug)]
pub(crate) struct DirectoryClaim(PathBuf);

impl DirectoryClaim {
    /// Claims an existing folder, before anything in it is opened.
    pub(crate) fn new(directory: &Path) -> io::Result<DirectoryClaim> {
        // As the system names it: that is how a descriptor is asked for its file.
        let directory = directory.canonicalize()?;
        *lock_claims().directories.entry(directory.clone()).or_default() += 1;
        Ok(DirectoryClaim(directory))
    }
}

impl Drop for DirectoryClaim {
    fn drop(&mut self) {
        release_claim(&mut lock_claims().directories, &self.0);
    }
}

fn release_claim<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}

fn lock_claims() -> MutexGuard<'static, Claims> {
    CLAIMS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// While it lives no port is bound, no folder opened and no log line handed out. The thread that forks holds it over
/// the fork: a lock that another thread held would stay locked in the child for ever.
pub struct ForkGuard {
    _claims: MutexGuard<'static, Claims>,
    _feed: FeedGuard,
}

/// To be called right before a fork.
pub fn lock_for_fork() -> ForkGuard {
    ForkGuard { _claims: lock_claims(), _feed: logs::lock_feed() }
}

/// For the child: what its parent had claimed. From then on nothing is claimed, and log lines go nowhere.
pub fn take_claims() -> Claims {
    // Not dropped: the queue has locks of its own, which another thread may have held.
    std::mem::forget(logs::lock_feed().take());
    std::mem::take(&mut *lock_claims())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn port_claim_ends_when_its_last_holder_is_dropped() {
        let address = SocketAddr::from(([127, 0, 0, 1], 7));
        let claim = || PortClaim::bind(|| Ok(((), address))).unwrap().1;
        let (first, second) = (claim(), claim());
        drop(first);
        assert!(lock_claims().has_socket(address));
        assert!(!lock_claims().has_socket(SocketAddr::from(([127, 0, 0, 2], 7))));
        drop(second);
        assert!(!lock_claims().has_socket(address));
    }

    #[test]
    fn directory_claim_covers_only_the_files_inside_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap();
        let claim = DirectoryClaim::new(directory.path()).unwrap();
        assert!(lock_claims().has_file(&path.join("lock")));
        assert!(!lock_claims().has_file(&path.with_extension("other")));
        drop(claim);
        assert!(!lock_claims().has_file(&path.join("lock")));
    }
}
