"""`chronik-server recover`, after a cluster of three servers has lost its majority."""

import os
import shutil

import pytest
from confluent_kafka import TopicPartition

from chronik.testing import Connection, wait_for
from tests.support import journals
from tests.support.backups import TIMEOUT, command, committed_offset, consumer, corrupt_record, serve, tree, values
from tests.support.cli import run
from tests.support.tiers import slow


def create_topic(processes, name, replicas):
    assignments = [{"partition_index": 0, "broker_ids": replicas}]
    topic = {"name": name, "num_partitions": -1, "replication_factor": -1, "assignments": assignments}
    with Connection(processes[1].address, timeout=TIMEOUT) as connection:
        assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0


def produce(address, topic, value):
    run(address, f"produce {topic}", input=value + b"\n")


def wait_until_stored(data, value):
    wait_for(lambda: any(value in path.read_bytes() for path in data.glob("*/*.log")), TIMEOUT)


def in_sync_counts(address):
    with Connection(address, timeout=TIMEOUT) as connection:
        return {
            topic.name: min(len(found.in_sync) for found in topic.partitions) for topic in connection.metadata().topics
        }


@pytest.mark.extended(reason="restarts three servers several times")
def test_survivor_becomes_a_new_cluster_that_fences_old_members_and_grows_again(processes, tmp_path):
    data, address = tmp_path / "data3", processes[3].address
    for name, replicas in [("orders", [1, 2, 3]), ("elsewhere", [1, 2])]:
        create_topic(processes, name, replicas)
        produce(address, name, b"before")
    with consumer(address) as reader:
        offsets = [TopicPartition(name, 0, 1, "checkpoint") for name in ("orders", "elsewhere")]
        reader.commit(offsets=offsets, asynchronous=False)
    wait_until_stored(data, b"before")
    wait_until_stored(data, b"checkpoint")
    assert "in use by another node" in command(data, "recover", code=1)
    processes[3].kill()
    produce(processes[1].address, "orders", b"lost")

    before = tree(data)
    processes[2].kill()
    assert "a majority of the cluster is alive (2 of 3" in command(data, "recover", code=1)
    processes[1].kill()
    dry_run = command(data, "recover", "--dry-run")
    assert tree(data) == before
    for report in (dry_run, command(data, "recover")):
        assert "elsewhere-0 0 0 LOST: no replica on this node; nodes 1, 2 may have more" in report
        assert "orders-0 0 1 intact; nodes 1, 2 may have more" in report
    assert 'Group "billing" had consumed lost records' in (data / "node/recovered").read_text()

    # The old majority returns, and continues the old cluster.
    processes[3].start()
    processes[1].spawn()
    processes[2].start()
    produce(processes[2].address, "orders", b"old cluster")
    wait_for(lambda: all(f"node {id} belongs to another cluster" in processes[3].log() for id in (1, 2)), TIMEOUT)
    assert "not yet a member" not in processes[3].log()
    for name in ("orders", "elsewhere"):
        run(address, f"configs set --topic {name} min.insync.replicas=1")
        produce(address, name, b"after")
    assert [committed_offset(address, name) for name in ("orders", "elsewhere")] == [1, 0]

    # An old member that has applied no metadata does not know its cluster id, and is rejected too.
    for id in (1, 2):
        processes[id].kill()
    metadata = tmp_path / "data1" / f"{1:032}-0"
    for file in metadata.iterdir():
        file.unlink()
    (metadata / "state").touch()
    processes[1].spawn()
    processes[1].wait_for_log("node 3 belongs to another cluster")
    processes[1].kill()

    for id in (1, 2):
        shutil.rmtree(processes[id].data)
    for id in (1, 2):
        processes[id].start()
    wait_for(lambda: in_sync_counts(address) == {"orders": 3, "elsewhere": 2, "__consumer_offsets": 3}, TIMEOUT)
    assert values(address, "elsewhere") == [b"after"]
    processes[3].kill()
    produce(processes[1].address, "orders", b"without the survivor")
    assert values(processes[1].address, "orders") == [b"before", b"after", b"without the survivor"]


def test_corrupt_data_is_discarded_only_on_request(processes, tmp_path):
    data = tmp_path / "data1"
    create_topic(processes, "orders", [1, 2, 3])
    for value in (b"intact", b"rotten", b"later"):
        produce(processes[1].address, "orders", value)
    wait_until_stored(data, b"later")
    processes.kill()
    (segment,) = (path for path in data.glob("*/*.log") if b"rotten" in path.read_bytes())
    corrupt_record(data, b"rotten")
    unused = shutil.copytree(segment.parent, segment.parent.with_name(f"{segment.parent.name}-7"))
    unknown = shutil.copytree(segment.parent, data / f"{7:032}-0")
    before = tree(data)
    assert "pass --discard-corrupt" in command(data, "recover", code=1)
    assert "orders-0 0 1 CORRUPT" in command(data, "recover", "--dry-run")
    assert tree(data) == before
    assert "orders-0 0 1 CORRUPT" in command(data, "recover", "--discard-corrupt")
    with serve(data) as server:
        assert values(server.address, "orders") == [b"intact"]
    assert f"Kept {unused.name}, an unused replica of orders-0" in (data / "node/recovered").read_text()
    assert (unused / "diverged").exists()
    assert (unknown / "unknown-topic").exists()


def replica_with(data, value):
    (directory,) = {path.parent for path in data.glob("*/*.log") if value in path.read_bytes()}
    return directory


@slow("runs three servers and several commands")
def test_each_partition_comes_from_its_best_surviving_replica(processes, tmp_path):
    one, two, three = (tmp_path / f"data{id}" for id in (1, 2, 3))
    address = processes[2].address
    for name, replicas in [("orders", [2, 1, 3]), ("mine", [1]), ("theirs", [2]), ("gone", [3]), ("rot", [2, 1, 3])]:
        create_topic(processes, name, replicas)
        produce(address, name, f"first of {name}".encode())
    for name in (b"orders", b"rot"):
        wait_until_stored(one, b"first of " + name)
    processes[1].kill()
    run(address, "topics create later --partitions 1 --replication-factor 2")
    for name in ("orders", "later", "rot"):
        produce(address, name, f"second of {name}".encode())
    assert "in use by a running node" in command(one, "recover", "--from", two, code=1)
    processes.kill()
    corrupt_record(two, b"first of rot")

    copy, foreign = shutil.copytree(two, tmp_path / "copy"), tmp_path / "foreign"
    with serve(foreign):
        pass
    interrupted = shutil.copytree(three, tmp_path / "interrupted")
    (interrupted / "node/recovering").touch()
    before = tree(one), tree(two)
    for sources, message in [
        ([two, two], "pass each disk only once"),
        ([two, copy], "or a copy of it"),
        ([one], "pass each disk only once"),
        ([interrupted], "an interrupted recovery has changed the directory"),
        ([foreign], "belongs to cluster"),
        ([tmp_path / "missing"], "holds no data of a cluster"),
    ]:
        assert message in command(one, "recover", *(f"--from={source}" for source in sources), code=1)
    assert f"gone-0 0 1 {three} intact" in command(one, "recover", "--dry-run", "--from", two, "--from", three)
    dry_run = command(one, "recover", "--dry-run", "--from", two)
    assert (tree(one), tree(two)) == before

    replaced = replica_with(one, b"first of orders")
    for report in (dry_run, command(one, "recover", "--from", two)):
        assert f"{two} is the disk of node 2, with the most recent metadata" in report
        assert f"orders-0 0 2 {two} intact; node 3 may have more" in report
        assert f"mine-0 0 1 {one} intact" in report
        assert f"rot-0 0 2 merged intact; the replica in {two} is corrupt" in report
        assert "gone-0 0 0 - LOST" in report
    assert tree(two) == before[1]
    assert tree(replaced).items() >= {path: data for path, data in before[0].items() if path.parent == replaced}.items()

    processes[1].start()
    for id in (2, 3):
        shutil.rmtree(processes[id].data)
        processes[id].start()
    create_topic(processes, "new", [1, 2, 3])
    wait_for(lambda: in_sync_counts(address)["orders"] == 3, TIMEOUT)
    assert values(address, "orders") == [b"first of orders", b"second of orders"]
    assert values(address, "rot") == [b"first of rot", b"second of rot"]
    assert values(address, "later") == [b"second of later"]
    assert [values(address, name) for name in ("mine", "theirs")] == [[b"first of mine"], [b"first of theirs"]]
    assert any(b"first of orders" in path.read_bytes() for path in replaced.glob("*.log"))


@slow("runs three servers and several commands")
def test_the_only_replica_on_another_disk_is_salvaged_on_request(processes, tmp_path):
    one, two = tmp_path / "data1", tmp_path / "data2"
    create_topic(processes, "orders", [2])
    for value in (b"intact", b"rotten", b"later"):
        produce(processes[2].address, "orders", value)
    processes.kill()
    corrupt_record(two, b"rotten")
    before = tree(two)
    assert "pass --discard-corrupt" in command(one, "recover", "--from", two, code=1)
    assert f"orders-0 0 1 {two} CORRUPT" in command(one, "recover", "--from", two, "--discard-corrupt")
    assert tree(two) == before
    with serve(one) as server:
        assert values(server.address, "orders") == [b"intact"]


@slow("a node needs 1,000 syncs to create a journal")
def test_another_disk_supplies_the_records_that_only_its_journal_has(processes, tmp_path):
    one, two = tmp_path / "data1", tmp_path / "data2"
    create_topic(processes, journals.TOPIC, [2])
    processes.wait_until_healthy([journals.TOPIC])
    written = []
    with Connection(processes[2].address, timeout=TIMEOUT) as connection:
        wait_for(lambda: journals.produce(connection, written, 100) or (two / "node/journal").exists(), TIMEOUT)
        journals.produce(connection, written, 100)
        segment = journals.wait_for_segment(two, written[-1])
        length = segment.stat().st_size
        journals.produce(connection, written, 5)
    processes.kill()
    os.truncate(segment, length)
    assert f"orders-0 0 {len(written)} {two} intact" in command(one, "recover", "--from", two)
