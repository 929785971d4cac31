//! Crashes nodes, either between turns or in the middle of one, and restarts them.

use std::rc::Rc;

use chronik_log::UnsyncedPolicy;
use chronik_wire::types::NodeId;

use crate::engine::TaskOwner;
use crate::environment::Environment;
use crate::plan::Unsynced;
use crate::random::SharedRandom;
use crate::simulation::servers::Servers;

/// Maximum delay until the other nodes are notified of a crash, in microseconds.
const NOTIFICATION_US_MAX: u64 = 300;
/// Period over which the nodes restart after a power cut of the whole cluster, in microseconds.
pub(super) const RESTART_SPREAD_US: u64 = 2_000_000;

fn unsynced_policy(unsynced: Unsynced, random: &SharedRandom) -> UnsyncedPolicy {
    match unsynced {
        Unsynced::Drop => UnsyncedPolicy::Drop,
        Unsynced::Torn => UnsyncedPolicy::Torn { seed: random.next_u64() },
        Unsynced::Keep => UnsyncedPolicy::Keep,
    }
}

/// Crashes a node immediately. Returns false if it is not running.
pub(super) fn crash(servers: &mut Servers, id: NodeId, unsynced: Unsynced, random: &SharedRandom) -> bool {
    servers.kill(id, unsynced_policy(unsynced, random))
}

/// Makes nodes lose power after `changes` further disk modifications, which may be in the middle of a turn.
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

/// Notifies the other nodes that a process has stopped, as the closing of its connections would.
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

/// Restarts a crashed node.
pub(super) fn restart(servers: &mut Servers, id: NodeId) {
    // A delayed power cut is still pending if the disk has had too few modifications. Apply it now.
    let policy = servers.get_mut(id).and_then(|server| server.disk.take_pending_power_cut());
    if let Some(policy) = policy {
        servers.kill(id, policy);
    }
    servers.start(id);
}
