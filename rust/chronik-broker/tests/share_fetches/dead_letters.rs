//! Tests of dead-letter queues (KIP-1191).

use super::*;

const QUEUE: &str = "dlq.t";
const ENABLED: (&str, &str) = ("errors.deadletterqueue.group.enable", "true");

fn cluster_with_queue(configs: &[(&str, &str)]) -> TestCluster {
    let mut cluster = cluster_with_configs(configs);
    cluster.set_group_config("share.auto.offset.reset", "earliest");
    cluster.set_group_config("errors.deadletterqueue.topic.name", QUEUE);
    cluster.set_group_config("errors.deadletterqueue.copy.record.enable", "true");
    cluster
}

impl TestCluster {
    /// Produces the first records of the partition, and returns the member that has rejected them.
    fn produce_and_reject(&mut self, values: &[&str]) -> Member {
        self.produce_values(values);
        let mut member = Member::new("one");
        assert_eq!(acquired_offsets(&self.share_fetch(&mut member, &[], 1_000)).len(), values.len());
        assert_eq!(
            self.acknowledge(&mut member, &[(0, values.len() as i64 - 1, vec![REJECT])]),
            ErrorCode::NONE
        );
        member
    }

    /// Returns the value and the header values of each record that the queue has after some retries.
    fn dead_letters(&mut self) -> Vec<String> {
        self.advance_ms(2_000);
        let leader = self.await_leader(self.key_at_running_node(QUEUE, 0));
        let batches = split_batches(self.fetch(leader, QUEUE, 0, 0).records.to_bytes());
        let records = batches.flat_map(|batch| batch.expect("a batch").records().expect("records")).flatten();
        records
            .map(|record| {
                let parts =
                    [record.value].into_iter().chain(record.headers.iter().map(|header| header.value));
                parts
                    .flatten()
                    .map(|part| String::from_utf8_lossy(&part).into_owned())
                    .collect::<Vec<_>>()
                    .join(" ")
            })
            .collect()
    }

    fn has_reported_dead_letters(&self) -> bool {
        self.nodes
            .values()
            .any(|node| node.broker.node().config.reached_limits.counts().contains_key("dead_letters"))
    }
}

fn rejected(value: &str, offset: i64) -> String {
    format!("{value} t 0 {offset} workers 1 Offset rejected by client.").trim_start().to_owned()
}

#[test]
fn rejected_and_exhausted_records_reach_an_automatically_created_queue() {
    let mut cluster = cluster_with_queue(&[
        ("errors.deadletterqueue.auto.create.topics.enable", "true"),
        ("group.share.delivery.count.limit", "2"),
    ]);
    let mut member = cluster.produce_and_reject(&["a"]);
    cluster.produce_values(&["b", "c"]);
    assert_eq!(acquired_offsets(&cluster.share_fetch(&mut member, &[], 1_000)), [1, 2]);
    assert_eq!(
        acquired_offsets(&cluster.share_fetch(&mut member, &[(1, 2, vec![ACCEPT, RELEASE])], 1_000)),
        [2]
    );
    // The end of the group's last session releases the record for the last time.
    drop(member);
    let exhausted = "c t 0 2 workers 2 Offset delivery count exceeded the threshold.";
    assert_eq!(cluster.dead_letters(), [&rejected("a", 0), exhausted]);
    assert!(!cluster.has_reported_dead_letters());
}

#[test]
fn letters_wait_for_a_missing_queue_and_survive_a_failover() {
    let mut cluster = cluster_with_queue(&[]);
    let mut member = cluster.produce_and_reject(&["a", "b"]);
    cluster.wait_for("the report", TestCluster::has_reported_dead_letters);
    let leader = cluster.await_share_leader();
    cluster.kill(leader);
    cluster.await_share_leader();
    cluster.restart(leader);
    cluster.advance_ms(2_000);
    cluster.create_topic(QUEUE, 1, &[ENABLED]);
    for _ in 0..2 {
        member.reconnect();
        assert_eq!(acquired_values(&cluster.share_fetch(&mut member, &[], 1_000)), []);
        assert_eq!(cluster.dead_letters(), [rejected("a", 0), rejected("b", 1)]);
    }
}

#[test]
fn topic_without_the_prefix_or_the_opt_in_gets_nothing() {
    for (prefix, configs) in [("dlq.", &[][..]), ("failed.", &[ENABLED])] {
        let mut cluster = cluster_with_queue(&[("errors.deadletterqueue.topic.name.prefix", prefix)]);
        cluster.create_topic(QUEUE, 1, configs);
        cluster.produce_and_reject(&["a"]);
        assert_eq!(cluster.dead_letters(), [""; 0]);
        assert!(cluster.has_reported_dead_letters());
    }
}

#[test]
fn batches_fit_the_queue_and_an_oversized_record_gets_only_headers() {
    let mut cluster = cluster_with_queue(&[]);
    cluster.create_topic(QUEUE, 1, &[ENABLED, ("max.message.bytes", "500")]);
    cluster.produce_and_reject(&["a", &"b".repeat(400), "c", "d"]);
    assert_eq!(
        cluster.dead_letters(),
        [rejected("a", 0), rejected("", 1), rejected("c", 2), rejected("d", 3)]
    );
    assert!(cluster.has_reported_dead_letters());
}

#[test]
fn confirmed_rejection_is_in_the_queue_even_if_the_group_never_fetches_again() {
    let mut cluster = cluster_with_queue(&[]);
    cluster.create_topic(QUEUE, 1, &[ENABLED]);
    let leader = cluster.await_share_leader();
    cluster.slow_down_disks(10);
    let _member = cluster.produce_and_reject(&["a"]);
    let queue_leader = cluster.await_leader(cluster.key_at_running_node(QUEUE, 0));
    assert_eq!(cluster.list_offset(queue_leader, QUEUE, -1), (ErrorCode::NONE, 1));
    cluster.kill(leader);
    assert_eq!(cluster.dead_letters(), [rejected("a", 0)]);
}

#[test]
fn group_that_consumes_its_own_queue_writes_no_letters_for_it() {
    let mut cluster = cluster_with_queue(&[]);
    cluster.set_group_config("errors.deadletterqueue.topic.name", "t");
    let mut member = cluster.produce_and_reject(&["a"]);
    assert_eq!(acquired_values(&cluster.share_fetch(&mut member, &[], 3_000)), []);
    assert!(!cluster.has_reported_dead_letters());
}
