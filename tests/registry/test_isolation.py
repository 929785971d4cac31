"""Expensive requests and records of one topic or client do not hold up the others."""

import http.client
import json
import select
import socket
import time
from contextlib import ExitStack, closing
from urllib.parse import urlsplit

import pytest

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.registry import Registry, record

IDS = {"confluent.value.schema.validation": "true"}
CONTENT = IDS | {"chronik.schema.validation.content": "true"}
JSON = {"Content-Type": "application/json"}
PASSWORDS = {"busy": "secret", "quiet": "secret"}


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


def start_request(stack, web, method, path, body=None, headers=None):
    """Sends a request on a new connection, without reading the response."""
    connection = stack.enter_context(closing(http.client.HTTPConnection(urlsplit(web.url).netloc, timeout=120)))
    connection.connect()
    # Keeps the kernel from accepting a large response on behalf of the client.
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 256 << 10)
    credentials = {"Authorization": web.authorization} if web.authorization else {}
    connection.request(method, path, body, JSON | credentials | (headers or {}))
    return connection


def count_answered(connections):
    return len(select.select([connection.sock for connection in connections], [], [], 0)[0])


def two_users(stack):
    cluster = stack.enter_context(chronik.Cluster(1, schema_registry=True, security="SASL_PLAINTEXT", users=PASSWORDS))
    return [Registry(Registry.of(cluster).web.with_credentials(*user)) for user in PASSWORDS.items()]


def register_megabytes(registry, count):
    for number in range(count):
        registry.register(
            f"s{number}", json.dumps({"type": "fixed", "name": f"f{number}", "size": 1, "doc": "d" * 10**6})
        )


def test_large_schemas_do_not_delay_lookups_or_other_subjects(stack):
    registry = Registry.of(stack.enter_context(chronik.Cluster(1, schema_registry=True)))
    schema_id, _ = registry.register("small", record("a"))
    text = f'syntax = "proto3"; message Wide {{ {" ".join(f"string f{n} = {n};" for n in range(1, 3000))} }}'
    body = json.dumps({"schemaType": "PROTOBUF", "schema": text})
    path = "/compatibility/subjects/wide/versions"
    checks = [start_request(stack, registry.web, "POST", path, body) for _ in range(100)]
    for number in range(3):
        registry.get(f"/schemas/ids/{schema_id}")
        registry.register(f"other{number}", record("a"))
    assert count_answered(checks) < len(checks) / 2


@pytest.mark.parametrize("is_forwarded", [False, True], ids=["direct", "forwarded"])
def test_slow_records_do_not_delay_other_topics(stack, is_forwarded):
    cluster = stack.enter_context(chronik.Cluster(2, schema_registry=True))
    leader, other = cluster.nodes
    address = other.pinned_bootstrap_servers if is_forwarded else leader.bootstrap_servers
    kinds = [{"required": ["kind"], "properties": {"kind": {"const": f"e{n}"}}} for n in range(30)]
    schema = json.dumps({"type": "array", "items": {"oneOf": kinds}})
    quiet = stack.enter_context(Connection(address, timeout=60))
    for name, config in {"slow": CONTENT, "ids": IDS, "content": CONTENT}.items():
        topic = {"name": name, "num_partitions": -1, "replication_factor": -1}
        topic["assignments"] = [{"partition_index": 0, "broker_ids": [leader.id]}]
        topic["configs"] = [{"name": key, "value": value} for key, value in config.items()]
        assert quiet.ask("CreateTopics", 5, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
        prefix = b"\0" + Registry.of(cluster).register(f"{name}-value", schema, schemaType="JSON")[0].to_bytes(4, "big")
        wait_for(lambda name=name, prefix=prefix: quiet.produce(name, [prefix + b"[]"]).error_code == 0, 60)
    # Validation stops between records, so the end of the test does not wait for these batches.
    values = [prefix + json.dumps([{"kind": "e29"}] * 100).encode()] * 400
    batch, busy = encode_batch(values), [stack.enter_context(Connection(address)) for _ in range(24)]
    for connection in busy:
        connection.start_produce("slow", batch, timeout_ms=120_000)
    for name in ["ids", "content"] * 3:
        wait_for(lambda name=name: quiet.produce(name, [prefix + b"[]"]).error_code == 0, 60)
    assert cluster.end_offsets("slow")[0] < len(values) * len(busy) / 2


def test_incomplete_bodies_of_one_user_do_not_block_another(stack):
    busy, quiet = two_users(stack)
    declared = {"Content-Length": str(1 << 20), "Expect": "100-continue"}
    stuck = [start_request(stack, busy.web, "POST", "/subjects/a", None, declared) for _ in range(70)]
    assert quiet.get("/subjects") == []
    # The server invites a body once it has reserved memory for it, and frees that memory with the status 408.
    answered, _, _ = select.select([connection.sock for connection in stuck], [], [], 0)
    received = [client.recv(4096) for client in answered]
    assert sum(b" 408 " not in data for data in received) <= 16
    quiet.register("b", json.dumps({"type": "fixed", "name": "f", "size": 1, "doc": "d" * 50_000}))


@pytest.mark.extended(reason="needs the optimized wheel to serialize 100 MB well within the timeout of a response")
def test_unread_responses_delay_only_the_large_responses_of_their_user(stack):
    busy, quiet = two_users(stack)
    register_megabytes(busy, 12)
    fitting = (64 << 20) // (12 * 10**6)
    listings = [start_request(stack, busy.web, "GET", "/schemas") for _ in range(fitting + 1)]
    wait_for(lambda: count_answered(listings) >= fitting, 120)
    # This request queues behind the listings, and its response needs no budget.
    assert busy.get("/schemas?limit=0") == []
    assert len(quiet.get("/schemas")) == 12
    assert count_answered(listings) == fitting
    while listings:
        ready, _, _ = select.select([connection.sock for connection in listings], [], [], 120)
        connection = next(connection for connection in listings if connection.sock in ready)
        assert len(json.load(connection.getresponse())) == 12
        listings.remove(connection)


@pytest.mark.extended(reason="reads for longer than the timeout of 30 s")
def test_client_that_reads_steadily_gets_the_whole_response(stack):
    registry = Registry.of(stack.enter_context(chronik.Cluster(1, schema_registry=True)))
    register_megabytes(registry, 25)
    response = start_request(stack, registry.web, "GET", "/schemas").getresponse()
    received = b""
    for _ in range(33):
        received += response.read(400_000)
        time.sleep(1)
    assert len(json.loads(received + response.read())) == 25
