"""`chronik-server backup` and `restore`."""

import contextlib
import itertools
import re
import shutil
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Producer, TopicPartition
from confluent_kafka.admin import AdminClient

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.backups import (
    SETTINGS,
    TIMEOUT,
    Endpoints,
    command,
    committed_offset,
    consumer,
    corrupt_record,
    serve,
    transactional_producer,
    tree,
    values,
)
from tests.support.cli import run, wait_for_text
from tests.support.levels import wait_for_latest_level
from tests.support.platforms import IS_WINDOWS
from tests.support.ports import free_ports
from tests.support.registry import Registry, record
from tests.support.servers import SERVER, server_cluster, set_flags, single_server
from tests.support.tiers import slow
from tests.support.web import WebClient
from tests.tools.stored_data import DATA_DIR, read_users_acls_and_quotas

# A backup of the data that `fill` writes.
SAMPLE = DATA_DIR / "backups" / "version-1.backup"
ENTRY_MAGIC = bytes.fromhex("c40e1fe7")
FOREVER = {"retention.ms": "-1", "segment.ms": str(10**15)}
SECRET = "a-secret-that-only-these-tests-use"
PURGED_RECORDS = 20_000
takes_backups = slow("starts several servers")


def fill(server):
    """Writes a topic, an offset, a schema, a user and an ACL. The last record is in an open transaction."""
    with Connection(server.address, timeout=TIMEOUT) as connection:
        connection.create_topic("orders", config=FOREVER)
        user = {"name": "alice", "mechanism": 1, "iterations": 4096, "salt": b"salt", "salted_password": bytes(32)}
        connection.ask("AlterUserScramCredentials", 0, upsertions=[user])
        acl = {"resource_type": 2, "resource_name": "audit", "resource_pattern_type": 3, "principal": "User:alice"}
        connection.ask("CreateAcls", 1, creations=[acl | {"host": "*", "operation": 3, "permission_type": 3}])
    Registry.of(server).register("orders-value", record("id"))
    producer = transactional_producer(server.address)
    for value, finish in [("first", producer.commit_transaction), ("open", producer.flush)]:
        producer.begin_transaction()
        producer.produce("orders", value)
        finish(TIMEOUT)
    with consumer(server.address) as reader:
        reader.commit(offsets=[TopicPartition("orders", 0, 1)], asynchronous=False)


def check_filled_and_append(server):
    assert committed_offset(server.address, "orders") == 1
    assert "retention.ms -1" in " ".join(run(server.address, "configs --topic orders").lines)
    assert Registry.of(server).get("/subjects/orders-value/versions/1")["schema"] == record("id")
    access = read_users_acls_and_quotas(server.address)
    assert [user["user"] for user in access["users"]] == ["alice"]
    assert [acl["resource_name"] for acl in access["acls"]] == ["audit"]
    producer = transactional_producer(server.address)
    producer.begin_transaction()
    producer.produce("orders", "new")
    producer.commit_transaction(TIMEOUT)
    assert values(server.address, "orders") == [b"first", b"new"]


def cluster_id(server):
    with Connection(server.address, timeout=TIMEOUT) as connection:
        return connection.ask("Metadata", 7, topics=[])["cluster_id"]


def test_backup_of_a_running_node_restores_to_a_new_cluster(tmp_path):
    old, new, file = tmp_path / "old", tmp_path / "new", tmp_path / "backup"
    (tmp_path / "backup.partial").write_text("left by an interrupted backup")
    with serve(old) as server:
        fill(server)
        old_id = cluster_id(server)
        assert f"Backed up node 1 of cluster {old_id}" in command(old, "backup", file)
    assert "already exists" in command(old, "backup", file, code=1)
    assert "is intact" in command(new, "restore", file, "--dry-run")
    assert not new.exists()
    assert re.search("orders-0 0 3 intact .* Aborted the open transaction", command(new, "restore", file))
    if not IS_WINDOWS:
        assert [path for path in [file, new, *new.rglob("*")] if path.stat().st_mode & 0o077] == []
    with serve(new) as server:
        assert cluster_id(server) != old_id
        check_filled_and_append(server)


@pytest.mark.parametrize("version", [1, 2])
@takes_backups
def test_stored_backup_is_restored_and_copied_again_through_a_pipe(version, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    (first / "lost+found").mkdir(parents=True)
    command(first, "restore", SAMPLE.with_stem(f"version-{version}"), "--node-id=7")
    stream = subprocess.run([SERVER, "backup", "-", "--data-dir", first], capture_output=True, check=True).stdout
    subprocess.run([SERVER, "restore", "-", "--data-dir", second], input=stream, capture_output=True, check=True)
    with serve(second, "--node-id=7") as server:
        wait_for_latest_level(server.address)
        check_filled_and_append(server)


@takes_backups
def test_backup_that_lacks_partitions_fails_unless_that_is_allowed(tmp_path):
    with chronik.Cluster(3, data_dir=tmp_path / "data") as cluster:
        cluster.create_topic("orders", partitions=3, replication_factor=1)
    node = next(tmp_path.rglob("node/identity")).parent.parent
    assert "pass --allow-incomplete" in command(node, "backup", tmp_path / "first", code=1)
    assert "no complete replica of 2 of 3" in command(node, "backup", tmp_path / "second", "--allow-incomplete")
    error = command(tmp_path / "new", "restore", tmp_path / "first", code=1)
    assert re.search(r"use another backup, or pass --accept-loss.* empty or incomplete: orders: \d, \d", error)
    assert not (tmp_path / "new").exists()
    assert command(tmp_path / "new", "restore", tmp_path / "first", "--accept-loss").count("LOST") == 2
    # Release 0.6 wrote the stored file from such a node, and recorded nothing about its quality.
    for file in (tmp_path / "first", SAMPLE.with_stem("version-1-incomplete")):
        error = command(tmp_path / "none", "restore", file, "--dry-run", code=1)
        assert re.search(r"older than its date.* 2 of 3 partitions.* orders: \d, \d", error)
        command(tmp_path / "none", "restore", file, "--dry-run", "--accept-loss")


def test_running_test_cluster_is_backed_up_and_its_nodes_expose_the_time(tmp_path):
    with chronik.Cluster(3, data_dir=tmp_path / "data", http=True) as cluster:
        cluster.create_topic("orders", partitions=3, replication_factor=1)
        cluster.produce("orders", "first", partition=0)
        web, metric = WebClient(cluster.http_url), "chronik_backup_last_success_timestamp_seconds"
        assert web.scrape().values(metric) == [0, 0, 0]
        started = int(time.time())
        command(tmp_path / "data/node-2", "backup", tmp_path / "backup")
        assert [value >= started for value in web.scrape().values(metric)] == [True] * 3
    with restored(tmp_path / "backup") as server:
        assert values(server.address, "orders") == [b"first"]


@takes_backups
def test_backup_of_a_replacement_replica_is_incomplete_until_it_votes(tmp_path):
    with chronik.Cluster(3, data_dir=tmp_path / "data") as cluster:
        cluster.produce("orders", "first")
        node, data = cluster.node(3), max(tmp_path.rglob("node/identity")).parent.parent
        node.wipe()
        node.restart()
        wait_for(lambda: any(b"first" in path.read_bytes() for path in data.glob("*/*.log")), TIMEOUT)
        node.stop()
        assert "has no backup endpoint" in command(data, "backup", tmp_path / "running", code=1)
        early = shutil.copytree(data, tmp_path / "copy", ignore=shutil.ignore_patterns("lock"))
        assert "no complete replica" in command(early, "backup", tmp_path / "early", code=1)
        node.restart()
        node.readmit()
    error = command(data, "backup", tmp_path / "late", code=1)
    assert "only what this node had received" in error
    assert "no complete replica" not in error
    # Without its promotion, which is in its log, the new replica could still be copying.
    for segment in data.glob("*/*.log"):
        if b"first" in segment.read_bytes():
            shutil.rmtree(segment.parent)
            segment.parent.mkdir()
            (segment.parent / "state").touch()
    assert "no complete replica" in command(data, "backup", tmp_path / "empty", code=1)


def cluster_of(folder, size, **settings):
    """Prepares servers that authenticate each other. Topics have three replicas."""
    ports = {id: dict(zip(("kafka", "raft", "registry"), free_ports(3), strict=True)) for id in range(1, size + 1)}
    config = {**SETTINGS, "chronik.raft.secret": SECRET, "default.replication.factor": 3, **settings}
    servers = server_cluster(folder, ports=ports)
    for server in servers.values():
        server.command += [f"--schema-registry={server.ports['registry']}", *set_flags(config)]
    return servers


def create_on(server, topic, replicas, **config):
    new = {"name": topic, "num_partitions": -1, "replication_factor": -1}
    new |= {"assignments": [{"partition_index": 0, "broker_ids": replicas}]}
    new |= {"configs": [{"name": name, "value": value} for name, value in config.items()]}
    with Connection(server.address, timeout=TIMEOUT) as connection:
        assert connection.ask("CreateTopics", 4, topics=[new], timeout_ms=30_000)["topics"][0]["error_code"] == 0


def produce(server, topic, *records):
    errors = []
    with Producer({"bootstrap.servers": server.address, "enable.idempotence": True}) as producer:
        for value in records:
            producer.produce(topic, value, partition=0, on_delivery=lambda error, _: errors.append(error))
        producer.flush(TIMEOUT)
    assert errors == [None] * len(records)


@contextlib.contextmanager
def restored(file, *flags):
    """Restores a backup next to its file, and runs the new cluster."""
    data = file.with_suffix(".restored")
    node = re.search(r"Start it with node id (\d+)", command(data, "restore", file, *flags))[1]
    with serve(data, f"--node-id={node}") as server:
        yield server


def run_transactions(server, done, stop):
    """Transaction n writes n to each topic and commits the offset n. Its schema is registered first."""
    producer, registry = transactional_producer(server.address), Registry.of(server)
    with consumer(server.address) as reader:
        while not stop.is_set():
            number = len(done) + 1
            registry.register(f"subject-{number}", record(f"field{number}"))
            producer.begin_transaction()
            for topic in ("left", "right", "compacted", "expiring"):
                producer.produce(topic, str(number), key=str(number % 3))
            producer.send_offsets_to_transaction([TopicPartition("left", 0, number)], reader.consumer_group_metadata())
            producer.commit_transaction(TIMEOUT)
            done.append(number)


def move_and_purge(server, has_purged, stop):
    """Moves record n from one topic to another, without a transaction."""
    admin = AdminClient({"bootstrap.servers": server.address})
    with Producer({"bootstrap.servers": server.address, "linger.ms": 0}) as producer:
        for number in itertools.takewhile(lambda _: not stop.is_set(), range(PURGED_RECORDS)):
            producer.produce("moved", str(number))
            producer.flush(TIMEOUT)
            for purge in admin.delete_records([TopicPartition("purged", 0, number + 1)]).values():
                purge.result(TIMEOUT)
            has_purged.set()


def create_and_delete_topics(server, stop):
    with Connection(server.address, timeout=TIMEOUT) as connection:
        while not stop.is_set():
            connection.create_topic("temporary", partitions=3, timeout_ms=30_000)
            connection.delete_topic("temporary", timeout_ms=30_000)


@pytest.mark.extended(reason="runs five servers under load, and restores several backups")
def test_five_nodes_under_transactions_purges_compaction_and_topic_changes_give_consistent_backups(tmp_path):
    done, has_purged, stop, acknowledged = [], threading.Event(), threading.Event(), {}
    with cluster_of(tmp_path, 5) as servers, ThreadPoolExecutor() as pool:
        first = servers[1]
        endpoints = Endpoints(first.address, f"http://127.0.0.1:{first.ports['registry']}")
        compaction = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "50"}
        for topic, replicas, config in [
            ("left", [1, 2, 3], {}),
            ("right", [4, 5, 2], {}),
            ("purged", [5, 4, 3], {}),
            ("moved", [2, 1, 5], {}),
            ("compacted", [3, 4, 5], compaction),
            ("expiring", [4, 1, 2], {"segment.ms": "50", "retention.ms": "200"}),
        ]:
            create_on(first, topic, replicas, **config)
        produce(first, "purged", *map(str, range(PURGED_RECORDS)))
        clients = [pool.submit(run_transactions, endpoints, done, stop)]
        clients.append(pool.submit(move_and_purge, first, has_purged, stop))
        clients.append(pool.submit(create_and_delete_topics, first, stop))
        # The first commands go through a node, and the last connects to the peer listeners from elsewhere.
        remote = ["--node-id=9", f"--join=127.0.0.1:{servers[3].ports['raft']}", f"--set=chronik.raft.secret={SECRET}"]
        try:
            wait_for(has_purged.is_set, TIMEOUT)
            wait_for(lambda: len(done) > 10 and any(servers[3].data.glob("*/compacted")), TIMEOUT)
            for data, *flags in ([first.data], [servers[5].data], [tmp_path / "none", *remote]):
                file = tmp_path / f"backup-{data.name}"
                acknowledged[file] = len(done)
                command(data, "backup", file, *flags)
        finally:
            stop.set()
            for client in clients:
                client.result()
    for file, count_min in acknowledged.items():
        with restored(file) as server:
            count = committed_offset(server.address, "left")
            assert count >= count_min
            expected = [b"%d" % number for number in range(1, count + 1)]
            assert values(server.address, "left") == values(server.address, "right") == expected
            assert values(server.address, "compacted")[-3:] == expected[-3:]
            assert f"subject-{count}" in Registry.of(server).get("/subjects")
            moved, left = values(server.address, "moved"), values(server.address, "purged")
            assert len(left) < PURGED_RECORDS == len({*moved, *left})


@takes_backups
def test_node_that_is_stopped_or_behind_gives_a_complete_backup(tmp_path):
    records = [bytes(100_000)] * 50
    with cluster_of(tmp_path, 3, **{"replica.lag.time.max.ms": 1000}) as servers:
        create_on(servers[1], "orders", [3, 1, 2], **{"leader.replication.throttled.replicas": "*"})
        run(servers[1].address, "configs set --cluster leader.replication.throttled.rate=1000")
        behind = servers[3]
        behind.terminate()
        produce(servers[1], "orders", *records)
        assert "secret or certificate" in command(behind.data, "backup", tmp_path / "stopped", code=1)
        command(behind.data, "backup", tmp_path / "stopped", f"--set=chronik.raft.secret={SECRET}")
        # The throttle applies only to a replica outside the ISR.
        wait_for(lambda: set(servers[1].metadata(["orders"]).topics[0].partitions[0].in_sync) == {1, 2}, TIMEOUT)
        behind.spawn()
        wait_for(lambda: behind.metadata() and (behind.data / "backup.endpoint").exists(), TIMEOUT)
        command(behind.data, "backup", tmp_path / "behind")
        assert sum(path.stat().st_size for path in behind.data.glob("*/*.log")) < len(b"".join(records))
    for name in ("stopped", "behind"):
        with restored(tmp_path / name) as server:
            assert values(server.address, "orders") == records


@takes_backups
def test_unavailable_partition_or_majority_fails_the_backup_and_the_remedies_work(tmp_path):
    with cluster_of(tmp_path, 3) as servers:
        data = servers[1].data
        for topic, replicas in [("orders", [3, 2, 1]), ("alone", [3])]:
            create_on(servers[1], topic, replicas)
            produce(servers[1], topic, b"first")
        servers[3].kill()
        error = command(data, "backup", tmp_path / "failed", code=1)
        assert re.search(r"1 of 2 partitions .* alone-0 \(node 3: cannot connect .* pass --allow-incomplete", error)
        command(data, "backup", tmp_path / "partial", "--allow-incomplete")
        assert "alone-0 (node 3" in command(data, "restore", tmp_path / "partial", "--dry-run", code=1)
        servers[2].wait_for_log("backup lacks partitions")
        servers[2].kill()
        assert "or stop all nodes" in command(data, "backup", tmp_path / "minority", "--allow-incomplete", code=1)
        servers[1].kill()
        command(data, "backup", tmp_path / "minority", "--allow-incomplete")
        servers.start()
        command(data, "backup", tmp_path / "complete")
    for name, flags, alone in [("partial", ["--accept-loss"], []), ("complete", [], [b"first"])]:
        with restored(tmp_path / name, *flags) as server:
            assert (values(server.address, "orders"), values(server.address, "alone")) == ([b"first"], alone)


@takes_backups
def test_corrupt_replicas_are_taken_from_the_last_intact_one(tmp_path):
    with cluster_of(tmp_path, 3) as servers:
        create_on(servers[1], "orders", [1, 2, 3])
        produce(servers[1], "orders", b"first")
        for data in (servers[1].data, servers[2].data):
            wait_for(lambda data=data: any(b"first" in path.read_bytes() for path in data.glob("*/*.log")), TIMEOUT)
            corrupt_in_place(data, b"first")
        command(servers[1].data, "backup", tmp_path / "backup")
    with restored(tmp_path / "backup") as server:
        assert values(server.address, "orders") == [b"first"]


def corrupt_in_place(data, text):
    """Changes `text` in the one segment that has it, to which a node may be appending."""
    (segment,) = (path for path in data.glob("*/*.log") if text in path.read_bytes())
    with segment.open("r+b") as file:
        file.seek(segment.read_bytes().index(text))
        file.write(text.upper())


@takes_backups
def test_single_node_with_corrupt_metadata_and_a_corrupt_partition_backs_up_the_rest(tmp_path):
    data = tmp_path / "data"

    def back_up_the_rest(file):
        error = command(data, "backup", file, code=1)
        assert re.search("refunds-0 is corrupt.* pass --allow-incomplete", error)
        assert not file.exists()
        command(data, "backup", file, "--allow-incomplete")
        with restored(file, "--accept-loss") as new:
            assert (values(new.address, "orders"), values(new.address, "refunds")) == ([b"first"], [])

    with single_server(data) as server:
        for topic, value in [("orders", b"first"), ("refunds", b"second")]:
            create_on(server, topic, [1])
            produce(server, topic, value)
        corrupt_in_place(data, b"second")
        metadata = data / f"{1:032}-0"
        intact = shutil.copytree(metadata, tmp_path / "metadata")
        corrupt_in_place(data, b"orders")
        back_up_the_rest(tmp_path / "running")
    assert "otherwise copy the data directory" in command(data, "backup", tmp_path / "stopped", code=1)
    shutil.copytree(intact, metadata, dirs_exist_ok=True)
    back_up_the_rest(tmp_path / "stopped")


@takes_backups
def test_files_that_are_deleted_while_the_backup_is_written_stay_in_it_and_are_freed_afterwards(tmp_path):
    data, records = tmp_path / "data", [bytes([number]) * 500_000 for number in range(10)]
    (port,) = free_ports(1)
    web, log = WebClient(f"http://127.0.0.1:{port}"), data.with_suffix(".log")
    with serve(data, f"--metrics-port={port}") as server, Connection(server.address, timeout=TIMEOUT) as connection:
        for topic in ("deleted", "purged"):
            connection.create_topic(topic, config={"segment.bytes": str(2**20)})
            produce(server, topic, *records)
        segments = [path for path in data.glob("*/*.log") if path.stat().st_size > 500_000]
        with subprocess.Popen([SERVER, "backup", "-", "--data-dir", data], stdout=subprocess.PIPE) as backup:
            # The cut precedes the first byte, and the command then blocks on the pipe.
            start = backup.stdout.read(1)
            connection.delete_topic("deleted")
            admin = AdminClient({"bootstrap.servers": server.address})
            for purge in admin.delete_records([TopicPartition("purged", 0, len(records))]).values():
                purge.result(TIMEOUT)
            wait_for(lambda: not any(path.exists() for path in segments), TIMEOUT)
            assert any(data.glob("backup.pinned-*"))
            assert web.scrape().sum("chronik_backup_pinned_bytes") > 2 * sum(map(len, records))
            wait_for_text(log, "a backup keeps the space of deleted files")
            (tmp_path / "backup").write_bytes(start + backup.stdout.read())
        assert backup.returncode == 0
        wait_for(lambda: not any(data.glob("backup.pinned-*")), TIMEOUT)
        wait_for(lambda: web.scrape().values("chronik_backup_pinned_bytes") == [0], TIMEOUT)
        wait_for_text(log, "backup finished")
    with restored(tmp_path / "backup") as server:
        assert values(server.address, "deleted") == values(server.address, "purged") == records


@takes_backups
def test_backup_needs_the_secret_of_the_cluster_or_of_the_data_directory(tmp_path):
    file, raft = tmp_path / "backup", f"127.0.0.1:{free_ports(1)[0]}"
    join = ["--node-id=1", f"--join={raft}"]
    with single_server(tmp_path / "data", f"--raft-addr={raft}", settings={"chronik.raft.secret": SECRET}) as server:
        for flags in ([], [f"--set=chronik.raft.secret={SECRET.upper()}"]):
            assert "cannot reach the cluster" in command(tmp_path / "none", "backup", file, *join, *flags, code=1)
        endpoint = server.data / "backup.endpoint"
        assert IS_WINDOWS or endpoint.stat().st_mode & 0o077 == 0
        endpoint.write_text(endpoint.read_text() + "0")
        assert "node 1 does not respond" in command(server.data, "backup", file, code=1)
        assert not any(tmp_path.glob("backup*"))
        endpoint.unlink()
        command(server.data, "backup", file, *join, f"--set=chronik.raft.secret={SECRET}")


@pytest.mark.skipif(shutil.which("prlimit") is None, reason="needs prlimit")
@pytest.mark.extended(reason="creates 1,000 partitions")
def test_many_partitions_need_few_file_descriptors(tmp_path):
    data = tmp_path / "data"

    def back_up(name):
        subprocess.run(["prlimit", "-n32", SERVER, "backup", tmp_path / name, "--data-dir", data], check=True)

    with single_server(data, "--durability=os", program=["prlimit", "-n512", SERVER]) as server:
        with Connection(server.address, timeout=TIMEOUT) as connection:
            connection.create_topic("orders", partitions=1000, timeout_ms=TIMEOUT * 1000)
        back_up("running")
    back_up("stopped")


@takes_backups
def test_key_survives_if_a_transaction_replaces_it_and_is_compacted_during_the_backup(tmp_path):
    old, new, file = tmp_path / "old", tmp_path / "new", tmp_path / "backup"
    with serve(old) as server, Connection(server.address, timeout=TIMEOUT) as connection, ThreadPoolExecutor() as pool:
        # The records are dated 1970, so the lag keeps only the commit marker from being compacted.
        compaction = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "50"}
        connection.create_topic("prices", config={"min.compaction.lag.ms": "3600000", **compaction})
        with Producer({"bootstrap.servers": server.address}) as plain:
            plain.produce("prices", "old", key="tea", timestamp=1)
            plain.flush(TIMEOUT)
        producer = transactional_producer(server.address)
        producer.begin_transaction()
        producer.produce("prices", "new", key="tea", timestamp=1)
        producer.flush(TIMEOUT)
        backup = pool.submit(command, old, "backup", file)
        wait_for(lambda: any(tmp_path.glob("backup*")), TIMEOUT)
        # The backup takes its instant while the transaction continues.
        for _ in range(20):
            producer.produce("prices", "new", key="tea", timestamp=1)
            producer.flush(TIMEOUT)
        producer.commit_transaction(TIMEOUT)
        backup.result()
    command(new, "restore", file)
    with serve(new) as server:
        assert values(server.address, "prices") != []


@takes_backups
def test_decided_commit_is_completed_and_the_producers_next_transaction_is_aborted(tmp_path):
    late, early, new = tmp_path / "late", tmp_path / "early", tmp_path / "new"

    def segment_with(data, text):
        (segment,) = (path for path in data.glob("*/*.log") if text in path.read_bytes())
        return segment

    with serve(late) as server, Connection(server.address, timeout=TIMEOUT) as connection:
        for topic in ("left", "right"):
            connection.create_topic(topic)
        producer = transactional_producer(server.address)
        producer.begin_transaction()
        producer.produce("left", "debit")
        producer.produce("right", "credit")
        producer.flush(TIMEOUT)
        shutil.copytree(late, early, ignore=shutil.ignore_patterns("*.tmp", "space.reserved"))
        producer.commit_transaction(TIMEOUT)
        producer.begin_transaction()
        producer.produce("left", "undecided")
        producer.flush(TIMEOUT)
    # In the copy, "right" lacks the marker, "left" has the next transaction, and the coordinator has just decided.
    shutil.copy(segment_with(late, b"debit"), segment_with(early, b"debit"))
    coordinator, entries = segment_with(early, b"shop"), segment_with(late, b"shop").read_bytes()
    decision = entries.index(b"shop", coordinator.stat().st_size)
    coordinator.write_bytes(entries[: entries.index(ENTRY_MAGIC, decision)])
    command(early, "backup", tmp_path / "backup")
    assert re.search("Aborted .* of left-0. Committed .* of right-0", command(new, "restore", tmp_path / "backup"))
    with serve(new) as server:
        assert [values(server.address, topic) for topic in ("left", "right")] == [[b"debit"], [b"credit"]]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda data: data[:200], "truncated after byte 200"),
        (lambda data: data[:-9], "truncated after byte"),
        (lambda data: data.replace(b"first", b"worst"), "checksum mismatch"),
        (lambda _: (DATA_DIR / "format-1" / "snapshot.chronik").read_bytes(), "not a chronik backup"),
    ],
    ids=["short", "without-end", "corrupt", "foreign"],
)
def test_invalid_backup_is_rejected_and_nothing_changes(change, reason, tmp_path):
    (tmp_path / "backup").write_bytes(change(SAMPLE.read_bytes()))
    (tmp_path / "empty").mkdir()
    before = tree(tmp_path)
    for target, *flags in (["empty"], ["missing/data"], ["empty", "--dry-run"]):
        assert reason in command(tmp_path / target, "restore", tmp_path / "backup", *flags, code=1)
    assert tree(tmp_path) == before


@takes_backups
def test_unsuitable_directory_is_rejected_and_nothing_changes(tmp_path):
    data = tmp_path / "data"
    command(data, "restore", SAMPLE)
    corrupt_record(data, b"first")
    before = tree(tmp_path)
    assert "is not empty" in command(data, "restore", SAMPLE, code=1)
    assert "belongs to node 1" in command(data, "recover", "--node-id=2", code=1)
    assert "is in the source" in command(data / "inside", "restore", data, code=1)
    assert "pass one backup, or only" in command(tmp_path / "other", "restore", data, SAMPLE, code=1)
    assert "holds no data" in command(tmp_path / "other", "restore", data / "node", code=1)
    assert "orders-0 is corrupt" in command(data, "backup", tmp_path / "backup", code=1)
    assert "holds no data" in command(tmp_path / "other", "backup", tmp_path / "backup", code=1)
    assert "holds no data" in command(tmp_path / "other", "recover", code=1)
    assert "needs no recovery" in command(data, "recover", code=1)
    assert tree(tmp_path) == before


@slow("waits for a progress report")
def test_restore_shows_progress_and_no_node_starts_after_it_is_killed(tmp_path):
    data, log = tmp_path / "data", tmp_path / "log"
    restore = [SERVER, "restore", "-", "--data-dir", data]
    with (
        log.open("wb") as output,
        subprocess.Popen(restore, stdin=subprocess.PIPE, stderr=output, bufsize=0) as process,
    ):
        process.stdin.write(SAMPLE.read_bytes()[:-9])
        wait_for_text(log, "(100%)")
        process.kill()
    assert "was interrupted" in command(data, f"--bind=127.0.0.1:{free_ports(1)[0]}", code=1)
    command(data, "restore", SAMPLE)
    with serve(data) as server:
        check_filled_and_append(server)


PEAK_MEMORY = """import resource, subprocess, sys
subprocess.run(sys.argv[1:], check=True, capture_output=True)
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)"""


@pytest.mark.extended(reason="writes 600 MB")
def test_memory_is_flat_at_ten_times_the_data(tmp_path):
    old, batch, peaks = tmp_path / "old", encode_batch([bytes(100_000)]), []
    with serve(old, "--durability=os") as server, Connection(server.address, timeout=TIMEOUT) as connection:
        connection.create_topic("orders")
        for batches in (200, 1800):
            assert all(connection.produce("orders", batch=batch).error_code == 0 for _ in range(batches))
            file = tmp_path / f"backup-{batches}"
            for name, data in [("backup", old), ("restore", tmp_path / f"new-{batches}")]:
                measure = [sys.executable, "-c", PEAK_MEMORY, SERVER, name, file, "--data-dir", data]
                peaks.append(int(subprocess.check_output(measure)))
    small_backup, small_restore, large_backup, large_restore = peaks
    assert large_backup < 1.2 * small_backup
    assert large_restore < 1.2 * small_restore
