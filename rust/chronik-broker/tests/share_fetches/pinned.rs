//! Tests of share consumers on the pinned address of a node that does not lead their partitions.

use chronik_broker::security::{Operation, ResourceType};
use chronik_broker::{NodeMessage, PeerMessage};
use chronik_wire::messages::create_acls::{AclCreation, CreateAclsRequest};

use super::*;

const OK: ErrorCode = ErrorCode::NONE;

/// Returns a cluster whose locks outlast a test, the leader of `t`, and another node.
fn start_cluster(configs: &[(&str, &str)]) -> (TestCluster, NodeId, NodeId) {
    let mut cluster =
        cluster_with_configs(&[configs, &[("group.share.record.lock.duration.ms", "30000")]].concat());
    cluster.set_group_config("share.auto.offset.reset", "earliest");
    let leader = cluster.await_share_leader();
    // This creates the topic of the share coordinator.
    cluster.share_fetch(&mut Member::new("first"), &[], 1_000);
    (cluster, leader, NodeId(leader.0 % 3 + 1))
}

fn pinned_member() -> Member {
    Member { connection: new_connection(true), ..Member::new("pinned") }
}

fn acknowledge_at(cluster: &mut TestCluster, node: NodeId, member: &mut Member, ack: AckRange) -> ErrorCode {
    let epoch = member.next_epoch();
    cluster.share_acknowledge(node, member, epoch, &[ack]).responses[0].partitions[0].error_code
}

fn all_values(response: &ShareFetchResponse) -> Vec<(i64, String, i16)> {
    response.responses.iter().flat_map(|topic| &topic.partitions).flat_map(acquired_values).collect()
}

fn delivered(offset: i64, value: &str, count: i16) -> [(i64, String, i16); 1] {
    [(offset, value.to_owned(), count)]
}

/// Builds a request for one record from the three partitions of topic `wide`.
fn wide_request(cluster: &TestCluster, member: &mut Member, wait_ms: i32) -> ShareFetchRequest {
    let partitions = (0..3).map(|partition_index| FetchPartition { partition_index, ..Default::default() });
    let topic =
        FetchTopic { topic_id: cluster.partition_key("wide", 0).topic, partitions: partitions.collect() };
    ShareFetchRequest {
        topics: vec![topic],
        max_records: 1,
        ..cluster.share_fetch_request(member, &[], wait_ms)
    }
}

fn produce_wide(cluster: &mut TestCluster, partition: i32) {
    let leader = cluster.await_leader(cluster.partition_key("wide", partition));
    let request = produce_request("wide", partition, single_record(&partition.to_string()), -1, 1_000);
    assert_eq!(
        cluster.call(leader, PRODUCE_VERSION, &request).responses[0].partition_responses[0].error_code,
        OK
    );
}

#[test]
fn a_member_acquires_renews_releases_and_accepts_records_of_another_leader() {
    let ((mut cluster, _, pinned), mut member) = (start_cluster(&[]), pinned_member());
    cluster.produce_values(&["a", "b"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[], 0)), [0, 1]);
    assert_eq!(acknowledge_at(&mut cluster, pinned, &mut member, (0, 1, vec![RENEW])), OK);
    let again = cluster.share_fetch_at(pinned, &mut member, &[(0, 1, vec![ACCEPT, RELEASE])], 0);
    assert_eq!((again.acknowledge_error_code, acquired_values(&again)), (OK, delivered(1, "b", 2).to_vec()));

    // A member that replaces its session keeps its records.
    member.epoch = 0;
    assert_eq!(acquired_values(&cluster.share_fetch_at(pinned, &mut member, &[], 100)), []);
    assert_eq!(acknowledge_at(&mut cluster, pinned, &mut member, (1, 1, vec![ACCEPT])), OK);
    drop(member);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut Member::new("other"), &[], 200)), []);
}

#[test]
fn the_leaders_take_turns_within_the_record_limit() {
    let ((mut cluster, _, pinned), mut member) = (start_cluster(&[]), pinned_member());
    cluster.create_topic("wide", 3, &[]);
    (0..9).for_each(|index| produce_wide(&mut cluster, index % 3));
    let mut values = Vec::new();
    for _ in 0..3 {
        let request = wide_request(&cluster, &mut member, 0);
        values.extend(all_values(&cluster.run(cluster.start_share_fetch(pinned, &member, &request))));
    }
    values.sort();
    assert_eq!(values, ["0", "1", "2"].map(|value| (0, value.to_owned(), 1)));
}

#[test]
fn a_record_at_any_leader_ends_a_long_poll_and_the_other_leaders_acquire_nothing() {
    let ((mut cluster, _, pinned), mut member) = (start_cluster(&[]), pinned_member());
    cluster.create_topic("wide", 3, &[]);
    // The first wait outlasts a long poll at the other nodes.
    for (partition, idle_ms) in [(0, 6_000), (1, 100), (2, 100)] {
        let request = wide_request(&cluster, &mut member, 20_000);
        let mut pending = Box::pin(cluster.start_share_fetch(pinned, &member, &request));
        assert!(cluster.run_for_ms(idle_ms, pending.as_mut()).is_none());
        produce_wide(&mut cluster, partition);
        let response = cluster.run_for_ms(100, pending.as_mut()).expect("the record ends the wait");
        assert_eq!(all_values(&response), delivered(0, &partition.to_string(), 1));
    }
    assert!(cluster.counter_total("share_fetches_parked") <= 13, "no tight loop of polls");
    for partition in 0..3 {
        produce_wide(&mut cluster, partition);
        let request = wide_request(&cluster, &mut member, 0);
        let response = cluster.run(cluster.start_share_fetch(pinned, &member, &request));
        assert_eq!(all_values(&response), delivered(1, &partition.to_string(), 1));
    }
}

#[test]
fn closing_the_session_or_the_connection_releases_the_records_at_the_leader() {
    for disconnects in [false, true] {
        let ((mut cluster, _, pinned), mut member) = (start_cluster(&[]), pinned_member());
        cluster.produce_values(&["a", "b"]);
        assert_eq!(acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[], 0)), [0, 1]);
        member.epoch = if disconnects { member.epoch } else { -1 };
        assert_eq!(acknowledge_at(&mut cluster, pinned, &mut member, (0, 0, vec![ACCEPT])), OK);
        if disconnects {
            member.reconnect();
        }
        let released = cluster.share_fetch(&mut Member::new("other"), &[], 500);
        assert_eq!(acquired_values(&released), delivered(1, "b", 2));
    }
}

#[test]
fn a_late_acknowledgement_does_not_apply_to_a_later_delivery() {
    let ((mut cluster, leader, pinned), mut member) = (start_cluster(&[]), pinned_member());
    cluster.produce_values(&["a"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[], 0)), [0]);
    let epoch = member.next_epoch();
    let request = cluster.acknowledge_request(&member, epoch, &[(0, 0, vec![REJECT])]);
    let pending = cluster.start_request_on(&member.connection, pinned, VERSION, &request);
    // The request stays on the link, and later ones take the detour.
    cluster.hold_link(pinned, leader);
    let response = cluster.run(pending);
    assert_eq!(
        response.unwrap().unwrap().responses[0].partitions[0].error_code,
        ErrorCode::REQUEST_TIMED_OUT
    );

    assert_eq!(acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[], 500)), [0]);
    cluster.release_link(pinned, leader);
    cluster.advance_ms(100);
    assert_eq!(
        acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[(0, 0, vec![RELEASE])], 0)),
        [0]
    );
}

#[test]
fn a_late_fetch_acquires_nothing() {
    for has_session in [false, true] {
        let ((mut cluster, leader, pinned), mut member) = (start_cluster(&[]), pinned_member());
        if has_session {
            cluster.share_fetch_at(pinned, &mut member, &[], 0);
        }
        let request = cluster.share_fetch_request(&mut member, &[], 0);
        let pending = cluster.start_share_fetch(pinned, &member, &request);
        // The request stays on the link, and later ones take the detour.
        cluster.hold_link(pinned, leader);
        let response = cluster.run(pending);
        assert_eq!(response.responses[0].partitions[0].error_code, ErrorCode::NOT_LEADER_OR_FOLLOWER);
        cluster.produce_values(&["a"]);
        cluster.release_link(pinned, leader);
        cluster.advance_ms(100);
        assert_eq!(
            acquired_values(&cluster.share_fetch_at(pinned, &mut member, &[], 0)),
            delivered(0, "a", 1)
        );
    }
}

#[test]
fn silent_leaders_do_not_delay_a_response_until_its_client_discards_it() {
    let mut cluster = TestCluster::start(5, &Options { server_timeouts: true, ..Options::default() });
    cluster.create_topic("t", 1, &[]);
    cluster.create_topic("wide", 3, &[]);
    let leaders = [0, 1, 2].map(|index| cluster.await_leader(cluster.partition_key("wide", index)));
    let pinned = (1..=5).map(NodeId).find(|node| !leaders.contains(node)).unwrap();
    let mut member = pinned_member();
    let request = wide_request(&cluster, &mut member, 100);
    cluster.run(cluster.start_share_fetch(pinned, &member, &request));
    let request = wide_request(&cluster, &mut member, 100);
    let mut pending = Box::pin(cluster.start_share_fetch(pinned, &member, &request));
    leaders.into_iter().for_each(|leader| cluster.hold_link(pinned, leader));
    assert!(cluster.run_for_ms(5_000, pending.as_mut()).is_some());
}

#[test]
fn a_response_that_is_lost_between_the_nodes_is_no_delivery() {
    // Without the pinned node, the session is never closed, and the locks expire instead.
    for kills_pinned_node in [false, true] {
        let ((mut cluster, leader, pinned), mut member) = (start_cluster(&[]), pinned_member());
        cluster.share_fetch_at(pinned, &mut member, &[], 0);
        cluster.produce_values(&["a"]);
        let request = cluster.share_fetch_request(&mut member, &[], 0);
        let mut pending = Box::pin(cluster.start_share_fetch(pinned, &member, &request));
        cluster.hold_link(leader, pinned);
        assert!(cluster.run_for_ms(30, pending.as_mut()).is_none());
        let is_reply = |message: &_| matches!(message, PeerMessage::Node(NodeMessage::ForwardReply { .. }));
        assert_eq!(cluster.take_held_messages(leader, pinned, is_reply).len(), 1);
        cluster.release_link(leader, pinned);
        if kills_pinned_node {
            drop(pending);
            cluster.kill(pinned);
            cluster.skip_ms(31_000);
        } else {
            assert_eq!(all_values(&cluster.run(pending)), []);
        }
        assert_eq!(
            acquired_values(&cluster.share_fetch(&mut Member::new("other"), &[], 500)),
            delivered(0, "a", 1)
        );
    }
}

#[test]
fn a_delivered_record_counts_when_its_lock_expires() {
    let ((mut cluster, _, pinned), mut member) = (start_cluster(&[]), pinned_member());
    cluster.produce_values(&["a"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[], 0)), [0]);
    cluster.advance_ms(100);
    cluster.skip_ms(31_000);
    assert_eq!(
        acquired_values(&cluster.share_fetch(&mut Member::new("other"), &[], 500)),
        delivered(0, "a", 2)
    );
}

#[test]
fn a_member_continues_after_the_leader_dies() {
    let ((mut cluster, leader, pinned), mut member) = (start_cluster(&[]), pinned_member());
    cluster.produce_values(&["a"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[], 0)), [0]);
    cluster.kill(leader);
    assert!((0..20).any(|_| {
        cluster.advance_ms(100);
        acquired_offsets(&cluster.share_fetch_at(pinned, &mut member, &[], 500)) == [0]
    }));
    assert_eq!(acknowledge_at(&mut cluster, pinned, &mut member, (0, 0, vec![ACCEPT])), OK);
}

#[test]
fn the_leader_closes_the_session_of_a_node_that_has_died() {
    let limits = [("group.share.max.share.sessions", "1"), ("group.share.max.size", "1")];
    let ((mut cluster, leader, pinned), mut member) = (start_cluster(&limits), pinned_member());
    cluster.share_fetch_at(pinned, &mut member, &[], 0);
    cluster.kill(pinned);
    for expected in [ErrorCode::SHARE_SESSION_LIMIT_REACHED, OK] {
        let mut other = Member::new("other");
        let request = cluster.share_fetch_request(&mut other, &[], 0);
        assert_eq!(cluster.run(cluster.start_share_fetch(leader, &other, &request)).error_code, expected);
        cluster.skip_ms(100_000);
    }
}

#[test]
fn the_leader_applies_the_acls_of_the_client() {
    let (mut cluster, _, pinned) = start_cluster(&[
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS"),
    ]);
    cluster.produce_values(&["a"]);
    let connection = new_connection(true).with_certificate_principal("User:alice");
    let mut member = Member { connection, ..pinned_member() };
    for (kind, name, code, offsets) in [
        (ResourceType::Group, GROUP, ErrorCode::TOPIC_AUTHORIZATION_FAILED, vec![]),
        (ResourceType::Topic, "t", OK, vec![0]),
    ] {
        let (literal, allow) = (3, 3);
        let creation = AclCreation {
            resource_type: kind as i8,
            resource_name: name.to_owned(),
            resource_pattern_type: literal,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read as i8,
            permission_type: allow,
        };
        cluster.call(pinned, 3, &CreateAclsRequest { creations: vec![creation] });
        let data = cluster.share_fetch_at(pinned, &mut member, &[], 0);
        assert_eq!((data.error_code, acquired_offsets(&data)), (code, offsets));
        assert_eq!(acknowledge_at(&mut cluster, pinned, &mut member, (0, 0, vec![ACCEPT])), code);
    }
}

/// Checks that each scenario fails when its mutant (injected bug) is enabled.
#[cfg(feature = "mutants")]
#[test]
fn scenarios_kill_their_mutants() {
    use crate::harness::assert_mutant_killed as kills;
    use chronik_mutants::Mutant;

    kills(Mutant::ShareAliasReused, a_late_acknowledgement_does_not_apply_to_a_later_delivery);
    kills(Mutant::UnreceivedRecordsCount, a_response_that_is_lost_between_the_nodes_is_no_delivery);
}
