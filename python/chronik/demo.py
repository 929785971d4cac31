"""``python -m chronik demo``: demonstrates linearizable reads from followers.

The demo starts three nodes in this process, produces to the leader with kafka-python, and consumes from a follower
through ``client_rack``. The nodes' counters show which node served the reads. It then makes that follower lag, and
reads there once after each write, without polling. The exit status is 1 if a check fails.
"""

from __future__ import annotations

import sys
import time
from typing import Any

from .cluster import Cluster
from .node import Node

TOPIC = "orders"
RECORDS = [f"order-{number}".encode() for number in range(1, 6)]
LAGGING_WRITES = 5
LAG_MS = 50
CONSUME_SECONDS = 15.0


def demo() -> int:
    """Runs the demo and returns the exit status."""
    try:
        import kafka
    except ImportError:
        print(
            "chronik demo: the package kafka-python is missing; install it with\n"
            f"    {sys.executable} -m pip install 'kafka-python>=3.0.12' crc32c",
            file=sys.stderr,
        )
        return 2
    if not hasattr(kafka, "__version__") or int(kafka.__version__.split(".")[0]) < 3:
        print(
            f"chronik demo: kafka-python {kafka.__version__} cannot read from followers (KIP-392); install 3.0.12 or "
            "newer",
            file=sys.stderr,
        )
        return 2
    start = time.perf_counter()
    with Cluster(3, name="demo") as cluster:
        started = time.perf_counter()
        print(f"started 3 nodes in {_format_ms(started - start)}: {cluster.bootstrap_servers}")
        cluster.create_topic(TOPIC, partitions=1, replication_factor=3)
        leader, follower = cluster.leader(TOPIC), cluster.followers(TOPIC)[0]
        print(f"created topic {TOPIC!r}, replication factor 3, in {_format_ms(time.perf_counter() - started)}")
        print(f"  leader node {leader.id}; the consumer will read from node {follower.id} ({follower.rack})")
        results = [
            _produce(kafka, cluster),
            _consume(kafka, cluster, leader, follower),
            _read_own_writes(kafka, cluster, leader, follower),
        ]
    print("all nodes stopped")
    if not all(results):
        print("a check FAILED; see the lines marked with !! above", file=sys.stderr)
        return 1
    print("verified: a follower served the reads, and no read missed an acknowledged write")
    return 0


def _produce(kafka: Any, cluster: Cluster) -> bool:
    start = time.perf_counter()
    producer = kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
    try:
        offsets = [producer.send(TOPIC, value).get(timeout=10).offset for value in RECORDS]
    finally:
        producer.close()
    print(f"kafka-python {kafka.__version__} produced {len(RECORDS)} records, acks=all, in {_format_elapsed(start)}")
    return _report_check(offsets == list(range(len(RECORDS))), f"acknowledged offsets are {offsets}")


def _consume(kafka: Any, cluster: Cluster, leader: Node, follower: Node) -> bool:
    before = {node.id: node.stats() for node in (leader, follower)}
    start = time.perf_counter()
    consumer = kafka.KafkaConsumer(
        bootstrap_servers=cluster.bootstrap_servers,
        client_rack=follower.rack,
        auto_offset_reset="earliest",
        group_id=None,
    )
    values: list[bytes] = []
    try:
        consumer.assign([kafka.TopicPartition(TOPIC, 0)])
        consumer.seek_to_beginning()
        while len(values) < len(RECORDS) and time.perf_counter() - start < CONSUME_SECONDS:
            for records in consumer.poll(timeout_ms=500).values():
                values += [record.value for record in records]
    finally:
        consumer.close()
    print(f"kafka-python consumed {len(values)} records with client_rack={follower.rack!r} in {_format_elapsed(start)}")
    increases = {
        node.id: {name: count - before[node.id].get(name, 0) for name, count in node.stats().items()}
        for node in (leader, follower)
    }
    served = increases[follower.id]["fetches_served_as_follower"]
    served_by_leader = increases[leader.id]["fetches_served_as_leader"]
    return all(
        [
            _report_check(values == RECORDS, "the consumed records equal the produced records, in order"),
            _report_check(served > 0, f"node {follower.id} served {served} fetches as a follower"),
            _report_check(served_by_leader == 0, f"node {leader.id}, the leader, served {served_by_leader} fetches"),
        ]
    )


def _read_own_writes(kafka: Any, cluster: Cluster, leader: Node, follower: Node) -> bool:
    cluster.delay(leader, follower, ms=LAG_MS)
    print(f"delayed the messages between nodes {leader.id} and {follower.id} by {LAG_MS} ms, so that the follower lags")
    before = follower.stats()["read_gate_rounds"]
    missed = 0
    producer = kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
    try:
        for number in range(LAGGING_WRITES):
            value = b"late-order-%d" % number
            producer.send(TOPIC, value).get(timeout=10)
            missed += value not in [record.value for record in cluster.records(TOPIC, node=follower)]
    finally:
        producer.close()
    rounds = follower.stats()["read_gate_rounds"] - before
    print(f"kafka-python produced {LAGGING_WRITES} records; each was followed by one read at node {follower.id}")
    print(f"  node {follower.id} confirmed the end of the log with the leader {rounds} times")
    return _report_check(missed == 0, f"{missed} of {LAGGING_WRITES} follower reads missed the preceding write")


def _report_check(passed: bool, claim: str) -> bool:
    print(f"  {'ok' if passed else '!!'} {claim}")
    return passed


def _format_elapsed(start: float) -> str:
    return _format_ms(time.perf_counter() - start)


def _format_ms(seconds: float) -> str:
    return f"{seconds * 1000:.2f} ms"
