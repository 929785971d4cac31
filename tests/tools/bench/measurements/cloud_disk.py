"""Measures three servers whose syncs take as long as those of a cloud volume, and counts how requests share syncs.

A sync of a cloud volume takes about 2 ms. Here a seccomp filter adds a delay to every sync of three servers. It passes
them through a supervisor process, so even the first column is slower than the other tables. Kafka is left out, because
it does not sync before it acknowledges.

A transaction of confluent-kafka writes to three partitions and commits an offset. Its sync times are the syncs that it
waits for in sequence: the time that a further delay of 20 ms adds, divided by 20 ms. The offset commits are sent on one
connection without waiting for responses.
"""

import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from statistics import median

from confluent_kafka import Consumer, TopicPartition

from chronik.testing import Connection
from tests.support.disks import NO_DISK_FAULTS, SYNC, Disk, can_delay_disks
from tests.support.listeners import HOST
from tests.support.servers import Servers, free_node_ports, server_cluster
from tests.support.web import WebClient

from ..brokers import create_journals, create_topic
from ..clients import TIMEOUT_SECONDS, new_producer, single_record_p50
from ..machine import wait_for_idle_disk
from ..run import Run
from ..tables import Sample, Samples
from .offered_load import PARTITIONS, TOPIC, end_to_end_p99

CLOUD = "syncs delayed by 2 ms"
DELAYS = {"no delay": 0.0, CLOUD: 0.002}
# Syncs are counted with a delay that is long compared with everything else in a request.
LONG, LONG_SECONDS = "syncs delayed by 20 ms", 0.02
SINGLE_RECORDS, MEGABYTES_PER_SECOND, COMMITS, TRANSACTIONS = 200, 5, 100, 15
GROUP, COMMIT_VERSION = "billing", 7


def measure(run: Run) -> Samples:
    if not can_delay_disks():
        run.skip("slow disks", NO_DISK_FAULTS)
        return
    wait_for_idle_disk(run)
    with delayed_cluster(run) as (servers, set_delay):
        for part in (writes, transactions, commits):
            yield from part(run, servers, set_delay)


@contextmanager
def delayed_cluster(run: Run) -> Iterator[tuple[Servers, Callable[[float], None]]]:
    """Yields the servers, and a function that sets the delay of their syncs."""
    ports = free_node_ports("kafka", "raft", "metrics")
    servers = server_cluster(run.folder, lambda node: {"metrics_port": ports[node]["metrics"]}, ports=ports)
    disks = [Disk(server, [SYNC]) for server in servers.values()]

    def set_delay(seconds: float) -> None:
        for disk in disks:
            disk.delay(SYNC, seconds)

    with servers:
        create_journals(run, servers)
        create_topic(servers, TOPIC, PARTITIONS)
        yield servers, set_delay


def writes(run: Run, servers: Servers, set_delay: Callable[[float], None]) -> Samples:
    for column, delay in list(DELAYS.items()) * run.rounds:
        set_delay(delay)
        latency = single_record_p50(servers.bootstrap_servers, TOPIC, run.scaled(SINGLE_RECORDS))
        yield Sample("Latency of one record at a time, p50", column, latency, "s")
        for rate, p99 in end_to_end_p99(run, servers, MEGABYTES_PER_SECOND).items():
            yield Sample(f"End-to-end latency at {rate} MB/s, p99", column, p99, "s")


def transactions(run: Run, servers: Servers, set_delay: Callable[[float], None]) -> Samples:
    with closing(Consumer({"bootstrap.servers": servers.bootstrap_servers, "group.id": GROUP})) as consumer:
        group = consumer.consumer_group_metadata()
    producer = new_producer(servers.bootstrap_servers, {"transactional.id": "billing", "linger.ms": 0})
    producer.list_topics(TOPIC, timeout=TIMEOUT_SECONDS)
    producer.init_transactions(TIMEOUT_SECONDS)

    def time_one() -> float:
        began = time.perf_counter()
        producer.begin_transaction()
        for partition in range(PARTITIONS):
            producer.produce(TOPIC, bytes(100), partition=partition)
        producer.send_offsets_to_transaction([TopicPartition(TOPIC, 0, 1)], group, TIMEOUT_SECONDS)
        producer.commit_transaction(TIMEOUT_SECONDS)
        return time.perf_counter() - began

    def p50(delay: float) -> float:
        set_delay(delay)
        return median(time_one() for _ in range(run.scaled(TRANSACTIONS)))

    time_one()  # Finds the coordinators.
    for _ in range(run.rounds):
        seconds = {column: p50(delay) for column, delay in {**DELAYS, LONG: LONG_SECONDS}.items()}
        yield from (Sample("One transaction, p50", column, value, "s") for column, value in seconds.items())
        # The difference excludes the time that does not depend on the disk.
        yield Sample("Sync times per transaction", LONG, max(0, p50(2 * LONG_SECONDS) - seconds[LONG]) / LONG_SECONDS)


def commits(run: Run, servers: Servers, set_delay: Callable[[float], None]) -> Samples:
    # A client library retries until the coordinator is ready.
    with closing(Consumer({"bootstrap.servers": servers.bootstrap_servers, "group.id": GROUP})) as consumer:
        consumer.committed([TopicPartition(TOPIC, 0)], TIMEOUT_SECONDS)
    with Connection(servers[1].address, timeout=TIMEOUT_SECONDS) as connection:
        coordinator = servers[connection.ask("FindCoordinator", 2, key=GROUP)["node_id"]]
    web, count = WebClient(f"http://{HOST}:{coordinator.ports['metrics']}"), run.scaled(COMMITS)
    with Connection(coordinator.address, timeout=TIMEOUT_SECONDS) as connection:
        for column, delay in list({**DELAYS, LONG: LONG_SECONDS}.items()) * run.rounds:
            set_delay(delay)
            before, began = web.scrape().sum("chronik_disk_sync_seconds_count"), time.perf_counter()
            _commit_concurrently(connection, count)
            yield Sample(f"{count} asynchronous offset commits", column, time.perf_counter() - began, "s")
            syncs = web.scrape().sum("chronik_disk_sync_seconds_count") - before
            # The followers can acknowledge a commit before the coordinator's only sync has ended.
            yield Sample("Those commits per sync of the coordinator", column, count / max(syncs, 1))


def _commit_concurrently(connection: Connection, count: int) -> None:
    def start(offset: int) -> int:
        topic = {"name": TOPIC, "partitions": [{"partition_index": 0, "committed_offset": offset}]}
        return connection.start("OffsetCommit", COMMIT_VERSION, group_id=GROUP, topics=[topic])

    for correlation in [start(offset) for offset in range(count)]:
        (topic,) = connection.finish("OffsetCommit", COMMIT_VERSION, correlation)["topics"]
        if error := topic["partitions"][0]["error_code"]:
            raise RuntimeError(f"an offset commit failed with the error code {error}")
