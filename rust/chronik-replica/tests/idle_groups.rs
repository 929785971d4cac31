//! Tests hosts with hundreds of groups that are awake but idle. Such groups get fewer ticks and a limited
//! share of each sync job, so that they do not slow down active groups.

use chronik_log::UnsyncedPolicy;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::NodeId;

const GROUPS: i32 = 4 * limits::IDLE_REPLICAS_PER_TICK_MAX as i32;
/// The election timeout of [`HostConfig::for_test`].
const ELECTION_TICKS: usize = 15;

/// Returns a cluster of three nodes with `groups` groups that never hibernate.
fn world_without_hibernation(groups: i32) -> World {
    let mut world = World::with_config(3, |config| HostConfig { hibernates: false, ..config });
    (0..groups).for_each(|partition| world.create_on_all_nodes(key(partition), TopicSettings::default()));
    world
}

fn messages_per_group(groups: i32) -> u64 {
    let mut world = world_without_hibernation(groups);
    world.delivered = 0;
    world.run_ticks(4 * ELECTION_TICKS);
    assert_eq!(world.sum_counter(|counters| &counters.campaigns), groups as u64, "heartbeats came too late");
    world.delivered / groups as u64
}

#[test]
fn many_idle_groups_send_a_quarter_of_the_heartbeats() {
    assert_eq!(4 * messages_per_group(GROUPS), messages_per_group(10));
}

#[test]
fn followers_at_the_full_tick_rate_do_not_depose_a_leader_at_a_reduced_rate() {
    let mut world = World::with_config(3, |config| HostConfig { hibernates: false, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    (1..GROUPS).for_each(|partition| world.open_replica(NodeId(1), key(partition), TopicSettings::default()));
    world.run_ticks(10 * ELECTION_TICKS);
    assert_eq!(world.counters(2).campaigns.get() + world.counters(3).campaigns.get(), 0);
}

#[test]
fn idle_groups_do_not_slow_the_failover_of_an_active_group() {
    let failover_ticks = |groups| {
        let mut world = world_without_hibernation(groups);
        world.produce(1, batch(&["a"])).unwrap();
        world.crash(1, UnsyncedPolicy::Drop);
        world.tick_until("another leader", |world| world.established_leader(KEY).is_some())
    };
    assert_eq!(failover_ticks(GROUPS), failover_ticks(1));
}

#[test]
fn idle_groups_whose_leader_is_down_elect_within_the_normal_timeout() {
    let mut world = world_without_hibernation(GROUPS);
    world.crash(1, UnsyncedPolicy::Drop);
    world.notify_peer_down(1, false);
    world.run_ticks(2 * ELECTION_TICKS + 4);
    let leaderless =
        (0..GROUPS).filter(|partition| world.established_leader(key(*partition)).is_none()).count();
    // A few groups may have had a split vote.
    assert!(leaderless < GROUPS as usize / 20, "{leaderless} groups have no leader");
}

#[test]
fn a_write_is_not_synced_together_with_the_votes_of_all_idle_groups() {
    let mut world = World::with_config(1, |config| HostConfig { sync: SyncMode::Deferred, ..config });
    let (node, active_key) = (NodeId(1), key(GROUPS));
    world.create_on_all_nodes(active_key, TopicSettings::default());
    (0..GROUPS).for_each(|partition| world.open_replica(node, key(partition), TopicSettings::default()));
    let now_ms = world.now_ms;
    let host = world.host(1);
    let first = host.turn(now_ms).sync.unwrap();
    let mut response = host.append(active_key, batch(&["a"]), Acks::All, NO_DEADLINE);
    while host.needs_turn() {
        host.turn(now_ms);
    }
    host.on_synced(first.run());

    let second = host.turn(now_ms).sync.unwrap();
    let (id, logs) = (second.id(), second.into_log_syncs());
    assert_eq!(logs.len(), 1 + limits::IDLE_LOGS_PER_SYNC_MAX);
    host.on_synced(SyncReport::new(id, logs.into_iter().map(LogSync::run).collect()));
    let third = host.turn(now_ms).sync.unwrap();
    assert_eq!(response.try_recv().unwrap(), appended_at(0));

    host.on_synced(third.run());
    world.settle();
    assert!(
        (0..GROUPS).all(|partition| world.established_leader(key(partition)).is_some()),
        "the votes of some groups were never synced"
    );
}
