"""Measures a consumer at the end of the log while a producer writes with `acks=1`."""

from __future__ import annotations

import os
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import count, product
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition

from tests.support.listeners import HOST
from tests.support.servers import SERVER, Servers, free_node_ports, server_cluster

from ..brokers import create_topic, follower_of
from ..clients import TIMEOUT_SECONDS, connected_producer, read_one, write
from ..run import Run
from ..tables import CHRONIK, Sample, Samples
from .fetches import BASELINE

VALUE, RECORDS = os.urandom(10_000), 20_000
PARTITIONS = {1: "one partition", 6: "six partitions"}
PLACES = {False: "the leaders", True: "a pinned address"}
BASELINE_RATIO_MIN = 0.9


def measure(run: Run) -> Samples:
    """The manual describes one build, so `--write` leaves the baseline out."""
    binaries = {CHRONIK: SERVER, **({BASELINE: run.baseline} if run.baseline and not run.must_be_complete else {})}
    topics = (f"acknowledged-{number}" for number in count())
    with ExitStack() as stack:
        clusters = {
            build: stack.enter_context(_cluster(run.folder / str(index), binary))
            for index, (build, binary) in enumerate(binaries.items())
        }
        for number, partitions, is_pinned in product(range(run.rounds), PARTITIONS, PLACES):
            # The builds take turns to go first, because the second one writes to a busier disk.
            order = sorted(clusters, reverse=number % 2 == 1)
            rates = {build: _consume(run, clusters[build], next(topics), partitions, is_pinned) for build in order}
            row = f"Consumer of {PARTITIONS[partitions]} at {PLACES[is_pinned]}"
            yield Sample(row, CHRONIK, rates[CHRONIK] / 1e6, "MB/s")
            if BASELINE in rates:
                yield Sample(row, BASELINE, rates[CHRONIK] / rates[BASELINE], minimum=BASELINE_RATIO_MIN)


def _cluster(folder: Path, binary: Path) -> Servers:
    ports = free_node_ports("kafka", "raft", "pinned")
    return server_cluster(folder, lambda node: {"pinned_port": ports[node]["pinned"]}, ports=ports, binary=binary)


def _consume(run: Run, servers: Servers, topic: str, partitions: int, is_pinned: bool) -> float:
    """Returns the bytes per second from the first write until the consumer has all records."""
    create_topic(servers, topic, partitions)
    producer = connected_producer(servers.bootstrap_servers, topic, {"acks": 1}, partitions)
    pinned_port = servers[follower_of(servers, topic)].ports["pinned"]
    address = f"{HOST}:{pinned_port}" if is_pinned else servers.bootstrap_servers
    settings = {"bootstrap.servers": address, "group.id": "unused", "enable.auto.commit": False, "log_level": 2}
    records = run.scaled(RECORDS)
    with closing(Consumer(settings)) as consumer, ThreadPoolExecutor(1) as executor:
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(partitions)])
        for _ in range(partitions):
            read_one(consumer)
        began = time.perf_counter()
        written = executor.submit(write, producer, topic, VALUE, records, partitions)
        for _ in range(records):
            read_one(consumer)
        seconds = time.perf_counter() - began
        written.result(TIMEOUT_SECONDS)
    return records * len(VALUE) / seconds
