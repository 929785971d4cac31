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
pub(crate) enum Rewind {
    /// Take it.
    Take,
    /// Put it back.
    PutBack,
}

/// A state.
pub(crate) struct Snapshot {
    servers: BTreeMap<NodeId, Kept>,
    /// What the auditor had seen: what came after has not happened.
    auditor: Auditor,
}

struct Kept {
    disk: DiskImage,
    was_running: bool,
    is_corrupt: bool,
}

impl Snapshot {
    /// The state of all nodes as of now.
    pub(super) fn take(servers: &Servers) -> Snapshot {
        let kept = servers.iter().map(|(id, server)| {
            let (disk, was_running) = (server.disk.files().image(), server.node().is_some());
            (id, Kept { disk, was_running, is_corrupt: server.disk.is_corrupt() })
        });
        Snapshot { servers: kept.collect(), auditor: servers.auditor.clone() }
    }

    /// Whether it is of the nodes that there are: none has joined or left since.
    pub(super) fn fits(&self, servers: &Servers) -> bool {
        servers.ids().iter().eq(self.servers.keys()) && !servers.iter().any(|(_, server)| server.is_removed())
    }

    /// All nodes go down, get back what they held, and those that ran start.
    pub(super) fn put_back(&self, servers: &mut Servers) {
        for id in servers.ids() {
            servers.stop(id, UnsyncedPolicy::Keep);
        }
        let violations = servers.auditor.violations().to_vec();
        servers.auditor = self.auditor.clone();
        servers.auditor.keep(violations);
        for (id, kept) in &self.servers {
            servers.change(&[*id], |server| {
                server.disk.files().restore(&kept.disk);
                server.disk.set_corrupt(kept.is_corrupt);
            });
        }
        for (id, _) in self.servers.iter().filter(|(_, kept)| kept.was_running) {
            servers.start(*id);
        }
    }
}
