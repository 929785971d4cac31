//! Tracks which replicas hibernate and at which cluster level each node runs, so that reads and faults can be
//! counted by the state that they met. It serves only coverage: no client acts on it.

use std::collections::BTreeMap;

use chronik_replica::Host;
use chronik_wire::level::Level;
use chronik_wire::types::{NodeId, PartitionKey};

/// One uninterrupted hibernation of a replica.
struct Hibernation {
    since_us: u64,
    is_leader: bool,
    /// Whether the replica has served a wide reader during this hibernation.
    was_read: bool,
}

/// The state of each node after its latest turn.
#[derive(Default)]
pub(crate) struct ReplicaWatch {
    hibernating: BTreeMap<(NodeId, PartitionKey), Hibernation>,
    levels: BTreeMap<NodeId, Level>,
}

impl ReplicaWatch {
    /// Records the state of a node after a turn.
    pub(crate) fn on_turn(&mut self, node: NodeId, level: Level, host: &Host, now_us: u64) {
        self.levels.insert(node, level);
        for replica in host.replicas() {
            let key = replica.key();
            match Some(replica).filter(|replica| replica.is_hibernating()) {
                Some(replica) => {
                    let begun =
                        Hibernation { since_us: now_us, is_leader: replica.is_leader(), was_read: false };
                    self.hibernating.entry((node, key)).or_insert(begun);
                }
                None => drop(self.hibernating.remove(&(node, key))),
            }
        }
    }

    /// Returns the active cluster level of a node, unless the node has never run a turn.
    pub(crate) fn level(&self, node: NodeId) -> Option<Level> {
        self.levels.get(&node).copied()
    }

    /// Records that a replica has served a read that was sent at `sent_us`. Returns whether the replica
    /// hibernated throughout.
    pub(crate) fn on_read(&mut self, node: NodeId, key: PartitionKey, sent_us: u64) -> bool {
        let hibernation = self.hibernating.get_mut(&(node, key)).filter(|state| state.since_us < sent_us);
        hibernation.map(|state| state.was_read = true).is_some()
    }

    /// Whether a node leads a group that has stayed in hibernation while it was read there.
    pub(crate) fn leads_hibernating_group_under_readers(&self, node: NodeId) -> bool {
        self.hibernating.iter().any(|((id, _), state)| *id == node && state.is_leader && state.was_read)
    }
}
