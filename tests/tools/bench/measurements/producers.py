"""Loads clusters of three processes with real producers. The clusters run concurrently and take turns under load.

All producers are idempotent, wait for `acks=all`, and send batches of 16 KB, as the Java client does.
"""

import os
import re
import subprocess
import time
from contextlib import ExitStack
from functools import partial

from tests.support.apache_kafka import java
from tests.support.servers import SERVER, Servers

from ..brokers import has_kafka
from ..clients import TIMEOUT_SECONDS, connected_producer, single_record_p50, write
from ..comparison import DURABILITIES, Clusters, prepare_topic, take_turns, with_defaults, with_durability
from ..machine import Work, resident_bytes, start_stopwatch
from ..run import Run
from ..tables import Sample, Samples, ratios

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


def compare_builds(run: Run) -> Samples:
    """Reports the figures of `run.baseline` relative to those of the installed server."""
    assert run.baseline is not None
    clusters = {
        f"{build}-{mode}": with_durability(run.folder / build / mode, mode, binary)
        for build, binary in {"installed": SERVER, "baseline": run.baseline}.items()
        for mode in DURABILITIES.values()
    }
    with ExitStack() as stack:
        for servers in clusters.values():
            stack.enter_context(servers)
        samples = list(confluent_loads(run, clusters))
    for name, mode in DURABILITIES.items():
        for ratio in ratios(samples, f"baseline-{mode}", f"installed-{mode}", name):
            yield ratio._replace(row=f"{ratio.row}, relative to `pip install .`")


def confluent_loads(run: Run, clusters: Clusters) -> Samples:
    def single_records(name: str, servers: Servers) -> Samples:
        latency = single_record_p50(servers.bootstrap_servers, "single", run.scaled(SINGLE_RECORDS))
        yield Sample("Latency of one record at a time, p50", name, latency, "s")

    def stream(partitions: int, name: str, servers: Servers) -> Samples:
        topic, count = f"stream-{partitions}", run.scaled(STREAM_RECORDS)
        producer = connected_producer(servers.bootstrap_servers, topic, STREAM_SETTINGS, partitions)
        stop = start_stopwatch(servers)
        write(producer, topic, os.urandom(RECORD_BYTES), count, partitions)
        yield from byte_rates(f"{partitions} partitions", name, stop(count * RECORD_BYTES))

    prepare_topic(clusters, "single", 1)
    yield from take_turns(run, clusters, single_records)
    for partitions in sorted({FEW_PARTITIONS, run.scaled(MANY_PARTITIONS)}):
        prepare_topic(clusters, f"stream-{partitions}", partitions)
        yield from take_turns(run, clusters, partial(stream, partitions))
    time.sleep(IDLE_SECONDS * run.scale)
    for name, servers in clusters.items():
        memory = sum(resident_bytes(server.process.pid) for server in servers.values())
        yield Sample("Memory of the three brokers after these loads", name, memory / 2**20, "MiB")


def java_loads(run: Run, clusters: Clusters) -> Samples:
    def measure(size: int, name: str, servers: Servers) -> Samples:
        stop = start_stopwatch(servers)
        megabytes_per_second = _producer_performance(run, servers, size)
        work, load = stop(run.scaled(JAVA_RECORDS[size]) * size), f"`ProducerPerformance`, records of {size:,} bytes"
        yield Sample(f"Throughput of {load}", name, megabytes_per_second, "MB/s")
        yield Sample(f"Client CPU time per GB of {load}", name, work.client_cpu_per_unit * 1e9, "s")

    if not has_kafka(run):
        return
    clusters = with_defaults(clusters)
    prepare_topic(clusters, "java", FEW_PARTITIONS)
    for size in JAVA_RECORDS:
        yield from take_turns(run, clusters, partial(measure, size))


LOADS = (confluent_loads, java_loads)


def byte_rates(load: str, column: str, work: Work) -> Samples:
    """Reports work that is counted in bytes. The client's CPU time shows whether it limits the throughput."""
    yield Sample(f"Throughput, {load}", column, work.per_second / 1e6, "MB/s")
    yield Sample(f"Broker CPU time per GB, {load}", column, work.cpu_per_unit * 1e9, "s")
    yield Sample(f"Client CPU time per GB, {load}", column, work.client_cpu_per_unit * 1e9, "s")


def _producer_performance(run: Run, servers: Servers, record_bytes: int) -> float:
    """Runs Apache Kafka's own benchmark with its default settings, and returns the megabytes per second."""
    count = run.scaled(JAVA_RECORDS[record_bytes])
    command = java(
        "org.apache.kafka.tools.ProducerPerformance",
        *("--bootstrap-server", servers.bootstrap_servers, "--topic", "java", "--throughput", "-1"),
        *("--num-records", str(count), "--record-size", str(record_bytes)),
    )
    output = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_SECONDS, check=False)
    total = re.search(rf"^{count} records sent, ([\d.]+) records/sec", output.stdout, re.MULTILINE)
    if total is None:
        raise RuntimeError(f"ProducerPerformance did not deliver {count} records: {output.stdout}{output.stderr}")
    return float(total[1]) * record_bytes / 1e6
