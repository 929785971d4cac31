"""`compact` returns when every replica has compacted the topic."""

from contextlib import closing
from datetime import timedelta

import pytest
from confluent_kafka import Producer
from kafka import KafkaConsumer, TopicPartition

import chronik
from chronik.testing import fetch_at, wait_for
from tests.support.applications import LIBRARIES, SECONDS, member, produce
from tests.support.group_requests import faults

COMPACT = {"cleanup.policy": "compact"}
UPDATES = [(b"a", b"1"), (b"b", b"1"), (b"a", b"2"), (b"c", b"1"), (b"b", None)]
LATEST = UPDATES[2:]


@pytest.fixture
def cluster():
    with chronik.Cluster(3) as cluster:
        yield cluster


def write(cluster, records):
    produce("confluent-kafka", cluster.bootstrap_servers, "prices", records)


def stored_records(node):
    """Returns the records of one replica. A fetch may stop at the end of a segment, so this fetches repeatedly."""
    records = []

    def reaches_the_end():
        # During an election, the fetch fails at the read gate.
        fetched = fetch_at(node, "prices", records[-1].offset + 1 if records else 0, wait_ms=0)
        records.extend(fetched.records)
        return fetched.error_code == 0 and not fetched.records

    wait_for(reaches_the_end, SECONDS)
    return [(record.key, record.value) for record in records]


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_consumer_reads_only_the_latest_record_of_each_key(cluster, library):
    cluster.create_topic("prices", config=COMPACT)
    produce(library, cluster.bootstrap_servers, "prices", UPDATES)
    cluster.compact("prices")
    assert [stored_records(node) for node in cluster.nodes] == [LATEST] * 3
    with member(library, cluster.bootstrap_servers, "cache", "prices") as consumer:
        wait_for(lambda: UPDATES[-1] in consumer.records, SECONDS)
    assert consumer.records == LATEST
    assert faults(cluster) == ["compaction of topic prices"]


def test_the_dirty_ratio_is_ignored_and_the_result_survives_a_restart(tmp_path):
    with chronik.Cluster(3, data_dir=tmp_path, shards=2) as cluster:
        cluster.create_topic("prices", partitions=2, config=COMPACT | {"min.cleanable.dirty.ratio": 1})
        cluster.compact("prices")
        write(cluster, UPDATES)
        cluster.compact("prices")
        for node in cluster.nodes:
            node.kill()
        cluster.recover()
        write(cluster, [(b"a", b"3")])
        cluster.compact("prices")
        cluster.compact("prices")
        assert [stored_records(node) for node in cluster.nodes] == [[*LATEST[1:], (b"a", b"3")]] * 3


def test_the_minimum_lag_and_the_retention_of_tombstones_apply(cluster):
    cluster.create_topic("prices", config=COMPACT | {"min.compaction.lag.ms": 3_600_000})
    write(cluster, UPDATES)
    cluster.compact("prices")
    assert stored_records(cluster.leader("prices")) == UPDATES
    cluster.advance(3601)
    cluster.compact("prices")
    assert stored_records(cluster.leader("prices")) == LATEST
    cluster.advance(86_400)
    assert stored_records(cluster.leader("prices")) == LATEST[:2]


def test_a_frozen_follower_is_skipped_and_catches_up(cluster):
    cluster.create_topic("prices", config=COMPACT)
    leader, (frozen, other) = cluster.leader("prices"), cluster.followers("prices")
    write(cluster, UPDATES[:1])
    frozen.freeze()
    produce("confluent-kafka", leader.bootstrap_servers, "prices", UPDATES[1:])
    cluster.compact("prices")
    assert stored_records(leader) == stored_records(other) == LATEST
    other.kill()
    with pytest.raises(chronik.ClusterStateError, match='partition 0 of topic "prices" is unavailable'):
        cluster.compact("prices")
    frozen.thaw()
    cluster.compact("prices")
    assert stored_records(frozen) == LATEST


def test_errors_name_the_remedy(cluster):
    cluster.create_topic("orders")
    with pytest.raises(chronik.InvalidValueError, match=r'not a compacted topic.*"cleanup.policy": "compact"'):
        cluster.compact("orders")
    with pytest.raises(chronik.NotFoundError, match=r"did you mean .orders.\?"):
        cluster.compact("order")
    assert faults(cluster) == []


def test_kafka_python_reads_a_topic_that_ends_in_an_expired_transaction_marker(cluster):
    cluster.create_topic("prices", config=COMPACT)
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "writer"})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce("prices", b"1", b"a")
    producer.commit_transaction(SECONDS)
    del producer
    cluster.compact("prices")
    cluster.advance(timedelta(days=2))
    partition = TopicPartition("prices", 0)
    options = {"isolation_level": "read_committed", "auto_offset_reset": "earliest"}
    values = []
    with closing(KafkaConsumer(bootstrap_servers=cluster.bootstrap_servers, **options)) as consumer:
        consumer.assign([partition])

        def is_past_the_marker():
            values.extend(record.value for record in consumer.poll(100).get(partition, []))
            return consumer.position(partition) == 2

        wait_for(is_past_the_marker, SECONDS)
    assert values == [b"1"]


@pytest.mark.parametrize("config", [{"log.cleaner.enable": False}, {"log.cleaner.threads": 0}])
def test_a_disabled_cleaner_keeps_every_record(config):
    with chronik.Cluster(1, config=config) as cluster:
        cluster.create_topic("prices", config=COMPACT)
        write(cluster, UPDATES)
        with pytest.raises(chronik.ChronikError, match=r"log\.cleaner\.enable"):
            cluster.compact("prices")
        assert stored_records(cluster.nodes[0]) == UPDATES
