"""Loads clusters of three processes with real producers. The clusters run concurrently and take turns under load.

All producers are idempotent, wait for `acks=all`, and send batches of 16 KB, as the Java client does.
"""

from __future__ import annotations

import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from tests.support.apache_kafka import java, kafka_cluster
from tests.support.servers import SERVER, Servers, server_cluster

from ..brokers import create_topic, has_kafka
from ..clients import TIMEOUT_SECONDS, connected_producer, single_record_p50, write
from ..machine import resident_bytes, total_cpu_seconds
from ..run import Run
from ..tables import CHRONIK, KAFKA, RELATIVE, Sample, Samples, ratios

WITHOUT_FSYNC = "chronik, fsync off"
DURABILITIES = {CHRONIK: "fsync", WITHOUT_FSYNC: "os"}
FEW_PARTITIONS, MANY_PARTITIONS = 6, 100
RECORD_BYTES = 1024
STREAM_RECORDS = 40_000
SINGLE_RECORDS = 1_000
STREAM_SETTINGS = {
    "enable.idempotence": True,
    "batch.size": 16_384,
    "queue.buffering.max.kbytes": 32 * 1024,  # the default of the Java client's `buffer.memory`
    "delivery.report.only.error": True,
}
# The records of one run of ProducerPerformance, by record size.
JAVA_RECORDS = {100: 1_000_000, RECORD_BYTES: 200_000}
IDLE_SECONDS = 5
# A cluster is warm once this many runs in a row have not exceeded its best earlier rate by this factor.
STABLE_RUNS, STABLE_FACTOR = 2, 1.05
WARM_UP_RUNS_MAX = 20

# Clusters by the heading of their column.
Clusters = dict[str, Servers]


def compare_with_kafka(run: Run) -> Samples:
    clusters = {name: _servers(run.folder / mode, mode, SERVER) for name, mode in DURABILITIES.items()}
    if has_kafka(run):
        clusters[KAFKA] = kafka_cluster(run.folder / "kafka")
    with _running(clusters):
        # The Java client goes first, because it warms Kafka up.
        java_samples = list(_java_loads(run, clusters)) if KAFKA in clusters else []
        samples = [*_confluent_loads(run, clusters), *java_samples]
    yield from samples
    yield from ratios(samples, CHRONIK, KAFKA, RELATIVE)


def compare_builds(run: Run) -> Samples:
    """Reports the figures of `run.baseline` relative to those of the installed server."""
    assert run.baseline is not None
    clusters = {
        f"{build}-{mode}": _servers(run.folder / build / mode, mode, binary)
        for build, binary in {"installed": SERVER, "baseline": run.baseline}.items()
        for mode in DURABILITIES.values()
    }
    with _running(clusters):
        samples = list(_confluent_loads(run, clusters))
    for name, mode in DURABILITIES.items():
        yield from ratios(samples, f"baseline-{mode}", f"installed-{mode}", name)


def _servers(folder: Path, durability: str, binary: Path) -> Servers:
    return server_cluster(folder, lambda _: {"durability": durability}, binary=binary)


@contextmanager
def _running(clusters: Clusters) -> Iterator[None]:
    with ExitStack() as stack:
        for servers in clusters.values():
            stack.enter_context(servers)
        yield


def _turns(run: Run, clusters: Clusters, topic: str, partitions: int) -> list[tuple[str, Servers]]:
    """Creates the topic in every cluster, and returns the clusters in the order of their turns in all rounds."""
    for servers in clusters.values():
        create_topic(servers, topic, partitions, {"min.insync.replicas": "2"})
    return list(clusters.items()) * run.rounds


def _confluent_loads(run: Run, clusters: Clusters) -> Samples:
    for name, servers in _turns(run, clusters, "single", 1):
        latency = single_record_p50(servers.bootstrap_servers, "single", run.scaled(SINGLE_RECORDS))
        yield Sample("One record at a time, p50", name, latency, "s")
    count = run.scaled(STREAM_RECORDS)
    megabytes = count * RECORD_BYTES / 1e6
    for partitions in (FEW_PARTITIONS, MANY_PARTITIONS):
        topic = f"stream-{partitions}"
        for name, servers in _turns(run, clusters, topic, partitions):
            producer = connected_producer(servers.bootstrap_servers, topic, STREAM_SETTINGS, partitions)
            # Write back the data of earlier loads now, so that this load has the disk to itself.
            os.sync()
            began, cpu_before = time.perf_counter(), total_cpu_seconds(servers)
            write(producer, topic, os.urandom(RECORD_BYTES), count, partitions)
            seconds, cpu = time.perf_counter() - began, total_cpu_seconds(servers) - cpu_before
            yield Sample(f"Throughput, {partitions} partitions", name, megabytes / seconds, "MB/s")
            yield Sample(f"Broker CPU time per GB, {partitions} partitions", name, cpu / megabytes * 1e3, "s")
    time.sleep(IDLE_SECONDS * run.scale)
    for name, servers in clusters.items():
        memory = sum(resident_bytes(server.process.pid) for server in servers.values())
        yield Sample("Memory of the three brokers after all loads", name, memory / 2**20, "MiB")


def _java_loads(run: Run, clusters: Clusters) -> Samples:
    turns = _turns(run, {name: clusters[name] for name in (CHRONIK, KAFKA)}, "java", FEW_PARTITIONS)
    _warm_up(lambda: _producer_performance(run, clusters[KAFKA], RECORD_BYTES))
    for size in JAVA_RECORDS:
        for name, servers in turns:
            row = f"Throughput of `ProducerPerformance`, records of {size:,} bytes"
            yield Sample(row, name, _producer_performance(run, servers, size), "MB/s")


def _warm_up(measure_rate: Callable[[], float]) -> None:
    """Repeats a load until its rate has stopped rising, because a JVM compiles its code while it runs."""
    rates = [measure_rate() for _ in range(STABLE_RUNS + 1)]
    while max(rates[-STABLE_RUNS:]) > STABLE_FACTOR * max(rates[:-STABLE_RUNS]):
        if len(rates) == WARM_UP_RUNS_MAX:
            raise RuntimeError(f"Apache Kafka's rate is not stable: {rates} MB/s; use a machine without other load")
        rates.append(measure_rate())


def _producer_performance(run: Run, servers: Servers, record_bytes: int) -> float:
    """Runs Apache Kafka's own benchmark with its default settings, and returns the megabytes per second."""
    count = run.scaled(JAVA_RECORDS[record_bytes])
    command = java(
        "org.apache.kafka.tools.ProducerPerformance",
        *("--bootstrap-server", servers.bootstrap_servers, "--topic", "java", "--throughput", "-1"),
        *("--num-records", str(count), "--record-size", str(record_bytes)),
    )
    os.sync()
    output = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    total = re.search(rf"^{count} records sent, ([\d.]+) records/sec", output.stdout, re.MULTILINE)
    if total is None:
        raise RuntimeError(f"ProducerPerformance did not deliver {count} records: {output.stdout}{output.stderr}")
    return float(total[1]) * record_bytes / 1e6
