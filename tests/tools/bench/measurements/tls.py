"""Measures the cost of TLS for a broker: throughput compared with plaintext, and full handshakes.

confluent-kafka writes 210 MB to one partition of one node in batches of 1 MB, and reads them back. Neither broker
syncs. Handshakes are sequential, use TLS 1.3 with X25519 and no resumption, and include the TCP connection and one
ApiVersions request. A client that prefers P-384 costs more. Both brokers get the warm-up that a JVM needs.
"""

import itertools
import socket
import ssl
import struct
import subprocess
import time
from contextlib import closing
from functools import partial
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition

from tests.support.listeners import HOST, PROTOCOL_MAP_KEY
from tests.support.servers import Server, Servers

from .. import jit
from ..brokers import Column, create_topic, delete_topics, on_one_node
from ..clients import LARGE_VALUE, TIMEOUT_SECONDS, connected_producer, read_one, write
from ..machine import Work, start_stopwatch
from ..run import Run
from ..tables import Samples

# For each listener: the label of its key type, followed by the arguments of `openssl req -newkey`.
KEYS = {"EC": ("P-256", "ec", "-pkeyopt", "ec_paramgen_curve:P-256"), "RSA": ("RSA 2048", "rsa:2048")}
RECORDS = 3_500
HANDSHAKE_SECONDS = 1.0
API_VERSIONS_REQUEST = struct.pack(">ihhih", 10, 18, 0, 1, 0)


def measure(run: Run) -> Samples:
    # chronik runs without fsync, like Kafka. Waiting for the disk would hide the cost of TLS.
    return on_one_node(_measure_node, "--durability=os", settings=_listener_settings(run.folder))(run)


def _listener_settings(folder: Path) -> dict[str, str]:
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


def _measure_node(run: Run, server: Server) -> Column:
    numbers, pids = itertools.count(), [server.process.pid]
    loads = [lambda: list(_throughput_round(run, server, next(numbers)))]
    loads += [partial(_handshake_round, run, server, listener) for listener in KEYS]
    for load in loads:
        jit.warm_up(run, pids, load)
        delete_topics(run, [Servers({1: server})])
        for _ in range(run.rounds):
            yield from jit.without_compilation(run, pids, load)


def _handshake_round(run: Run, server: Server, listener: str) -> list[tuple[str, float, str]]:
    context = ssl.create_default_context(cafile=run.folder / f"{listener}.crt")
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    # Fix the curve: OpenSSL builds prefer different ones, and P-384 more than doubles the cost.
    context.set_ecdh_curve("X25519")
    stop = start_stopwatch(Servers({1: server}))
    work = stop(_handshakes(server.ports[listener], context, HANDSHAKE_SECONDS))
    return [(f"Full handshakes per second of broker CPU time, {KEYS[listener][0]} key", 1 / work.cpu_per_unit, "")]


def _throughput_round(run: Run, server: Server, number: int) -> Column:
    """Measures TLS and plaintext in turn, so that other load on the machine affects both equally."""
    encrypted = {"bootstrap.servers": f"{HOST}:{server.ports['EC']}", "security.protocol": "SSL"}
    encrypted["ssl.ca.location"] = str(run.folder / "EC.crt")
    clients = {"TLS": encrypted, "plaintext": {"bootstrap.servers": server.address}}
    for kind in clients:
        create_topic(server, f"{kind}{number}")
    count = run.scaled(RECORDS)
    for operation, participle, transfer in (("Write", "written", _write), ("Read", "read", _read)):
        for kind, client in clients.items():
            work = transfer(server, client, f"{kind}{number}", count)
            yield f"{operation} throughput, {kind}", work.per_second / 1e6, "MB/s"
            yield f"Broker CPU time per GB {participle}, {kind}", work.cpu_per_unit * 1e9, "s"
            yield f"Client CPU time per GB {participle}, {kind}", work.client_cpu_per_unit * 1e9, "s"


def _write(server: Server, client: dict[str, str], topic: str, count: int) -> Work:
    batches = {"batch.size": 1_000_000, "linger.ms": 50, "queue.buffering.max.messages": 500}
    producer = connected_producer(client["bootstrap.servers"], topic, client | batches)
    stop = start_stopwatch(Servers({1: server}))
    write(producer, topic, LARGE_VALUE, count)
    return stop(count * len(LARGE_VALUE))


def _read(server: Server, client: dict[str, str], topic: str, count: int) -> Work:
    # By default the client pauses for a second whenever its queue is full.
    options = {"group.id": "readers", "enable.auto.commit": False, "fetch.queue.backoff.ms": 1, "fetch.wait.max.ms": 10}
    with closing(Consumer(client | options)) as consumer:
        consumer.list_topics(topic, timeout=TIMEOUT_SECONDS)
        consumer.assign([TopicPartition(topic, 0, 0)])
        read_one(consumer)  # The producer's empty first record keeps the connection set-up out of the time.
        stop = start_stopwatch(Servers({1: server}))
        for _ in range(count):
            read_one(consumer)
        return stop(count * len(LARGE_VALUE))


def _handshakes(port: int, context: ssl.SSLContext, seconds: float) -> int:
    """Performs full handshakes one after another, and returns their number.

    Each connection waits for an ApiVersions response, which proves that the broker has completed its side.
    """
    count, deadline = 0, time.monotonic() + seconds
    while time.monotonic() < deadline:
        with socket.create_connection((HOST, port), TIMEOUT_SECONDS) as connection:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with context.wrap_socket(connection, server_hostname=HOST) as encrypted:
                encrypted.sendall(API_VERSIONS_REQUEST)
                if not encrypted.recv(1 << 16):
                    raise ConnectionResetError("the broker closed the connection after the handshake")
        count += 1
    return count
