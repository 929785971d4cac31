//! Operator actions that delete files from a data directory or replace it with an older copy.

use chronik_log::{Disk, DiskImage, MemDisk, UnsyncedPolicy, read_levels};
use chronik_wire::types::NodeId;

use crate::environment::Environment;
use crate::plan::SyncPlan;
use crate::random::SharedRandom;
use crate::simulation::servers::Servers;

/// Whether a node can lose data now without breaking the guarantees. It must be running on an intact disk, and its
/// groups must tolerate the loss of that disk.
pub(super) fn can_safely_lose_data(servers: &Servers, id: NodeId) -> bool {
    let is_intact = servers.get(id).is_some_and(|server| !server.disk.is_corrupt());
    is_intact && servers.node(id).is_some() && servers.can_lose_disk(id)
}

/// Stops a node and deletes random files or directories from its disk. Returns false and does nothing if the
/// node cannot safely lose data.
pub(super) fn delete_random_paths(
    servers: &mut Servers,
    id: NodeId,
    (directories, count): (bool, u64),
    random: &SharedRandom,
    env: &Environment,
) -> bool {
    if !can_safely_lose_data(servers, id) || !servers.kill(id, UnsyncedPolicy::Keep) {
        return false;
    }
    servers.auditor.last_copies.forget_node(id);
    let is_synced = servers.plan().durability != SyncPlan::Os;
    let Some(server) = servers.get_mut(id) else { return false };
    server.disk.mark_awaiting_repair();
    let disk = server.disk.files();
    for _ in 0..count {
        // A disk with another fault may reject the deletion.
        let deleted = if directories {
            delete_random_directory(disk, random)
        } else {
            delete_random_file(disk, is_synced, random)
        };
        if let Some(path) = deleted {
            env.print_event(|| format!("{path} is deleted at node {id}"));
        }
    }
    // A disk that has lost its identity counts as wiped, so its earlier votes and acknowledgements no longer
    // apply.
    if matches!(read_levels(disk), Ok(None)) {
        servers.auditor.on_disk_wiped(id);
    }
    true
}

fn delete_random_directory(disk: &MemDisk, random: &SharedRandom) -> Option<String> {
    let dir = random.pick(&disk.list_dirs().ok()?)?.clone();
    disk.remove_dir(&dir).ok()?;
    Some(dir)
}

fn delete_random_file(disk: &MemDisk, is_synced: bool, random: &SharedRandom) -> Option<String> {
    let dir = random.pick(&disk.list_dirs().ok()?)?.clone();
    let names = disk.list(&dir).ok()?;
    // Prefer the first and the last segment: their loss is the hardest to detect, and there may be hundreds
    // of others.
    let segments: Vec<&String> = names.iter().filter(|name| name.ends_with(".log")).collect();
    let name = match random.below(4) {
        0 => segments.first().copied(),
        1 => segments.last().copied(),
        _ => random.pick(&names),
    }?;
    // If appends are not synced, do not delete a recent segment: its loss looks like a power failure, and can
    // lose records like one.
    let is_recent = |stem| segments.last() == Some(&name) || !names.contains(&format!("{stem}.index"));
    if !is_synced && name.strip_suffix(".log").is_some_and(is_recent) {
        return None;
    }
    disk.remove(&dir, name).and_then(|()| disk.sync_dir(&dir)).ok()?;
    Some(format!("{dir}/{name}"))
}

/// Copies the disk of a node, which is stopped during the copy unless `running` is true. Afterwards the node
/// is started if it is down.
pub(super) fn copy_disk(servers: &mut Servers, id: NodeId, running: bool) -> Option<DiskImage> {
    if !running {
        servers.kill(id, UnsyncedPolicy::Keep);
    }
    let copy = servers.get(id).map(|server| server.disk.files().capture_image());
    servers.start(id);
    copy
}

/// Stops a node and replaces the contents of its disk with a copy.
pub(super) fn restore_disk(servers: &mut Servers, id: NodeId, copy: &DiskImage) {
    servers.kill(id, UnsyncedPolicy::Keep);
    // List the copy on a separate disk, because the node's disk may have a fault that fails the listing.
    let faultless = MemDisk::new();
    faultless.restore_image(copy);
    servers.auditor.on_disk_restored(id, &faultless.list_dirs().unwrap_or_default());
    servers.update_each(&[id], |server| {
        server.disk.files().restore_image(copy);
        server.disk.mark_awaiting_repair();
    });
}
