"""Snapshot files: `snapshot.save(path)` and `Cluster.open(path)`.

server/test_stored_data.py opens the files of earlier releases.
"""

import asyncio
import os

import pytest
import zstandard
from confluent_kafka import Producer

import chronik
from chronik._cluster.base import runtime_of
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.tiers import slow
from tests.tools.stored_data import produce_at_leader, retry_until_ok

FILE_HEADER = b"chronik snapshot\0\x02"
YEAR = 365 * 86_400


def write(cluster, topic, *values):
    return produce_at_leader(cluster.controller().bootstrap_servers, topic, 0, encode_batch(values))


def values(node, topic):
    with Connection(node.bootstrap_servers) as connection:
        return [record.value for record in retry_until_ok(lambda: connection.fetch(topic)).records]


def new_producer_id(cluster):
    with Connection(cluster.controller().bootstrap_servers) as connection:
        return connection.ask("InitProducerId", 1, transactional_id=None)["producer_id"]


@pytest.fixture
def saved(tmp_path):
    with chronik.Cluster(3, config={"num.partitions": 5}) as cluster:
        cluster.create_topic("orders")
        write(cluster, "orders", b"one")
        snapshot = cluster.snapshot()
        write(cluster, "orders", b"too late")
    snapshot.save(tmp_path / "orders.chronik")
    return tmp_path / "orders.chronik"


@pytest.mark.parametrize("options", [{}, {"transport": "tcp", "shards": 2}], ids=str)
def test_clusters_opened_from_one_file_are_independent_and_reset_to_it(saved, options):
    before = saved.read_bytes()
    with chronik.Cluster.open(saved, **options) as first, chronik.Cluster.open(str(saved)) as second:
        assert write(first, "orders", b"two") == 1
        assert [values(node, "orders") for node in first.nodes] == [[b"one", b"two"]] * 3
        assert values(second.node(2), "orders") == [b"one"]
        first.reset()
        assert values(first.node(3), "orders") == [b"one"]
        with Connection(first.bootstrap_servers) as connection:
            new = {"name": "new", "num_partitions": -1, "replication_factor": -1}
            assert connection.ask("CreateTopics", 5, topics=[new])["topics"][0]["num_partitions"] == 5
    assert saved.read_bytes() == before


def test_async_cluster_opens_a_snapshot_file(saved):
    async def read():
        async with chronik.AsyncCluster.open(saved) as cluster:
            return values(await cluster.leader("orders"), "orders")

    assert asyncio.run(read()) == [b"one"]


@pytest.mark.parametrize("transport", ["inproc", "tcp"])
def test_snapshot_file_preserves_added_removed_and_stopped_nodes(tmp_path, transport):
    with chronik.Cluster(3, first_node_id=10, racks=["a", "b", "c"], transport=transport) as cluster:
        cluster.create_topic("orders")
        write(cluster, "orders", b"one")
        cluster.add_node(rack="d")
        cluster.remove_node(10)
        cluster.node(11).kill()
        cluster.snapshot().save(tmp_path / "file")
    with chronik.Cluster.open(tmp_path / "file", transport=transport) as cluster:
        nodes = [(node.id, node.rack, node.is_running) for node in cluster.nodes]
        assert nodes == [(11, "b", False), (12, "c", True), (13, "d", True)]
        assert write(cluster, "orders", b"two") == 1
        cluster.node(11).restart()
        assert values(cluster.node(11), "orders") == [b"one", b"two"]
        assert cluster.add_node().id == 14


def test_the_clock_and_producer_ids_do_not_go_back(tmp_path):
    def produce_and_get_append_time(cluster):
        with Connection(cluster.leader("stamped").bootstrap_servers) as connection:
            offset = connection.produce("stamped", [b"v"]).base_offset
            return connection.fetch("stamped", offset).records[0].timestamp_ms

    with chronik.Cluster(1) as cluster:
        for _ in range(3):
            cluster.reset()
            used_id = new_producer_id(cluster)
        cluster.advance(YEAR)
        cluster.create_topic("stamped", config={"message.timestamp.type": "LogAppendTime"})
        saved_time = produce_and_get_append_time(cluster)
        cluster.snapshot().save(tmp_path / "file")
    with chronik.Cluster.open(tmp_path / "file") as cluster:
        assert new_producer_id(cluster) > used_id
        assert produce_and_get_append_time(cluster) >= saved_time


def test_opened_cluster_applies_explicit_retention_but_not_the_default(saved):
    with chronik.Cluster.open(saved) as cluster:
        cluster.create_topic("brief", config={"retention.ms": 1000})
        write(cluster, "brief", b"v")
        cluster.advance(YEAR)
        with Connection(cluster.leader("brief").bootstrap_servers) as connection:
            cluster.wait_for(lambda: connection.fetch("brief").error_code == 1, 30)
        assert values(cluster.leader("orders"), "orders") == [b"one"]


def age_snapshot_file(path, seconds):
    """Simulates opening the file `seconds` later by advancing its saved time.

    The clock of a cluster that is opened from the file starts at the saved time.
    """
    content = bytearray(zstandard.decompress(path.read_bytes().removeprefix(FILE_HEADER)))
    content[9:17] = (int.from_bytes(content[9:17], "big") + seconds * 1000).to_bytes(8, "big")
    path.write_bytes(FILE_HEADER + zstandard.compress(bytes(content)))


def test_expiry_times_count_from_the_opening_of_the_snapshot_file(tmp_path):
    def send_request(cluster, api, version, **fields):
        with Connection(cluster.bootstrap_servers) as connection:
            return connection.ask(api, version, **fields)

    def init_transactions(cluster):
        epochs = []

        def attempt():
            send_request(cluster, "FindCoordinator", 2, key="pay", key_type=1)
            response = send_request(cluster, "InitProducerId", 1, transactional_id="pay", transaction_timeout_ms=1000)
            epochs.append(response["producer_epoch"])
            return response["error_code"] == 0

        wait_for(attempt, 30)
        return epochs[-1]

    def commit(cluster):
        send_request(cluster, "FindCoordinator", 2, key="readers")
        topics = [{"name": "events", "partitions": [{"partition_index": 0, "committed_offset": 1}]}]
        response = send_request(cluster, "OffsetCommit", 7, group_id="readers", topics=topics)
        return response["topics"][0]["partitions"][0]["error_code"] == 0

    def active_producer_count(cluster):
        response = send_request(cluster, "DescribeProducers", 0, topics=[{"name": "events", "partition_indexes": [0]}])
        return len(response["topics"][0]["partitions"][0]["active_producers"])

    config = {"offsets.retention.minutes": 1440, "offsets.topic.num.partitions": 1}
    with chronik.Cluster(1, config=config | {"transaction.state.log.num.partitions": 1}) as cluster:
        cluster.create_topic("table", config={"cleanup.policy": "compact", "max.compaction.lag.ms": 86_400_000})
        cluster.create_topic("events", config={"retention.ms": 86_400_000})
        cluster.produce_many("table", ["a", "b", "c"], key="k")
        with Producer({"bootstrap.servers": cluster.bootstrap_servers, "enable.idempotence": True}) as producer:
            producer.produce("events", "e")
            assert producer.flush(30) == 0
        cluster.wait_for(lambda: commit(cluster), 30)
        assert init_transactions(cluster) == 0
        cluster.advance(1)
        cluster.snapshot().save(tmp_path / "file")
    age_snapshot_file(tmp_path / "file", YEAR)
    with chronik.Cluster.open(tmp_path / "file") as cluster:
        cluster.produce("table", "d", key="k")
        cluster.advance(60)
        assert (len(cluster.records("table")), len(cluster.records("events")), active_producer_count(cluster)) == (
            4,
            1,
            1,
        )
        assert cluster.committed("readers") == {("events", 0): 1}
        assert init_transactions(cluster) == 1
        cluster.advance(YEAR)
        assert (len(cluster.records("table")), len(cluster.records("events"))) == (1, 0)
        assert init_transactions(cluster) == 0


def test_snapshot_file_contains_users_and_acls_but_no_plaintext_secrets(tmp_path):
    acls = [chronik.Acl("alice", "describe", topic="orders")]
    config = {"delegation.token.secret.key": "sesame"}
    with chronik.Cluster(1, security="SASL_SSL", users={"alice": "sesame"}, acls=acls, config=config) as cluster:
        cluster.create_topic("orders")
        cluster.create_topic("plans")
        cluster.snapshot().save(tmp_path / "file")
    content = zstandard.decompress((tmp_path / "file").read_bytes().removeprefix(FILE_HEADER))
    assert b"alice" in content
    internal_password = runtime_of(cluster).internal_password.encode()
    assert not [secret for secret in (b"sesame", b"PRIVATE KEY", internal_password) if secret in content]
    with pytest.raises(chronik.InvalidValueError, match="has ACLs, which would not be enforced"):
        chronik.Cluster.open(tmp_path / "file").start()
    with chronik.Cluster.open(tmp_path / "file", config={"authorizer.class.name": ""}) as cluster:
        assert values(cluster.node(1), "plans") == []
    with chronik.Cluster.open(tmp_path / "file", security="SASL_PLAINTEXT", acls=[]) as cluster:
        alice = {"sasl.mechanism": "SCRAM-SHA-512", "sasl.username": "alice", "sasl.password": "sesame"}
        alice |= {"bootstrap.servers": cluster.bootstrap_servers, "security.protocol": "SASL_PLAINTEXT"}
        assert list(Producer(alice).list_topics(timeout=30).topics) == ["orders"]


def test_users_option_is_rejected_if_the_snapshot_has_no_running_majority(tmp_path):
    with chronik.Cluster(2) as cluster:
        cluster.node(2).kill()
        cluster.snapshot().save(tmp_path / "file")
    with pytest.raises(chronik.InvalidValueError, match="omit users="):
        chronik.Cluster.open(tmp_path / "file", security="SASL_PLAINTEXT", users={"alice": "secret"}).start()


@slow("writes megabytes of records")
def test_identical_replicas_are_stored_once(tmp_path):
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("noise")
        for _ in range(10):
            write(cluster, "noise", os.urandom(1_000_000))
        cluster.snapshot().save(tmp_path / "file")
    assert 10e6 < (tmp_path / "file").stat().st_size < 11e6
    with chronik.Cluster.open(tmp_path / "file") as cluster:
        assert cluster.end_offsets("noise") == {0: 10}


@pytest.mark.extended(reason="writes 150 MB, more than the compression window")
def test_replicas_larger_than_the_compression_window_are_stored_once(tmp_path):
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("noise")
        for _ in range(150):
            write(cluster, "noise", os.urandom(1_000_000))
        cluster.snapshot().save(tmp_path / "file")
    assert (tmp_path / "file").stat().st_size < 155e6


def test_a_declared_size_above_the_limit_is_rejected_before_decompression(tmp_path):
    # The file holds only the header of a Zstandard frame: magic number, flags, window size and content size.
    (tmp_path / "file").write_bytes(FILE_HEADER + b"\x28\xb5\x2f\xfd\xc0\x00" + (5 << 30).to_bytes(8, "little"))
    with pytest.raises(chronik.InvalidValueError, match=r"hold 5368709120 bytes together, but the limit is 4 GiB"):
        chronik.Cluster.open(tmp_path / "file")


@pytest.mark.parametrize(
    ("corrupt", "message"),
    [
        (lambda content: b"", "is not a chronik snapshot"),
        (lambda content: b"version https://git-lfs.example/spec/v1\n", "git lfs pull"),
        (lambda content: content[:-3], "is corrupt"),
        (lambda content: content[:200] + bytes([content[200] ^ 1]) + content[201:], "is corrupt"),
        (lambda content: FILE_HEADER + zstandard.compress(b"\xff" * 100), "is corrupt"),
        (lambda content: FILE_HEADER + zstandard.compress(bytes(100)), "is corrupt"),
        (lambda content: content.replace(FILE_HEADER, FILE_HEADER[:-1] + b"\x07"), "has version 7.*upgrade chronik"),
    ],
)
def test_invalid_snapshot_file_is_rejected_with_the_cause(saved, corrupt, message):
    saved.write_bytes(corrupt(saved.read_bytes()))
    with pytest.raises(chronik.InvalidValueError, match=f"orders.chronik .*{message}"):
        chronik.Cluster.open(saved)


@slow("reads many corrupt files")
def test_corrupt_content_in_a_valid_frame_does_not_crash_the_reader(saved):
    content = zstandard.decompress(saved.read_bytes().removeprefix(FILE_HEADER))
    rejected = 0
    for index in range(200):
        for corrupted in (
            content[:index],
            *(content[:index] + byte + content[index + 1 :] for byte in (b"\0", b"\x7f", b"\xff")),
        ):
            # Delete the file first: ext4 flushes a file to disk when it is overwritten, which is slow.
            saved.unlink()
            saved.write_bytes(FILE_HEADER + zstandard.compress(corrupted))
            try:
                chronik.Cluster.open(saved)
            except chronik.InvalidValueError:
                rejected += 1
    assert rejected > 200


def test_open_and_save_errors_name_the_cause_and_leave_no_file(saved, tmp_path):
    with pytest.raises(OSError, match=r"cannot read the snapshot .*missing: .*\(os error 2\)"):
        chronik.Cluster.open(tmp_path / "missing")
    with pytest.raises(chronik.InvalidValueError, match="nodes= cannot be used with a snapshot"):
        chronik.Cluster.open(saved, nodes=5)
    (tmp_path / "folder").mkdir()
    with chronik.Cluster(1) as cluster, pytest.raises(OSError, match="cannot write the snapshot"):
        cluster.snapshot().save(tmp_path / "folder")
    assert sorted(path.name for path in tmp_path.iterdir()) == ["folder", "orders.chronik"]
