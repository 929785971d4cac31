//! Faults that wipe or corrupt a disk, and the restart of nodes whose replicas stopped after a disk error.

use chronik_log::{DiskFault, FileScope, MemDisk, UnsyncedPolicy};
use chronik_replica::ReplicaError;
use chronik_wire::types::{NodeId, PartitionKey};

use crate::coverage::CoverageCounters;
use crate::plan::DiskOperation;
use crate::random::SharedRandom;
use crate::simulation::server::Server;
use crate::simulation::servers::Servers;

const INDEX_FILE_SUFFIX: &str = ".index";

/// Number of bits that one fault flips in a node's index files.
const FLIPPED_BITS: usize = 8;

pub(super) fn to_disk_fault(operation: DiskOperation) -> DiskFault {
    match operation {
        DiskOperation::Open => DiskFault::Open,
        DiskOperation::Read => DiskFault::Read,
        DiskOperation::MisdirectedRead => DiskFault::MisdirectedRead,
        DiskOperation::Write => DiskFault::Write,
        DiskOperation::SyncDir => DiskFault::SyncDir,
    }
}

pub(super) fn flip_bit(servers: &mut Servers, victims: &[NodeId], random: &SharedRandom) -> bool {
    corrupt_disk(servers, victims, |disk| {
        disk.flip_random_bit(random.next_u64(), &FileScope::everywhere()).is_some()
    })
}

pub(super) fn wipe(servers: &mut Servers, victims: &[NodeId]) -> bool {
    let wiped = corrupt_disk(servers, victims, |disk| {
        disk.wipe();
        true
    });
    victims.iter().filter(|_| wiped).for_each(|id| servers.auditor.on_disk_wiped(*id));
    wiped
}

/// Stops the first victim and corrupts its disk, provided that every group keeps a majority of intact disks.
/// Returns false if the fault is skipped.
fn corrupt_disk(servers: &mut Servers, victims: &[NodeId], corrupt: impl FnOnce(&MemDisk) -> bool) -> bool {
    let Some(id) = victims.first().copied() else { return false };
    let is_corrupt = servers.get(id).is_some_and(|server| server.disk.is_corrupt());
    if !(is_corrupt || servers.can_lose_disk(id)) || !servers.kill(id, UnsyncedPolicy::Keep) {
        return false;
    }
    if let Some(server) = servers.get_mut(id) {
        server.disk.corrupt(corrupt);
    }
    true
}

/// Stops a node, and either flips bits in its index files or deletes them.
pub(super) fn corrupt_index_files(
    servers: &mut Servers,
    victims: &[NodeId],
    flipped: bool,
    random: &SharedRandom,
    coverage: &CoverageCounters,
) -> bool {
    let Some(id) = victims.first().copied().filter(|id| servers.kill(*id, UnsyncedPolicy::Keep)) else {
        return false;
    };
    let Some(disk) = servers.get(id).map(|server| server.disk.files()) else { return false };
    let index_files = FileScope::everywhere().with_suffix(INDEX_FILE_SUFFIX);
    let affected = if flipped {
        let flip = |_| disk.flip_random_bit(random.next_u64(), &index_files);
        (0..FLIPPED_BITS).filter_map(flip).count()
    } else {
        disk.remove_files(&index_files)
    };
    if affected > 0 {
        coverage.record_rare_path("index_files_spoilt");
    }
    true
}

/// Lifts the limit on open files. The nodes are not restarted, because they must recover by themselves.
pub(super) fn end_descriptor_shortage(
    servers: &mut Servers,
    victims: &[NodeId],
    coverage: &CoverageCounters,
) {
    servers.update_each(victims, |server| server.disk.files().limit_open_files(None));
    if victims.iter().any(|id| servers.get(*id).is_some_and(Server::has_survived_rejected_opens)) {
        coverage.record_rare_path("shortages_outlived");
    }
}

/// Restarts each node that has a failed disk and a replica that stopped or could not be opened. A node that
/// only ran out of file descriptors is not restarted, because it must recover by itself.
pub(in crate::simulation) fn restart_if_replica_stopped(servers: &mut Servers, ids: &[NodeId]) {
    let mut keys = servers.partitions();
    keys.push(PartitionKey::META);
    for id in ids {
        if servers.get(*id).is_some_and(|server| !server.disk.has_ever_failed()) {
            continue;
        }
        let stopped = servers.node(*id).is_some_and(|node| {
            keys.iter().any(|key| match node.host_of(*key).borrow().view(*key) {
                Ok(view) => view.stopped,
                Err(error) => matches!(error, ReplicaError::Stopped { .. }),
            })
        });
        if stopped && servers.kill(*id, UnsyncedPolicy::Keep) {
            servers.start(*id);
        }
    }
}
