//! Makes each input of retention wrong or stale on the one node that leads a partition, and checks that the records stay.
//! Each test ends with a deletion that is due, which shows that retention runs.

use chronik_metadata::{
    Action, AlterConfigs, ConfigChange, ConfigOp, ConfigOpKind, ConfigResource, ConfigUpdate,
};
use chronik_wire::types::{NodeId, PartitionKey};

use crate::harness::{Options, TestCluster};

const DAY_MS: i64 = 86_400_000;
const LEADER: NodeId = NodeId(3);
const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), LEADER];

fn start(topic_config: &[(&str, &str)]) -> TestCluster {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, topic_config);
    cluster.produce_value("t", "kept");
    cluster
}

fn restart(cluster: &mut TestCluster, nodes: &[NodeId], config: &[(&str, &str)]) {
    cluster.set_config(config);
    for node in nodes {
        cluster.kill(*node);
        cluster.restart(*node);
        cluster.advance_ms(2_000);
    }
}

fn set(cluster: &mut TestCluster, resource: ConfigResource, name: &str, value: &str) {
    let op = ConfigOp { name: name.to_owned(), kind: ConfigOpKind::Set, value: Some(value.to_owned()) };
    let change = ConfigChange { resource, change: ConfigUpdate::Incremental(vec![op]) };
    cluster.call_controller(NodeId(1), Action::AlterConfigs(AlterConfigs::new(vec![change])));
}

fn lead(cluster: &mut TestCluster, leader: NodeId) -> PartitionKey {
    let key = cluster.partition_key("t", 0);
    let current = cluster.leader(key).expect("a leader");
    if current != leader {
        cluster.node(current).host.borrow_mut().transfer_leader(key, leader).expect("a transfer");
    }
    cluster.wait_for("the leadership", |cluster| cluster.leader(key) == Some(leader));
    key
}

/// Runs a retention check with `leader` as the leader, and returns whether the first record is deleted.
fn expires_at(cluster: &mut TestCluster, leader: NodeId) -> bool {
    let key = lead(cluster, leader);
    cluster.node(leader).broker.on_retention_interval();
    cluster.advance_ms(6_000);
    cluster.node(leader).host.borrow().replica(key).expect("a replica").log().log_start().0 > 0
}

fn disagreements(cluster: &TestCluster) -> Vec<&'static str> {
    cluster
        .node(NodeId(1))
        .broker
        .node()
        .image()
        .policy
        .disagreements()
        .iter()
        .map(|found| found.setting)
        .collect()
}

#[test]
fn a_lower_retention_applies_when_the_last_member_has_restarted_with_it() {
    for setting in [("log.retention.ms", "1"), ("log.retention.bytes", "0")] {
        let mut cluster = start(&[]);
        restart(&mut cluster, &ALL[1..], &[setting]);
        assert!(!expires_at(&mut cluster, LEADER));
        assert_eq!(disagreements(&cluster), [setting.0]);
        restart(&mut cluster, &ALL[..1], &[setting]);
        assert!(expires_at(&mut cluster, LEADER) && disagreements(&cluster).is_empty());
    }
}

#[test]
fn a_node_without_settings_keeps_what_the_cluster_keeps() {
    for setting in [("log.retention.hours", "-1"), ("log.cleanup.policy", "")] {
        let (mut cluster, new) = (TestCluster::start(3, &Options::default()), NodeId(4));
        restart(&mut cluster, &ALL, &[setting]);
        cluster.set_config(&[]);
        cluster.add_node(new);
        cluster.create_topic("t", 1, &[]);
        cluster.produce_value("t", "kept");
        (1..=4).for_each(|node| cluster.set_clock_offset(NodeId(node), 30 * DAY_MS));
        restart(&mut cluster, &[new], &[]);
        assert!(!expires_at(&mut cluster, new) && disagreements(&cluster).is_empty());
        restart(&mut cluster, &[LEADER], &[]);
        assert!(!expires_at(&mut cluster, LEADER));
        restart(&mut cluster, &ALL[..2], &[]);
        assert!(expires_at(&mut cluster, new));
    }
}

#[test]
fn the_dynamic_override_of_one_broker_deletes_nothing() {
    let mut cluster = start(&[]);
    set(&mut cluster, ConfigResource::Broker(Some(LEADER)), "log.retention.ms", "1");
    assert!(!expires_at(&mut cluster, LEADER));
    set(&mut cluster, ConfigResource::Broker(None), "log.retention.ms", "1");
    assert!(expires_at(&mut cluster, LEADER));
}

#[test]
fn records_expire_only_by_the_clocks_of_a_majority() {
    let mut cluster = start(&[]);
    cluster.set_clock_offset(LEADER, 30 * DAY_MS);
    assert!(!expires_at(&mut cluster, LEADER));
    assert_eq!(ALL.map(|node| cluster.node(node).broker.node().clock.deviates()), [false, false, true]);
    cluster.kill(NodeId(2));
    assert!(!expires_at(&mut cluster, LEADER));
    cluster.set_clock_offset(NodeId(1), 30 * DAY_MS);
    assert!(expires_at(&mut cluster, LEADER));
}

#[test]
fn a_clock_that_is_behind_does_not_age_the_records_that_it_stamps() {
    let mut cluster = TestCluster::start(3, &Options::default());
    cluster.create_topic("t", 1, &[("message.timestamp.type", "LogAppendTime")]);
    lead(&mut cluster, LEADER);
    cluster.set_clock_offset(LEADER, -30 * DAY_MS);
    cluster.produce_value("t", "kept");
    assert!(!expires_at(&mut cluster, NodeId(1)));
    ALL.iter().for_each(|node| cluster.set_clock_offset(*node, 8 * DAY_MS));
    assert!(expires_at(&mut cluster, NodeId(1)));
}

#[test]
fn a_leader_with_stale_metadata_deletes_nothing() {
    for (name, limit) in [("retention.ms", "1"), ("retention.bytes", "1000")] {
        let mut cluster = start(&[(name, limit), ("internal.segment.bytes", "500")]);
        lead(&mut cluster, LEADER);
        cluster.cut_raft_group_at(PartitionKey::META, LEADER);
        set(&mut cluster, ConfigResource::Topic("t".to_owned()), name, "-1");
        (0..20).for_each(|_| _ = cluster.produce_value("t", "closes segments"));
        assert!(!expires_at(&mut cluster, LEADER));
        cluster.heal_links();
        set(&mut cluster, ConfigResource::Topic("t".to_owned()), name, limit);
        assert!(expires_at(&mut cluster, LEADER));
    }
}

#[test]
fn retention_by_size_needs_neither_a_periodic_check_nor_clocks_that_agree() {
    let mut cluster = start(&[("retention.bytes", "1000"), ("internal.segment.bytes", "500")]);
    ALL.iter().for_each(|node| cluster.set_clock_offset(*node, i64::from(node.0) * DAY_MS));
    (0..20).for_each(|_| _ = cluster.produce_value("t", "closes segments"));
    assert!(cluster.fetch(LEADER, "t", 20, 500).log_start_offset > 0);
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed;
    use chronik_mutants::Mutant;
    assert_mutant_killed(Mutant::OwnPolicyApplies, a_node_without_settings_keeps_what_the_cluster_keeps);
    assert_mutant_killed(Mutant::ExpiryByOwnClock, records_expire_only_by_the_clocks_of_a_majority);
    assert_mutant_killed(Mutant::ExpiryWithStaleMetadata, a_leader_with_stale_metadata_deletes_nothing);
}

#[test]
fn the_metadata_log_is_trimmed_and_a_stopped_or_wiped_node_catches_up() {
    let mut cluster = start(&[]);
    cluster.kill(LEADER);
    let topic = || ConfigResource::Topic("t".into());
    let replicas = format!("0:1{}", ",1000000:1000000".repeat(1_000));
    for _ in 0..600 {
        set(&mut cluster, topic(), "leader.replication.throttled.replicas", &replicas);
    }
    cluster.advance_ms(1_000);
    for is_wiped in [false, true] {
        if is_wiped {
            cluster.kill(LEADER);
            cluster.wipe_disk(LEADER);
        }
        cluster.restart(LEADER);
        cluster.advance_ms(10_000);
        let image = |node| cluster.node(node).broker.node().image();
        assert_eq!(image(LEADER), image(NodeId(1)));
        for node in ALL {
            let bytes =
                cluster.node(node).host.borrow().replica(PartitionKey::META).unwrap().log().size_bytes();
            assert!(bytes < 8 << 20, "{bytes}");
        }
    }
    cluster.produce_value("t", "later");
}
