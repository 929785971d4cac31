"""Measurements on a single broker. Each yields pairs of a label and a formatted figure."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Executor, ProcessPoolExecutor
from contextlib import ExitStack, contextmanager
from multiprocessing import get_context
from signal import SIGKILL, SIGTERM
from statistics import median

from confluent_kafka import Producer
from confluent_kafka.admin import AdminClient, NewTopic

from chronik.testing import wait_for
from tests.tools.chaos.run import quantile

from .brokers import (
    START_SECONDS,
    Broker,
    cpu_seconds,
    evict_from_page_cache,
    resident_bytes,
    wait_for_idle_disk,
    wait_until_served,
)
from .clients import BackgroundReader, LatencyProbe
from .slow_disk import slow_reads

VALUE = b"x" * 60_000
SEGMENT_BYTES = 60_000
PARTITIONS_PER_TOPIC = 1_000
WIDE_PARTITIONS = 400
WARM_UP_SECONDS = 3.0
DELETION_SECONDS = 15.0
SETTLING_SECONDS = 40.0
"""A virtual disk can stall briefly up to half a minute after gigabytes were written, even without any load."""
READERS = 8
READING_ROUNDS = 5
READING_SECONDS = 4.0


def measure_startup(broker: Broker, gigabytes: float) -> Iterator[tuple[str, str]]:
    """Measures the time from process start until a client is served, with no data in the page cache."""
    broker.start()
    create_topic(broker.address, "large")
    write_records(broker.address, "large", int(gigabytes * 1e9 / len(VALUE)))
    for name, signal in (("after a clean stop", SIGTERM), ("after `kill -9`", SIGKILL)):
        broker.end(signal)
        evict_from_page_cache(broker.data)
        began = time.monotonic()
        broker.start()
        wait_until_served(broker, "large")
        yield f"start with {gigabytes:g} GB on disk, {name}", f"{time.monotonic() - began:.1f} s"


def measure_deletion(broker: Broker, gigabytes: float) -> Iterator[tuple[str, str]]:
    """Measures the highest produce latency while a large topic is deleted.

    Deleting cached data frees memory, and a virtual machine stalls its disk while it returns memory to its host.
    The last figure shows that effect alone, without a deletion.
    """
    broker.start()
    create_topic(broker.address, "small")
    admin = AdminClient({"bootstrap.servers": broker.address})
    kinds = {"old": "not cached", "wide": f"not cached, {WIDE_PARTITIONS} partitions", "new": "cached"}
    for topic, description in kinds.items():
        partition_count = WIDE_PARTITIONS if topic == "wide" else 1
        create_topic(broker.address, topic, partition_count)
        write_records(broker.address, topic, int(gigabytes * 1e9 / len(VALUE)), partition_count)
        if topic != "new":
            evict_from_page_cache(broker.data)
        latency = highest_latency_during(broker, lambda topic=topic: admin.delete_topics([topic])[topic].result())
        yield f"highest produce latency while {gigabytes:g} GB are deleted ({description})", latency
    memory = bytearray(b"x") * int(gigabytes * 1e9)
    yield "the same while another program frees as much memory", highest_latency_during(broker, memory.clear)


def highest_latency_during(broker: Broker, action: Callable[[], object]) -> str:
    wait_for_idle_disk(broker.data.parent, SETTLING_SECONDS)
    with probe_process() as executor:
        latencies = executor.submit(measure_produce_latencies, broker.address, DELETION_SECONDS)
        time.sleep(WARM_UP_SECONDS + 1)
        action()
        return f"{max(latencies.result()) * 1_000:.0f} ms"


@contextmanager
def probe_process() -> Iterator[Executor]:
    """Yields a worker process for the latency probe, so that it does not wait for this interpreter's lock."""
    with ProcessPoolExecutor(1, get_context("spawn")) as executor:
        executor.submit(time.monotonic).result()
        yield executor


def measure_produce_latencies(address: str, seconds: float) -> list[float]:
    with LatencyProbe(address, "small") as producer:
        time.sleep(WARM_UP_SECONDS)
        producer.latencies.clear()
        time.sleep(seconds)
    return producer.latencies


def measure_cold_reads(broker: Broker, gigabytes: float) -> Iterator[tuple[str, str]]:
    """Measures produce latency, alternately without and with consumers that read uncached data."""
    pid = broker.start()
    create_topic(broker.address, "large")
    create_topic(broker.address, "small")
    write_records(broker.address, "large", int(gigabytes * 1e9 / len(VALUE)))
    baseline, loaded, read = [], [], 0
    with probe_process() as executor, slow_reads(pid, broker.data) as disk:
        for _ in range(READING_ROUNDS):
            evict_from_page_cache(broker.data)
            wait_for_idle_disk(broker.data.parent)
            baseline.append(executor.submit(measure_produce_latencies, broker.address, READING_SECONDS).result())
            readers = [BackgroundReader(broker.address, "large", part / READERS) for part in range(READERS)]
            with ExitStack() as reading:
                for reader in readers:
                    reading.enter_context(reader)
                loaded.append(executor.submit(measure_produce_latencies, broker.address, READING_SECONDS).result())
            read += sum(reader.bytes for reader in readers)
    label = f"p50 and p99 of a producer while {READERS} consumers read old data from {disk}; without them"
    yield label, f"{format_p50_p99(loaded)}; {format_p50_p99(baseline)}"
    ratios = [quantile(slowed, 0.99) / quantile(alone, 0.99) for slowed, alone in zip(loaded, baseline, strict=True)]
    yield (
        "that p99 relative to the p99 without them",
        f"{median(ratios):.1f} times ({min(ratios):.1f} to {max(ratios):.1f})",
    )
    seconds = READING_ROUNDS * (WARM_UP_SECONDS + READING_SECONDS)
    yield "throughput of those consumers", f"{read / seconds / 1e6:.0f} MB/s"


def measure_segments(broker: Broker, count: int) -> Iterator[tuple[str, str]]:
    """Measures the CPU time per gigabyte written with one batch per segment, at few and at many segments."""
    pid = broker.start()
    create_topic(broker.address, "segments", config={"internal.segment.bytes": str(SEGMENT_BYTES)})
    part = count // 6
    for first in range(0, count, part):
        before = cpu_seconds(pid)
        write_records(broker.address, "segments", part)
        cost = (cpu_seconds(pid) - before) / (part * len(VALUE) / 1e9)
        if first in (0, count - part):
            yield f"CPU time per GB with {first + part:,} segments", f"{cost:.1f} CPU-s"


def measure_partitions(broker: Broker, count: int) -> Iterator[tuple[str, str]]:
    """Writes to `count` partitions, then measures the memory per partition and the time of a restart."""
    pid = broker.start()
    topics = [f"many-{number}" for number in range(count // PARTITIONS_PER_TOPIC)]
    baseline_bytes = resident_bytes(pid)
    for topic in topics:
        create_topic(broker.address, topic, PARTITIONS_PER_TOPIC)
    # A new topic takes some time to appear in Kafka's metadata. A producer that starts before then refreshes its
    # metadata only minutes later.
    admin = AdminClient({"bootstrap.servers": broker.address, "log_level": 0})
    wait_for(lambda: admin.list_topics(timeout=60).topics.keys() >= set(topics), START_SECONDS, "all topics")
    failed: list[str] = []
    producer = Producer({"bootstrap.servers": broker.address, "linger.ms": 5, "log_level": 0})
    for topic in topics:
        for partition in range(PARTITIONS_PER_TOPIC):
            producer.produce(
                topic, b"x", partition=partition, on_delivery=lambda error, _: error and failed.append(error)
            )
            producer.poll(0)
    producer.flush()
    yield f"{count:,} partitions written to", "all" if not failed else f"{len(failed)} rejected: {failed[0]}"
    yield "memory per partition", f"{(resident_bytes(pid) - baseline_bytes) / count / 1024:.0f} KiB"
    broker.end(SIGTERM)
    evict_from_page_cache(broker.data)
    began = time.monotonic()
    broker.start()
    seconds = []
    for topic, partition in ((topics[0], 0), (topics[-1], PARTITIONS_PER_TOPIC - 1)):
        wait_until_served(broker, topic, partition)
        seconds.append(f"{time.monotonic() - began:.1f} s")
    yield "restart until the first partition is served; until the last", "; ".join(seconds)


def create_topic(
    address: str, topic: str, partitions: int = 1, config: Mapping[str, str] | None = None, replicas: int = 1
) -> None:
    admin = AdminClient({"bootstrap.servers": address, "log_level": 0})
    admin.list_topics(timeout=60)  # waits until the broker responds
    admin.create_topics([NewTopic(topic, partitions, replicas, config=dict(config or {}))])[topic].result()


def write_records(address: str, topic: str, count: int, partitions: int = 1) -> None:
    """Writes `count` records of `VALUE` round-robin to the partitions, each in its own batch."""
    limits = {"batch.size": 1, "queue.buffering.max.messages": 1_000}
    producer = Producer({"bootstrap.servers": address, **limits})
    for number in range(count):
        while True:
            try:
                producer.produce(topic, VALUE, partition=number % partitions)
                break
            except BufferError:
                producer.poll(0.05)
        producer.poll(0)
    producer.flush()


def format_p50_p99(rounds: list[list[float]]) -> str:
    """Formats the p50 and the p99 in milliseconds. Each is the median over all rounds."""
    seconds = (median(quantile(latencies, fraction) for latencies in rounds) for fraction in (0.5, 0.99))
    return " and ".join(f"{second * 1_000:.1f}" for second in seconds) + " ms"
