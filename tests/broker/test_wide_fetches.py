"""Fetches of many partitions on nodes with several shards, whose threads the simulator does not cover."""

import random

import pytest
from kafka import KafkaConsumer, TopicPartition

import chronik
from chronik.testing import Connection
from chronik.testing.responses import to_fetch_results
from tests.support.replicas import CounterDeltas

WIDTH = 24


@pytest.fixture(scope="module")
def cluster():
    with chronik.Cluster(3, shards=4) as cluster:
        yield cluster


def fetch(connection, topic, offsets, **options):
    partitions = [{"partition": p, "fetch_offset": o, "partition_max_bytes": 1 << 20} for p, o in offsets.items()]
    response = connection.ask("Fetch", 11, topics=[{"topic": topic, "partitions": partitions}], **options)
    assert response["error_code"] == 0
    return response["session_id"], to_fetch_results(response)


def test_a_session_without_a_long_poll_returns_every_acknowledged_record(cluster):
    cluster.create_topic("session", partitions=WIDTH)
    offsets, choices = dict.fromkeys(range(WIDTH), 0), random.Random(1)
    with Connection(cluster.nodes[0].bootstrap_servers) as connection:
        session, _ = fetch(connection, "session", offsets, session_epoch=0)
        moved = {}
        for epoch in range(1, 200):
            partition = choices.randrange(WIDTH)
            cluster.produce("session", b"%d" % epoch, partition=partition)
            _, results = fetch(connection, "session", moved, session_id=session, session_epoch=epoch)
            assert [(result.partition, result.values) for result in results] == [(partition, [b"%d" % epoch])]
            offsets[partition] += 1
            moved = {partition: offsets[partition]}


def test_max_bytes_is_shared_in_request_order_across_shards(cluster):
    cluster.create_topic("limited", partitions=WIDTH)
    for partition in 2 * list(range(WIDTH)):
        cluster.produce("limited", b"x" * 1000, partition=partition)
    order = random.Random(2).sample(range(WIDTH), WIDTH)
    with Connection(cluster.nodes[0].bootstrap_servers) as connection:
        # A batch has between 1,000 and 1,080 bytes.
        for max_bytes, batches in [(1, 1), (3_500, 3), (11_900, 11), (1 << 20, 2 * WIDTH)]:
            _, results = fetch(connection, "limited", dict.fromkeys(order, 0), max_bytes=max_bytes)
            expected = [min(2, max(0, batches - 2 * position)) for position in range(WIDTH)]
            assert [(result.partition, len(result.values)) for result in results] == list(
                zip(order, expected, strict=True)
            )
            assert {result.high_watermark for result in results} == {2}


def test_partitions_hibernate_while_a_consumer_polls_them(cluster):
    cluster.create_topic("idle", partitions=WIDTH)

    def polls_without_awake_replicas():
        deltas = CounterDeltas(cluster.nodes)
        assert consumer.poll(timeout_ms=100) == {}
        stats = cluster.stats()
        has_fetched = all(deltas.of(node, "fetches_served_as_leader") > 0 for node in cluster.nodes)
        return has_fetched and stats["group_sleeps"] - stats["group_wakes"] == stats["replicas_opened"]

    options = {"auto_offset_reset": "earliest", "fetch_max_wait_ms": 20}
    with KafkaConsumer(bootstrap_servers=cluster.bootstrap_servers, **options) as consumer:
        consumer.assign([TopicPartition("idle", partition) for partition in range(WIDTH)])
        cluster.wait_for(polls_without_awake_replicas, 30)
        cluster.produce("idle", b"a", partition=7)
        assert next(consumer).value == b"a"
