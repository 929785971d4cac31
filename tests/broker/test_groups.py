"""Consumer groups: members share partitions, and committed offsets survive the loss of any one node."""

import asyncio
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import aiokafka
import confluent_kafka
import pytest
from kafka import KafkaConsumer, KafkaProducer, TopicPartition
from kafka.structs import OffsetAndMetadata

import chronik
from chronik.testing import wait_for
from tests.support.readers import stop_aiokafka_consumer
from tests.support.tiers import slow

GROUP = "readers"
TIMEOUT_SECONDS = 20.0


@pytest.fixture
def cluster(chronik_cluster_factory: Callable[..., chronik.Cluster]) -> chronik.Cluster:
    """A dedicated cluster, so that a test may kill its nodes."""
    return chronik_cluster_factory(3)


def send(cluster: chronik.Cluster, topic: str, values: list[bytes], partitions: int) -> None:
    producer = KafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
    for number, value in enumerate(values):
        producer.send(topic, value, partition=number % partitions)
    producer.flush()
    producer.close()


@contextmanager
def group_member(cluster: chronik.Cluster, *topics: str, **options: Any) -> Iterator[KafkaConsumer]:
    consumer = KafkaConsumer(
        *topics,
        bootstrap_servers=cluster.bootstrap_servers,
        group_id=GROUP,
        auto_offset_reset="earliest",
        enable_auto_commit=False,
        **options,
    )
    try:
        yield consumer
    finally:
        consumer.close()


def poll_once(consumer: KafkaConsumer) -> list[bytes]:
    """Polls once, long enough for a join: kafka-python 3.0.12 loses a join that completes between two polls."""
    return [record.value for records in consumer.poll(timeout_ms=1_000).values() for record in records]


def poll_concurrently(consumers: list[KafkaConsumer]) -> list[bytes]:
    """Polls all consumers concurrently.

    If they were polled in turn, each could lose its join while another is polled, and the rebalance would never end.
    """
    with ThreadPoolExecutor(len(consumers)) as threads:
        return [value for values in threads.map(poll_once, consumers) for value in values]


def poll_until(consumers: list[KafkaConsumer], count: int) -> list[bytes]:
    """Polls until at least ``count`` records have arrived, and returns their values."""
    values: list[bytes] = []

    def has_enough_records() -> bool:
        values.extend(poll_concurrently(consumers))
        return len(values) >= count

    wait_for(has_enough_records, timeout=TIMEOUT_SECONDS)
    return values


def committed_offset(cluster: chronik.Cluster, topic: str, node: chronik.Node | None = None) -> int | None:
    servers = (node.pinned_bootstrap_servers if node else None) or cluster.bootstrap_servers
    consumer = KafkaConsumer(bootstrap_servers=servers, group_id=GROUP, enable_auto_commit=False)
    try:
        offset: int | None = consumer.committed(TopicPartition(topic, 0))
        return offset
    finally:
        consumer.close()


@slow("waits for kafka-python's long polls during a rebalance")
def test_members_share_partitions_and_a_rebalance_loses_no_records(cluster: chronik.Cluster) -> None:
    cluster.create_topic("t", partitions=4, replication_factor=3)
    values = [b"%d" % number for number in range(40)]
    send(cluster, "t", values[:20], 4)
    with group_member(cluster, "t") as first:
        seen = poll_until([first], 20)
        first.commit()
        with group_member(cluster, "t") as second:

            def is_balanced() -> bool:
                seen.extend(poll_concurrently([first, second]))
                return len(first.assignment()) == 2 and len(second.assignment()) == 2

            wait_for(is_balanced, timeout=TIMEOUT_SECONDS)
            send(cluster, "t", values[20:], 4)
            seen.extend(poll_until([first, second], 20))
            assert sorted(seen) == sorted(values)
            assert first.assignment().isdisjoint(second.assignment())


def test_committed_offsets_are_equal_on_all_nodes_and_survive_coordinator_failure(cluster: chronik.Cluster) -> None:
    cluster.create_topic("t", partitions=1, replication_factor=3)
    send(cluster, "t", [b"v"] * 30, 1)
    partition = TopicPartition("t", 0)
    with group_member(cluster) as consumer:
        consumer.assign([partition])
        for offset in range(1, 11):
            consumer.commit({partition: OffsetAndMetadata(offset, "", -1)})
            for node in cluster.nodes:
                assert committed_offset(cluster, "t", node) == offset
    opened = {node.id: node.stats()["coordinators_opened"] for node in cluster.nodes}
    coordinator = max(cluster.nodes, key=lambda node: node.stats()["coordinator_batches"])
    assert coordinator.stats()["coordinator_batches"] >= 10
    coordinator.kill()
    assert committed_offset(cluster, "t") == 10
    others = [node for node in cluster.nodes if node.id != coordinator.id]
    assert any(node.stats()["coordinators_opened"] > opened[node.id] for node in others), (
        "no other node became the coordinator"
    )


def test_recreated_topic_does_not_inherit_committed_offsets(cluster: chronik.Cluster) -> None:
    """The offsets of a deleted topic are removed later, so a fast test suite can recreate the topic before that."""
    for incarnation in range(3):
        cluster.create_topic("orders")
        values = [b"%d-%d" % (incarnation, number) for number in range(5 * (incarnation + 1))]
        send(cluster, "orders", values, partitions=1)
        assert committed_offset(cluster, "orders") is None
        with group_member(cluster, "orders") as consumer:
            assert poll_until([consumer], len(values)) == values
            consumer.commit()
        assert committed_offset(cluster, "orders") == len(values)
        cluster.delete_topic("orders")


def test_session_expires_when_the_clock_is_advanced(cluster: chronik.Cluster) -> None:
    cluster.create_topic("t", partitions=2, replication_factor=3)
    with group_member(cluster, "t", session_timeout_ms=60_000, heartbeat_interval_ms=10_000) as first:
        wait_for(lambda: poll_once(first) == [] and len(first.assignment()) == 2, timeout=TIMEOUT_SECONDS)
        # The first consumer has stopped polling and its next heartbeat is seconds away, so it loses its partitions only
        # if advancing the clock expires its session.
        with group_member(cluster, "t", session_timeout_ms=600_000) as second:
            cluster.advance(61)
            wait_for(lambda: poll_once(second) == [] and len(second.assignment()) == 2, timeout=TIMEOUT_SECONDS)


def move_coordinator(cluster: chronik.Cluster) -> None:
    cluster.transfer_leader("__consumer_offsets", 0, 1 + cluster.leader("__consumer_offsets", 0).id % 3)


@pytest.mark.parametrize("broker_version", [None, "2.8"])
def test_librdkafka_reads_a_partition_that_is_assigned_after_its_coordinator_has_moved(
    chronik_cluster_factory: Callable[..., chronik.Cluster], broker_version: str | None
) -> None:
    cluster = chronik_cluster_factory(
        3, topics=["orders"], config={"offsets.topic.num.partitions": 1}, kafka_version=broker_version
    )
    cluster.produce("orders", b"first")
    settings = {"bootstrap.servers": cluster.bootstrap_servers, "group.id": GROUP, "auto.offset.reset": "earliest"}
    with confluent_kafka.Consumer(settings) as consumer:
        consumer.committed([confluent_kafka.TopicPartition("orders", 0)], TIMEOUT_SECONDS)
        move_coordinator(cluster)
        consumer.assign([confluent_kafka.TopicPartition("orders", 0)])
        record = consumer.poll(TIMEOUT_SECONDS)
        assert (record.error(), record.value()) == (None, b"first")


def test_aiokafka_finds_its_committed_offset_after_its_coordinator_has_moved(
    chronik_cluster_factory: Callable[..., chronik.Cluster],
) -> None:
    cluster = chronik_cluster_factory(3, topics=["orders"], config={"offsets.topic.num.partitions": 1})
    partition = aiokafka.TopicPartition("orders", 0)

    async def commit_and_fetch() -> int | None:
        consumer = aiokafka.AIOKafkaConsumer(
            bootstrap_servers=cluster.bootstrap_servers, group_id=GROUP, enable_auto_commit=False
        )
        await consumer.start()
        try:
            consumer.assign([partition])
            await consumer.commit({partition: 5})
            move_coordinator(cluster)
            return await consumer.committed(partition)
        finally:
            await stop_aiokafka_consumer(consumer)

    assert asyncio.run(asyncio.wait_for(commit_and_fetch(), TIMEOUT_SECONDS)) == 5
