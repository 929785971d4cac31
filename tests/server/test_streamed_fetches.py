"""A large fetch reads its records while it sends them. The results are the same, and no corrupt byte is sent."""

import pytest

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.advice import corrupt_bytes
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import single_server
from tests.support.web import WebClient

MIB = 1 << 20
KAFKA_STORAGE_ERROR = 56
VALUES = [(b"value-%04d " % number).ljust(16_000, b".") for number in range(800)]


def request(offsets, partition_max_bytes, **options):
    limit = {"partition_max_bytes": partition_max_bytes}
    partitions = [{"partition": partition, "fetch_offset": offset, **limit} for partition, offset in enumerate(offsets)]
    return {"topics": [{"topic": "backlog", "partitions": partitions}], **options}


def used(web, use):
    return web.scrape().sum("chronik_memory_used_bytes", use=use)


def test_streamed_responses_equal_those_of_a_cluster_with_a_timeline_which_does_not_stream(tmp_path):
    with chronik.Cluster(1, data_dir=tmp_path, shards=3, topics={"backlog": 4}) as cluster:
        for number in range(240):
            values, state = [VALUES[number][: 4_000 + number * 50]] * 3, "committed" if number % 3 else "aborted"
            cluster.produce_many("backlog", values, partition=number % 4, transaction=state)
    requests = [
        request([offset] * 4, partition_max_bytes, max_bytes=max_bytes, isolation_level=isolation)
        for offset in (0, 41, 200)
        for partition_max_bytes in (300_000, MIB, 9 * MIB)
        for max_bytes in (700_000, 2 * MIB, 50 * MIB)
        for isolation in (0, 1)
    ]
    plain, streamed = [], []
    for timeline, results in ((True, plain), (False, streamed)):
        with chronik.Cluster(1, data_dir=tmp_path, shards=3, timeline=timeline) as cluster:
            cluster.end_offsets("backlog")
            with Connection(cluster.bootstrap_servers) as connection:
                for started in [connection.start("Fetch", 11, **fields) for fields in requests]:
                    results.extend(connection.finish("Fetch", 11, started)["responses"][0]["partitions"])
    assert sum(len(result["records"]) > 1_000_000 for result in plain) > 20
    for expected, result in zip(plain, streamed, strict=True):
        # A truncated batch stands for the Raft entries among the batches.
        length = len(expected["records"])
        assert len(result["records"]) - length < len(encode_batch([b""]))
        assert result | {"records": result["records"][:length]} == expected


@pytest.fixture
def node(tmp_path):
    """A server whose backlog is only in its segment, and a client of its metrics."""
    (port,) = free_ports(1)
    with single_server(tmp_path / "data", f"--metrics-port={port}", "--durability=os") as server:
        web = WebClient(f"http://{HOST}:{port}")
        with Connection(server.address) as connection:
            connection.create_topic("backlog")
            assert {connection.produce("backlog", [value]).error_code for value in VALUES} == {0}
        wait_for(lambda: used(web, "caches") == 0, 30, "an empty cache")
        yield server, web


def test_a_corrupt_batch_ends_the_response_early_and_fails_the_next_fetch(node):
    server, _ = node
    corrupt_bytes(server.data, VALUES[40])
    with Connection(server.address) as connection:
        result = connection.fetch("backlog")
        assert 0 < len(result.values) <= 40
        assert result.values == VALUES[: len(result.values)]
        assert len(result.data) > 1_000_000
        assert b"VALUE" not in result.data
        assert connection.fetch("backlog", 40).error_code == KAFKA_STORAGE_ERROR


def test_a_response_that_is_not_read_holds_little_memory_and_has_no_records_that_are_deleted_meanwhile(node):
    server, web = node
    with Connection(server.address) as slow, Connection(server.address) as other:
        started = slow.start("Fetch", 11, **request([0], 12 * MIB, max_bytes=12 * MIB))
        wait_for(lambda: used(web, "responses"), 30, "a full socket")
        assert used(web, "responses") < MIB
        other.ask("DeleteTopics", 3, topic_names=["backlog"], timeout_ms=30_000)
        records = slow.finish("Fetch", 11, started)["responses"][0]["partitions"][0]["records"]
        assert len(records) > 11 * MIB
        assert VALUES[0] in records
        assert VALUES[700] not in records
        assert slow.metadata([]).brokers
