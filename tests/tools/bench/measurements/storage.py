"""Measures a single node with gigabytes of data, or with thousands of partitions.

chronik is limited to 1,024 file descriptors. A start is timed with no data in the page cache, until a client gets a
partition's end offset. In `restart`, a producer writes until the stop. After `kill -9`, chronik replays its journal,
and Kafka waits up to 9 s for its previous session to expire.

In `cold-reads` and `deletion`, a producer writes one small record at a time. During cold reads, 8 consumers read
uncached data from a disk that is limited to 20 MB/s, which needs root and the `blkio` cgroup.

A virtual disk can stall a sync after gigabytes were written, so each deletion starts 40 s after the last write. It also
stalls while the machine returns memory to its host (last row), so deleting cached data can stall longer than shown.
Kafka is configured to delete files immediately.
"""

import time
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import closing, contextmanager, suppress
from functools import partial
from multiprocessing import get_context

from confluent_kafka import Consumer, TopicPartition

from chronik import ChronikError
from chronik.testing import Connection, wait_for
from tests.support.servers import Server
from tests.tools.chaos.run import quantile

from .. import jit
from ..brokers import Column, create_topic, on_one_node
from ..clients import TIMEOUT_SECONDS, fill, new_producer, write, write_latencies
from ..machine import evict_from_page_cache, resident_bytes, slow_reads, wait_for_idle_disk
from ..run import Run

STORED_GIGABYTES, DELETED_GIGABYTES, COLD_GIGABYTES = 8, 4, 2
# chronik creates its journal after 1,000 syncs. The other writes are in it when the node is killed.
RECENT_WRITES, RECENT_BYTES = 2_500, 16_000
TOPICS, PARTITIONS_PER_TOPIC = 10, 1_000
WIDE_PARTITIONS = 400
WARM_UP_SECONDS, DELETION_SECONDS, READING_SECONDS = 3.0, 15.0, 4.0
# A virtual disk can stall briefly up to half a minute after gigabytes were written, even without any load.
SETTLING_SECONDS = 40.0
READERS, SLOW_BYTES_PER_SECOND = 8, 20_000_000

# The latencies of a producer that runs in the background.
Probe = Future[list[float]]


@on_one_node
def restart(run: Run, server: Server) -> Column:
    gigabytes = STORED_GIGABYTES * run.scale
    create_topic(server, "large")
    fill(server.address, "large", gigabytes)
    for how, stop in [("a clean stop", server.terminate), ("`kill -9`", server.kill)] * run.rounds:
        producer = new_producer(server.address, {"linger.ms": 0})
        for _ in range(run.scaled(RECENT_WRITES)):
            write(producer, "large", b"x" * RECENT_BYTES)
        del producer  # It would keep reconnecting during the start.
        stop()
        (seconds,) = _time_cold_start(server, ("large", 0))
        yield f"Start time with {gigabytes:g} GB, after {how}", seconds, "s"


@on_one_node
def partitions(run: Run, server: Server) -> Column:
    topics, width = [f"many-{number}" for number in range(TOPICS)], run.scaled(PARTITIONS_PER_TOPIC)
    count, before = TOPICS * width, resident_bytes(server.process.pid)
    for topic in topics:
        create_topic(server, topic, width)
        write(new_producer(server.address), topic, b"x", width, width)
    yield "Memory per partition", (resident_bytes(server.process.pid) - before) / count / 1024, "KiB"
    for _ in range(run.rounds):
        server.terminate()
        first, last = _time_cold_start(server, (topics[0], 0), (topics[-1], width - 1))
        yield f"Start time with {count:,} partitions, until the first is served", first, "s"
        yield f"Start time with {count:,} partitions, until the last is served", last, "s"


def _time_cold_start(server: Server, *awaited: tuple[str, int]) -> Iterator[float]:
    """Starts the node with no data in the page cache, and yields the seconds until each partition is served."""

    def is_served(topic: str, partition: int) -> bool:
        with suppress(ChronikError), Connection(server.address) as connection:
            return connection.list_offsets(topic, partition=partition).offset > 0
        return False

    evict_from_page_cache(server.data)
    began = time.monotonic()
    server.spawn()
    for topic, partition in awaited:
        wait_for(partial(is_served, topic, partition), server.timeout, f"{topic} to be served")
        yield time.monotonic() - began


@on_one_node
def cold_reads(run: Run, server: Server) -> Column:
    """Measures produce latency, alternately without and with consumers that read uncached data from a slow disk."""
    create_topic(server, "large")
    fill(server.address, "large", COLD_GIGABYTES * run.scale)
    with _prober(run, server) as start_probe, slow_reads(run, server.process.pid, SLOW_BYTES_PER_SECOND):
        pids = [server.process.pid]
        jit.warm_up(run, pids, lambda: start_probe(READING_SECONDS).result())
        for _ in range(run.rounds):
            evict_from_page_cache(server.data)
            wait_for_idle_disk(run)
            quiet = jit.without_compilation(run, pids, lambda: start_probe(READING_SECONDS).result())
            probe = start_probe(READING_SECONDS)
            with ThreadPoolExecutor(READERS) as readers:
                rate = sum(readers.map(partial(_read_during, probe, server.address), range(READERS)))
            for percentile in (50, 99):
                row = f"Producer p{percentile} latency"
                yield f"{row}, quiet", quantile(quiet, percentile / 100), "s"
                yield f"{row} during cold reads", quantile(probe.result(), percentile / 100), "s"
            yield "Throughput of the cold reads", rate / 1e6, "MB/s"


def _read_during(probe: Probe, address: str, reader: int) -> float:
    """Reads this reader's part of the log until the probe ends, and returns the bytes per second."""
    with closing(Consumer({"bootstrap.servers": address, "group.id": "cold", "enable.auto.commit": False})) as consumer:
        _, end = consumer.get_watermark_offsets(TopicPartition("large", 0), timeout=TIMEOUT_SECONDS)
        consumer.assign([TopicPartition("large", 0, end * reader // READERS)])
        began, size = time.monotonic(), 0
        while not probe.done():
            size += sum(map(len, consumer.consume(100, timeout=0.1)))
        return size / (time.monotonic() - began)


@on_one_node
def deletion(run: Run, server: Server) -> Column:
    """Measures the highest produce latency while a large topic is deleted.

    Deleting cached data frees memory, and a virtual machine stalls its disk while it returns memory to its host.
    The last row shows that effect alone.
    """
    gigabytes = DELETED_GIGABYTES * run.scale
    stall = f"Longest producer stall while {gigabytes:g} GB"
    cases = {
        f"{stall} in one partition are deleted": (1, False),
        f"{stall} in {WIDE_PARTITIONS} partitions are deleted": (WIDE_PARTITIONS, False),
        f"{stall} of cached data are deleted": (1, True),
    }
    with _prober(run, server) as start_probe:

        def longest_stall(action: Callable[[], object]) -> float:
            wait_for_idle_disk(run, SETTLING_SECONDS)
            probe = start_probe(DELETION_SECONDS)
            time.sleep((WARM_UP_SECONDS + 1) * run.scale)
            action()
            return max(probe.result())

        for number in range(run.rounds):
            for index, (row, (width, is_cached)) in enumerate(cases.items()):
                create_topic(server, topic := f"deleted-{number}-{index}", width)
                fill(server.address, topic, gigabytes, width)
                if not is_cached:
                    evict_from_page_cache(server.data)
                yield row, longest_stall(partial(_delete_topic, server, topic)), "s"
            memory = bytearray(b"x") * int(gigabytes * 1e9)
            yield "No deletion, but another process frees as much memory", longest_stall(memory.clear), "s"


def _delete_topic(server: Server, topic: str) -> None:
    with Connection(server.address, timeout=TIMEOUT_SECONDS) as connection:
        connection.delete_topic(topic, timeout_ms=TIMEOUT_SECONDS * 1_000)


@contextmanager
def _prober(run: Run, server: Server) -> Iterator[Callable[[float], Probe]]:
    """Yields a function that starts a probe of some seconds. It runs in its own process, so that it has its own GIL."""
    create_topic(server, "probe")
    with ProcessPoolExecutor(1, get_context("spawn")) as executor:
        # The first call waits for the process and its imports.
        executor.submit(_probe, server.address, 0, 0).result()
        yield lambda seconds: executor.submit(_probe, server.address, WARM_UP_SECONDS * run.scale, seconds * run.scale)


def _probe(address: str, warm_up_seconds: float, seconds: float) -> list[float]:
    warm, latencies = time.monotonic() + warm_up_seconds, []
    for latency in write_latencies(address, "probe", b"x"):
        if (now := time.monotonic()) >= warm:
            latencies.append(latency)
        if now >= warm + seconds:
            break
    return latencies
