"""A server stays within `--memory-limit` next to careless clients, and continues to serve the others."""

import itertools
import re
import socket
import sys
from compression import zstd
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from crc32c import crc32c

from chronik._chronik import encode_records
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import single_server
from tests.support.tiers import slow
from tests.support.web import WebClient

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="reads the memory of a process from /proc")

MIB = 1 << 20
LIMIT = 128 * MIB
PARTITIONS, SESSIONS = 8, 20
VALUE = bytes(900_000)
MESSAGE_TOO_LARGE = 10


class Node:
    """A server whose topic `backlog` has one large batch in each partition."""

    def __init__(self, data: Path, stack: ExitStack) -> None:
        (port,) = free_ports(1)
        settings = {"max.incremental.fetch.session.cache.slots": SESSIONS, "log.cleaner.backoff.ms": 100}
        self.server = single_server(data, f"--metrics-port={port}", "--shards=2", "--durability=os", settings=settings)
        self.server.environment["CHRONIK_MEMORY_LIMIT"] = str(LIMIT)
        self.stack, self.web = stack, WebClient(f"http://{HOST}:{port}")
        stack.enter_context(self.server)
        self.client = self.connect()
        self.client.create_topic("backlog", PARTITIONS, config={"max.message.bytes": str(LIMIT // 4)})
        batch = encode_batch([VALUE])
        for partition in range(PARTITIONS):
            assert self.client.produce("backlog", batch=batch, partition=partition).error_code == 0

    def connect(self) -> Connection:
        return self.stack.enter_context(Connection(self.server.address, timeout=20))

    def begin_request(self, length: int) -> None:
        """Sends as much of the first half of a request as the socket accepts."""
        client = self.stack.enter_context(socket.create_connection((HOST, self.server.port)))
        with suppress(ConnectionError):
            client.send(length.to_bytes(4, "big") + bytes(length // 2), socket.MSG_DONTWAIT)

    def used(self, use: str) -> float:
        (value,) = self.web.scrape().values("chronik_memory_used_bytes", use=use)
        return value

    def reached(self, limit: str) -> float:
        return self.web.scrape().sum("chronik_limit_reached_total", limit=limit)

    def process_memory(self, field: str) -> int:
        status = Path(f"/proc/{self.server.process.pid}/status").read_text()
        return int(re.findall(rf"{field}:\s+(\d+)", status)[0]) << 10


@pytest.fixture
def node(tmp_path):
    with ExitStack() as stack:
        yield Node(tmp_path / "data", stack)


def from_start(partitions: int, topic: str = "backlog") -> list[dict]:
    return [{"topic": topic, "partitions": [{"partition": n, "partition_max_bytes": MIB} for n in range(partitions)]}]


def test_consumers_that_do_not_read_are_disconnected_and_their_memory_returns(node):
    assert [node.client.fetch("backlog", offset).values for offset in (0, 1)] == [[VALUE], []]
    # Responses from the cache would share their memory.
    wait_for(lambda: node.used("caches") == 0, 30, "the caches to be released")
    before = node.process_memory("RssAnon")
    consumers = [node.connect() for _ in range(200)]
    for consumer in consumers:
        consumer.start("Fetch", 11, max_bytes=50 * MIB, topics=from_start(PARTITIONS))
    wait_for(lambda: node.reached("response_memory"), 30, "fetches to wait for memory")
    assert node.client.fetch("backlog", max_wait_ms=15_000).values == [VALUE]
    node.server.wait_for_log("the client does not read")
    assert node.process_memory("VmHWM") < LIMIT
    for consumer in consumers:
        consumer.close()
    wait_for(lambda: node.used("responses") == 0, 30, "the responses to be dropped")
    wait_for(lambda: node.process_memory("RssAnon") < before + 6 * MIB, 30, "the memory to return")


def test_incomplete_requests_do_not_block_other_clients(node):
    for length in [MIB] * 100 + [30 * MIB] * 20:
        node.begin_request(length)
    for client in (node.client, node.connect()):
        assert client.produce("backlog", [VALUE]).error_code == 0
    node.server.wait_for_log("is incomplete while memory is short")
    assert node.process_memory("VmHWM") < LIMIT


def test_a_batch_above_the_shares_makes_progress_up_to_a_quarter_of_the_limit(node):
    batch = encode_batch([bytes(16 * MIB)])
    for offset in (1, 2):
        assert node.client.produce("backlog", batch=batch).error_code == 0
        assert len(node.client.fetch("backlog", offset).data) == len(batch)
    node.begin_request(LIMIT // 4 + 1)
    node.server.wait_for_log("exceeds a quarter of the memory limit")


@slow("decompresses a batch that is larger than the memory limit")
def test_a_batch_that_decompresses_to_more_than_the_limit_is_compacted(node):
    node.client.create_topic("table", 1, config={"cleanup.policy": "compact", "segment.ms": "100"})
    records = [(0, b"%d" % key, VALUE, []) for key in range(LIMIT // len(VALUE) + 1)]
    batch = encode_records([*records, (0, b"0", None, [])], (-1, -1, -1), "zstd")
    assert node.client.produce("table", batch=batch).error_code == 0
    wait_for(lambda: len(node.client.fetch("table").data) < len(batch), 60, "the compaction")
    assert node.process_memory("VmHWM") < LIMIT


def test_parked_fetches_of_many_partitions_take_turns(node):
    node.client.create_topic("wide", 100)
    for _ in range(110):
        node.connect().start("Fetch", 11, min_bytes=1, max_wait_ms=300_000, topics=from_start(100, "wide"))
    response = node.client.ask("Fetch", 11, topics=from_start(100, "wide"))
    assert {result["error_code"] for result in response["responses"][0]["partitions"]} == {0}
    wait_for(lambda: LIMIT / 20 < node.used("requests") < LIMIT / 10, 30, "the excess fetches to return")


def test_a_shrunk_response_does_not_wait_for_min_bytes(node):
    sizes = {"min_bytes": 50 * MIB, "max_bytes": 50 * MIB}
    response = node.client.ask("Fetch", 11, max_wait_ms=300_000, topics=from_start(PARTITIONS), **sizes)
    assert 0 < sum(bool(result["records"]) for result in response["responses"][0]["partitions"]) < PARTITIONS


@pytest.mark.parametrize(("partitions", "limit"), [(1, "fetch_sessions"), (500, "fetch_session_memory")])
def test_a_full_cache_keeps_its_sessions_until_their_connection_closes(node, partitions, limit):
    def open_session(client: Connection) -> int:
        return client.ask("Fetch", 11, session_epoch=0, topics=from_start(partitions, "other"))["session_id"]

    sessions = [open_session(node.client) for _ in range(SESSIONS + 1)]
    assert sessions[-1] == 0
    assert node.reached(limit)
    assert node.client.ask("Fetch", 11, session_id=sessions[0], session_epoch=1)["error_code"] == 0
    node.client.close()
    wait_for(lambda: node.used("fetch_sessions") == 0, 30, "the sessions to end")
    assert open_session(node.connect())


def test_a_limit_that_is_too_small_is_reported_and_the_data_opens(node):
    node.server.terminate()
    assert not node.server.log_lines("replicas on 2 shards")
    node.server.command.append("--memory-limit=32MiB")
    node.server.start()
    node.server.wait_for_log(f"32 MiB is too small for {PARTITIONS} replicas on 2 shards")
    node.server.wait_for_log("of topic backlog, so the node rejects the largest batches; set --memory-limit to")
    assert node.connect().fetch("backlog").values == [VALUE]


@pytest.mark.parametrize("validate_only", [False, True])
def test_what_cannot_fit_is_rejected_with_the_limit_that_it_needs(node, validate_only):
    def create(partitions=1, count=1, **config):
        configs = [{"name": name.replace("_", "."), "value": value} for name, value in config.items()]
        topic = {"num_partitions": partitions, "replication_factor": 1, "configs": configs}
        topics = [topic | {"name": f"topic-{next(numbers)}"} for _ in range(count)]
        result = node.client.ask("CreateTopics", 4, topics=topics, validate_only=validate_only, timeout_ms=20_000)
        return result["topics"][0]["error_message"] or ""

    numbers = itertools.count()
    assert "3008 replicas on one node. Set --memory-limit to at least 141MiB" in create(3_000)
    assert "Set --memory-limit to at least 160MiB" in create(max_message_bytes=str(40 * MIB))
    if not validate_only:
        errors = [create(count=50, leader_replication_throttled_replicas="0:1," * 4_000 + "0:1") for _ in range(6)]
        assert errors[:5] == [""] * 5
        assert "bytes of settings, ACLs, quotas and credentials. Set --memory-limit to at least" in errors[5]


def test_connections_beyond_the_limit_are_refused_until_others_close(node):
    resource = pytest.importorskip("resource")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with ExitStack() as flood:
        for _ in range(1_400):
            flood.enter_context(socket.create_connection((HOST, node.server.port)))
        node.server.wait_for_log("1365 connections are open, and more do not fit into memory; set --memory-limit above")
        assert node.client.fetch("backlog").values == [VALUE]
    wait_for(lambda: node.web.scrape().sum("chronik_connections_open") < 10, 30, "the connections to close")
    assert node.connect().fetch("backlog").values == [VALUE]


def test_memory_that_no_share_counts_limits_connections_and_stops_no_client(tmp_path):
    """The stacks and tables of many shards are in no share."""
    with single_server(tmp_path / "data", "--shards=48", "--memory-limit=32MiB") as server, ExitStack() as flood:
        server.wait_for_log("of its 32 MiB of memory, so it slows clients down")
        client = flood.enter_context(Connection(server.address, timeout=20))
        for _ in range(200):
            flood.enter_context(socket.create_connection((HOST, server.port)))
        server.wait_for_log("128 connections are open, and more do not fit into memory")
        client.create_topic("orders", 1)
        assert client.produce("orders", [VALUE]).error_code == 0
        assert client.fetch("orders").values == [VALUE]


def with_large_window(count: int, prefix: bytes = b"") -> bytes:
    """Returns a batch of `count` values whose zstd frame declares a window of 128 MiB."""
    plain = encode_records([(0, None, VALUE, [])] * count, (-1, -1, -1), "none")
    compressor = zstd.ZstdCompressor(options={zstd.CompressionParameter.window_log: 27})
    payload = prefix + compressor.compress(plain[61:]) + compressor.flush()
    body = (4).to_bytes(2) + plain[23:61] + payload
    return plain[:8] + (len(body) + 9).to_bytes(4) + plain[12:17] + crc32c(body).to_bytes(4) + body


@pytest.mark.parametrize("prefix", [b"", zstd.compress(b"")], ids=["one frame", "after an empty frame"])
def test_no_stored_batch_fills_a_large_window(node, prefix):
    node.client.create_topic("windows", 1)
    small, medium, large = (with_large_window(count, prefix) for count in (2, 20, 60))
    assert [node.client.produce("windows", batch=batch).error_code for batch in (small, medium)] == [0, 0]
    stored = node.client.fetch("windows")
    assert stored.values == [VALUE] * 22
    assert [batch[61:] in stored.data for batch in (small, medium)] == [True, False]
    assert node.client.produce("windows", batch=large).error_code == MESSAGE_TOO_LARGE
    assert node.process_memory("VmHWM") < LIMIT


@slow("writes 120,000 batches")
def test_segments_close_when_their_indexes_fill_their_share(node):
    node.client.create_topic("dense", 1, config={"index.interval.bytes": "0"})
    batch = encode_batch([b"x"])
    for _ in range(120):
        for request in [node.client.start_produce("dense", batch, acks=1) for _ in range(1_000)]:
            node.client.finish_produce(request)

    def has_two_segments() -> bool:
        node.client.produce("dense", [b"x"])
        return any(len(list(replica.glob("*.log"))) > 1 for replica in node.server.data.glob("*-0"))

    wait_for(has_two_segments, 30, "a second segment")
    assert node.used("indexes") < LIMIT / 50
