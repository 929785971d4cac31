"""Compares the start-up times of chronik, librdkafka's mock cluster and Apache Kafka, as a test sees them.

Apache Kafka runs as a plain process, so its time is a lower bound for a container. It needs a JDK and Maven.
"""

from __future__ import annotations

import argparse
import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager

from confluent_kafka import Consumer, Producer

import chronik
from chronik.testing import Connection

from .parity import reference

TIMEOUT_SECONDS = 60
Broker = Callable[[], AbstractContextManager[str]]


@contextmanager
def chronik_cluster() -> Iterator[str]:
    with chronik.Cluster(3) as cluster:
        yield cluster.bootstrap_servers


@contextmanager
def mock_cluster() -> Iterator[str]:
    # The mock lives as long as the client that created it.
    owner = Producer({"test.mock.num.brokers": 3, "log_level": 0})
    brokers = owner.list_topics(timeout=TIMEOUT_SECONDS).brokers.values()
    yield ",".join(f"{broker.host}:{broker.port}" for broker in brokers)


@contextmanager
def apache_kafka() -> Iterator[str]:
    kafka = reference.ApacheKafka({"group.initial.rebalance.delay.ms": "0"})
    try:
        kafka.start()
        yield kafka.address
    finally:
        kafka.end()


def round_trip(servers: str) -> None:
    """Writes a record to a new topic and reads it in a new consumer group."""
    producer = Producer({"bootstrap.servers": servers, "linger.ms": 0, "log_level": 0})
    producer.produce("orders", b"hello")
    assert producer.flush(TIMEOUT_SECONDS) == 0
    consumer = Consumer({"bootstrap.servers": servers, "group.id": "g", "auto.offset.reset": "earliest"})
    try:
        consumer.subscribe(["orders"])
        message = consumer.poll(TIMEOUT_SECONDS)
        assert message is not None
        assert message.value() == b"hello"
    finally:
        consumer.close()


def measure(broker: Broker) -> tuple[float, float, int]:
    """Returns the seconds until the broker is ready, the seconds of a round trip, and the number of its APIs."""
    started = time.perf_counter()
    with broker() as servers:
        ready = time.perf_counter()
        round_trip(servers)
        done = time.perf_counter()
        with Connection(servers) as connection:
            return ready - started, done - ready, len(connection.api_versions())


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3, help="how often to start each broker (default: 3)")
    rounds = parser.parse_args().rounds
    brokers: dict[str, Broker] = {"chronik": chronik_cluster, "librdkafka mock": mock_cluster}
    if missing := reference.missing_tool():
        print(f"Apache Kafka is skipped: {missing} is not installed")
    else:
        reference.java()  # Downloads the jars before the clock starts.
        brokers["Apache Kafka"] = apache_kafka
    results = [{name: measure(broker) for name, broker in brokers.items()} for _ in range(rounds)]
    for name in brokers:
        start, trip, apis = map(statistics.median, zip(*(result[name] for result in results), strict=True))
        print(f"{name}: start {start * 1000:.1f} ms, first round trip {trip * 1000:.0f} ms, {apis:.0f} APIs")


if __name__ == "__main__":
    main()
