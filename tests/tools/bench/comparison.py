"""Clusters of chronik and Apache Kafka that run concurrently, and take turns under each load."""

from __future__ import annotations

import os
import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from pathlib import Path

from chronik.testing import Connection, encode_batch
from tests.support.apache_kafka import kafka_cluster
from tests.support.servers import SERVER, Servers, server_cluster

from . import raw_load
from .brokers import IMMEDIATE_DELETION, create_journals, create_topic, has_kafka
from .clients import TIMEOUT_SECONDS, connected_producer
from .machine import wait_for_idle_disk
from .run import Run
from .tables import CHRONIK, KAFKA, RELATIVE, Samples, ratios

WITHOUT_FSYNC = "chronik, fsync off"
DURABILITIES = {CHRONIK: "fsync", WITHOUT_FSYNC: "os"}
# Kafka is warm once this many runs in a row have not exceeded its best earlier rate by this factor.
STABLE_RUNS, STABLE_FACTOR = 3, 1.05
WARM_UP_RUNS_MAX, WARM_UP_SECONDS, WARM_UP_PARTITIONS = 100, 5, 12
# The rate also has plateaus before the JVM has optimized the code, which it does only after thousands of calls.
WARM_UP_BATCHES_MIN = 30_000

# Clusters by the heading of their column.
Clusters = dict[str, Servers]
Load = Callable[[Run, Clusters], Samples]


class Comparison:
    """Keeps the clusters running from one table to the next, because Kafka takes minutes to start and warm up."""

    def __init__(self) -> None:
        self._clusters: Clusters = {}
        self._stack = ExitStack()
        self._folder: Path | None = None

    def measure(self, run: Run, loads: Iterable[Load]) -> Samples:
        if not self._clusters:
            self._start(run)
        samples = [sample for load in loads for sample in load(run, self._clusters)]
        yield from samples
        yield from ratios(samples, CHRONIK, KAFKA, RELATIVE)

    def process_ids(self) -> list[int]:
        return [server.process.pid for servers in self._clusters.values() for server in servers.values()]

    def close(self, *, move_files_to: Path | None = None) -> None:
        """Stops the clusters, and removes or moves their files. The next measurement starts new clusters."""
        self._stack.close()
        if self._folder and move_files_to:
            self._folder.rename(move_files_to)
        elif self._folder:
            shutil.rmtree(self._folder)
        self._clusters, self._folder = {}, None

    def _start(self, run: Run) -> None:
        self._folder = Path(tempfile.mkdtemp(prefix="clusters-", dir=run.folder.parent))
        for name, mode in DURABILITIES.items():
            self._clusters[name] = self._stack.enter_context(with_durability(self._folder / mode, mode, SERVER))
        create_journals(run, self._clusters[CHRONIK])
        if has_kafka(run):
            kafka = kafka_cluster(self._folder / "kafka", lambda _: IMMEDIATE_DELETION)
            self._clusters[KAFKA] = self._stack.enter_context(kafka)
            _warm_up(run, kafka)


def with_durability(folder: Path, durability: str, binary: Path) -> Servers:
    return server_cluster(folder, lambda _: {"durability": durability}, binary=binary)


def with_defaults(clusters: Clusters) -> Clusters:
    return {name: servers for name, servers in clusters.items() if name != WITHOUT_FSYNC}


def prepare_topic(clusters: Clusters, topic: str, partitions: int) -> None:
    """Creates a topic and writes an empty record to each partition, because Kafka reports leaders before they serve."""
    for servers in clusters.values():
        create_topic(servers, topic, partitions, {"min.insync.replicas": "2"})
        connected_producer(servers.bootstrap_servers, topic, {}, partitions)


def delete_topic(run: Run, clusters: Clusters, topic: str) -> None:
    """Deletes a topic whose size would burden the later loads."""
    for servers in clusters.values():
        with Connection(servers[1].address, timeout=TIMEOUT_SECONDS) as connection:
            connection.delete_topic(topic, timeout_ms=TIMEOUT_SECONDS * 1_000)
    wait_for_idle_disk(run)


def take_turns(run: Run, clusters: Clusters, measure: Callable[[str, Servers], Samples], discarded: int = 1) -> Samples:
    """Measures each cluster in each round. Kafka first gets `discarded` rounds, to compile the code for this load."""
    for _ in range(discarded if KAFKA in clusters else 0):
        list(measure(KAFKA, clusters[KAFKA]))
    for name, servers in turns(run, clusters):
        yield from measure(name, servers)


def turns(run: Run, clusters: Clusters) -> Iterator[tuple[str, Servers]]:
    for turn in list(clusters.items()) * run.rounds:
        # Write back the data of earlier turns, so that this one has the disk to itself. A small run writes little.
        if run.scale >= 1:
            os.sync()
        yield turn


def _warm_up(run: Run, kafka: Servers) -> None:
    """Repeats a load until its rate has stopped rising, because a JVM compiles its code while it runs."""
    prepare_topic({KAFKA: kafka}, "warm-up", WARM_UP_PARTITIONS)
    batch, rates, remaining = encode_batch([bytes(100)] * 10), [], run.scaled(WARM_UP_BATCHES_MIN)
    for _ in range(WARM_UP_RUNS_MAX):
        work = raw_load.produce(kafka, "warm-up", batch, seconds=WARM_UP_SECONDS * run.scale)
        rates.append(work.per_second)
        remaining -= work.amount
        if remaining <= 0 and max(rates[-STABLE_RUNS:]) <= STABLE_FACTOR * max(rates[:-STABLE_RUNS], default=0):
            return
    raise RuntimeError(f"Apache Kafka did not warm up: {rates} batches/s; use a machine without other load")
