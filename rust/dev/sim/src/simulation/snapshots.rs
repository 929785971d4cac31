//! Snapshots of the whole cluster for the `Rewind` fault: the contents of all disks at one instant, and which
//! nodes were running.
//!
//! A restore restarts the nodes, so their memory and all messages and requests in flight are lost.

use std::collections::BTreeMap;

use chronik_log::{DiskImage, UnsyncedPolicy};
use chronik_wire::types::NodeId;

use super::servers::Servers;
use crate::auditor::Auditor;

/// A step that the `Rewind` fault requests from the schedule, which performs it because it also owns the
/// clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RewindStep {
    TakeSnapshot,
    RestoreSnapshot,
}

/// The state of all nodes at one instant.
pub(crate) struct ClusterSnapshot {
    servers: BTreeMap<NodeId, NodeSnapshot>,
    /// The auditor's state, which is restored together with the disks.
    auditor: Auditor,
}

struct NodeSnapshot {
    disk: DiskImage,
    was_running: bool,
    is_corrupt: bool,
}

impl ClusterSnapshot {
    /// Takes a snapshot of all nodes.
    pub(super) fn take(servers: &Servers) -> ClusterSnapshot {
        let saved = servers.iter().map(|(id, server)| {
            let (disk, was_running) = (server.disk.files().capture_image(), server.node().is_some());
            (id, NodeSnapshot { disk, was_running, is_corrupt: server.disk.is_corrupt() })
        });
        ClusterSnapshot { servers: saved.collect(), auditor: servers.auditor.clone() }
    }

    /// Whether the cluster has the same nodes as the snapshot, and none of them is removed.
    pub(super) fn can_restore(&self, servers: &Servers) -> bool {
        servers.ids().iter().eq(self.servers.keys()) && !servers.iter().any(|(_, server)| server.is_removed())
    }

    /// Stops all nodes, restores their disks, and starts those that were running.
    pub(super) fn restore(&self, servers: &mut Servers) {
        for id in servers.ids() {
            servers.kill(id, UnsyncedPolicy::Keep);
        }
        let violations = servers.auditor.violations().to_vec();
        servers.auditor = self.auditor.clone();
        servers.auditor.set_violations(violations);
        for (id, saved) in &self.servers {
            servers.update_each(&[*id], |server| {
                server.disk.files().restore_image(&saved.disk);
                server.disk.set_corrupt(saved.is_corrupt);
            });
        }
        for (id, _) in self.servers.iter().filter(|(_, saved)| saved.was_running) {
            servers.start(*id);
        }
    }
}
