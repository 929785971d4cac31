"""`python -m tests.tools.scale`: measures chronik and Apache Kafka at scale and prints a Markdown table.

A full run needs about 15 GB of disk space and takes up to half an hour. Without a JDK and Maven, only chronik is
measured. The `tls` measurement needs `openssl` to create its certificates.
"""

from __future__ import annotations

import argparse
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from pathlib import Path

from tests.tools.parity.reference import ApacheKafka, missing_tool

from . import tls
from .brokers import Broker, Chronik, wait_for_idle_disk
from .clusters import measure_catch_up, measure_memory_after_stop, measure_overload
from .measurements import measure_cold_reads, measure_deletion, measure_partitions, measure_segments, measure_startup
from .nodes import Nodes, chronik_nodes, kafka_nodes

DESCRIPTORS = 1_024
# By default, Kafka only renames deleted files and removes them a minute later, after the measurement has ended.
IMMEDIATE_DELETION = {"log.segment.delete.delay.ms": "0"}
Figures = Iterator[tuple[str, str]]
BROKER_MEASUREMENTS = ("starts", "deletion", "old-reads", "segments", "partitions")
CLUSTER_MEASUREMENTS = ("returning", "in-flight", "stopped")


def main() -> int:
    options = parse_arguments()
    gigabytes = options.gigabytes
    broker_measurements: dict[str, Callable[[Broker], Figures]] = {
        "starts": lambda broker: measure_startup(broker, gigabytes),
        "deletion": lambda broker: measure_deletion(broker, gigabytes / 2),
        "old-reads": lambda broker: measure_cold_reads(broker, gigabytes / 4),
        "segments": lambda broker: measure_segments(broker, options.segments),
        "partitions": lambda broker: measure_partitions(broker, options.partitions),
    }
    cluster_measurements: dict[str, Callable[[Nodes], Figures]] = {
        "returning": lambda nodes: measure_catch_up(nodes, gigabytes * 3 / 8),
        "in-flight": lambda nodes: measure_overload(nodes, gigabytes / 8),
    }
    sys.stdout.reconfigure(line_buffering=True)
    with_kafka = not options.only_chronik and missing_tool() is None
    print("| | chronik | Apache Kafka |\n|---|---|---|")
    for name in options.only:
        kafka_figures = {}
        if name in cluster_measurements:
            chronik_figures = run_on_cluster(cluster_measurements[name], chronik_nodes)
            if with_kafka:
                kafka_figures = run_on_cluster(cluster_measurements[name], kafka_nodes)
        elif name == "stopped":
            chronik_figures = dict(measure_memory_after_stop(gigabytes / 4))
        elif name == "tls":
            # Run chronik without fsync, like Kafka. Waiting for the disk would hide the cost of TLS.
            chronik_figures = run_on_broker(
                tls.measure_overhead,
                lambda data: Chronik(data, DESCRIPTORS, tls.settings(data.parent), "--durability", "os"),
            )
            if with_kafka:
                kafka_figures = run_on_broker(
                    tls.measure_overhead, lambda data: ApacheKafka(tls.settings(data.parent), data)
                )
        else:
            chronik_figures = run_on_broker(broker_measurements[name], lambda data: Chronik(data, DESCRIPTORS))
            if with_kafka:
                # Kafka runs without the file descriptor limit, because it keeps several descriptors open per segment.
                kafka_figures = run_on_broker(
                    broker_measurements[name], lambda data: ApacheKafka(IMMEDIATE_DELETION, data)
                )
        for label, figure in chronik_figures.items():
            print(f"| {label} | {figure} | {kafka_figures.get(label, 'not measured')} |")
    return 0


def run_on_broker(measurement: Callable[[Broker], Figures], start: Callable[[Path], Broker]) -> dict[str, str]:
    folder = Path(tempfile.mkdtemp(prefix="chronik-scale-"))
    wait_for_idle_disk(folder)
    broker = start(folder / "data")
    try:
        return dict(measurement(broker))
    finally:
        broker.end()
        shutil.rmtree(folder)


def run_on_cluster(
    measurement: Callable[[Nodes], Figures], start: Callable[[Path], AbstractContextManager[Nodes]]
) -> dict[str, str]:
    with tempfile.TemporaryDirectory(prefix="chronik-scale-") as folder:
        wait_for_idle_disk(Path(folder))
        with start(Path(folder)) as nodes:
            return dict(measurement(nodes))


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.scale", description="Compares chronik and Apache Kafka on large data sets."
    )
    names = (*BROKER_MEASUREMENTS, *CLUSTER_MEASUREMENTS, "tls")
    parser.add_argument("--only", nargs="*", choices=names, default=names, metavar="NAME", help=", ".join(names))
    parser.add_argument("--gigabytes", type=float, default=8.0)
    parser.add_argument("--segments", type=int, default=12_000)
    parser.add_argument("--partitions", type=int, default=10_000)
    parser.add_argument("--only-chronik", action="store_true", help="leave Apache Kafka out")
    return parser.parse_args()


if __name__ == "__main__":
    sys.exit(main())
