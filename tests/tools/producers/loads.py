"""The producers. All are idempotent, wait for `acks=all`, and send batches of 16 KB, as the Java client does."""

from __future__ import annotations

import os
import re
import statistics
import subprocess
import time
from dataclasses import dataclass

from confluent_kafka import KafkaError, Producer

from tests.tools.parity.reference import java

from .clusters import Brokers

RECORD_BYTES = 1024
BATCH_BYTES = 16_384
# The default of the Java client's `buffer.memory`.
BUFFER_KIB = 32 * 1024
SINGLE_RECORDS = 1_000
LOAD_SECONDS_MAX = 600


@dataclass(frozen=True)
class Throughput:
    megabytes_per_second: float
    # The CPU time of all brokers together.
    cpu_seconds_per_gigabyte: float


def stream(brokers: Brokers, topic: str, partitions: int, megabytes: int) -> Throughput:
    """Writes records of 1 KiB to all partitions in turn, as fast as confluent-kafka can."""
    producer = _connect(brokers.bootstrap_servers, topic, partitions)
    value = os.urandom(RECORD_BYTES)
    # Write back the data of earlier loads now, so that this load has the disk to itself.
    os.sync()
    began, cpu_before = time.perf_counter(), brokers.cpu_seconds()
    for number in range(megabytes * 1_000_000 // RECORD_BYTES):
        while True:
            try:
                producer.produce(topic, value, partition=number % partitions)
                break
            except BufferError:
                producer.poll(0.005)
    _flush(producer)
    seconds, cpu_seconds = time.perf_counter() - began, brokers.cpu_seconds() - cpu_before
    return Throughput(megabytes / seconds, cpu_seconds / megabytes * 1_000)


def single_record_ms(servers: str, topic: str) -> float:
    """Writes one record at a time with confluent-kafka, and returns the median latency."""
    producer = _connect(servers, topic, 1, {"linger.ms": 0, "delivery.report.only.error": False})
    value = os.urandom(RECORD_BYTES)
    latencies = []
    for _ in range(SINGLE_RECORDS):
        began = time.perf_counter()
        producer.produce(topic, value, partition=0)
        _flush(producer)
        latencies.append(time.perf_counter() - began)
    return statistics.median(latencies) * 1_000


def producer_performance(brokers: Brokers, topic: str, record_bytes: int, megabytes: int) -> float:
    """Runs Apache Kafka's own benchmark with its default settings, and returns the megabytes per second."""
    count = megabytes * 1_000_000 // record_bytes
    command = java(
        "org.apache.kafka.tools.ProducerPerformance",
        *("--bootstrap-server", brokers.bootstrap_servers, "--topic", topic, "--throughput", "-1"),
        *("--num-records", str(count), "--record-size", str(record_bytes)),
    )
    os.sync()
    output = subprocess.run(command, capture_output=True, text=True, timeout=LOAD_SECONDS_MAX, check=False)
    total = re.search(rf"^{count} records sent, ([\d.]+) records/sec", output.stdout, re.MULTILINE)
    if total is None:
        raise RuntimeError(f"ProducerPerformance did not deliver {count} records: {output.stdout}{output.stderr}")
    return float(total[1]) * record_bytes / 1e6


def _connect(servers: str, topic: str, partitions: int, settings: dict[str, object] | None = None) -> Producer:
    """Returns a producer that has its producer ID and a connection to every leader."""
    defaults = {
        "bootstrap.servers": servers,
        "enable.idempotence": True,
        "batch.size": BATCH_BYTES,
        "queue.buffering.max.kbytes": BUFFER_KIB,
        "delivery.report.only.error": True,
        "on_delivery": _raise_on_error,
        "log_level": 3,
    }
    producer = Producer(defaults | (settings or {}))
    producer.list_topics(topic, timeout=LOAD_SECONDS_MAX)
    for partition in range(partitions):
        producer.produce(topic, b"", partition=partition)
    _flush(producer)
    return producer


def _raise_on_error(error: KafkaError | None, _: object) -> None:
    if error is not None:
        raise RuntimeError(f"a record was not delivered: {error}")


def _flush(producer: Producer) -> None:
    if undelivered := producer.flush(LOAD_SECONDS_MAX):
        raise TimeoutError(f"{undelivered} records were not delivered within {LOAD_SECONDS_MAX} s")
