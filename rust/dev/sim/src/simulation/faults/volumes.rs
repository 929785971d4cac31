//! Faults after which a node still has its disk: corruption while it runs, a volume that is not mounted for a while,
//! and a power failure with durability `os`.

use chronik_log::{DiskFault, DiskImage, FaultPlan, FileScope, UnsyncedPolicy};
use chronik_wire::types::NodeId;

use super::files::can_safely_lose_data;
use crate::random::SharedRandom;
use crate::simulation::servers::Servers;

/// Flips one bit in a file with records, while the node runs.
pub(super) fn flip_bit(servers: &mut Servers, id: NodeId, unreadable: bool, random: &SharedRandom) -> bool {
    let logs = FileScope::everywhere().with_suffix(".log");
    can_safely_lose_data(servers, id)
        && servers.update_each(&[id], |server| {
            server.disk.corrupt(|disk| {
                let Some(flip) = disk.flip_random_bit(random.next_u64(), &logs) else { return false };
                if unreadable {
                    let scope = FileScope::everywhere().in_dir(&flip.dir).with_suffix(&flip.name);
                    disk.inject_fault(FaultPlan { fault: DiskFault::Read, scope, skip: 0, times: u32::MAX });
                }
                true
            });
        })
}

/// Whether scrubbing has repaired a file since the node started.
pub(super) fn has_repaired_file(servers: &Servers, id: NodeId) -> bool {
    let status = servers.node(id).and_then(|node| node.broker.node().scrub.get());
    status.is_some_and(|status| status.repaired_files > 0)
}

/// Restarts a node on an empty directory, and returns its volume.
pub(super) fn unmount(servers: &mut Servers, id: NodeId) -> Option<DiskImage> {
    if !can_safely_lose_data(servers, id) || !servers.kill(id, UnsyncedPolicy::Keep) {
        return None;
    }
    let volume = servers.get(id)?.disk.files().capture_image();
    servers.update_each(&[id], |server| {
        server.disk.corrupt(|disk| {
            disk.wipe();
            true
        });
    });
    servers.auditor.on_disk_wiped(id);
    servers.start(id);
    Some(volume)
}

/// Restarts a node on its original volume. Returns false and does nothing if a majority has come to need the
/// directory that replaced it.
pub(super) fn remount(servers: &mut Servers, id: NodeId, volume: &DiskImage) -> bool {
    if servers.is_removed(id) || !servers.can_lose_disk(id) {
        return false;
    }
    servers.update_each(&[id], |server| server.disk.set_corrupt(false));
    super::files::restore_disk(servers, id, volume);
    servers.auditor.on_volume_returned(id);
    servers.start(id);
    true
}

/// Crashes a node that does not sync, and discards its page cache.
pub(super) fn lose_unsynced(servers: &mut Servers, id: NodeId) -> bool {
    if !can_safely_lose_data(servers, id) || !servers.kill(id, UnsyncedPolicy::Drop) {
        return false;
    }
    servers.auditor.on_page_cache_lost(id);
    servers.update_each(&[id], |server| server.disk.mark_awaiting_repair())
}
