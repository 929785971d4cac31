"""Measurements on a three-node cluster. Each yields pairs of a label and a formatted figure."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator

from confluent_kafka import KafkaError, Message, Producer

import chronik
from chronik.testing import Connection, wait_for
from chronik.testing.responses import PartitionInfo

from .brokers import resident_bytes
from .measurements import VALUE, create_topic, write_records
from .nodes import NODES, Nodes

RETURN_SECONDS = 600.0
LEADERS_SECONDS = 60.0
REQUEST_BYTES = 256_000
IN_FLIGHT = 256


def measure_catch_up(nodes: Nodes, gigabytes: float) -> Iterator[tuple[str, str]]:
    """Measures how long a node takes to rejoin the ISR after `gigabytes` were written while it was down."""
    (partition,) = create_replicated_topic(nodes, 1)
    leader = nodes.addresses[partition.leader]
    follower = next(id for id in NODES if id != partition.leader)
    nodes.kill(follower)
    wait_for(
        lambda: follower not in partitions_at(leader)[0].in_sync, RETURN_SECONDS, f"node {follower} to leave the ISR"
    )
    write_records(leader, "large", int(gigabytes * 1e9 / len(VALUE)))
    began = time.monotonic()
    nodes.start(follower)
    wait_for(lambda: follower in partitions_at(leader)[0].in_sync, RETURN_SECONDS, f"node {follower} to be in sync")
    yield f"catch-up of a node that is {gigabytes:g} GB behind", f"{time.monotonic() - began:.0f} s"


def measure_overload(nodes: Nodes, gigabytes: float) -> Iterator[tuple[str, str]]:
    """Counts failed requests and leader changes while large writes to two partitions overload the disk."""
    failed: list[KafkaError] = []

    def on_delivery(error: KafkaError | None, _: Message) -> None:
        if error is not None:
            failed.append(error)

    limits = {"batch.size": 1, "max.in.flight": IN_FLIGHT, "queue.buffering.max.messages": IN_FLIGHT, "retries": 0}
    address = nodes.addresses[NODES[0]]
    before = sum(partition.leader_epoch for partition in create_replicated_topic(nodes, 2))
    producer = Producer({"bootstrap.servers": address, **limits})
    count = int(gigabytes * 1e9 / REQUEST_BYTES)
    for number in range(count):
        while True:
            try:
                producer.produce("large", b"x" * REQUEST_BYTES, partition=number % 2, on_delivery=on_delivery)
                break
            except BufferError:
                producer.poll(0.05)
    producer.flush()
    leader_changes = sum(partition.leader_epoch for partition in partitions_at(address)) - before
    label = f"{IN_FLIGHT} requests of {REQUEST_BYTES // 1000} KB in flight: rejected requests, and leader changes"
    yield label, f"{len(failed)} of {count}, and {leader_changes}"


def measure_memory_after_stop(gigabytes: float) -> Iterator[tuple[str, str]]:
    """Measures the memory of an in-memory cluster before and after `stop()`, while it is still referenced."""
    before = resident_bytes(os.getpid())
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("large")
        write_records(cluster.bootstrap_servers, "large", int(gigabytes * 1e9 / len(cluster.nodes) / len(VALUE)))
        running_bytes = resident_bytes(os.getpid()) - before
    stopped_bytes = resident_bytes(os.getpid()) - before
    yield (
        "memory of a cluster before `stop()`, and after it",
        f"{running_bytes / 1e6:,.0f} MB, {stopped_bytes / 1e6:,.0f} MB",
    )


def create_replicated_topic(nodes: Nodes, count: int) -> list[PartitionInfo]:
    """Creates the topic "large" and returns its partitions once every node reports a full ISR for each."""
    create_topic(nodes.addresses[NODES[0]], "large", count, replicas=len(NODES))

    def has_full_isr_at(address: str) -> bool:
        return [len(partition.in_sync) for partition in partitions_at(address)] == [len(NODES)] * count

    wait_for(lambda: all(map(has_full_isr_at, nodes.addresses.values())), LEADERS_SECONDS, "the new topic")
    return partitions_at(nodes.addresses[NODES[0]])


def partitions_at(address: str) -> list[PartitionInfo]:
    with Connection(address) as connection:
        return [partition for topic in connection.metadata(["large"]).topics for partition in topic.partitions]
