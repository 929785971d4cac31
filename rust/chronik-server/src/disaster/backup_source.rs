//! Decides what `chronik-server backup` copies: a running cluster, or the data directory of a stopped node.
//!
//! A directory is copied only if no node of its cluster runs. Otherwise it could be far behind, and a scheduled
//! backup would not notice.

use std::sync::{Arc, Mutex, PoisonError};

use chronik_broker::backup::{BackupRequest, BackupResponse};
use chronik_log::journal::ReplayedDisk;
use chronik_log::{Disk, ReadOnlyDisk, read_owner};
use chronik_node::offline::{StoppedDirectory, find_running_nodes};
use chronik_node::{BackupClient, HostPort, NodeId};
use chronik_recovery::{Backup, BackupNodes, Inventory, PinnedReader, Progress, RecoveryError};
use chronik_wire::types::PartitionKey;

use super::common::{CommandResult, wall_ms};
use crate::serve;
use crate::settings::Settings;

/// The origin of a backup's data. It must be kept until the backup is written.
pub(super) enum BackupSource {
    /// A running cluster, and the id of the node that a restore creates.
    Cluster {
        client: SharedClient,
        node: NodeId,
    },
    Stopped {
        disk: Arc<dyn Disk>,
        _lock: StoppedDirectory,
    },
}

/// The sessions, shared with the readers of their files.
#[derive(Clone)]
pub(super) struct SharedClient(Arc<Mutex<BackupClient>>);

impl BackupSource {
    pub(super) fn find(settings: &Settings) -> CommandResult<BackupSource> {
        let (path, options) = (&settings.data_dir.value, serve::node_options(settings));
        // The view keeps no file open, so the number of files is not limited.
        let disk: Arc<dyn Disk> = Arc::new(ReadOnlyDisk::uncached(path));
        let mut seeds: Vec<HostPort> = options.join.iter().chain(options.peers.values()).cloned().collect();
        let Some(owner) = read_owner(&*disk)? else {
            if seeds.is_empty() {
                return Err(format!(
                    "{}, or --node-id and --join to reach a running node",
                    RecoveryError::NoCluster
                )
                .into());
            }
            let client = BackupClient::through_peer_listeners(&options, &seeds, None)?;
            return Ok(BackupSource::of_cluster(client, options.node));
        };
        let Some(lock) = StoppedDirectory::open(path)? else {
            if let Some(client) = BackupClient::through_data_directory(path, owner)? {
                return Ok(BackupSource::of_cluster(client, owner));
            }
            if seeds.is_empty() {
                return Err(format!(
                    "node {owner} is running, but has no backup endpoint, because it is starting, runs a release \
                     before 0.6, is stopped in a test cluster, or has logged why; use another node, or stop the cluster"
                )
                .into());
            }
            return Ok(BackupSource::of_cluster(
                BackupClient::through_peer_listeners(&options, &seeds, None)?,
                owner,
            ));
        };
        // If the metadata is unusable, the backup of the directory reports that.
        let Ok(inventory) = Inventory::read(&ReplayedDisk::open(Arc::clone(&disk))?) else {
            return Ok(BackupSource::Stopped { disk, _lock: lock });
        };
        let registered = inventory.image.brokers.iter().filter_map(|(node, broker)| {
            broker.peer.as_ref().map(|peer| (*node, HostPort { host: peer.host.clone(), port: peer.port }))
        });
        let others: Vec<_> =
            registered.chain(options.peers.clone()).filter(|(node, _)| *node != owner).collect();
        let running = find_running_nodes(&options, inventory.cluster_id(), &others)?;
        if running.is_empty() {
            return Ok(BackupSource::Stopped { disk, _lock: lock });
        }
        seeds =
            others.into_iter().filter(|(node, _)| running.contains_key(node)).map(|(_, seed)| seed).collect();
        let client = BackupClient::through_peer_listeners(&options, &seeds, Some(inventory.cluster_id()))
            .map_err(|error| {
                format!("node {owner} is stopped and may be behind the nodes that are running, but {error}")
            })?;
        Ok(BackupSource::of_cluster(client, owner))
    }

    fn of_cluster(client: BackupClient, node: NodeId) -> BackupSource {
        BackupSource::Cluster { client: SharedClient(Arc::new(Mutex::new(client))), node }
    }

    /// Makes a verified backup.
    pub(super) fn capture(&self, progress: &Progress) -> CommandResult<Backup> {
        match self {
            BackupSource::Cluster { client, node } => {
                let contacts = client.0.lock().unwrap_or_else(PoisonError::into_inner).contacts().to_vec();
                Ok(Backup::of_cluster(&mut client.clone(), &contacts, *node, wall_ms(), progress)?)
            }
            BackupSource::Stopped { disk, .. } => match Backup::of_stopped_node(Arc::clone(disk), wall_ms(), progress) {
                // The error's own remedy does not apply to a single node.
                Err(RecoveryError::CorruptMetadata(cause)) => Err(format!(
                    "the metadata log is unusable: {cause}; run the command on another node if there is one, and \
                     otherwise copy the data directory with `cp -a`"
                )
                .into()),
                backup => Ok(backup?),
            },
        }
    }

    /// Notifies a running cluster that `backup` is stored.
    pub(super) fn announce(&self, backup: &Backup) {
        if let BackupSource::Cluster { client, .. } = self {
            backup.announce(&mut client.clone());
        }
    }

    /// Returns what the operator can do about partitions that the backup lacks.
    pub(super) fn remedy_for_missing_partitions(&self) -> &'static str {
        match self {
            BackupSource::Cluster { .. } => "try again when they are available",
            BackupSource::Stopped { .. } => "start the cluster and try again",
        }
    }
}

impl BackupNodes for SharedClient {
    fn call(&mut self, requests: Vec<(NodeId, BackupRequest)>) -> Vec<Result<BackupResponse, String>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).call(requests)
    }

    fn reader(&mut self, node: NodeId, key: PartitionKey) -> PinnedReader {
        let client = self.clone();
        Arc::new(move |name, position, length| {
            let request = BackupRequest::Read { key, name: name.to_owned(), position, length };
            match client.clone().call(vec![(node, request)]).pop().transpose()? {
                Some(BackupResponse::Data(bytes)) => Ok(bytes),
                Some(BackupResponse::Failed(cause)) => Err(cause),
                _ => Err("the node sent an unexpected response".to_owned()),
            }
        })
    }
}
