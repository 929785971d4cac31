//! Nodes that go down, at once or in the middle of a turn, and come back.

use std::rc::Rc;

use chronik_log::UnsyncedPolicy;
use chronik_wire::types::NodeId;

use crate::engine::TaskOwner;
use crate::environment::Environment;
use crate::plan::Unsynced;
use crate::random::SharedRandom;
use crate::simulation::servers::Servers;

/// Longest time until the others know of a crash, where they are told, in microseconds.
const NOTIFICATION_US_MAX: u64 = 300;
/// Time in which all nodes come back after a power cut of the whole cluster, in microseconds.
pub(super) const RESTART_SPREAD_US: u64 = 2_000_000;

fn unsynced_policy(unsynced: Unsynced, random: &SharedRandom) -> UnsyncedPolicy {
    match unsynced {
        Unsynced::Drop => UnsyncedPolicy::Drop,
        Unsynced::Torn => UnsyncedPolicy::Torn { seed: random.next_u64() },
        Unsynced::Keep => UnsyncedPolicy::Keep,
    }
}

/// A node goes down now. False if it does not run.
pub(super) fn crash(servers: &mut Servers, id: NodeId, unsynced: Unsynced, random: &SharedRandom) -> bool {
    servers.stop(id, unsynced_policy(unsynced, random))
}

/// The power of nodes goes soon, whatever they are doing then.
pub(super) fn cut_power_after(
    servers: &mut Servers,
    victims: &[NodeId],
    changes: u64,
    unsynced: Unsynced,
    random: &SharedRandom,
) -> bool {
    let policy = unsynced_policy(unsynced, random);
    servers.update_each(victims, |server| {
        if server.node().is_some() {
            server.disk.cut_power_after(changes, policy);
        }
    })
}

/// The others learn that a process is gone, as they do where its connections close.
pub(super) fn notify_peers_of_crash(
    servers: &Servers,
    crashed: NodeId,
    env: &Rc<Environment>,
    random: &SharedRandom,
) {
    let delay_us = random.below(NOTIFICATION_US_MAX);
    for (id, node) in servers.running().filter(|(id, _)| *id != crashed && !servers.is_frozen(*id)) {
        let broker = Rc::clone(&node.broker);
        let sleep = env.sleep(delay_us);
        let notification = async move {
            sleep.await;
            broker.on_peer_stopped(crashed);
        };
        env.tasks.borrow().spawn(TaskOwner::Node(id), Box::pin(notification));
    }
}

/// A node comes back.
pub(super) fn restart(servers: &mut Servers, id: NodeId) {
    // Its power may not have gone yet, where that waited for changes that nobody made.
    let policy = servers.get_mut(id).and_then(|server| server.disk.take_power_cut());
    if let Some(policy) = policy {
        servers.stop(id, policy);
    }
    servers.start(id);
}
