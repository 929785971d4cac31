//! Random network, clock and crash faults for one partition on three nodes, drawn from the world's seed.

use chronik_log::UnsyncedPolicy;
use chronik_replica::testing::{KEY, World};
use chronik_wire::types::{NodeId, Offset};

/// Ends the previous fault and draws new rates of message loss, delay and duplication. Then usually injects
/// another fault, a leadership transfer or a move of the log start.
pub(crate) fn inject_random(world: &mut World) {
    world.drop_percent = [0, 0, 5, 30][world.random_below(4) as usize];
    world.delay_percent = [0, 0, 10, 40][world.random_below(4) as usize];
    world.duplicate_percent = [0, 20][world.random_below(2) as usize];
    world.heal_network();
    world.no_ticks.clear();
    for node in 1..=3 {
        world.node(node).frozen = false;
        if world.node(node).host.is_none() {
            world.restart(node);
            world.notify_peer_up(node);
        }
    }
    let leader = world.established_leader(KEY).map_or(1, |node| node.0);
    let victim = if world.random_below(2) == 0 { leader } else { 1 + world.random_below(3) as i32 };
    match world.random_below(9) {
        0 => world.isolate(victim),
        1 => world.cut_link_one_way(victim, 1 + victim % 3),
        2 => {
            world.isolate(victim);
            world.no_ticks.insert(NodeId(victim));
        }
        3 => world.node(victim).frozen = true,
        4 => {
            let seed = world.random_below(1_000);
            world
                .crash(victim, if seed < 500 { UnsyncedPolicy::Drop } else { UnsyncedPolicy::Torn { seed } });
            match world.random_below(3) {
                0 => world.notify_peer_down(victim, true),
                1 => world.notify_peer_down(victim, false),
                _ => {}
            }
        }
        5 => {
            for node in 1..=3 {
                world.crash(node, UnsyncedPolicy::Drop);
            }
            for node in 1..=3 {
                world.restart(node);
            }
        }
        6 => {
            let to = NodeId(1 + victim % 3);
            let _ = world.host(leader).transfer_leader(KEY, to);
        }
        7 => {
            let high_watermark = world.view(leader).high_watermark;
            let _ = world.host(leader).move_log_start(KEY, Offset(high_watermark.0 / 2));
        }
        _ => {}
    }
}

/// Ends all faults, restarts the nodes that are down, and notifies every node that its peers are up.
pub(crate) fn heal(world: &mut World) {
    (world.drop_percent, world.delay_percent, world.duplicate_percent) = (0, 0, 0);
    world.heal_network();
    world.no_ticks.clear();
    for node in 1..=3 {
        world.node(node).frozen = false;
        world.node(node).hold_syncs = false;
        if world.node(node).host.is_none() {
            world.restart(node);
        }
        world.notify_peer_up(node);
    }
}
