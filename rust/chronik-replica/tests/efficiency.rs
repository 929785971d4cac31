//! Tests that replication sends no redundant messages and keeps no unused entries in memory.

use chronik_replica::limits::TAIL_RELEASE_INTERVAL_MS;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::NodeId;

fn world_without_hibernation(settings: TopicSettings) -> World {
    let mut world = World::with_config(3, |config| HostConfig { hibernates: false, ..config });
    world.create_on_all_nodes(KEY, settings);
    world.tick_until("node 1 leads", |world| world.established_leader(KEY) == Some(NodeId(1)));
    world
}

/// Lets two releases pass, and returns for each node whether it still caches entries.
fn caches_after_two_releases(world: &mut World, mut before_each_tick: impl FnMut(&mut World)) -> [bool; 3] {
    let until_ms = world.now_ms + 2 * TAIL_RELEASE_INTERVAL_MS;
    while world.now_ms <= until_ms {
        before_each_tick(world);
        world.tick();
    }
    [1, 2, 3].map(|node| world.host(node).replica(KEY).unwrap().log().tail_cache_bytes() > 0)
}

#[test]
fn a_follower_does_not_respond_to_a_commit_update() {
    let mut world = World::with_leader();
    world.delivered = 0;
    world.produce(1, batch(&["a"])).unwrap();
    world.settle();
    assert_eq!(world.delivered, 6, "an append, its acknowledgement and a commit update per follower");
    assert_eq!(world.record_values(3), ["a"]);
}

#[test]
fn a_lost_acknowledgement_is_repeated_after_a_heartbeat() {
    let mut world =
        world_without_hibernation(TopicSettings { min_insync_replicas: 3, ..TopicSettings::default() });
    world.cut_link_one_way(3, 1);
    let mut response = world.append(1, batch(&["a"]));
    world.settle();
    assert!(is_pending(&mut response));
    world.heal_network();
    assert_eq!(world.wait_for_response(&mut response), appended_at(0));
}

#[test]
fn cached_entries_are_released_except_where_a_consumer_reads_them() {
    let mut world = world_without_hibernation(TopicSettings::default());
    world.produce(1, batch(&["a"])).unwrap();
    assert_eq!(
        caches_after_two_releases(&mut world, |world| drop(world.record_values(2))),
        [false, true, false]
    );
    assert_eq!(caches_after_two_releases(&mut world, |_| ()), [false; 3]);
    assert_eq!(world.record_values(2), ["a"]);
}

#[test]
fn a_leader_keeps_cached_entries_for_a_lagging_follower_until_it_is_down() {
    let mut world = world_without_hibernation(TopicSettings::default());
    world.isolate(3);
    world.produce(1, batch(&["a"])).unwrap();
    assert_eq!(caches_after_two_releases(&mut world, |_| ()), [true, false, false]);
    world.notify_peer_down(3, true);
    assert_eq!(caches_after_two_releases(&mut world, |_| ()), [false; 3]);
}
