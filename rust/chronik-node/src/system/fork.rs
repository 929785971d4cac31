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

static CLAIMS: Mutex<Claims> = Mutex::new(Claims { addresses: BTreeMap::new(), folders: BTreeMap::new() });

/// Addresses and folders, each with the number of its claims: a node that restarts binds its port anew.
#[derive(Debug, Default)]
pub struct Claims {
    addresses: BTreeMap<SocketAddr, usize>,
    folders: BTreeMap<PathBuf, usize>,
}

impl Claims {
    /// Whether a TCP socket with this local address is a node's: one that listens, or a connection it has accepted.
    pub fn has_socket(&self, local: SocketAddr) -> bool {
        let is_there = |claimed: &SocketAddr| {
            claimed.port() == local.port() && (claimed.ip().is_unspecified() || claimed.ip() == local.ip())
        };
        self.addresses.keys().any(is_there)
    }

    /// Whether a file is a node's.
    pub fn has_file(&self, path: &Path) -> bool {
        self.folders.keys().any(|folder| path.starts_with(folder))
    }

    /// Whether there is nothing to let go of.
    pub fn is_empty(&self) -> bool {
        self.addresses.is_empty() && self.folders.is_empty()
    }
}

/// An address that is ours until this is dropped.
#[derive(Debug)]
pub(crate) struct PortClaim(SocketAddr);

impl PortClaim {
    /// Claims the address that `bind` binds what it returns to; no fork comes in between.
    pub(crate) fn of<T>(bind: impl FnOnce() -> io::Result<(T, SocketAddr)>) -> io::Result<(T, PortClaim)> {
        let mut claims = claims();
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
        give_up(&mut claims().addresses, &self.0);
    }
}

/// A folder whose files are ours until this is dropped.
#[derive(Debug)]
pub(crate) struct FolderClaim(PathBuf);

impl FolderClaim {
    /// Claims an existing folder, before anything in it is opened.
    pub(crate) fn new(folder: &Path) -> io::Result<FolderClaim> {
        // As the system names it: that is how a descriptor is asked for its file.
        let folder = folder.canonicalize()?;
        *claims().folders.entry(folder.clone()).or_default() += 1;
        Ok(FolderClaim(folder))
    }
}

impl Drop for FolderClaim {
    fn drop(&mut self) {
        give_up(&mut claims().folders, &self.0);
    }
}

fn give_up<K: Ord>(counts: &mut BTreeMap<K, usize>, key: &K) {
    if let Some(count) = counts.get_mut(key) {
        *count -= 1;
        if *count == 0 {
            counts.remove(key);
        }
    }
}

fn claims() -> MutexGuard<'static, Claims> {
    CLAIMS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// While it lives no port is bound, no folder opened and no log line handed out. The thread that forks holds it over
/// the fork: a lock that another thread held would stay locked in the child for ever.
pub struct Quiet {
    _claims: MutexGuard<'static, Claims>,
    _feed: FeedGuard,
}

/// To be called right before a fork.
pub fn quiet() -> Quiet {
    Quiet { _claims: claims(), _feed: logs::feed() }
}

/// For the child: what its parent had claimed. From then on nothing is claimed, and log lines go nowhere.
pub fn take_claims() -> Claims {
    // Not dropped: the queue has locks of its own, which another thread may have held.
    std::mem::forget(logs::feed().take());
    std::mem::take(&mut *claims())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_ends_with_its_last_holder() {
        let address = SocketAddr::from(([127, 0, 0, 1], 7));
        let claim = || PortClaim::of(|| Ok(((), address))).unwrap().1;
        let (first, second) = (claim(), claim());
        drop(first);
        assert!(claims().has_socket(address));
        assert!(!claims().has_socket(SocketAddr::from(([127, 0, 0, 2], 7))));
        drop(second);
        assert!(!claims().has_socket(address));
    }

    #[test]
    fn files_belong_to_the_folder_they_are_in() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().canonicalize().unwrap();
        let claim = FolderClaim::new(folder.path()).unwrap();
        assert!(claims().has_file(&path.join("lock")));
        assert!(!claims().has_file(&path.with_extension("other")));
        drop(claim);
        assert!(!claims().has_file(&path.join("lock")));
    }
}
