"""``python -m chronik demo``: demonstrates linearizable reads from followers.

The demo starts three nodes in this process and makes one follower lag. It produces to the leader with kafka-python, and
after each write consumes to the end of the log at that follower, without sleeping or polling. The nodes' counters show
which node served the reads. The exit status is 1 if a check fails.
"""

import sys
import time
from contextlib import closing
from itertools import islice
from typing import Any

from .cluster import Cluster
from .node import Node

TOPIC = "orders"
RECORDS = [f"order-{number}".encode() for number in range(1, 6)]
LAG_MS = 100
TIMEOUT_SECONDS = 15


def demo() -> int:
    """Runs the demo and returns the exit status."""
    try:
        import kafka  # noqa: PLC0415 (an optional package)
    except ImportError:
        print(
            "chronik demo: the package kafka-python is missing; install it with\n"
            f"    {sys.executable} -m pip install 'kafka-python>=3.0.12' crc32c",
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
        print(f"  node {leader.id} is the leader; the consumer connects to the pinned address of node {follower.id}")
        results = [_read_own_writes(kafka, cluster, leader, follower), _check_counters(leader, follower)]
    print("all nodes stopped")
    if not all(results):
        print("a check FAILED; see the lines marked with !! above", file=sys.stderr)
        return 1
    print("verified: a follower served the reads, and no read missed an acknowledged write")
    return 0


def _read_own_writes(kafka: Any, cluster: Cluster, leader: Node, follower: Node) -> bool:
    partition = kafka.TopicPartition(TOPIC, 0)
    producer = kafka.KafkaProducer(bootstrap_servers=cluster.bootstrap_servers, acks="all")
    consumer = kafka.KafkaConsumer(
        bootstrap_servers=follower.pinned_bootstrap_servers, consumer_timeout_ms=TIMEOUT_SECONDS * 1000
    )
    consumer.assign([partition])
    consumer.seek(partition, 0)
    missed = 0
    with closing(producer), closing(consumer), cluster.delay(leader, follower, ms=LAG_MS):
        print(f"delayed the link between nodes {leader.id} and {follower.id} by {LAG_MS} ms, so that the follower lags")
        for value in RECORDS:
            producer.send(TOPIC, value).get(timeout=TIMEOUT_SECONDS)
            unread = consumer.end_offsets([partition])[partition] - consumer.position(partition)
            missed += [record.value for record in islice(consumer, unread)] != [value]
    print(f"kafka-python {kafka.__version__} produced {len(RECORDS)} records, and consumed to the end after each")
    return _report_check(missed == 0, f"{missed} of {len(RECORDS)} follower reads missed the preceding write")


def _check_counters(leader: Node, follower: Node) -> bool:
    served = follower.stats()["fetches_served_as_follower"]
    served_by_leader = leader.stats()["fetches_served_as_leader"]
    return all(
        [
            _report_check(served > 0, f"node {follower.id} served {served} fetches as a follower"),
            _report_check(served_by_leader == 0, f"node {leader.id}, the leader, served {served_by_leader} fetches"),
        ]
    )


def _report_check(passed: bool, claim: str) -> bool:
    print(f"  {'ok' if passed else '!!'} {claim}")
    return passed


def _format_ms(seconds: float) -> str:
    return f"{seconds * 1000:.2f} ms"
