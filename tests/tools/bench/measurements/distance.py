"""Measures reads at a follower while the messages between nodes are delayed.

The proxy delays each direction between two nodes by half the round-trip time (RTT), and its timers add up to 1 ms to
that. Round trips are the median duration of a fetch at the end of the log, divided by an RTT of 50 ms. For the other
rows, one consumer of each client has a follower's rack. A record is missed if it has not arrived 10 s after the last
write. Clients retry most errors silently, so errors and timeouts are counted at the servers, for all consumers
together.

confluent-kafka reads a cached backlog of 200 MB from one partition, at a follower's pinned address and with the default
consistency and with `local`. A batch has 1 MB, so each fetch returns one. The time runs from the first batch to the
last, or to the first after 2 s. Throughput counts as 0 if no batch arrives for 3 s.
"""

import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, closing
from statistics import median

from confluent_kafka import Consumer, TopicPartition

from chronik.testing import Connection

from ..brokers import create_topic, follower_of, set_consistency
from ..clients import TIMEOUT_SECONDS, connected_producer, new_producer, time_fetch, write, write_at_rate
from ..consumers import consumer_programs, running_consumer
from ..observed import Increase, ObservedCluster, observed_cluster, rack_of
from ..run import Run
from ..tables import CHRONIK, LINEARIZABLE, LOCAL, Sample, Samples

TOPIC = "distant"
# Long enough that the processing of a fetch adds little to its round trips.
COUNTING_RTT_MS, FETCHES = 50, 20
# One round trip, and the processing that is timed with it.
ROUND_TRIPS_MAX = 1.25
RACK_RTTS_MS = (150, 300)
RECORDS, RECORDS_PER_SECOND, GRACE_SECONDS = 20, 5, 10

BACKLOG_RTTS_MS = (0, 10, 30, 150, 300)
# A record fills a fetch, whose default limit is 1 MiB per partition. Records therefore arrive one per response.
BACKLOG_VALUE, BACKLOG_RECORDS = b"x" * 999_000, 200
READ_SECONDS, STALL_SECONDS = 2, 3


def measure(run: Run) -> Samples:
    programs = consumer_programs(run)
    with observed_cluster(run.folder) as cluster:
        create_topic(cluster.servers, TOPIC)
        for round_number in range(run.rounds):
            yield from _round_trips(run, cluster)
            for rtt_ms in RACK_RTTS_MS:
                yield from _rack_consumers(run, cluster, programs, f"rack-{rtt_ms}-{round_number}", rtt_ms)


def _round_trips(run: Run, cluster: ObservedCluster) -> Samples:
    servers = cluster.servers
    cluster.set_rtt(COUNTING_RTT_MS)
    for role, node in {"a follower": follower_of(servers, TOPIC), "the leader": servers.leader(TOPIC)}.items():
        with Connection(servers[node].address, timeout=TIMEOUT_SECONDS) as connection:
            seconds = median(time_fetch(connection, TOPIC) for _ in range(run.scaled(FETCHES)))
        yield Sample(f"Round trips of a read at {role}", CHRONIK, seconds * 1e3 / COUNTING_RTT_MS, "", ROUND_TRIPS_MAX)


def _rack_consumers(
    run: Run, cluster: ObservedCluster, programs: Mapping[str, Sequence[str]], topic: str, rtt_ms: int
) -> Samples:
    servers, count = cluster.servers, run.scaled(RECORDS)
    # The topic's first leader is elected without the delay, and the consumers start with it.
    cluster.set_rtt(0)
    create_topic(servers, topic)
    follower = follower_of(servers, topic)
    producer = connected_producer(servers.bootstrap_servers, topic, {"linger.ms": 0, "enable.idempotence": True})
    cluster.set_rtt(rtt_ms)
    before, rtt = cluster.scrape(), f"RTT of {rtt_ms} ms"
    with ExitStack() as stack:
        arguments = (servers.bootstrap_servers, topic, 1, rack_of(follower))
        consumers = {name: stack.enter_context(running_consumer(programs[name], *arguments)) for name in programs}
        for consumer in consumers.values():
            consumer.wait_for(0)
        # The topic already has the first record.
        write_at_rate(producer, topic, b"value", count - 1, RECORDS_PER_SECOND)
        deadline = time.monotonic() + GRACE_SECONDS * run.scale
        for consumer in consumers.values():
            consumer.has_received(count, deadline - time.monotonic())
        received = {name: consumer.received for name, consumer in consumers.items()}
    increase = Increase(before, cluster.scrape())
    for name, number in received.items():
        yield Sample(f"Records missed out of {count}, {name}, {rtt}", CHRONIK, count - number, limit=0)
    served = "chronik_topic_records_out_total"
    elsewhere = increase.of(served, topic=topic) - increase.of(served, topic=topic, node_id=follower)
    yield Sample(f"Records served outside the rack, {rtt}", CHRONIK, elsewhere, limit=0)
    yield Sample(f"Fetches with an error, {rtt}", CHRONIK, increase.failed_fetches, limit=0)
    timeouts = increase.of("chronik_read_gate_timeouts_total")
    yield Sample(f"Timeouts at the read gate, {rtt}", CHRONIK, timeouts, limit=0)


def backlog(run: Run) -> Samples:
    count = max(2, run.scaled(BACKLOG_RECORDS))
    with observed_cluster(run.folder) as cluster:
        servers = cluster.servers
        create_topic(servers, TOPIC)
        write(new_producer(servers.bootstrap_servers), TOPIC, BACKLOG_VALUE, count)
        for consistency in (LINEARIZABLE, LOCAL) * run.rounds:
            cluster.set_rtt(0)
            set_consistency(servers, TOPIC, consistency)
            for rtt_ms in BACKLOG_RTTS_MS:
                rate = _read_backlog(run, cluster, count, rtt_ms)
                yield Sample(f"Read throughput at an RTT of {rtt_ms} ms", consistency, rate / 1e6, "MB/s")


def _read_backlog(run: Run, cluster: ObservedCluster, count: int, rtt_ms: int) -> float:
    """Returns the bytes per second after the first record, or 0 if the consumer stalls."""
    cluster.set_rtt(0)
    # Unlike a rack, a pinned address ensures that no other node serves the reads.
    address = cluster.pinned_address(follower_of(cluster.servers, TOPIC))
    settings = {"bootstrap.servers": address, "group.id": "unused", "enable.auto.commit": False, "log_level": 2}
    with closing(Consumer(settings)) as consumer:
        consumer.list_topics(TOPIC, timeout=TIMEOUT_SECONDS)
        cluster.set_rtt(rtt_ms)
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        arrivals: list[float] = []
        while len(arrivals) < count and (not arrivals or arrivals[-1] - arrivals[0] < READ_SECONDS * run.scale):
            if (message := consumer.poll(STALL_SECONDS)) is None:
                return 0.0
            if message.error():
                raise RuntimeError(f"a record was not read: {message.error()}")
            arrivals.append(time.monotonic())
    return (len(arrivals) - 1) * len(BACKLOG_VALUE) / (arrivals[-1] - arrivals[0])
