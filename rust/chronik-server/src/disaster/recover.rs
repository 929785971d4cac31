//! `chronik-server recover`. It first checks that the old cluster has no majority.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use chronik_log::{Disk, ReadOnlyDisk, journal, read_owner, recovery_marker};
use chronik_node::offline::{LockedDirectory, StoppedDirectory, find_running_nodes};
use chronik_node::{HostPort, NodeId};
use chronik_recovery::{Inventory, RecoveryError, Source, Survivors, has_chosen_replicas, recover};

use super::common::{CommandResult, check_node_id, new_cluster, print_outcome};
use super::progress::with_progress;
use crate::settings::Settings;
use crate::{output, serve};

pub(super) fn run(
    settings: &Settings,
    from: &[PathBuf],
    dry_run: bool,
    discard_corrupt: bool,
) -> CommandResult {
    let path = &settings.data_dir.value;
    let read_only = ReadOnlyDisk::new(path);
    // Check this before locking, which would create the directory.
    check_node_id(settings, read_owner(&read_only)?.ok_or(RecoveryError::NoCluster)?)?;
    let mut others = lock_other_directories(path, from)?;
    let locked = (!dry_run).then(|| LockedDirectory::open(path)).transpose()?;
    if dry_run && journal::is_replay_needed(&read_only)? {
        return Err(RecoveryError::UnreplayedJournal.into());
    }
    let inventory = Inventory::read(&read_only)?;
    // An interrupted recovery must be completed, whatever has become of the old cluster.
    let is_resumed = recovery_marker::read(&read_only)?.is_some();
    if !others.is_empty() && has_chosen_replicas(&read_only, &inventory)? {
        output::write_stderr_line(format_args!(
            "WARNING: --from has no effect, because the interrupted recovery has already chosen the replicas"
        ));
        others.clear();
    }
    let mut data = match others.is_empty() {
        true => Data::OneDisk(inventory),
        false => {
            let target = source(path, Arc::new(ReadOnlyDisk::new(path)));
            let sources = from.iter().zip(&others).map(|(path, other)| source(path, Arc::clone(&other.disk)));
            Data::SeveralDisks(Survivors::read(target, sources.collect())?)
        }
    };
    let check_old_cluster = |data: &Data| match is_resumed {
        true => Ok(Vec::new()),
        false => check_no_majority(settings, data.inventory(), &read_only),
    };
    check_old_cluster(&data)?;
    with_progress(|progress| match &mut data {
        Data::OneDisk(inventory) => inventory.verify(&read_only, progress),
        Data::SeveralDisks(survivors) => survivors.verify(progress),
    })?;
    // Verification can take long, so check again.
    for node in check_old_cluster(&data)? {
        output::write_stderr_line(format_args!("WARNING: {node}; stop it, because clients can still use it"));
    }
    if let (Data::SeveralDisks(survivors), false) = (&data, is_resumed) {
        warn_of_surviving_majority(survivors, &read_only)?;
    }
    let Some(LockedDirectory { disk, .. }) = &locked else {
        return Ok(output::write_stdout(&format!(
            "{}\nThis was a dry run; nothing has changed.\n",
            data.report()
        ))?);
    };
    let (cluster, node) = (new_cluster(), data.inventory().node);
    let report = with_progress(|progress| {
        let inventory = match data {
            Data::OneDisk(inventory) => inventory,
            Data::SeveralDisks(survivors) => survivors.gather(disk, &cluster, discard_corrupt, progress)?,
        };
        recover(disk, &inventory, &cluster, discard_corrupt, progress)
    })?;
    disk.wait_for_removals();
    print_outcome(&report, node, &cluster)
}

/// What the new cluster is made from.
enum Data {
    OneDisk(Inventory),
    SeveralDisks(Survivors),
}

impl Data {
    fn inventory(&self) -> &Inventory {
        match self {
            Data::OneDisk(inventory) => inventory,
            Data::SeveralDisks(survivors) => survivors.inventory(),
        }
    }

    fn report(&self) -> String {
        match self {
            Data::OneDisk(inventory) => inventory.report(),
            Data::SeveralDisks(survivors) => survivors.report(),
        }
    }
}

fn source(path: &Path, disk: Arc<dyn Disk>) -> Source {
    Source { name: path.display().to_string(), disk }
}

fn lock_other_directories(target: &Path, from: &[PathBuf]) -> CommandResult<Vec<StoppedDirectory>> {
    // The command's own two locks would otherwise make the directory look like that of a running node.
    let canonical = target.canonicalize()?;
    if let Some(same) = from.iter().find(|other| other.canonicalize().is_ok_and(|other| other == canonical)) {
        let cause = RecoveryError::RepeatedSource(target.display().to_string());
        return Err(format!("{}: {cause}", same.display()).into());
    }
    let lock = |other: &PathBuf| {
        let in_use = || format!("{} is in use by a running node; stop that node", other.display());
        Ok(StoppedDirectory::open(other)?.ok_or_else(in_use)?)
    };
    from.iter().map(lock).collect()
}

/// Recovering such disks is not an error, because their machines may be gone. Starting them loses less, though.
fn warn_of_surviving_majority(survivors: &Survivors, disk: &dyn Disk) -> CommandResult {
    let (voters, owners) = (survivors.inventory().metadata_voters(disk)?, survivors.nodes());
    let available = voters.iter().filter(|voter| owners.contains(voter)).count();
    if 2 * available > voters.len() {
        output::write_stderr_line(format_args!(
            "WARNING: these disks are a majority of the old cluster ({available} of {} voters), which continues if \
             nodes start on them",
            voters.len()
        ));
    }
    Ok(())
}

/// Fails if starting this node would give the old cluster a majority. Otherwise describes the other running nodes.
fn check_no_majority(
    settings: &Settings,
    inventory: &Inventory,
    disk: &dyn Disk,
) -> CommandResult<Vec<String>> {
    let (own, options) = (inventory.node, serve::node_options(settings));
    let registered = inventory.image.brokers.iter().filter_map(|(node, broker)| {
        broker.peer.as_ref().map(|peer| (*node, HostPort { host: peer.host.clone(), port: peer.port }))
    });
    let addresses: Vec<(NodeId, HostPort)> =
        registered.chain(options.peers.clone()).filter(|(node, _)| *node != own).collect();
    let running = find_running_nodes(&options, inventory.cluster_id(), &addresses)?;
    let descriptions: Vec<_> =
        running.iter().map(|(node, place)| format!("node {node} is running {place}")).collect();
    let voters = inventory.metadata_voters(disk)?;
    let available = voters.iter().filter(|voter| **voter == own || running.contains_key(voter)).count();
    if voters == [own] {
        return Err(
            format!("node {own} is the only voter of its cluster and needs no recovery; start it").into()
        );
    }
    if 2 * available > voters.len() {
        return Err(format!(
            "a majority of the cluster is alive ({available} of {} voters, counting this node): {}. Start node {own} \
             normally. If those nodes have lost their data, stop them and try again",
            voters.len(),
            descriptions.join("; ")
        )
        .into());
    }
    Ok(descriptions)
}
