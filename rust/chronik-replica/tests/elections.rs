//! Tests that members whose pre-vote requests cross, as they often do among distant nodes, do not split the vote.

use std::collections::BTreeSet;

use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, PartitionKey};

/// The longest election timeout of the test configuration.
const TIMEOUT_TICKS_MAX: usize = 30;

/// Kills the leader and node 2, and delays all messages until the other three have requested pre-votes. Returns the
/// leader that the delayed messages elect without another timeout.
fn leader_after_crossing_pre_votes(world: &mut World, key: PartitionKey) -> Option<NodeId> {
    world.kill(world.established_leader(key).unwrap().0);
    world.kill(2);
    world.hold = Some(Box::new(|_| true));
    world.run_ticks(TIMEOUT_TICKS_MAX);
    let senders: BTreeSet<NodeId> = world.held.iter().map(|envelope| envelope.from).collect();
    assert_eq!(senders.len(), 3);
    world.release_held_messages();
    world.established_leader(key)
}

fn world_of_five(key: PartitionKey) -> World {
    let mut world = World::with_config(5, |config| HostConfig { hibernates: false, ..config });
    world.create_on_all_nodes(key, TopicSettings::default());
    world
}

#[test]
fn the_partition_number_decides_between_rivals_with_equal_logs() {
    for (partition, leader) in [(0, 3), (3, 5), (4, 1)] {
        let key = key(partition);
        let elected = leader_after_crossing_pre_votes(&mut world_of_five(key), key);
        assert_eq!(elected, Some(NodeId(leader)), "partition {partition}");
    }
}

#[test]
fn a_rival_with_an_older_log_is_never_preferred() {
    let mut world = world_of_five(KEY);
    world.cut_link_one_way(1, 3);
    world.produce(1, batch(&["a"])).unwrap();
    assert_eq!(leader_after_crossing_pre_votes(&mut world, KEY), Some(NodeId(4)));
}

fn ticks_until_campaign(world: &mut World, node: i32) -> usize {
    let before = world.counters(node).campaigns.get();
    world.tick_until("a campaign", |world| world.counters(node).campaigns.get() > before)
}

#[test]
fn a_withdrawn_pre_vote_keeps_its_election_timer() {
    let [undisturbed, withdrawn] = [false, true].map(|has_rival| {
        let mut world = world_of_five(KEY);
        world.kill(1);
        world.hold = Some(Box::new(|_| true));
        world.run_ticks(TIMEOUT_TICKS_MAX);
        ticks_until_campaign(&mut world, 5);
        // This is less than the shortest election timeout.
        world.run_ticks(10);
        if has_rival {
            let requests: Vec<Envelope> =
                world.held.drain(..).filter(|sent| (sent.from, sent.to) == (NodeId(3), NodeId(5))).collect();
            assert!(!requests.is_empty());
            world.queue.extend(requests);
        }
        ticks_until_campaign(&mut world, 5)
    });
    assert_eq!(withdrawn, undisturbed);
}
