//! `chronik-server recover`. It first checks that the old cluster has no majority.

use chronik_log::{Disk, ReadOnlyDisk, journal, read_owner, recovery_marker};
use chronik_node::offline::{LockedDirectory, find_running_nodes};
use chronik_node::{HostPort, NodeId};
use chronik_recovery::{Inventory, RecoveryError, recover};

use super::common::{CommandResult, check_node_id, new_cluster, print_outcome};
use super::progress::with_progress;
use crate::settings::Settings;
use crate::{output, serve};

pub(super) fn run(settings: &Settings, dry_run: bool, discard_corrupt: bool) -> CommandResult {
    let path = &settings.data_dir.value;
    let read_only = ReadOnlyDisk::new(path);
    // Check this before locking, which would create the directory.
    check_node_id(settings, read_owner(&read_only)?.ok_or(RecoveryError::NoCluster)?)?;
    let locked = (!dry_run).then(|| LockedDirectory::open(path)).transpose()?;
    if dry_run && journal::is_replay_needed(&read_only)? {
        return Err(RecoveryError::UnreplayedJournal.into());
    }
    let mut inventory = Inventory::read(&read_only)?;
    // An interrupted recovery must be completed, whatever has become of the old cluster.
    let is_resumed = recovery_marker::read(&read_only)?.is_some();
    let check_old_cluster = |inventory: &Inventory| match is_resumed {
        true => Ok(Vec::new()),
        false => check_no_majority(settings, inventory, &read_only),
    };
    check_old_cluster(&inventory)?;
    with_progress(|progress| inventory.verify(&read_only, progress))?;
    // Verification can take long, so check again.
    for node in check_old_cluster(&inventory)? {
        output::write_stderr_line(format_args!("WARNING: {node}; stop it, because clients can still use it"));
    }
    let Some(LockedDirectory { disk, .. }) = &locked else {
        return Ok(output::write_stdout(&format!(
            "{}\nThis was a dry run; nothing has changed.\n",
            inventory.report()
        ))?);
    };
    let cluster = new_cluster();
    let report = with_progress(|progress| recover(disk, &inventory, &cluster, discard_corrupt, progress))?;
    disk.wait_for_removals();
    print_outcome(&report, inventory.node, &cluster)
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
