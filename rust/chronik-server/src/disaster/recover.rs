//! `chronik-server recover`: a restore from data directories that writes to the first of them. That takes the node
//! away from its cluster, so the command first checks that the cluster has no majority.

use std::path::PathBuf;

use chronik_log::{Disk, ReadOnlyDisk, read_owner, recovery_marker};
use chronik_node::offline::{LockedDirectory, find_running_nodes};
use chronik_node::{HostPort, NodeId};
use chronik_recovery::{Inventory, RecoveryError, Survivors};

use super::common::{CommandResult, new_cluster, print_outcome};
use super::progress::with_progress;
use super::source_directories::{lock_all, print_dry_run, source, warn_of_surviving_majority};
use crate::layers::Source;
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
    let owner = read_owner(&read_only)?.ok_or(RecoveryError::NoCluster)?;
    check_node_id(settings, owner)?;
    // The command's own two locks would otherwise make the directory look like that of a running node.
    if let Some(same) = from.iter().find(|other| other.canonicalize().ok() == path.canonicalize().ok()) {
        let cause = RecoveryError::RepeatedSource(path.display().to_string());
        return Err(format!("{}: {cause}", same.display()).into());
    }
    let _others = lock_all(from)?;
    let locked = (!dry_run).then(|| LockedDirectory::open(path)).transpose()?;
    let mut survivors = Survivors::read([path].into_iter().chain(from).map(|path| source(path)).collect())?;
    survivors.check_in_place()?;
    // An interrupted recovery must be completed, whatever has become of the old cluster.
    let is_first_run = recovery_marker::read(&read_only)?.is_none();
    if is_first_run {
        check_no_majority(settings, survivors.inventory(), &read_only)?;
    }
    with_progress(|progress| survivors.verify(progress))?;
    if is_first_run {
        // Verification can take long, so check again.
        for node in check_no_majority(settings, survivors.inventory(), &read_only)? {
            output::write_stderr_line(format_args!(
                "WARNING: {node}; stop it, because clients can still use it"
            ));
        }
        warn_of_surviving_majority(&survivors, &read_only)?;
    }
    let Some(LockedDirectory { disk, .. }) = &locked else { return print_dry_run(&survivors) };
    if !discard_corrupt {
        survivors.reject_losses("--discard-corrupt")?;
    }
    let cluster = new_cluster(settings, owner);
    let report = with_progress(|progress| survivors.recover_in_place(disk, &cluster, progress))?;
    disk.wait_for_removals();
    print_outcome(&report, &cluster)
}

/// Rejects settings that name another node than `owner`, because the node could not start with them.
fn check_node_id(settings: &Settings, owner: NodeId) -> CommandResult {
    let id = &settings.node_id;
    if id.source == Source::Default || id.value == owner.0 {
        return Ok(());
    }
    Err(format!(
        "the data belongs to node {owner}, but the node id is {} (from {}); use the settings of node {owner}",
        id.value, id.source
    )
    .into())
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
