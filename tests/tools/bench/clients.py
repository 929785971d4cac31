"""The clients that several measurements use. A record that is not delivered raises an error."""

import math
import os
import time
from collections.abc import Iterator, Mapping
from contextlib import closing
from itertools import islice
from statistics import median

from confluent_kafka import Consumer, KafkaError, Producer

from chronik.testing import Connection

TIMEOUT_SECONDS = 600
LARGE_VALUE = b"x" * 60_000


def new_producer(servers: str, settings: Mapping[str, object] | None = None) -> Producer:
    return Producer({"bootstrap.servers": servers, "on_delivery": _raise_on_error, "log_level": 2, **(settings or {})})


def _raise_on_error(error: KafkaError | None, _: object) -> None:
    if error is not None:
        raise RuntimeError(f"a record was not delivered: {error}")


def connected_producer(servers: str, topic: str, settings: Mapping[str, object], partitions: int = 1) -> Producer:
    """Returns a producer that has written one empty record to each partition, so that its set-up is not timed."""
    producer = new_producer(servers, settings)
    producer.list_topics(topic, timeout=TIMEOUT_SECONDS)
    write(producer, topic, b"", partitions, partitions)
    return producer


def write(producer: Producer, topic: str, value: bytes, count: int = 1, partitions: int = 1) -> None:
    """Writes `count` records round-robin to the partitions, and waits for their acknowledgements."""
    for number in range(count):
        while True:
            try:
                producer.produce(topic, value, partition=number % partitions)
                break
            except BufferError:
                producer.poll(0.005)
    _flush(producer)


def _flush(producer: Producer) -> None:
    if undelivered := producer.flush(TIMEOUT_SECONDS):
        raise TimeoutError(f"{undelivered} records were not delivered within {TIMEOUT_SECONDS} s")


def fill(servers: str, topic: str, gigabytes: float, partitions: int = 1) -> None:
    """Writes records of `LARGE_VALUE`, each in its own batch."""
    producer = new_producer(servers, {"batch.size": 1, "queue.buffering.max.messages": 1_000})
    write(producer, topic, LARGE_VALUE, round(gigabytes * 1e9 / len(LARGE_VALUE)), partitions)


def write_at_rate(
    producer: Producer, topic: str, value: bytes, count: int, per_second: float = math.inf, partitions: int = 1
) -> list[float]:
    """Writes one record at a time, and returns the latencies. After a late acknowledgement, it does not pause."""
    began, latencies = time.monotonic(), []
    for number in range(count):
        sent = time.monotonic()
        producer.produce(topic, value, partition=number % partitions)
        _flush(producer)
        latencies.append(time.monotonic() - sent)
        if (pause := began + (number + 1) / per_second - time.monotonic()) > 0:
            time.sleep(pause)
    return latencies


def write_latencies(servers: str, topic: str, value: bytes, *, idempotent: bool = False) -> Iterator[float]:
    """Writes one record at a time, endlessly, and yields the seconds until each is acknowledged."""
    producer = connected_producer(servers, topic, {"linger.ms": 0, "enable.idempotence": idempotent})
    while True:
        began = time.perf_counter()
        write(producer, topic, value)
        yield time.perf_counter() - began


def single_record_p50(servers: str, topic: str, count: int) -> float:
    """Returns the median latency of an idempotent producer that writes one record of 1 KiB at a time."""
    return median(islice(write_latencies(servers, topic, os.urandom(1024), idempotent=True), count))


def read_one(consumer: Consumer) -> None:
    message = consumer.poll(TIMEOUT_SECONDS)
    if message is None or message.error():
        raise RuntimeError(f"a record was not read: {'timed out' if message is None else message.error()}")


def round_trip_with_new_clients(address: str, topic: str, partitions: int, timeout: float) -> bool:
    """Returns whether a new producer writes to every partition, and a new group reads that, within `timeout`."""
    deadline, value = time.monotonic() + timeout, os.urandom(8).hex()
    client = {"bootstrap.servers": address, "log_level": 0}
    producer = Producer({**client, "enable.idempotence": True})
    for partition in range(partitions):
        producer.produce(topic, value, partition=partition)
    if producer.flush(timeout):
        producer.purge()
        return False
    missing = set(range(partitions))
    with closing(Consumer({**client, "group.id": value, "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe([topic])
        while missing and time.monotonic() < deadline:
            if (message := consumer.poll(0.1)) is not None and message.value() == value.encode():
                missing.discard(message.partition())
    return not missing


def time_fetch(connection: Connection, topic: str) -> float:
    """Returns the duration of one fetch of partition 0 from offset 0. The fetch waits only at the read gate."""
    began = time.perf_counter()
    result = connection.fetch(topic, 0, max_wait_ms=TIMEOUT_SECONDS * 1_000, min_bytes=0)
    seconds = time.perf_counter() - began
    if result.error_code:
        raise RuntimeError(f"a fetch at {connection.address} failed with the error code {result.error_code}")
    return seconds
