//! Operators who delete files from a data directory, or replace it with an older copy.

use chronik_log::{Disk, DiskImage, MemDisk, UnsyncedPolicy};
use chronik_wire::level::Level;
use chronik_wire::types::NodeId;

use crate::random::SharedRandom;
use crate::simulation::servers::Servers;
use crate::switchboard::Switchboard;

/// Whether a node can lose data now without breaking the guarantees, and is expected to notice it.
pub(super) fn may_lose_data(servers: &Servers, id: NodeId) -> bool {
    let is_intact = servers.get(id).is_some_and(|server| !server.disk.is_damaged());
    let is_protected = servers.node(id).is_some_and(|node| node.broker.node().level() >= Level::V2);
    is_intact && is_protected && servers.can_be_missed(id)
}

/// Stops a node and deletes random files or directories from its disk. False if the node may not lose data.
pub(super) fn delete(
    servers: &mut Servers,
    id: NodeId,
    (directories, count): (bool, u64),
    random: &SharedRandom,
    board: &Switchboard,
) -> bool {
    if !may_lose_data(servers, id) || !servers.stop(id, UnsyncedPolicy::Keep) {
        return false;
    }
    servers.change(&[id], |server| {
        for _ in 0..count {
            if let Some(path) = delete_one(server.disk.files(), directories, random) {
                board.tell(|| format!("{path} is deleted at node {id}"));
            }
        }
        server.disk.await_repair();
    })
}

/// Returns the path that was deleted. A disk with another fault may reject the deletion.
fn delete_one(disk: &MemDisk, directory: bool, random: &SharedRandom) -> Option<String> {
    let dir = random.pick(&disk.list_dirs().ok()?)?.clone();
    if directory {
        disk.remove_dir(&dir).ok()?;
        return Some(dir);
    }
    let names = disk.list(&dir).ok()?;
    // The first and the last segment are the hardest to miss, and there may be hundreds in between.
    let segments: Vec<&String> = names.iter().filter(|name| name.ends_with(".log")).collect();
    let name = match random.below(4) {
        0 => segments.first().copied(),
        1 => segments.last().copied(),
        _ => random.pick(&names),
    }?;
    disk.remove(&dir, name).and_then(|()| disk.sync_dir(&dir)).ok()?;
    Some(format!("{dir}/{name}"))
}

/// Copies the disk of a node, which is stopped for that unless it is to keep `running`.
pub(super) fn copy(servers: &mut Servers, id: NodeId, running: bool) -> Option<DiskImage> {
    if !running {
        servers.stop(id, UnsyncedPolicy::Keep);
    }
    let copy = servers.get(id).map(|server| server.disk.files().image());
    servers.start(id);
    copy
}

/// Stops a node and replaces the contents of its disk with a copy.
pub(super) fn restore(servers: &mut Servers, id: NodeId, copy: &DiskImage) {
    servers.stop(id, UnsyncedPolicy::Keep);
    servers.auditor.on_restored(id);
    servers.change(&[id], |server| {
        server.disk.files().load(copy);
        server.disk.await_repair();
    });
}
