"""Measures the cost of TLS for a broker: throughput compared with plaintext, and full handshakes."""

from __future__ import annotations

import socket
import ssl
import struct
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from confluent_kafka import Consumer, Producer, TopicPartition

from tests.tools.parity.listeners import HOST, PROTOCOL_MAP_KEY

from .brokers import Broker, cpu_seconds
from .measurements import VALUE, create_topic

# For each listener: the label of its key type, followed by the arguments of `openssl req -newkey`.
KEYS = {"EC": ("P-256", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"), "RSA": ("RSA 2048", "rsa:2048")}
RECORDS = 3_500
GIGABYTES = RECORDS * len(VALUE) / 1e9
# The first rounds and handshakes are a warm-up for the JVM's JIT compiler and are not counted.
WARM_UP_ROUNDS, ROUNDS = 2, 5
WARM_UP_SECONDS, HANDSHAKE_SECONDS = 10.0, 3.0
WARM_UP_HANDSHAKES = 5_000
TIMEOUT_SECONDS = 60.0
API_VERSIONS_REQUEST = struct.pack(">ihhih", 10, 18, 0, 1, 0)


class Cost(NamedTuple):
    """The wall-clock time of one round, and the CPU time of the broker and of the client, all in seconds."""

    seconds: float
    broker: float
    client: float


def settings(folder: Path) -> dict[str, str]:
    """Creates a certificate for each key type in `folder`, and returns the settings for their TLS listeners."""
    config = {PROTOCOL_MAP_KEY: ",".join(f"{name}:SSL" for name in KEYS)}
    for name, (_, *kind) in KEYS.items():
        key, certificate, store = (folder / f"{name}.{end}" for end in ("key", "crt", "pem"))
        command = ["openssl", "req", "-x509", "-newkey", *kind, "-nodes", "-keyout", key, "-out", certificate]
        subprocess.run(
            [*command, "-subj", "/CN=broker", "-addext", f"subjectAltName=IP:{HOST}"], check=True, capture_output=True
        )
        store.write_text(key.read_text() + certificate.read_text())
        prefix = f"listener.name.{name.lower()}.ssl.keystore"
        config |= {f"{prefix}.type": "PEM", f"{prefix}.location": str(store)}
    return config


def measure_overhead(broker: Broker) -> Iterator[tuple[str, str]]:
    """Measures throughput and handshakes. The broker must be configured with `settings(broker.data.parent)`."""
    pid = broker.start()
    yield from _measure_throughput(broker, pid)
    for name, (key, *_) in KEYS.items():
        context = ssl.create_default_context(cafile=broker.data.parent / f"{name}.crt")
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        # Fix the curve: OpenSSL builds prefer different ones, and P-384 more than doubles the cost.
        context.set_ecdh_curve("X25519")
        rate = _measure_handshake_rate(pid, broker.listeners.ports[name], context)
        yield f"full handshakes per second of broker CPU time, {key}", f"{rate:,.0f}"


def _measure_throughput(broker: Broker, pid: int) -> Iterator[tuple[str, str]]:
    """Alternates TLS and plaintext rounds, so that other load on the machine affects both equally."""
    plain = {"bootstrap.servers": broker.address}
    encrypted = {"bootstrap.servers": f"{HOST}:{broker.listeners.ports['EC']}", "security.protocol": "SSL"}
    encrypted["ssl.ca.location"] = str(broker.data.parent / "EC.crt")
    rounds: dict[str, list[list[Cost]]] = {"writing": [], "reading": []}
    for number in range(WARM_UP_ROUNDS + ROUNDS):
        clients = {f"encrypted-{number}": encrypted, f"plain-{number}": plain}
        for topic in clients:
            create_topic(broker.address, topic)
        for operation, run in (("writing", _measure_write), ("reading", _measure_read)):
            rounds[operation].append([run(pid, client, topic) for topic, client in clients.items()])
    for operation, all_pairs in rounds.items():
        pairs = all_pairs[WARM_UP_ROUNDS:]
        ratios = [without.seconds / with_tls.seconds for with_tls, without in pairs]
        sides = list(zip(*pairs, strict=True))
        rates = (f"{GIGABYTES * 1e3 / median(cost.seconds for cost in side):,.0f}" for side in sides)
        yield (
            f"{operation} with TLS, as a ratio to plain",
            f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})",
        )
        yield f"{operation}: with TLS and plain", f"{' and '.join(rates)} MB/s"
        for party in ("broker", "client"):
            cpu = (f"{sum(getattr(cost, party) for cost in side) / ROUNDS / GIGABYTES:.2f}" for side in sides)
            yield f"{operation}: the {party}'s CPU time per GB, with TLS and plain", f"{' and '.join(cpu)} s"


def _start_stopwatch(pid: int) -> Callable[[], Cost]:
    began = Cost(time.monotonic(), cpu_seconds(pid), time.process_time())
    return lambda: Cost(
        time.monotonic() - began.seconds, cpu_seconds(pid) - began.broker, time.process_time() - began.client
    )


def _measure_write(pid: int, client: dict[str, Any], topic: str) -> Cost:
    """Writes `RECORDS` records in 1 MB batches. An unmeasured first record sets up the connection."""
    producer = Producer(client | {"batch.size": 1_000_000, "linger.ms": 50, "queue.buffering.max.messages": 500})
    producer.produce(topic, b"first", partition=0)
    producer.list_topics(topic, timeout=TIMEOUT_SECONDS)
    producer.flush(TIMEOUT_SECONDS)
    cost = _start_stopwatch(pid)
    for _ in range(RECORDS):
        while True:
            try:
                producer.produce(topic, VALUE, partition=0)
                break
            except BufferError:
                producer.poll(0.001)
    producer.flush(TIMEOUT_SECONDS)
    return cost()


def _measure_read(pid: int, client: dict[str, Any], topic: str) -> Cost:
    """Reads the topic from the beginning, and raises an error if a record is missing."""
    # By default the client pauses for a second whenever its queue is full.
    options = {"group.id": "readers", "enable.auto.commit": False, "fetch.queue.backoff.ms": 1, "fetch.wait.max.ms": 10}
    with closing(Consumer(client | options)) as consumer:

        def consume_one() -> None:
            message = consumer.poll(TIMEOUT_SECONDS)
            if message is None or message.error():
                raise RuntimeError(
                    f"{topic} was not read to its end: {'timed out' if message is None else message.error()}"
                )

        consumer.list_topics(topic, timeout=TIMEOUT_SECONDS)
        consumer.assign([TopicPartition(topic, 0, 0)])
        consume_one()
        cost = _start_stopwatch(pid)
        for _ in range(RECORDS):
            consume_one()
        return cost()


def _measure_handshake_rate(pid: int, port: int, context: ssl.SSLContext) -> float:
    """Returns the number of full handshakes per second of broker CPU time.

    The handshakes are sequential, and none resumes a session. Each connection waits for an ApiVersions response,
    which proves that the broker has completed its side of the handshake.
    """

    def connect_for(seconds: float, at_most: float = float("inf")) -> int:
        count, deadline = 0, time.monotonic() + seconds
        while count < at_most and time.monotonic() < deadline:
            with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as connection:
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with context.wrap_socket(connection, server_hostname=HOST) as encrypted:
                    encrypted.sendall(API_VERSIONS_REQUEST)
                    if not encrypted.recv(1 << 16):
                        raise ConnectionResetError("the broker closed the connection after the handshake")
            count += 1
        return count

    connect_for(WARM_UP_SECONDS, WARM_UP_HANDSHAKES)
    cost = _start_stopwatch(pid)
    return connect_for(HANDSHAKE_SECONDS) / cost().broker
