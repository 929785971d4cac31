"""Times the calls that a test makes to a three-node cluster in its own process."""

import logging
import os
import re
import signal
import threading
import time
from collections.abc import Callable
from contextlib import closing
from statistics import median

from confluent_kafka import Consumer, Producer
from kafka import KafkaConsumer

from chronik import Cluster
from chronik.testing import Connection
from tests.support.paths import ROOT

from ..clients import TIMEOUT_SECONDS, fill, read_one
from ..machine import resident_bytes
from ..run import Run
from ..tables import CHRONIK, Sample, Samples

SEEDED_RECORDS = 100_000
# `cluster.records` reads the whole topic on each call, so each topic gets only a few records.
SMALL_TOPICS, RECORDS_PER_TOPIC = 20, 10
LATER_GROUPS = 4
CONNECT_SECONDS = 0.3
PAUSE_SECONDS_MIN = 0.02
HELD_GIGABYTES = 2


def measure(run: Run) -> Samples:
    for part in (_record_helpers, _new_groups, _reactions):
        for _ in range(run.rounds):
            yield from part(run)
    yield from _memory(run)
    for wheel in (ROOT / "target" / "wheels").glob("*.whl"):
        yield Sample("Size of the wheel", CHRONIK, wheel.stat().st_size / 1e6, "MB", limit=20)


def _record_helpers(run: Run) -> Samples:
    with Cluster(3) as cluster:
        seconds = []
        for number in range(run.scaled(SMALL_TOPICS)):
            cluster.create_topic(topic := f"small-{number}")
            for count in range(1, RECORDS_PER_TOPIC + 1):
                began = time.perf_counter()
                cluster.produce(topic, {"id": count}, key="alice")
                assert len(cluster.records(topic)) == count
                seconds.append(time.perf_counter() - began)
        row = f"`cluster.produce`, then `cluster.records`, with up to {RECORDS_PER_TOPIC} records"
        yield Sample(row, CHRONIK, median(seconds), "s", limit=0.001)

        values = [b"%0100d" % number for number in range(run.scaled(SEEDED_RECORDS))]
        cluster.create_topic("seeded")
        began = time.perf_counter()
        records = cluster.produce_many("seeded", values)
        row = f"`cluster.produce_many` with {len(records):,} records of 100 bytes"
        yield Sample(row, CHRONIK, time.perf_counter() - began, "s")

        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers, "queue.buffering.max.messages": 0})
        producer.list_topics("seeded", timeout=TIMEOUT_SECONDS)
        began = time.perf_counter()
        for value in values:
            producer.produce("seeded", value)
        producer.flush(TIMEOUT_SECONDS)
        yield Sample("The same records with confluent-kafka", CHRONIK, time.perf_counter() - began, "s")
        assert cluster.end_offsets("seeded") == {0: 2 * len(values)}
        del producer  # It would log errors when the cluster stops.


def _new_groups(run: Run) -> Samples:
    """Times `subscribe` until the first record, with default timeouts and a consumer that is already connected."""
    for client, subscribe in {"kafka-python": _subscribe_kafka_python, "confluent-kafka": _subscribe_confluent}.items():
        with Cluster(3) as cluster:
            cluster.produce("orders", b"hello")
            # The first group is a warm-up.
            groups = (f"group-{number}" for number in range(1 + run.scaled(LATER_GROUPS)))
            (_, *later), pauses = zip(*(subscribe(cluster.bootstrap_servers, name) for name in groups), strict=True)
        yield Sample(f"`subscribe` to a new group's first record, {client}", CHRONIK, median(later), "s", limit=0.05)
        if any(pauses):
            yield Sample(f"The pause that {client} adds to it", CHRONIK, median(pauses), "s")


def _subscribe_kafka_python(servers: str, group: str) -> tuple[float, float]:
    """Returns the seconds until the first record, and 0 because this client has no notable pauses."""
    with KafkaConsumer(bootstrap_servers=servers, group_id=group, auto_offset_reset="earliest") as consumer:
        time.sleep(CONNECT_SECONDS)
        began = time.perf_counter()
        consumer.subscribe(["orders"])
        assert consumer.poll(timeout_ms=TIMEOUT_SECONDS * 1_000)
        return time.perf_counter() - began, 0.0


def _subscribe_confluent(servers: str, group: str) -> tuple[float, float]:
    """Returns the seconds until the first record without the client's pauses, and the seconds of those pauses.

    librdkafka waits 100 ms between learning that a group has no committed offset and requesting the earliest one. No
    broker can shorten that.
    """
    requests, logger = RequestLog(), logging.Logger("librdkafka")
    logger.addHandler(requests)
    config = {"bootstrap.servers": servers, "group.id": group, "auto.offset.reset": "earliest", "debug": "protocol"}
    with closing(Consumer(config, logger=logger)) as consumer:
        consumer.poll(CONNECT_SECONDS)
        began = time.perf_counter()
        consumer.subscribe(["orders"])
        read_one(consumer)
        ended = time.perf_counter()
        # The client delivers log lines only during `poll`.
        consumer.poll(0)
    pauses = requests.idle_seconds(began, ended)
    return ended - began - pauses, pauses


class RequestLog(logging.Handler):
    """Records when librdkafka sends each request and receives its response, from its protocol debug log."""

    def __init__(self, clock: Callable[[], float] = time.perf_counter) -> None:
        super().__init__()
        self._clock = clock
        self._events: list[tuple[float, bool, tuple[str, str]]] = []

    def emit(self, record: logging.LogRecord) -> None:
        if match := re.search(r"\[thrd:(\S+)\]: .*(Sent|Received) \S+ \(.*CorrId (\d+)", record.getMessage()):
            self._events.append((self._clock(), match[2] == "Sent", (match[1], match[3])))

    def idle_seconds(self, began: float, ended: float) -> float:
        """Sums the gaps of at least `PAUSE_SECONDS_MIN` that have no request in flight and end with a request."""
        completed = {request for _, is_sent, request in self._events if not is_sent}
        in_flight: set[tuple[str, str]] = set()
        idle_since, total = began, 0.0
        for at, is_sent, request in self._events:
            if is_sent:
                if not in_flight and (gap := min(at, ended) - idle_since) >= PAUSE_SECONDS_MIN:
                    total += gap
                # librdkafka closes its bootstrap connection once it has metadata, and abandons the requests on it.
                if request in completed or not request[0].endswith("/bootstrap"):
                    in_flight.add(request)
            else:
                in_flight.discard(request)
            idle_since = max(at, began)
        return total


def _reactions(_: Run) -> Samples:
    yield Sample("`kill()` of a leader to the next acknowledged write", CHRONIK, _time_failover(), "s", limit=0.5)
    yield Sample("Ctrl-C to `KeyboardInterrupt` in a blocked call", CHRONIK, _time_interrupt(), "s", limit=0.1)


def _time_failover() -> float:
    with Cluster(3) as cluster:

        def try_write() -> bool:
            with Connection(cluster.leader("orders").bootstrap_servers) as connection:
                return connection.produce("orders", [b"value"]).error_code == 0

        cluster.produce("orders", b"value")
        leader = cluster.leader("orders")
        began = time.perf_counter()
        leader.kill()
        cluster.wait_for(try_write, TIMEOUT_SECONDS)
        return time.perf_counter() - began


def _time_interrupt() -> float:
    sent = []

    def send() -> None:
        sent.append(time.perf_counter())
        os.kill(os.getpid(), signal.SIGINT)

    # A shell starts background jobs with SIGINT ignored, so install the default handler.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with Cluster(3) as cluster:
        for node in cluster.nodes[1:]:
            node.freeze()
        try:
            threading.Timer(0.05, send).start()
            cluster.create_topic("never")
        except KeyboardInterrupt:
            return time.perf_counter() - sent[0]
    raise RuntimeError("a topic was created without a majority of the nodes")


def _memory(run: Run) -> Samples:
    """Measures the memory of a cluster before and after `stop()`, while it is still referenced."""
    # All rounds have one baseline, so that memory which one round leaves behind also counts in the next.
    gigabytes, before = HELD_GIGABYTES * run.scale, resident_bytes(os.getpid())

    def growth(row: str) -> Sample:
        return Sample(row, CHRONIK, max(0, resident_bytes(os.getpid()) - before) // 1_000_000, "MB")

    for _ in range(run.rounds):
        with Cluster(3) as cluster:
            cluster.create_topic("large")
            fill(cluster.bootstrap_servers, "large", gigabytes / len(cluster.nodes))
            yield growth(f"Memory of a cluster whose replicas hold {gigabytes:g} GB together")
        yield growth("Memory that remains after its `stop()`")
