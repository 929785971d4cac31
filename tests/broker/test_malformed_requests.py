"""Malformed requests get an error or a closed connection, use bounded memory and do not affect other clients.

These tests cover the guarantee P11 in docs/concepts/guarantees.md.
"""

import random
import re
import resource
import socket
import struct
from collections.abc import Generator
from pathlib import Path

import pytest

import chronik
from chronik._kafka.connection.basic import parse_address
from chronik.testing import Connection, wait_for
from tests.support.replicas import Replicas

IDLE_CONNECTIONS = 2000
# The maximum growth of resident memory. Trusting a single length field in these requests would allocate gigabytes.
GROWTH_KIB_MAX = 64 * 1024


def request_frame(
    key: int, version: int, body: bytes, *, client_id: bytes | None = b"x", flexible: bool = False
) -> bytes:
    name = struct.pack(">h", -1) if client_id is None else struct.pack(">h", len(client_id)) + client_id
    header = struct.pack(">hhi", key, version, 77) + name + (b"\0" if flexible else b"")
    return struct.pack(">i", len(header) + len(body)) + header + body


# The body of a Metadata v9 request that claims 2^32 - 2 topics. These seven bytes abort a decoder that allocates memory
# according to an unchecked length.
METADATA_BOMB = b"\xff\xff\xff\xff\x0f\x00\x00"

MALFORMED_REQUESTS = {
    "metadata-bomb": request_frame(3, 9, METADATA_BOMB, flexible=True),
    "metadata-bomb-v12": request_frame(3, 12, METADATA_BOMB, flexible=True),
    "array-of-two-billion": request_frame(3, 1, struct.pack(">i", 0x7FFFFFFF)),
    "array-of-minus-two": request_frame(3, 1, struct.pack(">i", -2)),
    "string-of-minus-five": request_frame(3, 1, struct.pack(">ih", 1, -5)),
    "fetch-two-billion-topics": request_frame(1, 4, struct.pack(">iiiibi", -1, 0, 0, 0, 0, 0x7FFFFFFF)),
    "fetch-two-billion-partitions": request_frame(
        1, 4, struct.pack(">iiiibih", -1, 0, 0, 0, 0, 1, 1) + b"t" + b"\x7f\xff\xff\xff"
    ),
    "produce-records-longer-than-frame": request_frame(
        0, 7, struct.pack(">hhiih", -1, -1, 1000, 1, 1) + b"t" + struct.pack(">iii", 1, 0, 0x7FFFFFF0)
    ),
    "list-offsets-minus-ten": request_frame(2, 1, struct.pack(">ii", -1, -10)),
    "create-topics-bomb": request_frame(19, 5, b"\xff\xff\xff\xff\x0f", flexible=True),
    "unsigned-varint-without-end": request_frame(3, 9, b"\xff" * 20, flexible=True),
    "tagged-fields-bomb": request_frame(18, 3, b"\x01\x01\xff\xff\xff\xff\x0f", flexible=True),
    "header-tags-bomb": struct.pack(">i", 16) + struct.pack(">hhih", 3, 9, 1, -1) + b"\xff\xff\xff\xff\x0f\x00",
    "client-id-of-minus-nine": struct.pack(">i", 10) + struct.pack(">hhih", 3, 1, 1, -9),
    "empty-frame": struct.pack(">i", 0),
    "three-byte-frame": struct.pack(">i", 3) + b"abc",
    "negative-frame": struct.pack(">i", -1),
    "most-negative-frame": struct.pack(">i", -(2**31)),
    "two-gigabyte-frame": struct.pack(">i", 0x7FFFFFFF) + b"x" * 100,
    "http": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "tls": bytes.fromhex("1603010200010001fc0303") + bytes(200),
    "ssh": b"SSH-2.0-OpenSSH_9.6\r\n",
    "unknown-api": request_frame(9999, 0, b""),
    "unknown-version": request_frame(1, 999, b""),
    "negative-api": request_frame(-1, -1, b""),
}


@pytest.fixture
def other_clients(replicas: Replicas) -> Generator[Replicas]:
    """Connections that are opened before the test and must still be able to produce and fetch after it."""
    assert replicas.at(replicas.leader).produce(replicas.topic, [b"before"]).error_code == 0
    yield replicas
    written = replicas.at(replicas.leader).produce(replicas.topic, [b"after"])
    assert written.error_code == 0
    for node in replicas.nodes:
        assert replicas.at(node).fetch(replicas.topic, written.base_offset).values == [b"after"]


def resident_kib() -> int:
    status = Path("/proc/self/status")
    if not status.is_file():
        return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    match = re.search(r"VmRSS:\s+(\d+)", status.read_text())
    assert match
    return int(match.group(1))


def send_and_await_response_or_close(data: bytes, address: str) -> bytes:
    """Sends the data and returns the start of the response, or no bytes if the broker closes the connection.

    If the broker does neither, the socket's timeout fails the test.
    """
    with socket.create_connection(parse_address(address), timeout=15) as client:
        client.sendall(data)
        try:
            return client.recv(65536)
        except ConnectionError:
            return b""


@pytest.mark.parametrize("name", MALFORMED_REQUESTS)
def test_malformed_request_gets_a_response_or_a_closed_connection(chronik_cluster, other_clients, name):
    before = resident_kib()
    for _ in range(20):
        send_and_await_response_or_close(MALFORMED_REQUESTS[name], chronik_cluster.nodes[0].bootstrap_servers)
    assert resident_kib() - before < GROWTH_KIB_MAX


def test_truncated_frames_do_not_affect_other_clients(chronik_cluster, other_clients):
    request = request_frame(3, 1, struct.pack(">i", 0))
    for length in range(len(request)):
        with socket.create_connection(parse_address(chronik_cluster.nodes[0].bootstrap_servers)) as client:
            client.sendall(request[:length])


def test_request_sent_one_byte_at_a_time_gets_a_response(chronik_cluster, other_clients):
    request = request_frame(3, 1, struct.pack(">i", 0))
    with socket.create_connection(parse_address(chronik_cluster.nodes[0].bootstrap_servers), timeout=10) as client:
        client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for index in range(len(request)):
            client.sendall(request[index : index + 1])
        assert struct.unpack(">i", client.recv(8)[4:8])[0] == 77


def test_random_bodies_for_every_api_get_a_response_or_a_closed_connection(chronik_cluster, other_clients):
    address = chronik_cluster.nodes[1].bootstrap_servers
    with Connection(address) as connection:
        versions = connection.api_versions()
    random_bytes = random.Random(20261123)
    before = resident_kib()
    for key, (low, high) in versions.items():
        for version in {low, high}:
            for _ in range(5):
                body = random_bytes.randbytes(random_bytes.randrange(40))
                with socket.create_connection(parse_address(address), timeout=10) as client:
                    client.sendall(request_frame(key, version, body))
                    # Half-close the socket, so that the broker does not wait for more bytes.
                    client.shutdown(socket.SHUT_WR)
                    try:
                        while client.recv(65536):
                            pass
                    except ConnectionError:
                        pass
    assert resident_kib() - before < GROWTH_KIB_MAX


def test_batch_with_a_wrong_crc_is_rejected_and_not_stored(chronik_cluster, topic, replicas: Replicas):
    from chronik.testing import encode_batch

    corrupt = bytearray(encode_batch([b"value"]))
    corrupt[-3] ^= 0x40
    response = replicas.at(replicas.leader).produce(topic, batch=bytes(corrupt))
    assert response.error_code == 2
    assert replicas.at(replicas.leader).fetch(topic, max_wait_ms=0).high_watermark == 0


@pytest.mark.parametrize("batch", [b"", b"x", b"\0" * 61, b"\xff" * 200])
def test_malformed_batch_is_rejected_and_not_stored(chronik_cluster, topic, replicas: Replicas, batch):
    response = replicas.at(replicas.leader).produce(topic, batch=batch)
    assert response.error_code in {2, 42, 43, 76, 87}
    assert replicas.at(replicas.leader).fetch(topic, max_wait_ms=0).high_watermark == 0


def test_batch_above_the_size_limit_is_rejected(chronik_cluster, topic, replicas: Replicas):
    connection = replicas.at(replicas.leader)
    assert connection.produce(topic, [b"x" * 1_100_000]).error_code == 10
    assert connection.produce(topic, [b"x" * 1_000_000]).error_code == 0


def test_two_thousand_idle_connections_do_not_affect_other_clients(chronik_cluster: chronik.Cluster, other_clients):
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    # Both ends of each connection are in this process, so each needs two file descriptors.
    needed = 2 * IDLE_CONNECTIONS + 500
    if hard != resource.RLIM_INFINITY and hard < needed:
        pytest.skip(f"needs {needed} descriptors, the hard limit is {hard}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, needed), hard))
    clients: list[socket.socket] = []
    address = parse_address(chronik_cluster.nodes[0].bootstrap_servers)
    before = resident_kib()
    open_before = chronik_cluster.nodes[0].stats()["connections_open"]
    try:
        for number in range(IDLE_CONNECTIONS):
            # Use several loopback source addresses, so that no limit on the connections from one address is reached.
            clients.append(socket.create_connection(address, source_address=(f"127.0.1.{1 + number % 4}", 0)))
        wait_for(lambda: chronik_cluster.nodes[0].stats()["connections_open"] >= open_before + IDLE_CONNECTIONS, 20)
        with Connection(chronik_cluster.nodes[0].bootstrap_servers) as connection:
            assert len(connection.metadata().brokers) == 3
        assert resident_kib() - before < 2 * GROWTH_KIB_MAX
    finally:
        for client in clients:
            client.close()
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    wait_for(lambda: chronik_cluster.nodes[0].stats()["connections_open"] < open_before + 100, 20)
