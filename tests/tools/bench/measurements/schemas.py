"""Measures how the cost of the Schema Registry grows with use, and how much expensive work delays other clients.

One server runs within the limits of its caches and threads. The shared import is a Protobuf file of 70 KB, and each
pattern matches e-mail addresses in any script. Memory is the growth of the process's resident size.
"""

import http.client
import json
import select
import socket
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

from chronik.testing import Connection, encode_batch
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import Server, single_server

from ..machine import cpu_seconds, resident_bytes
from ..run import Run
from ..tables import CHRONIK, Sample, Samples

IDS = {"confluent.value.schema.validation": "true"}
CONTENT = IDS | {"chronik.schema.validation.content": "true"}
TIMEOUT_SECONDS, MIB = 120, 1 << 20

FEW_TOPICS, MANY_TOPICS, BATCHES, BATCH_RATIO_MAX = 10, 400, 4_000, 1.5
FEW_VERSIONS, MANY_VERSIONS, CHECKS, CHECK_RATIO_MAX = 100, 1_000, 3, 1.5
PATTERN_SCHEMAS, PATTERN_MIB_MAX = 1_000, 256
WIDE_FIELDS, WIDE_SCHEMAS = 15_000, 4
SLOW_ITEMS, SLOW_RECORDS = 50_000, 12
# A request that queues behind the expensive work waits for about all of it.
WAIT_SHARE_MAX = 0.1
LARGE_VERSIONS, LISTINGS, LISTING_MIB_MAX = 15, 60, 128


@dataclass
class Node:
    server: Server
    registry_port: int

    def call(self, method: str, path: str, body: Mapping[str, object] | None = None) -> Any:
        with closing(http.client.HTTPConnection(HOST, self.registry_port, timeout=TIMEOUT_SECONDS)) as connection:
            connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            if response.status != 200:
                raise RuntimeError(f"{method} {path}: {response.read().decode()}")
            return json.load(response)

    def register(self, subject: str, body: Mapping[str, object]) -> bytes:
        """Returns the prefix of the schema's records."""
        schema_id: int = self.call("POST", f"/subjects/{subject}/versions", body)["id"]
        return b"\0" + schema_id.to_bytes(4, "big")

    def cpu_seconds_of(self, work: Callable[[], object]) -> float:
        before = cpu_seconds(self.server.process.pid)
        work()
        return cpu_seconds(self.server.process.pid) - before

    def resident_mib(self) -> float:
        return resident_bytes(self.server.process.pid) / MIB


def measure(run: Run) -> Samples:
    costs = (_shared_import, _transitive_check, _patterns, _unread_responses)
    for part in (*costs, _large_schemas, _slow_records, _deletion):
        with _running_node(run, part.__name__) as node:
            yield from part(run, node)


@contextmanager
def _running_node(run: Run, name: str) -> Iterator[Node]:
    (port,) = free_ports(1)
    with single_server(run.folder / name, f"--schema-registry={port}", "--durability=os") as server:
        yield Node(server, port)


def _register_import(node: Node) -> None:
    """Registers a file of 70 KB, the size of buf/validate/validate.proto."""
    fields = " ".join(f"string attribute_number_{number} = {number};" for number in range(1, 21))
    messages = " ".join(f"message Type{number} {{ {fields} }}" for number in range(100))
    node.register("common", {"schemaType": "PROTOBUF", "schema": f'syntax = "proto3"; package common; {messages}'})


def _importing_schema(field: str) -> dict[str, object]:
    text = f'syntax = "proto3"; import "common.proto"; message Event {{ string {field} = 1; common.Type0 more = 2; }}'
    references = [{"name": "common.proto", "subject": "common", "version": 1}]
    return {"schemaType": "PROTOBUF", "schema": text, "references": references}


def _produce(connection: Connection, batches: Sequence[tuple[str, bytes]]) -> None:
    for topic, batch in batches:
        if code := connection.produce(topic, batch=batch, timeout_ms=TIMEOUT_SECONDS * 1_000).error_code:
            raise RuntimeError(f"producing to {topic} failed with error {code}")


def _shared_import(run: Run, node: Node) -> Samples:
    _register_import(node)
    with Connection(node.server.address) as connection:
        batches = []
        for topic in (f"topic{number}" for number in range(max(FEW_TOPICS, run.scaled(MANY_TOPICS)))):
            connection.create_topic(topic, config=CONTENT)
            prefix = node.register(f"{topic}-value", _importing_schema(topic))
            batches.append((topic, encode_batch([prefix + b"\0\x0a\x01a"])))

        def cpu_per_batch(topics: int) -> float:
            _produce(connection, batches[:topics])
            measured = [batches[number % topics] for number in range(run.scaled(BATCHES))]
            return node.cpu_seconds_of(partial(_produce, connection, measured)) / len(measured)

        for _ in range(run.rounds):
            few, many = cpu_per_batch(FEW_TOPICS), cpu_per_batch(len(batches))
            yield Sample(
                f"CPU time of a validated batch, {len(batches)} topics that share an import", CHRONIK, many, "s"
            )
            yield Sample(f"The same, relative to {FEW_TOPICS} topics", CHRONIK, many / few, limit=BATCH_RATIO_MAX)


def _transitive_check(run: Run, node: Node) -> Samples:
    _register_import(node)
    counts = {"few": run.scaled(FEW_VERSIONS), "many": run.scaled(MANY_VERSIONS)}
    for subject, count in counts.items():
        for number in range(count):
            node.register(subject, _importing_schema(f"field{number}"))
        node.call("PUT", f"/config/{subject}", {"compatibility": "FULL_TRANSITIVE"})

    def cpu_per_check(subject: str) -> float:
        def check() -> None:
            path = f"/compatibility/subjects/{subject}/versions"
            if not node.call("POST", path, _importing_schema("new"))["is_compatible"]:
                raise RuntimeError("the check has ended early at an incompatible version")

        return min(node.cpu_seconds_of(check) for _ in range(CHECKS))

    for _ in range(run.rounds):
        few, many = cpu_per_check("few"), cpu_per_check("many")
        ratio = (many / counts["many"]) / (few / counts["few"])
        yield Sample(
            f"CPU time of a transitive check, {counts['many']:,} versions with that import", CHRONIK, many, "s"
        )
        yield Sample(
            f"The same per version, relative to {counts['few']} versions", CHRONIK, ratio, limit=CHECK_RATIO_MAX
        )


def _patterns(run: Run, node: Node) -> Samples:
    def use(number: int) -> None:
        pattern = rf"^{number}[\p{{L}}0-9._-]{{1,64}}@[\p{{L}}0-9.-]{{1,255}}$"
        node.register(f"s{number}", {"schemaType": "JSON", "schema": json.dumps({"pattern": pattern})})
        node.call("POST", f"/compatibility/subjects/s{number}/versions/1", {"schemaType": "JSON", "schema": "{}"})

    count, before = run.scaled(PATTERN_SCHEMAS), node.resident_mib()
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(use, range(count)))
    row = f"Memory after using {count:,} schemas with Unicode patterns"
    yield Sample(row, CHRONIK, node.resident_mib() - before, "MiB", PATTERN_MIB_MAX)


def _longest_waits(
    work: Sequence[Callable[[], object]], probes: Mapping[str, Callable[[], object]]
) -> tuple[dict[str, float], float]:
    """Repeats the probes while all of `work` runs concurrently. Returns their longest times, and that of the work."""
    longest, began = dict.fromkeys(probes, 0.0), time.monotonic()
    with ThreadPoolExecutor(len(work)) as pool:
        running = [pool.submit(task) for task in work]
        while True:
            for name, probe in probes.items():
                start = time.monotonic()
                probe()
                longest[name] = max(longest[name], time.monotonic() - start)
            if all(task.done() for task in running):
                break
            time.sleep(0.002)
        for task in running:
            task.result()
    return longest, time.monotonic() - began


def _wait_samples(longest: Mapping[str, float], total: float, work: str) -> Samples:
    for probe, seconds in longest.items():
        yield Sample(f"Slowest {probe} during {work}", CHRONIK, seconds, "s")
    yield Sample(f"Longest wait as a share of {work}", CHRONIK, max(longest.values()) / total, limit=WAIT_SHARE_MAX)


def _large_schemas(run: Run, node: Node) -> Samples:
    node.register("small", {"schema": '"int"'})
    fields = " ".join(f"string f{number} = {number};" for number in range(1, run.scaled(WIDE_FIELDS) + 1))
    probes = {
        "lookup by id": partial(node.call, "GET", "/schemas/ids/1"),
        "registration in another subject": lambda: node.register(f"s{time.monotonic_ns()}", {"schema": '"int"'}),
    }
    for number in range(run.rounds):
        body = {"schemaType": "PROTOBUF", "schema": f'syntax = "proto3"; message Wide{number} {{ {fields} }}'}
        work = [partial(node.register, f":.c{context}:wide{number}", body) for context in range(WIDE_SCHEMAS)]
        yield from _wait_samples(*_longest_waits(work, probes), "four registrations of 15,000 fields")


def _slow_records(run: Run, node: Node) -> Samples:
    kinds = [{"type": "object", "required": ["kind"], "properties": {"kind": {"const": f"e{n}"}}} for n in range(30)]
    schema = {"schemaType": "JSON", "schema": json.dumps({"type": "array", "items": {"oneOf": kinds}})}
    with ExitStack() as stack:
        quiet, *busy = (
            stack.enter_context(Connection(node.server.address, timeout=TIMEOUT_SECONDS))
            for _ in range(1 + SLOW_RECORDS)
        )
        for topic, config in {"slow": CONTENT, "ids": IDS, "content": CONTENT}.items():
            quiet.create_topic(topic, config=config)
            prefix = node.register(f"{topic}-value", schema)
        large = encode_batch([prefix + json.dumps([{"kind": "e29"}] * run.scaled(SLOW_ITEMS)).encode()])
        work = [partial(_produce, connection, [("slow", large)]) for connection in busy]
        probes = {
            f"write to a topic that validates {topic}": partial(
                _produce, quiet, [(topic, encode_batch([prefix + b"[]"]))]
            )
            for topic in ("ids", "content")
        }
        for _ in range(run.rounds):
            yield from _wait_samples(*_longest_waits(work, probes), "twelve slow records of 850 KB")


def _register_large_subject(run: Run, node: Node) -> None:
    node.call("PUT", "/config", {"compatibility": "NONE"})
    node.register("small", {"schema": '"int"'})
    for number in range(LARGE_VERSIONS):
        schema = {"type": "fixed", "name": f"f{number}", "size": 1, "doc": "d" * run.scaled(10**6)}
        node.register("large", {"schema": json.dumps(schema)})


def _unread_responses(run: Run, node: Node) -> Samples:
    _register_large_subject(run, node)
    before = node.resident_mib()
    with ExitStack() as stack:
        clients = [stack.enter_context(socket.create_connection((HOST, node.registry_port))) for _ in range(LISTINGS)]
        for client in clients:
            client.sendall(b"GET /schemas HTTP/1.1\r\n\r\n")
        select.select(clients, [], [], TIMEOUT_SECONDS)
        # This request queues behind the listings.
        node.call("GET", "/schemas?limit=0")
        row = f"Memory for {LISTINGS} unread responses of 15 MB to one client"
        yield Sample(row, CHRONIK, node.resident_mib() - before, "MiB", LISTING_MIB_MAX)


def _deletion(run: Run, node: Node) -> Samples:
    _register_large_subject(run, node)
    probes = {"lookup": partial(node.call, "GET", "/schemas/ids/1")}
    longest, _ = _longest_waits([partial(node.call, "DELETE", "/subjects/large")], probes)
    yield Sample("Slowest lookup by id during the deletion of a subject of 15 MB", CHRONIK, longest["lookup"], "s")
