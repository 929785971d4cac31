//! The state of the whole cluster, taken and put back: what all disks hold at one instant, and who ran.
//!
//! Whatever was under way when it is put back is lost with the connections: messages, requests, and what nodes knew.

use std::collections::BTreeMap;

use chronik_log::{DiskImage, UnsyncedPolicy};
use chronik_wire::types::NodeId;

use super::servers::Servers;
use crate::auditor::Auditor;

/// What is to be done with the state of the cluster, by whoever holds the clients as well.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RewindStep {
    /// Take it.
    TakeSnapshot,
    /// Put it back.
    RestoreSnapshot,
}

/// A state.
pub(crate) struct ClusterSnapshot {
    servers: BTreeMap<NodeId, NodeSnapshot>,
    /// What the auditor had seen: what came after has not happened.
    auditor: Auditor,
}

struct NodeSnapshot {
    disk: DiskImage,
    was_running: bool,
    is_corrupt: bool,
}

impl ClusterSnapshot {
    /// The state of all nodes as of now.
    pub(super) fn take(servers: &Servers) -> ClusterSnapshot {
        let saved = servers.iter().map(|(id, server)| {
            let (disk, was_running) = (server.disk.files().image(), server.node().is_some());
            (id, NodeSnapshot { disk, was_running, is_corrupt: server.disk.is_corrupt() })
        });
        ClusterSnapshot { servers: saved.collect(), auditor: servers.auditor.clone() }
    }

    /// Whether it is of the nodes that there are: none has joined or left since.
    pub(super) fn can_restore(&self, servers: &Servers) -> bool {
        servers.ids().iter().eq(self.servers.keys()) && !servers.iter().any(|(_, server)| server.is_removed())
    }

    /// All nodes go down, get back what they held, and those that ran start.
    pub(super) fn restore(&self, servers: &mut Servers) {
        for id in servers.ids() {
            servers.stop(id, UnsyncedPolicy::Keep);
        }
        let violations = servers.auditor.violations().to_vec();
        servers.auditor = self.auditor.clone();
        servers.auditor.set_violations(violations);
        for (id, saved) in &self.servers {
            servers.update_each(&[*id], |server| {
                server.disk.files().restore(&saved.disk);
                server.disk.set_corrupt(saved.is_corrupt);
            });
        }
        for (id, _) in self.servers.iter().filter(|(_, saved)| saved.was_running) {
            servers.start(*id);
        }
    }
}
