"""A node reads each byte once, shares syncs among the requests of a connection, and compresses outside its shards."""

import gzip
import random
from pathlib import Path

import pytest

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.applications import open_transaction
from tests.support.group_requests import find_coordinator, timeline_events
from tests.support.platforms import needs_proc
from tests.tools.parity.batches import HEADER, TRANSACTIONAL, batch, batch_headers
from tests.tools.parity.partition import now_ms

MIB = 1 << 20
GZIP = 1


def bytes_read() -> int:
    return int(Path("/proc/self/io").read_text().split()[1])


def write(connection: Connection, batches: list[bytes]) -> list[int]:
    """Sends all batches before it reads a response, and returns their offsets."""
    sent = [connection.start_produce("t", records, timeout_ms=60_000) for records in batches]
    results = [connection.finish_produce(request) for request in sent]
    assert {result.error_code for result in results} == {0}
    return [result.base_offset for result in results]


def start_fetch(connection: Connection, offset: int, limit: int, **fields) -> int:
    partition = {"partition": 0, "fetch_offset": offset, "partition_max_bytes": limit}
    return connection.start("Fetch", 11, topics=[{"topic": "t", "partitions": [partition]}], **fields)


def finish_fetch(connection: Connection, request: int) -> dict:
    result = connection.finish("Fetch", 11, request)["responses"][0]["partitions"][0]
    return result | {"offsets": [header["base_offset"] for header in batch_headers(result["records"])]}


def start_commit(connection: Connection, offset: int) -> int:
    topics = [{"name": "t", "partitions": [{"partition_index": 0, "committed_offset": offset}]}]
    return connection.start("OffsetCommit", 5, group_id="g", topics=topics)


def finish_commit(connection: Connection, request: int) -> None:
    assert connection.finish("OffsetCommit", 5, request)["topics"][0]["partitions"][0]["error_code"] == 0


@pytest.fixture
def cluster(tmp_path):
    with chronik.Cluster(1, topics={"t": 1}, data_dir=tmp_path) as cluster:
        yield cluster


@pytest.fixture
def client(cluster):
    with Connection(cluster.bootstrap_servers, timeout=60) as connection:
        yield connection


@needs_proc
@pytest.mark.parametrize(("size", "limit"), [(16_000, MIB), (600_000, MIB), (100_000, 3 * MIB)])
def test_a_backlog_is_read_once(client, size, limit):
    records = encode_batch([bytes(size)])
    for _ in range(12):
        write(client, [records] * (MIB // size + 1))
    before, offset, per_fetch = bytes_read(), 0, limit // len(records)
    while offset * size < 5 * MIB:
        assert finish_fetch(client, start_fetch(client, offset, limit))["offsets"] == [
            *range(offset, offset + per_fetch)
        ]
        offset += per_fetch
    assert 1 <= (bytes_read() - before) / (offset * size) < 1.2


@needs_proc
def test_a_fetch_that_waits_for_more_bytes_reads_only_the_new_ones(cluster, client):
    large, small = encode_batch([bytes(900_000)]), encode_batch([b"x"])
    for _ in range(7):
        write(client, [large])
    total, before = 7 * len(large) + 30 * len(small), bytes_read()
    with Connection(cluster.bootstrap_servers, timeout=60) as consumer:
        request = start_fetch(consumer, 0, total, min_bytes=total, max_wait_ms=30_000)
        wait_for(lambda: cluster.stats()["fetches_parked"])
        for _ in range(30):
            write(client, [small])
        assert finish_fetch(consumer, request)["offsets"] == [*range(37)]
    assert bytes_read() - before < 1.2 * total


def test_a_read_in_several_steps_lists_each_aborted_transaction_once(client):
    client.ask("FindCoordinator", 2, key="x", key_type=1)
    response = client.ask("InitProducerId", 5, transactional_id="x", transaction_timeout_ms=60_000)
    for _ in range(2):
        producer = {key: response[key] for key in ("producer_id", "producer_epoch")}
        for sequence in range(2):
            records = batch(
                [(None, bytes(600_000), now_ms())], attributes=TRANSACTIONAL, base_sequence=sequence, **producer
            )
            topics = [{"name": "t", "partition_data": [{"index": 0, "records": records}]}]
            client.ask("Produce", 12, transactional_id="x", acks=-1, timeout_ms=60_000, topic_data=topics)
        response = client.ask("EndTxn", 5, transactional_id="x", committed=False, **producer)
    result = finish_fetch(client, start_fetch(client, 0, 4 * MIB, isolation_level=1))
    assert result["offsets"] == [*range(6)]
    assert [aborted["first_offset"] for aborted in result["aborted_transactions"]] == [0, 3]


@needs_proc
def test_batches_in_flight_are_not_read_back(cluster, client):
    records = encode_batch([bytes(900_000)])
    write(client, [records])
    with cluster.node(1).stall_disk():
        sent = [client.start_produce("t", records, timeout_ms=60_000) for _ in range(12)]
        wait_for(lambda: cluster.stats()["bytes_in"] > 13 * len(records))
        before = bytes_read()
    assert [client.finish_produce(request).base_offset for request in sent] == [*range(1, 13)]
    assert bytes_read() - before < len(records)


def test_commits_of_one_connection_share_a_sync_and_keep_their_order(cluster, client):
    node = find_coordinator(cluster, "g")
    finish_commit(client, start_commit(client, 0))
    before = node.stats()["coordinator_batches"]
    # The later commits must not overtake the delayed one.
    with cluster.intercept(api="OffsetCommit", delay=0.05, times=1), node.stall_disk():
        sent = [start_commit(client, offset) for offset in range(1, 101)]
        wait_for(lambda: node.stats()["coordinator_batches"] == before + 100)
    for request in sent:
        finish_commit(client, request)
    (topic,) = client.ask("OffsetFetch", 5, group_id="g", topics=None)["topics"]
    assert topic["partitions"][0]["committed_offset"] == 100


@pytest.mark.parametrize("is_forwarded", [False, True])
@pytest.mark.parametrize("codec", ["producer", "zstd"])
def test_small_batches_do_not_overtake_large_ones_on_worker_threads(codec, is_forwarded):
    def compressed(value: bytes) -> bytes:
        records = [(None, value, now_ms())]
        return batch(records, attributes=GZIP, payload=gzip.compress(batch(records)[HEADER.size :], 1))

    # The third batch is large only once it is decompressed.
    values = [random.Random(1).randbytes(500_000), b"small", bytes(3 * MIB), b"small"] * 3
    with chronik.Cluster(3, topics={"t": {"partitions": 1, "config": {"compression.type": codec}}}) as cluster:
        node = cluster.followers("t")[0] if is_forwarded else cluster.leader("t")
        with Connection(node.pinned_bootstrap_servers, timeout=60) as client:
            assert write(client, [*map(compressed, values)]) == [*range(len(values))]
        assert str(timeline_events(cluster, "request")).count("on a worker thread") == 6


def test_a_transaction_stays_committed_if_the_power_fails_right_after_its_response():
    with chronik.Cluster(3, topics={"t": 1}) as cluster:
        for value in "abc":
            open_transaction(cluster.bootstrap_servers, "x", "t", value).commit_transaction(60)
            cluster.power_cut()
        assert [record.text for record in cluster.wait_for_records("t", 3, timeout=60)] == ["a", "b", "c"]
