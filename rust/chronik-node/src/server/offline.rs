//! What `chronik-server backup`, `restore` and `recover` need from the I/O layer: access to a data directory without
//! a running node, new ids, and the state of the old cluster's nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use chronik_broker::DiskUser;
use chronik_log::{Disk, recovery_marker};
use chronik_wire::types::{DirectoryId, NodeId};

use super::admin_client::AdminClient;
use super::options::NodeOptions;
use crate::error::NodeError;
use crate::network::address::HostPort;
use crate::peers::tcp::{HandshakeError, hash_identifier};
use crate::platform::{create_private_directory, create_private_file};
use crate::system::data_dir::{DataDirLock, Durability, open_data_dir};
use crate::system::descriptors;
use crate::system::random::os_random_u64;

/// A data directory on which no node can start until this value is dropped.
#[derive(Debug)]
pub struct LockedDirectory {
    pub disk: Arc<dyn Disk>,
    _lock: DataDirLock,
}

impl LockedDirectory {
    /// Creates the directory if it is missing, and locks it.
    ///
    /// # Errors
    /// The directory is in use or not writable.
    pub fn open(path: &Path) -> Result<LockedDirectory, NodeError> {
        open_data_dir(path, DiskUser::OfflineTool, Durability::Os)
            .map(|(disk, lock)| LockedDirectory { disk, _lock: lock })
    }
}

/// A data directory that is only read, and on which no node can start until this value is dropped.
#[derive(Debug)]
pub struct StoppedDirectory {
    _lock: Option<File>,
}

impl StoppedDirectory {
    /// Takes a shared lock, which also works on a read-only volume. Returns `None` if a node is running on the
    /// directory.
    ///
    /// # Errors
    /// The lock file exists, but cannot be opened.
    pub fn open(path: &Path) -> Result<Option<StoppedDirectory>, NodeError> {
        let lock = match File::open(path.join("lock")) {
            // A copy of a directory may lack the file.
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            opened => Some(opened.map_err(|error| NodeError::DataDirectory {
                path: path.display().to_string(),
                problem: format!("cannot open its lock file: {error}; run the command as the node's user"),
            })?),
        };
        // Other errors come from file systems without locks, on which no node runs.
        let is_running =
            matches!(lock.as_ref().map(File::try_lock_shared), Some(Err(TryLockError::WouldBlock)));
        Ok((!is_running).then_some(StoppedDirectory { _lock: lock }))
    }
}

/// Creates a data directory with the marker of a restore. It waits for no sync, unlike [`LockedDirectory::open`], so a
/// restore that is killed early does not leave a directory on which a node would found an empty cluster.
///
/// # Errors
/// The directory is not writable, or a node has used it.
pub fn mark_for_restore(path: &Path) -> io::Result<()> {
    create_private_directory(path)?;
    let (lock, dir) = (create_private_file(&path.join("lock"))?, path.join(recovery_marker::DIR));
    if matches!(lock.try_lock(), Err(TryLockError::WouldBlock))
        || dir.read_dir().is_ok_and(|mut found| found.next().is_some())
    {
        return Err(io::Error::other("another process is using it"));
    }
    create_private_directory(&dir)?;
    create_private_file(&dir.join(recovery_marker::FILE)).map(drop)
}

/// Lets this process open as many files as its hard limit allows.
pub fn raise_open_file_limit() {
    descriptors::raise_limit(u64::MAX);
}

/// Returns a random cluster id and directory id.
pub fn new_cluster_ids() -> (String, DirectoryId) {
    let directory = (u128::from(os_random_u64()) << 64) | u128::from(os_random_u64());
    (crate::launch::new_cluster_id(), DirectoryId(directory))
}

/// Returns the nodes of the cluster `cluster_id` that are running at the given Raft addresses, each with a
/// description. A process that accepts the connection but does not identify itself counts as running, so that a
/// wrong secret or certificate does not make a cluster look dead.
///
/// # Errors
/// The TLS or secret settings are invalid.
pub fn find_running_nodes(
    options: &NodeOptions,
    cluster_id: &str,
    addresses: &[(NodeId, HostPort)],
) -> Result<BTreeMap<NodeId, String>, NodeError> {
    let mut client = AdminClient::new(&[], options)?;
    client.handshake.cluster_id = hash_identifier(cluster_id);
    let addresses: BTreeSet<_> =
        addresses.iter().map(|(node, address)| (*node, address.to_string())).collect();
    let probe =
        |(node, address): (NodeId, String)| match client.runtime.block_on(client.fetch_handshake(&address)) {
            Ok(theirs) => Some((theirs.from, format!("at {address}"))),
            Err(HandshakeError::ForeignCluster { .. } | HandshakeError::Unresolved { .. }) => None,
            Err(HandshakeError::Socket(error)) if !is_closed_by_peer(error.kind()) => None,
            Err(error) => Some((node, format!("at {address}, where the handshake failed: {error}"))),
        };
    Ok(addresses.into_iter().filter_map(probe).collect())
}

fn is_closed_by_peer(kind: ErrorKind) -> bool {
    matches!(kind, ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}
