"""`advance` returns only when the cluster reflects the new time, so no test here waits after calling it."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from confluent_kafka import KafkaException, Producer

import chronik
from chronik.testing import Connection, fetch_at, list_offsets_at, wait_for
from tests.support.applications import GROUP_CLIENTS, SECONDS, member, produce
from tests.support.group_requests import (
    GROUP_TYPES,
    SESSION_SECONDS,
    UNKNOWN_MEMBER_ID,
    faults,
    find_coordinator,
    join,
)

RACES = 8


@pytest.fixture
def cluster():
    with chronik.Cluster(3, config={"offsets.retention.minutes": 1}) as cluster:
        cluster.create_topic("orders", config={"retention.ms": 3_600_000})
        yield cluster


def write_record(cluster, topic="orders"):
    with Connection(cluster.leader(topic).bootstrap_servers) as connection:
        assert connection.produce(topic, [b"v"]).error_code == 0


def log_start_offsets(nodes):
    return [fetch_at(node, "orders", offset=1, wait_ms=0).log_start_offset for node in nodes]


def open_transaction(cluster, topic="orders"):
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "pay"})
    producer.init_transactions(SECONDS)
    producer.begin_transaction()
    producer.produce(topic, b"v")
    assert producer.flush(SECONDS) == 0
    return producer


@pytest.mark.parametrize("group_type", GROUP_TYPES)
def test_session_expires_even_if_heartbeats_race_with_advance(group_type):
    with chronik.Cluster(1) as cluster, ThreadPoolExecutor(1) as thread:
        cluster.create_topic("orders")
        with Connection(find_coordinator(cluster, "any").bootstrap_servers) as connection:
            for number in range(RACES):
                heartbeat = join(connection, group_type, f"group-{number}", "orders")
                is_beating, has_advanced = threading.Event(), threading.Event()

                def send_heartbeats(heartbeat=heartbeat, is_beating=is_beating, has_advanced=has_advanced):
                    while not has_advanced.is_set() and heartbeat() == 0:
                        is_beating.set()

                beating = thread.submit(send_heartbeats)
                assert is_beating.wait(SECONDS)
                cluster.advance(SESSION_SECONDS + 1)
                has_advanced.set()
                beating.result()
                assert heartbeat() == UNKNOWN_MEMBER_ID


@pytest.mark.parametrize("group_type", GROUP_TYPES)
def test_member_gets_unknown_member_id_when_its_group_has_also_expired(cluster, group_type):
    with Connection(find_coordinator(cluster, "billing").bootstrap_servers) as connection:
        heartbeat = join(connection, group_type, "billing", "orders")
        cluster.advance(timedelta(days=8))
        assert heartbeat() == UNKNOWN_MEMBER_ID


@pytest.mark.parametrize("library", GROUP_CLIENTS)
def test_a_running_consumer_loses_its_partitions(cluster, library):
    with member(library, cluster.bootstrap_servers, "billing", "orders") as consumer:
        wait_for(lambda: consumer.events, SECONDS)
        cluster.advance(timedelta(hours=1))
        wait_for(lambda: len(consumer.events) == 3, SECONDS)
        assert consumer.events == ["assigned", "revoked" if library == "aiokafka" else "lost", "assigned"]
    assert faults(cluster) == ["broker clock advanced by 3600 s"]


def test_a_session_expires_although_its_coordinator_has_just_failed(cluster):
    first = find_coordinator(cluster, "billing")
    with Connection(first.bootstrap_servers) as connection:
        join(connection, "consumer", "billing", "orders")
    first.freeze()
    cluster.advance(SESSION_SECONDS + 1)
    with pytest.raises(chronik.ClusterStateError, match="has no members"):
        cluster.evict("billing")


def test_abort_marker_of_a_timed_out_transaction_is_written(cluster):
    producer = open_transaction(cluster)
    for a, b in [(1, 2), (1, 3), (2, 3)]:
        cluster.delay(a, b, 20)
    cluster.advance(61)
    fetched = fetch_at(cluster.leader("orders"), "orders", isolation=1, wait_ms=0)
    assert (fetched.high_watermark, fetched.last_stable_offset) == (2, 2)
    with pytest.raises(KafkaException):
        producer.commit_transaction(SECONDS)


def test_offsets_expire_without_waiting_for_the_check_interval(cluster):
    with Connection(find_coordinator(cluster, "billing").bootstrap_servers) as connection:

        def committed_offset():
            topics = [{"name": "orders", "partition_indexes": [0]}]
            [topic] = connection.ask("OffsetFetch", 5, group_id="billing", topics=topics)["topics"]
            return topic["partitions"][0]["committed_offset"]

        offsets = [{"name": "orders", "partitions": [{"partition_index": 0, "committed_offset": 7}]}]
        connection.ask("OffsetCommit", 5, group_id="billing", topics=offsets)
        cluster.advance(0)
        assert committed_offset() == 7
        cluster.advance(61)
        assert committed_offset() == -1


@pytest.mark.parametrize("shards", [1, 2])
def test_retention_and_compaction_have_run_on_every_replica(shards):
    with chronik.Cluster(3, shards=shards) as cluster:
        cluster.create_topic("orders")
        cluster.create_topic("prices", config={"cleanup.policy": "compact"})
        write_record(cluster)
        records = [(b"a", b"1"), (b"b", b"1"), (b"a", b"2"), (b"b", None)]
        produce("confluent-kafka", cluster.bootstrap_servers, "prices", records)
        cluster.advance(timedelta(days=8))
        assert log_start_offsets(cluster.nodes) == [1, 1, 1]
        assert [fetch_at(node, "prices").values for node in cluster.nodes] == [[b"2", None]] * 3
        cluster.advance(timedelta(days=1))
        assert [fetch_at(node, "prices").values for node in cluster.nodes] == [[b"2"]] * 3


def test_concurrent_writes_do_not_keep_advance_from_returning(cluster):
    """The records have real-time timestamps, so on the advanced clock each is already past its retention."""
    is_writing, has_advanced = threading.Event(), threading.Event()

    def keep_writing():
        with Connection(cluster.leader("orders").bootstrap_servers) as connection:
            while not has_advanced.is_set():
                connection.produce("orders", [b"v"])
                is_writing.set()

    with ThreadPoolExecutor(1) as thread:
        writing = thread.submit(keep_writing)
        try:
            assert is_writing.wait(SECONDS)
            cluster.advance(timedelta(hours=2))
        finally:
            has_advanced.set()
        writing.result()
    assert list_offsets_at(cluster.leader("orders"), "orders", -2).offset > 0


@pytest.mark.parametrize("fault", ["freeze", "kill", "isolate"])
def test_the_majority_catches_up_without_the_former_leader(cluster, fault):
    write_record(cluster)
    leader, followers = cluster.leader("orders"), cluster.followers("orders")
    if fault == "isolate":
        cluster.isolate(leader)
    else:
        getattr(leader, fault)()
    cluster.advance(timedelta(hours=2))
    assert log_start_offsets(followers) == [1, 1]


def test_advance_returns_without_a_majority_and_replicas_catch_up_later(cluster):
    write_record(cluster)
    find_coordinator(cluster, "billing")
    first, second, third = cluster.nodes
    first.kill()
    second.freeze()
    cluster.advance(timedelta(hours=2))
    third.kill()
    cluster.advance(1)
    second.thaw()
    first.restart()
    third.restart()
    cluster.advance(0)
    assert log_start_offsets(cluster.nodes) == [1, 1, 1]


def test_advance_returns_when_a_transaction_marker_cannot_be_written(cluster):
    cluster.create_topic("strict", config={"min.insync.replicas": 3})
    producer = open_transaction(cluster, "strict")
    cluster.followers("strict")[0].kill()
    cluster.advance(61)
    del producer


@pytest.mark.parametrize("bad", [-1, timedelta(seconds=-1), float("nan"), timedelta(days=4000), "1h"])
def test_a_bad_duration_is_rejected(bad):
    with chronik.Cluster(1) as cluster, pytest.raises((ValueError, TypeError), match=r"seconds=.*expected"):
        cluster.advance(bad)


def test_the_default_retention_deletes_records_only_when_the_clock_advances():
    month_ago = int(time.time() - 30 * 86_400) * 1000
    with chronik.Cluster(1, config={"log.retention.check.interval.ms": 10}) as cluster:
        cluster.create_topic("compacted", config={"cleanup.policy": "compact,delete"})
        cluster.create_topic("configured", config={"retention.ms": 7 * 86_400_000})
        for topic in ("default", "compacted", "configured"):
            cluster.produce(topic, "old", key="k", timestamp=month_ago)
        wait_for(lambda: not cluster.records("configured"), SECONDS)
        cluster.compact("compacted")
        assert len(cluster.records("default")) == len(cluster.records("compacted")) == 1
        cluster.advance(timedelta(days=8))
        assert cluster.records("default") == []


def test_a_producer_expires_at_the_second_advance_beyond_its_period(cluster):
    def count_producers():
        with Connection(cluster.leader("orders").bootstrap_servers) as connection:
            response = connection.ask("DescribeProducers", 0, topics=[{"name": "orders", "partition_indexes": [0]}])
        return len(response["topics"][0]["partitions"][0]["active_producers"])

    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "enable.idempotence": True})
    producer.produce("orders", b"v")
    assert producer.flush(SECONDS) == 0
    assert count_producers() == 1
    for _ in range(2):
        cluster.advance(timedelta(hours=25))
    assert count_producers() == 0
