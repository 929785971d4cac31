//! Tests hibernation: an idle group needs no ticks and sends no messages, and it wakes for appends, reads and
//! node failures.

use chronik_log::UnsyncedPolicy;
use chronik_replica::testing::*;
use chronik_replica::*;
use chronik_wire::types::{NodeId, Offset};

fn are_all_hibernating(world: &World) -> bool {
    let running = world.nodes.values().filter_map(|node| node.host.as_ref());
    running.into_iter().all(|host| !host.needs_ticks())
}

fn hibernating_world() -> World {
    let mut world = World::with_leader();
    world.produce(1, batch(&["a"])).unwrap();
    world.tick_until("the group hibernates", are_all_hibernating);
    world
}

fn with_short_max_lag() -> TopicSettings {
    TopicSettings { replica_lag_max_ms: 300, ..TopicSettings::default() }
}

#[test]
fn an_idle_group_hibernates_and_sends_no_messages() {
    let mut world = hibernating_world();
    for node in 1..=3 {
        assert!(world.host(node).replica(KEY).unwrap().is_hibernating());
        assert_eq!(world.counters(node).group_sleeps.get(), 1);
    }
    world.delivered = 0;
    let campaigns = world.sum_counter(|counters| &counters.campaigns);
    world.run_ticks(500);
    assert_eq!(world.delivered, 0);
    assert_eq!(
        world.sum_counter(|counters| &counters.campaigns),
        campaigns,
        "no follower campaigns while hibernating"
    );
    assert_eq!(world.view(1).in_sync.len(), 3, "no follower left the ISR");
}

#[test]
fn an_occasional_record_costs_no_heartbeats() {
    let mut world = hibernating_world();
    world.delivered = 0;
    for _ in 0..20 {
        world.produce(1, batch(&["b"])).unwrap();
        world.run_ticks(20);
    }
    assert_eq!(
        world.delivered,
        20 * 8,
        "per follower: append, acknowledgement, commit update and `Hibernate`"
    );
}

#[test]
fn a_member_without_a_vote_finds_its_hibernating_leader() {
    let mut world = hibernating_world();
    // The leader is not notified, and the first requests are lost.
    world.isolate(3);
    world.restart_wiped(3, VoterStatus::Learner);
    world.run_ticks(100);
    world.heal_network();
    world.tick_until("the group hibernates", are_all_hibernating);
    assert_eq!(world.record_values(3), ["a"]);
    assert_eq!(world.view(1).in_sync, [NodeId(1), NodeId(2)]);
}

#[test]
fn the_group_converges_whichever_messages_are_lost() {
    for seed in 0..50 {
        let mut world = hibernating_world();
        world.seed(seed);
        world.drop_percent = 40;
        world.host(3).suspend_votes();
        let _response = world.append(1, batch(&["b"]));
        world.run_ticks(seed as usize);
        world.host(3).end_suspension(KEY);
        world.run_ticks(10);
        world.drop_percent = 0;
        world.tick_until("the group hibernates", are_all_hibernating);
        let leader = world.view(world.established_leader(KEY).unwrap().0);
        assert_eq!(leader.in_sync.len(), 3, "seed {seed}");
        assert!((1..=3).all(|node| world.view(node).applied == leader.applied), "seed {seed}");
    }
}

#[test]
fn an_isolated_new_leader_does_not_hibernate() {
    let mut world = World::with_leader();
    for node in 1..=3 {
        world.isolate_and_notify(node);
    }
    world.tick_until("no node knows a leader", |world| (1..=3).all(|node| world.view(node).leader.is_none()));
    assert_eq!(world.sum_counter(|counters| &counters.group_sleeps), 0);
}

#[test]
fn a_group_hibernates_on_a_host_whose_ticks_are_late() {
    let mut world = World::with_leader();
    world.produce(1, batch(&["a"])).unwrap();
    let config = world.host(1).config().clone();
    // Each tick arrives a whole election timeout late, so heartbeats are farther apart than the nominal
    // timeout.
    for _ in 0..2 * config.heartbeat_ticks {
        world.now_ms += config.tick_ms * config.election_ticks as u64;
        world.tick();
    }
    assert!(are_all_hibernating(&world));
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
}

#[test]
fn a_follower_that_can_send_but_not_receive_stays_out_of_the_isr() {
    let mut world = World::new(3);
    world.create_on_all_nodes(KEY, with_short_max_lag());
    world.produce(1, batch(&["a"])).unwrap();
    // Node 3 behaves as if it had restarted at an address that its peers do not know: its vote requests
    // arrive, but it receives nothing.
    world.cut_link_one_way(1, 3);
    world.cut_link_one_way(2, 3);
    world.crash(3, UnsyncedPolicy::Keep);
    world.restart(3);
    let in_sync = |world: &World| world.view(1).in_sync.len();
    world.tick_until("node 3 left the ISR", |world| in_sync(world) == 2);
    for _ in 0..500 {
        world.tick();
        assert_eq!(in_sync(&world), 2);
    }
    world.heal_network();
    world.tick_until("node 3 rejoined the ISR", |world| in_sync(world) == 3);
    world.tick_until("the group hibernates", are_all_hibernating);
}

#[test]
fn a_new_leader_excludes_nodes_known_to_be_down_from_the_isr() {
    let mut world = World::with_leader();
    world.crash(3, UnsyncedPolicy::Drop);
    world.notify_peer_down(3, true);
    world.host(1).transfer_leader(KEY, NodeId(2)).unwrap();
    world.tick_until("node 2 leads", |world| world.established_leader(KEY) == Some(NodeId(2)));
    assert_eq!(world.view(2).in_sync, [NodeId(1), NodeId(2)]);
    world.produce(2, batch(&["a"])).unwrap();
    world.restart(3);
    world.notify_peer_up(3);
    world.tick_until("node 3 rejoined the ISR", |world| world.view(2).in_sync.len() == 3);
    assert_eq!(world.record_values(3), ["a"]);
}

#[test]
fn a_proposal_wakes_the_group() {
    let mut world = hibernating_world();
    world.run_ticks(500);
    assert_eq!(world.produce(1, batch(&["b"])), appended_at(1));
    assert!(!are_all_hibernating(&world));
    assert_eq!(world.view(3).high_watermark, Offset(2));
    world.tick_until("the group hibernates again", are_all_hibernating);
}

#[test]
fn a_read_at_any_replica_wakes_the_group_only_for_a_read_index_round() {
    for node in 1..=3 {
        let mut world = hibernating_world();
        world.run_ticks(500);
        world.pass_gate(node).unwrap();
        assert!(are_all_hibernating(&world));
        let mut world = world.with_rounds_only();
        world.pass_gate(node).unwrap();
        assert!(world.counters(1).read_index_calls.get() > 0, "the leader ran a ReadIndex round");
        assert!(!are_all_hibernating(&world));
        world.tick_until("the group hibernates again", are_all_hibernating);
    }
}

#[test]
fn a_hibernating_group_replaces_a_dead_leader_after_a_peer_event_or_a_read() {
    let mut world = hibernating_world();
    world.crash(1, UnsyncedPolicy::Drop);
    world.run_ticks(100);
    assert!(are_all_hibernating(&world), "the followers have not noticed the crash yet");
    for node in [2, 3] {
        world.host(node).set_topic_settings(KEY, with_short_max_lag());
    }
    world.notify_peer_down(1, false);
    world.tick_until("another leader", |world| world.established_leader(KEY).is_some());
    world.tick_until("the two remaining replicas hibernate", are_all_hibernating);

    // Without a notification that the leader's node is down, a read detects the failure.
    let mut world = hibernating_world();
    world.crash(1, UnsyncedPolicy::Drop);
    assert!(world.pass_gate(2).is_ok(), "the read wakes the replica, which starts an election");
}

fn ticks_until_a_campaign(world: &mut World) -> usize {
    let campaigns = |world: &World| world.counters(2).campaigns.get() + world.counters(3).campaigns.get();
    let before = campaigns(world);
    world.tick_until("a campaign", |world| campaigns(world) > before)
}

#[test]
fn the_node_timeout_counts_toward_the_election_timeout_of_a_hibernating_group() {
    // Node 3 may detect the failure later, when the pre-vote of node 2 has already woken it.
    for is_detected_together in [true, false] {
        let mut world = hibernating_world();
        let election_ticks = world.host(2).config().election_ticks;
        world.crash(1, UnsyncedPolicy::Keep);
        mark_down(world.host(2), 1, false);
        if !is_detected_together {
            ticks_until_a_campaign(&mut world);
        }
        mark_down(world.host(3), 1, false);
        let ticks = world.tick_until("another leader", |world| world.established_leader(KEY).is_some());
        assert!(ticks < election_ticks, "{ticks} ticks; detected together: {is_detected_together}");
    }
}

#[test]
fn a_hibernating_group_waits_for_an_election_timeout_that_exceeds_the_node_timeout() {
    let mut world =
        World::with_config(3, |config| HostConfig { peer_timeout_ms: 2 * config.tick_ms, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.tick_until("the group hibernates", are_all_hibernating);
    world.crash(1, UnsyncedPolicy::Keep);
    world.notify_peer_down(1, false);
    let ticks = ticks_until_a_campaign(&mut world);
    assert!(2 + ticks >= world.host(2).config().election_ticks, "{ticks} ticks");
}

/// The node may count as down only because its first shard is blocked.
#[test]
fn a_follower_that_has_heard_from_its_leader_since_hibernating_waits_for_a_whole_election_timeout() {
    let mut world = hibernating_world();
    world.produce(1, batch(&["b"])).unwrap();
    world.crash(1, UnsyncedPolicy::Keep);
    world.notify_peer_down(1, false);
    let ticks = ticks_until_a_campaign(&mut world);
    assert!(ticks >= world.host(2).config().election_ticks, "{ticks} ticks");
}

/// A node whose first shard is blocked counts as down, while its other shards still lead. No second notification
/// follows when they block too.
#[test]
fn followers_stay_awake_while_their_leader_counts_as_down() {
    let mut world = World::with_leader();
    for node in [2, 3] {
        mark_down(world.host(node), 1, false);
    }
    world.tick_until("the leader hibernates", |world| {
        !world.nodes[&NodeId(1)].host.as_ref().unwrap().needs_ticks()
    });
    world.crash(1, UnsyncedPolicy::Keep);
    world.tick_until("another leader", |world| world.established_leader(KEY).is_some());
}

/// Other components assume that a partition with a leader has a majority, so the leader must step down.
#[test]
fn a_hibernating_leader_that_loses_its_majority_steps_down() {
    let mut world = hibernating_world();
    // Node 3 is not reported as down, but has restarted without its replica.
    world.drop_replica(3);
    world.notify_peer_up(3);
    world.crash(2, UnsyncedPolicy::Keep);
    world.notify_peer_down(2, false);
    world.tick_until("the leader stepped down", |world| world.established_leader(KEY).is_none());
}

/// Followers outside the ISR do not keep a group awake, and an unused group hibernates before Raft's quorum check.
#[test]
fn a_leader_whose_followers_have_all_left_the_isr_steps_down_instead_of_hibernating() {
    for certain in [true, false] {
        let mut world = hibernating_world();
        for node in [2, 3] {
            world.crash(node, UnsyncedPolicy::Keep);
            world.notify_peer_down(node, certain);
        }
        world.tick_until("the leader stepped down", |world| world.established_leader(KEY).is_none());
    }
}

#[test]
fn a_briefly_unresponsive_follower_stays_in_the_isr_and_allows_hibernation() {
    let mut world = hibernating_world();
    mark_down(world.host(1), 3, false);
    mark_up(world.host(1), 3);
    world.tick_until("the group hibernates", are_all_hibernating);
    assert_eq!(world.view(1).in_sync.len(), 3);
}

/// The ISR must shrink without delay, because operators stop the next node as soon as no partition is
/// under-replicated.
#[test]
fn a_follower_on_an_unresponsive_node_leaves_the_isr_immediately() {
    let mut world = hibernating_world();
    world.crash(3, UnsyncedPolicy::Keep);
    world.notify_peer_down(3, false);
    assert_eq!(world.view(1).in_sync, [NodeId(1), NodeId(2)]);
    world.restart(3);
    world.notify_peer_up(3);
    world.tick_until("node 3 rejoined the ISR", |world| world.view(1).in_sync.len() == 3);
}

/// The election must happen even if no peer noticed that the leader's node was down.
#[test]
fn a_hibernating_group_replaces_a_leader_that_returns_with_a_wiped_disk() {
    for noticed in [false, true] {
        let mut world = hibernating_world();
        world.restart_wiped(1, VoterStatus::Learner);
        if noticed {
            world.notify_peer_down(1, false);
        }
        world.notify_peer_up(1);
        let has_other_leader =
            |world: &World| world.established_leader(KEY).is_some_and(|leader| leader != NodeId(1));
        world.tick_until("one of the others leads", has_other_leader);
        world.tick_until("node 1 has the record again", |world| world.view(1).high_watermark == Offset(1));
    }
}

/// Hibernating groups are woken for their elections a few at a time, and the group that clients use does not
/// wait for them.
#[test]
fn an_active_group_fails_over_before_the_hibernating_groups() {
    let groups = 3 * (2 * limits::IDLE_WAKES_PER_TICK_MAX as i32);
    let mut world = World::new(3);
    for partition in 1..=groups {
        world.create_on_all_nodes(key(partition), TopicSettings::default());
    }
    world.tick_until("all groups hibernate", are_all_hibernating);
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.produce(1, batch(&["a"])).unwrap();
    assert!(!world.host(2).replica(KEY).unwrap().is_hibernating());
    let awake = |world: &World| {
        let host = world.nodes[&NodeId(2)].host.as_ref().unwrap();
        host.partition_keys().filter(|key| !host.replica(*key).unwrap().is_hibernating()).count()
    };
    world.crash(1, UnsyncedPolicy::Keep);
    world.notify_peer_down(1, true);
    assert_eq!(awake(&world), 1 + limits::IDLE_WAKES_PER_TICK_MAX);
    world.tick_until("the group in use has a leader", |world| world.established_leader(KEY).is_some());
    let leaderless =
        |world: &World| (1..=groups).any(|partition| world.established_leader(key(partition)).is_none());
    assert!(leaderless(&world), "all groups held their elections at the same time");
    world.tick_until("all groups have a leader", |world| !leaderless(world));
    world.tick_until("all groups hibernate", are_all_hibernating);
}

#[test]
fn a_group_hibernates_while_a_follower_is_down_and_catches_it_up_later() {
    let mut world = World::new(3);
    world.create_on_all_nodes(KEY, with_short_max_lag());
    world.crash(3, UnsyncedPolicy::Drop);
    world.notify_peer_down(3, false);
    world.produce(1, batch(&["a"])).unwrap();
    world.tick_until("the two remaining replicas hibernate", are_all_hibernating);
    assert_eq!(world.view(1).in_sync, [NodeId(1), NodeId(2)], "the ISR shrank before the group hibernated");
    world.restart(3);
    world.notify_peer_up(3);
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(1));
    world.tick_until("the group hibernates", are_all_hibernating);
    assert_eq!(world.view(1).in_sync.len(), 3);
}

#[test]
fn a_member_that_is_behind_keeps_the_group_awake() {
    let mut world = World::with_leader();
    world.hold = Some(Box::new(|envelope| {
        envelope.to == NodeId(3)
            && matches!(&envelope.message, ReplicaMessage::Raft(message) if !message.get_entries().is_empty())
    }));
    world.produce(1, batch(&["a"])).unwrap();
    world.run_ticks(300);
    assert_eq!(world.sum_counter(|counters| &counters.group_sleeps), 0);
    world.held.clear();
    world.hold = None;
    world.tick_until("node 3 caught up", |world| world.view(3).high_watermark == Offset(1));
    world.tick_until("the group hibernates", are_all_hibernating);
}

#[test]
fn a_lost_hibernate_message_or_a_follower_restart_keeps_the_leader() {
    let mut world = World::with_leader();
    world.hold = Some(Box::new(|envelope| {
        envelope.to == NodeId(2) && matches!(envelope.message, ReplicaMessage::Hibernate { .. })
    }));
    world.tick_until("node 1 hibernates", |world| world.counters(1).group_sleeps.get() == 1);
    world.held.clear();
    world.hold = None;
    world.run_ticks(200);
    world.tick_until("the group hibernates", are_all_hibernating);
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)), "the leader stayed");
    world.crash(2, UnsyncedPolicy::Drop);
    world.restart(2);
    world.tick_until("node 2 is back", |world| world.view(2).leader == Some(NodeId(1)));
    world.tick_until("the group hibernates", are_all_hibernating);
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
}

#[test]
fn hibernation_can_be_switched_off() {
    let mut world = World::with_config(3, |config| HostConfig { hibernates: false, ..config });
    world.create_on_all_nodes(KEY, TopicSettings::default());
    world.run_ticks(500);
    assert!(!are_all_hibernating(&world));
    assert_eq!(world.sum_counter(|counters| &counters.group_sleeps), 0);
}

#[test]
fn hours_of_hibernation_do_not_expire_deadlines_or_shrink_the_isr() {
    let mut world = hibernating_world();
    // Hibernating hosts get no ticks, so their clocks are outdated when the next request or message reaches
    // them.
    world.now_ms += 10 * 3_600_000;
    let deadline_ms = world.now_ms + 200;
    let mut gate = world.enter_gate_until(2, deadline_ms);
    world.settle();
    assert!(gate.try_recv().unwrap().is_ok(), "the deadline counts from now");
    world.tick();
    assert_eq!(world.counters(1).barriers_refused.get(), 0);
    assert_eq!(world.view(1).in_sync.len(), 3, "time spent in hibernation does not count as lag");
    world.run_ticks(3);
    assert_eq!(world.view(1).in_sync.len(), 3);
    assert_eq!(world.established_leader(KEY), Some(NodeId(1)));
}

/// Checks that the test fails with the mutant enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use chronik_mutants::Mutant;

    assert_mutant_killed(
        Mutant::HibernatingUngated,
        a_read_at_any_replica_wakes_the_group_only_for_a_read_index_round,
    );
}
