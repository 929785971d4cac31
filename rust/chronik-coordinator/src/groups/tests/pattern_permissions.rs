//! Tests that a pattern subscribes each member of a consumer group only to the topics that it may describe.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;

/// The ids of the topics `t`, with four partitions, and `u`, with two.
const T: u128 = 1;
const U: u128 = 2;

/// Returns a member with a pattern for `t` and `u`, and a switch for its permission to describe `t`.
fn member(id: &str, assignor: &str, may_describe_t: bool) -> (Consumer, Arc<AtomicBool>) {
    let mut consumer = new_consumer(id, &[]);
    consumer.base_request.subscribed_topic_regex = Some("t|u".to_owned());
    consumer.base_request.server_assignor = Some(assignor.to_owned());
    let switch = Arc::new(AtomicBool::new(may_describe_t));
    let is_allowed = Arc::clone(&switch);
    consumer.describable = TopicFilter::new(move |name| name != "t" || is_allowed.load(Ordering::Relaxed));
    (consumer, switch)
}

/// Changes a permission, which advances the metadata as a change of the ACLs does.
fn set_permission(broker: &mut TestBroker, switch: &AtomicBool, is_allowed: bool) {
    switch.store(is_allowed, Ordering::Relaxed);
    let mut image = MetaImage::clone(&broker.config.topics);
    image.offset = Offset(image.offset.0 + 1);
    broker.configure(GroupsConfig { topics: Arc::new(image), ..broker.config.clone() });
}

fn owned_count(consumer: &Consumer, topic: u128) -> usize {
    consumer.owned.iter().filter(|(owned, _)| *owned == topic).count()
}

#[test]
fn restricted_member_neither_gets_a_hidden_topic_nor_takes_it_from_the_others() {
    for assignor in ["uniform", "range"] {
        let mut broker = TestBroker::new();
        let ((mut a, _), (mut b, _)) = (member("a", assignor, true), member("b", assignor, false));
        for _ in 0..4 {
            a.send_heartbeat(&mut broker);
            b.send_heartbeat(&mut broker);
            assert_eq!((owned_count(&a, T), owned_count(&b, T)), (4, 0), "{assignor}");
        }
        assert!(owned_count(&b, U) > 0, "{assignor}");
    }
}

#[test]
fn topic_follows_a_revoked_and_a_granted_permission() {
    for (assignor, fails_over) in [("uniform", false), ("uniform", true), ("range", false), ("range", true)] {
        let mut broker = TestBroker::new();
        let ((mut a, _), (mut b, switch)) = (member("a", assignor, true), member("b", assignor, true));
        broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
        assert!(owned_count(&b, T) > 0);

        set_permission(&mut broker, &switch, false);
        if fails_over {
            broker.fail_over();
        }
        b.send_heartbeat(&mut broker);
        assert_eq!(owned_count(&b, T), 0, "the next heartbeat revokes the topic");
        broker.heartbeat_until_stable(&mut [&mut a, &mut b]);
        assert_eq!((owned_count(&a, T), a.owned.len() + b.owned.len()), (4, 6));

        set_permission(&mut broker, &switch, true);
        if fails_over {
            broker.fail_over();
        }
        broker.heartbeat_until_stable(&mut [&mut b, &mut a]);
        assert!(owned_count(&b, T) > 0, "{assignor}");
    }
}

#[test]
fn new_coordinator_keeps_the_assignment_of_members_with_different_permissions() {
    let mut broker = TestBroker::new();
    let [mut a, mut b, mut c] =
        [("a", true), ("b", false), ("c", false)].map(|(id, t)| member(id, "range", t).0);
    broker.heartbeat_until_stable(&mut [&mut a, &mut b, &mut c]);
    broker.fail_over();
    let batches = broker.batches;
    broker.heartbeat_until_stable(&mut [&mut b, &mut a, &mut c]);
    assert_eq!(broker.batches, batches, "a failover causes no rebalance");

    // The assignment for the new member is computed before the coordinator knows the permissions of `c`.
    broker.fail_over();
    let (mut d, _) = member("d", "range", false);
    broker.heartbeat_until_stable(&mut [&mut a, &mut d]);
    assert_eq!(owned_count(&a, T), 4);
}

#[test]
fn static_member_does_not_inherit_a_hidden_topic_from_its_predecessor() {
    let mut broker = TestBroker::new();
    let ((mut old, _), (mut new, _)) = (member("old", "uniform", true), member("new", "uniform", false));
    old.base_request.instance_id = Some("instance".to_owned());
    new.base_request.instance_id = Some("instance".to_owned());
    old.send_heartbeat(&mut broker);
    broker.consumer_heartbeat(ConsumerGroupHeartbeatRequest {
        member_epoch: -2,
        ..old.full_heartbeat_request()
    });
    assert_eq!(new.send_heartbeat(&mut broker), ErrorCode::NONE);
    assert_eq!(new.owned, [(U, 0), (U, 1)]);
}
