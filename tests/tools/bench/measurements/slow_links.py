"""Measures three servers while producers fill the links between them, and while one link is cut.

In `full-links`, each direction of each link carries 100 Mbit/s. For 12 s, eight producers each keep five batches of 1
MB in flight to the partitions of one leader. Meanwhile, confluent-kafka writes single records to two other topics of
that leader. The delay lasts from the start of a write until it is acknowledged and a consumer has the record. The share
can slightly exceed 100 %, because a record is acknowledged as soon as one of the two links has carried it.

In `cut-link`, two nodes have been unable to reach each other for 3 s, and each node leads one partition. A new client
is a confluent-kafka producer and a consumer in a new group, with one node as their bootstrap server. It fails unless it
writes to all partitions and reads those records within 15 s.
"""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from statistics import median

from confluent_kafka import Consumer, TopicPartition

from tests.support.servers import NODES
from tests.support.write_load import WriteLoad

from ..clients import connected_producer, read_one, round_trip_with_new_clients, write
from ..observed import Increase, ObservedCluster, observed_cluster
from ..run import Run
from ..tables import CHRONIK, Sample, Samples

LEADER, FOLLOWER = NODES[:2]
BYTES_PER_SECOND = 100e6 / 8
BULK_PARTITIONS, BULK_VALUE_BYTES, BULK_IN_FLIGHT = 8, 1_000_000, 5
LOAD_SECONDS, QUIET_PAUSE_SECONDS = 12, 0.1
USED_PERCENT_MIN, QUIET_DELAY_SECONDS_MAX = 80, 0.5

# Long enough for both ends of the link to notice the cut.
CUT_SECONDS = 3
CLIENTS_PER_NODE, CLIENT_SECONDS = 3, 15


def full_links(run: Run) -> Samples:
    for number in range(run.rounds):
        with observed_cluster(run.folder / str(number)) as cluster:
            yield from _fill_links(run, cluster)


def _fill_links(run: Run, cluster: ObservedCluster) -> Samples:
    # With one leader, each of its links carries every record once.
    cluster.create_topic("bulk", [LEADER] * BULK_PARTITIONS)
    options = {"value_bytes": BULK_VALUE_BYTES, "in_flight": BULK_IN_FLIGHT}
    with ExitStack() as stack:
        readers = {"the leader": LEADER, "a follower": FOLLOWER}
        timers = {role: stack.enter_context(_quiet_topic(cluster, node)) for role, node in readers.items()}
        before = cluster.scrape()
        cluster.network.limit_all(BYTES_PER_SECOND)
        load = stack.enter_context(WriteLoad(cluster.servers.addresses, "bulk", BULK_PARTITIONS, **options))
        began, delays = time.monotonic(), {role: [] for role in readers}
        while not delays["the leader"] or time.monotonic() - began < LOAD_SECONDS * run.scale:
            for role, time_delivery in timers.items():
                run.sleep(QUIET_PAUSE_SECONDS)
                delays[role].append(time_delivery())
        used = sum(load.acknowledged) * BULK_VALUE_BYTES / (time.monotonic() - began) / BYTES_PER_SECOND
        yield Sample("Leaderships lost", CHRONIK, Increase(before, cluster.scrape()).leaderships_lost, limit=0)
    yield Sample("Failed writes", CHRONIK, load.errors.total(), limit=0)
    yield Sample("Acknowledged records, share of the link's rate", CHRONIK, 100 * used, "%", minimum=USED_PERCENT_MIN)
    for role, seconds in delays.items():
        row = f"Delay of a quiet topic, read at {role}"
        yield Sample(f"{row}, p50", CHRONIK, median(seconds), "s")
        yield Sample(f"{row}, longest", CHRONIK, max(seconds), "s", QUIET_DELAY_SECONDS_MAX)


@contextmanager
def _quiet_topic(cluster: ObservedCluster, reader: int) -> Iterator[Callable[[], float]]:
    """Yields a function that writes one record and returns the seconds until a consumer at `reader` has it."""
    topic = f"quiet-{reader}"
    cluster.create_topic(topic, [LEADER])
    producer = connected_producer(cluster.servers.bootstrap_servers, topic, {"linger.ms": 0})
    settings = {"bootstrap.servers": cluster.pinned_address(reader), "group.id": "unused", "enable.auto.commit": False}
    with closing(Consumer({**settings, "log_level": 2})) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        read_one(consumer)

        def time_delivery() -> float:
            began = time.monotonic()
            write(producer, topic, b"value")
            read_one(consumer)
            return time.monotonic() - began

        yield time_delivery


def cut_link(run: Run) -> Samples:
    for number in range(run.rounds):
        for column, cuts_controller in {"between the other nodes": False, "at the controller": True}.items():
            with observed_cluster(run.folder / f"{number}-{cuts_controller}") as cluster:
                yield from _cut(cluster, column, cuts_controller=cuts_controller)


def _cut(cluster: ObservedCluster, column: str, *, cuts_controller: bool) -> Samples:
    def has_round_trip(address: str) -> bool:
        return round_trip_with_new_clients(address, "cut", len(NODES), CLIENT_SECONDS)

    cluster.create_topic("cut", NODES)
    controller = cluster.controller()
    first, second = (id for id in NODES if id != controller)
    cluster.network.cut(first, controller if cuts_controller else second)
    time.sleep(CUT_SECONDS)
    incomplete = sum(len(set(cluster.leaders("cut", id)).intersection(NODES)) < len(NODES) for id in NODES)
    yield Sample("Nodes whose Metadata lacks a leader", column, incomplete, limit=0)
    addresses = [*cluster.servers.addresses.values()] * CLIENTS_PER_NODE
    with ThreadPoolExecutor(len(NODES)) as pool:
        failed = list(pool.map(has_round_trip, addresses)).count(False)
    yield Sample(f"New clients that fail, out of {len(addresses)}", column, failed, limit=0)
