"""Runs one comparison, and prints the samples that `chronik-bench` turns into its report.

Each line has the name of a series, such as `fsync/6/rate`, and one number per round. The clusters of a comparison all
run at the same time, and take turns under load.
"""

from __future__ import annotations

import argparse
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import chronik
from tests.tools.parity.reference import missing_tool
from tests.tools.scale.measurements import create_topic

from . import loads
from .clusters import Brokers, chronik_brokers, kafka_brokers

SERVER = Path(sys.executable).with_name("chronik-server")
FEW_PARTITIONS, MANY_PARTITIONS = 6, 100
STREAM_MEGABYTES = 40
# The megabytes of one run of ProducerPerformance, by record size.
JAVA_MEGABYTES = {100: 100, 1024: 200}
IDLE_SECONDS = 5
# A cluster is warm once this many runs in a row have not exceeded its best earlier rate by this factor.
STABLE_RUNS, STABLE_FACTOR = 2, 1.05
WARM_UP_RUNS_MAX = 20

Samples = Iterator[tuple[str, float]]


def compare_servers(options: argparse.Namespace) -> Samples:
    options.data_dir.mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(dir=options.data_dir))).resolve()
        binaries = {"": SERVER} | ({"baseline-": options.baseline} if options.baseline else {})
        clusters = {
            prefix + mode: stack.enter_context(chronik_brokers(binary, mode, folder / (prefix + mode)))
            for prefix, binary in binaries.items()
            for mode in ("fsync", "os")
        }
        if options.kafka and missing_tool() is None:
            clusters["kafka"] = stack.enter_context(kafka_brokers(folder / "kafka"))
            yield from compare_with_java_client({name: clusters[name] for name in ("fsync", "kafka")}, options.rounds)
        yield from compare_latencies(clusters, options.rounds)
        for partitions in (FEW_PARTITIONS, MANY_PARTITIONS):
            yield from compare_streams(clusters, partitions, options.rounds)
        time.sleep(IDLE_SECONDS)
        yield from ((f"{name}/memory", brokers.resident_bytes() / 2**20) for name, brokers in clusters.items())


def compare_with_java_client(clusters: dict[str, Brokers], rounds: int) -> Samples:
    topics = {name: brokers.new_topic(FEW_PARTITIONS) for name, brokers in clusters.items()}

    def run(name: str, record_bytes: int) -> float:
        return loads.producer_performance(clusters[name], topics[name], record_bytes, JAVA_MEGABYTES[record_bytes])

    warm_up(lambda: run("kafka", loads.RECORD_BYTES))
    for _ in range(rounds):
        yield from ((f"{name}/java-{size}", run(name, size)) for size in JAVA_MEGABYTES for name in clusters)


def warm_up(measure_rate: Callable[[], float]) -> None:
    """Repeats a load until its rate has stopped rising, because a JVM compiles its code while it runs."""
    rates = [measure_rate() for _ in range(STABLE_RUNS + 1)]
    while max(rates[-STABLE_RUNS:]) > STABLE_FACTOR * max(rates[:-STABLE_RUNS]):
        if len(rates) == WARM_UP_RUNS_MAX:
            raise RuntimeError(
                f"the rate of Apache Kafka is not stable: {rates} MB/s; use a machine without other load"
            )
        rates.append(measure_rate())


def compare_latencies(clusters: dict[str, Brokers], rounds: int) -> Samples:
    targets = {name: (brokers.bootstrap_servers, brokers.new_topic(1)) for name, brokers in clusters.items()}
    return single_records(targets, rounds)


def single_records(targets: dict[str, tuple[str, str]], rounds: int) -> Samples:
    for _ in range(rounds):
        yield from ((f"{name}/latency", loads.single_record_ms(*target)) for name, target in targets.items())


def compare_streams(clusters: dict[str, Brokers], partitions: int, rounds: int) -> Samples:
    topics = {name: brokers.new_topic(partitions) for name, brokers in clusters.items()}
    for _ in range(rounds):
        for name, brokers in clusters.items():
            result = loads.stream(brokers, topics[name], partitions, STREAM_MEGABYTES)
            yield f"{name}/{partitions}/rate", result.megabytes_per_second
            yield f"{name}/{partitions}/cpu", result.cpu_seconds_per_gigabyte


def compare_in_process(options: argparse.Namespace) -> Samples:
    topic = "single-records"
    create_topic(options.kfake, topic)
    with chronik.Cluster(3) as cluster:
        cluster.create_topic(topic, partitions=1, replication_factor=3)
        targets = {"in-process": (cluster.bootstrap_servers, topic), "kfake": (options.kfake, topic)}
        yield from single_records(targets, options.rounds)


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.producers", description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    commands = parser.add_subparsers(required=True)
    servers = commands.add_parser("servers", help="compare clusters of three server processes")
    servers.add_argument("--data-dir", type=Path, required=True, help="a directory on the disk to measure")
    servers.add_argument("--baseline", type=Path, help="another chronik-server to compare with")
    servers.add_argument("--no-kafka", dest="kafka", action="store_false", help="leave Apache Kafka out")
    servers.set_defaults(compare=compare_servers)
    in_process = commands.add_parser("in-process", help="compare a test cluster with kfake")
    in_process.add_argument("kfake", help="the address of a running kfake")
    in_process.set_defaults(compare=compare_in_process)
    options = parser.parse_args()
    series = defaultdict(list)
    for name, sample in options.compare(options):
        series[name].append(sample)
    for name, samples in series.items():
        print(name, *samples)


if __name__ == "__main__":
    main()
