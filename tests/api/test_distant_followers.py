"""Every way to read at a follower works at any lag below the wait of the read gate, and names the fault beyond it."""

import asyncio
import itertools
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import pytest
from aiokafka import AIOKafkaConsumer
from confluent_kafka import Consumer
from kafka import KafkaConsumer, TopicPartition

import chronik
from tests.support.tiers import slow

TOPIC = "orders"
SECONDS = 120


def with_records(cluster, node, _count):
    return len(cluster.records(TOPIC, node=node))


def with_wait_for_records(cluster, node, count):
    return len(cluster.wait_for_records(TOPIC, count, node=node, timeout=SECONDS))


def with_end_offsets(cluster, node, _count):
    return sum(cluster.end_offsets(TOPIC, node=node).values())


def with_the_command(cluster, node, _count):
    command = [sys.executable, "-m", "chronik", "consume", TOPIC, "-b", cluster.bootstrap_servers, "--at", str(node.id)]
    return len(subprocess.run(command, capture_output=True, check=True, timeout=SECONDS).stdout.splitlines())


def with_kafka_python(_cluster, node, count):
    options = {"auto_offset_reset": "earliest", "consumer_timeout_ms": SECONDS * 1000}
    with KafkaConsumer(TOPIC, bootstrap_servers=node.pinned_bootstrap_servers, **options) as consumer:
        ends = consumer.end_offsets([TopicPartition(TOPIC, number) for number in range(count)])
        return len([next(consumer) for _ in range(sum(ends.values()))])


def with_a_confluent_group(_cluster, node, count):
    config = {"bootstrap.servers": node.pinned_bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
    # On a busy machine, the detour around the silent link can lose a JoinGroup request. These bound its retry.
    with closing(Consumer(config | {"max.poll.interval.ms": 25_000, "session.timeout.ms": 25_000})) as consumer:
        consumer.subscribe([TOPIC])
        return sum(message.error() is None for message in consumer.consume(count, SECONDS))


def with_aiokafka(_cluster, node, count):
    async def consume():
        address = node.pinned_bootstrap_servers
        async with AIOKafkaConsumer(TOPIC, bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
            return len([await asyncio.wait_for(consumer.getone(), SECONDS) for _ in range(count)])

    return asyncio.run(consume())


METHODS = [with_records, with_wait_for_records, with_end_offsets, with_the_command]
CLIENTS = [with_kafka_python, with_a_confluent_group, with_aiokafka]


def read_with_lag(read, lag_ms, nodes, partitions):
    """Returns how many of the records, one in each partition, a follower of partition 0 has returned."""
    # The methods never forward a read, so their node needs a replica of every partition.
    options = {"partitions": partitions, "replication_factor": nodes if read in METHODS else 3}
    with chronik.Cluster(nodes, topics={TOPIC: options}) as cluster:
        leader, follower = cluster.leader(TOPIC), cluster.followers(TOPIC)[0]
        with cluster.delay(leader, follower, ms=lag_ms):
            for partition in range(partitions):
                cluster.produce(TOPIC, "mine", partition=partition)
            return read(cluster, follower, partitions)


@slow("each request takes a round trip of up to four seconds")
@pytest.mark.parametrize(("nodes", "partitions"), [(3, 1), (3, 3), (5, 5)])
def test_a_follower_serves_every_reader_at_any_lag(nodes, partitions):
    cases = list(itertools.product([2_000, 800, 0], METHODS + CLIENTS))
    # The readers mostly wait, so they run concurrently.
    with ThreadPoolExecutor(2 * len(METHODS + CLIENTS)) as pool:
        reads = {(ms, read.__name__): pool.submit(read_with_lag, read, ms, nodes, partitions) for ms, read in cases}
    assert {case: read.exception() or read.result() for case, read in reads.items()} == dict.fromkeys(reads, partitions)


@pytest.mark.chronik(topics=[TOPIC], config={"chronik.fetch.follower.max.wait.ms": 100})
def test_a_lag_beyond_the_wait_of_the_gate_is_named_in_the_error(chronik_cluster, monkeypatch):
    leader, follower = chronik_cluster.leader(TOPIC), chronik_cluster.followers(TOPIC)[0]
    monkeypatch.setattr("chronik._cluster.records.CALL_SECONDS", 0.1)
    expected = f"in effect: delay of 60000 ms between nodes {leader.id} and {follower.id}.*chronik.fetch.follower.max"
    with chronik_cluster.delay(leader, follower, ms=60_000):
        with pytest.raises(chronik.ClusterTimeoutError, match=expected):
            chronik_cluster.records(TOPIC, node=follower)
        with pytest.raises(chronik.ClusterTimeoutError, match=expected):
            chronik_cluster.wait_for_records(TOPIC, node=follower, timeout=0.1)
