//! Tracks the ports and directories whose descriptors the child of a `fork` must close.
//!
//! A child inherits every descriptor, but none of the other threads. Its copies of the descriptors would keep
//! a cluster's ports bound and its data directories locked for as long as the child lives. Nodes therefore
//! register a **claim** for each port and directory, and the child checks which of its descriptors belong to
//! a claim. The caller closes them. Only processes that run Python fork.
//!
//! Process-wide locks that the child uses are `std::sync::Mutex`, unlike all other blocking locks. Unlocking
//! a contended `parking_lot` mutex can hand it to a waiting thread, and the parent's threads do not exist in
//! the child.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

use crate::telemetry::logs::{self, FeedGuard};

static CLAIMS: Mutex<Claims> =
    Mutex::new(Claims { addresses: BTreeMap::new(), directories: BTreeMap::new() });

/// The claimed addresses and directories. Each has a reference count, because a restarting node binds its
/// port again and the claims can overlap.
#[derive(Debug, Default)]
pub struct Claims {
    addresses: BTreeMap<SocketAddr, usize>,
    directories: BTreeMap<PathBuf, usize>,
}

impl Claims {
    /// Whether a TCP socket with this local address belongs to a node, as a listener or as an accepted
    /// connection.
    pub fn covers_socket(&self, local: SocketAddr) -> bool {
        let covers_address = |claimed: &SocketAddr| {
            claimed.port() == local.port() && (claimed.ip().is_unspecified() || claimed.ip() == local.ip())
        };
        self.addresses.keys().any(covers_address)
    }

    /// Whether a file is inside a claimed directory.
    pub fn covers_file(&self, path: &Path) -> bool {
        self.directories.keys().any(|directory| path.starts_with(directory))
    }

    /// Whether nothing is claimed.
    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty() && self.directories.is_empty()
    }
}

/// Claims an address until it is dropped.
#[derive(Debug)]
pub(crate) struct PortClaim(SocketAddr);

impl PortClaim {
    /// Calls `bind` and claims the address that it returns. The claims stay locked during the call, so no
    /// fork can happen between the two steps.
    pub(crate) fn bind<T>(bind: impl FnOnce() -> io::Result<(T, SocketAddr)>) -> io::Result<(T, PortClaim)> {
        let mut claims = lock_claims();
        let (bound, address) = bind()?;
        *claims.addresses.entry(address).or_default() += 1;
        Ok((bound, PortClaim(address)))
    }

    /// Returns the bound address.
    pub(crate) fn address(&self) -> SocketAddr {
        self.0
    }
}

impl Drop for PortClaim {
    fn drop(&mut self) {
        release_claim(&mut lock_claims().addresses, &self.0);
    }
}

/// Claims a directory and all files in it until it is dropped.
#[derive(Debug)]
pub(crate) struct DirectoryClaim(PathBuf);

impl DirectoryClaim {
    /// Claims an existing directory. Call this before opening any file in it.
    pub(crate) fn new(directory: &Path) -> io::Result<DirectoryClaim> {
        // The system reports canonical paths when the child looks up the file of a descriptor.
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

/// Blocks other threads from claiming ports or directories and from queuing diagnostic log lines (the feed in
/// `telemetry::logs`). The forking thread holds this guard across the fork, because a lock that another
/// thread held would stay locked in the child permanently.
pub struct ForkGuard {
    _claims: MutexGuard<'static, Claims>,
    _feed: FeedGuard,
}

/// Acquires the locks that the child needs. Call this immediately before a fork.
pub fn lock_for_fork() -> ForkGuard {
    ForkGuard { _claims: lock_claims(), _feed: logs::lock_feed() }
}

/// Returns the parent's claims, for use in the child. Afterwards the child has no claims and no log feed.
pub fn take_inherited_claims() -> Claims {
    // Leak the sender instead of dropping it: the channel has internal locks, which another thread may have
    // held during the fork.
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
        assert!(lock_claims().covers_socket(address));
        assert!(!lock_claims().covers_socket(SocketAddr::from(([127, 0, 0, 2], 7))));
        drop(second);
        assert!(!lock_claims().covers_socket(address));
    }

    #[test]
    fn directory_claim_covers_only_the_files_inside_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().canonicalize().unwrap();
        let claim = DirectoryClaim::new(directory.path()).unwrap();
        assert!(lock_claims().covers_file(&path.join("lock")));
        assert!(!lock_claims().covers_file(&path.with_extension("other")));
        drop(claim);
        assert!(!lock_claims().covers_file(&path.join("lock")));
    }
}
