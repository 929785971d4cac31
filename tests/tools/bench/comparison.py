"""Clusters of chronik and Apache Kafka that run concurrently, and take turns under each load."""

import shutil
import tempfile
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from chronik.testing import encode_batch
from tests.support.apache_kafka import kafka_cluster
from tests.support.servers import SERVER, Servers, server_cluster

from . import jit, raw_load
from .brokers import IMMEDIATE_DELETION, create_journals, create_topic, delete_topics, has_kafka
from .clients import connected_producer
from .run import Run
from .tables import CHRONIK, KAFKA, RELATIVE, Sample, Samples, ratios

WITHOUT_FSYNC = "chronik, fsync off"
DURABILITIES = {CHRONIK: "fsync", WITHOUT_FSYNC: "os"}
WARM_UP_SECONDS, WARM_UP_PARTITIONS = 5, 12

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
        samples: list[Sample] = []
        for load in loads:
            delete_topics(run, self._clusters.values())
            samples += load(run, self._clusters)
        yield from samples
        yield from ratios(samples, CHRONIK, KAFKA, RELATIVE)

    def process_ids(self) -> list[int]:
        return [pid for servers in self._clusters.values() for pid in servers.process_ids()]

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


def take_turns(run: Run, clusters: Clusters, measure: Callable[[str, Servers], Samples]) -> Samples:
    """Measures each cluster in each round. All first warm up for this load. Kafka repeats a round if it compiles."""

    def one_round(name: str) -> list[Sample]:
        return list(measure(name, clusters[name]))

    if KAFKA in clusters:
        jit.warm_up(run, clusters[KAFKA].process_ids(), partial(one_round, KAFKA))
    # An idle node of chronik removes its journal, and creates it again during this round.
    for name in clusters.keys() - {KAFKA}:
        one_round(name)
    for name, servers in list(clusters.items()) * run.rounds:
        yield from jit.without_compilation(run, servers.process_ids(), partial(one_round, name))


def turns(run: Run, clusters: Clusters) -> Iterator[tuple[str, Servers]]:
    for turn in list(clusters.items()) * run.rounds:
        run.write_back()
        yield turn


def _warm_up(run: Run, kafka: Servers) -> None:
    """Sends many small requests. A JVM optimizes code only after thousands of calls, which a slow load never makes."""
    prepare_topic({KAFKA: kafka}, "warm-up", WARM_UP_PARTITIONS)
    batch = encode_batch([bytes(100)] * 10)
    load = partial(raw_load.produce, kafka, "warm-up", batch, seconds=WARM_UP_SECONDS * run.scale)
    jit.warm_up(run, kafka.process_ids(), load)
