"""A server whose volume is filled by other programs: what it rejects, what still works, and how it recovers."""

import os
import subprocess
from collections.abc import Generator
from contextlib import closing
from pathlib import Path

import pytest
from kafka import KafkaAdminClient, KafkaConsumer
from kafka.admin import ConfigResource, ConfigResourceType, NewTopic
from kafka.structs import TopicPartition

from chronik.testing import Connection, wait_for
from tests.support.backups import values
from tests.support.cli import run
from tests.support.journals import TOPIC, write_and_cut_power
from tests.support.servers import SERVER, Server
from tests.support.volumes import MIB, Volume

pytestmark = pytest.mark.extended(reason="needs unshare and nsenter")

REQUEST_TIMED_OUT, KAFKA_STORAGE_ERROR = 7, 56
# The node warns once, possibly while the volume is still being filled, so the free space before this text varies.
FULL_DISK_WARNING = "MiB free, 64 MiB required; rejecting produce requests"


def produce(server: Server, topic: str, value: bytes) -> int:
    with Connection(server.address, timeout=10) as connection:
        return connection.produce(topic, [value]).error_code


@pytest.fixture
def volume(tmp_path: Path) -> Generator[Volume]:
    volume = Volume(tmp_path / "volume")
    yield volume
    volume.close()


@pytest.fixture
def server(volume: Volume) -> Generator[Server]:
    with volume.serve() as server:
        yield server


@pytest.fixture
def topics(server: Server) -> None:
    with admin_client(server) as admin:
        admin.create_topics([NewTopic("kept", 1, 1), NewTopic("large", 1, 1)])
    assert produce(server, "kept", b"first") == 0
    for _ in range(120):
        assert produce(server, "large", os.urandom(MIB - 1_000)) == 0


def admin_client(server: Server) -> closing[KafkaAdminClient]:
    return closing(KafkaAdminClient(bootstrap_servers=server.address))


def assert_group_can_consume_and_commit(server: Server, end: int) -> None:
    """Asserts that a consumer can join a group, read up to offset `end`, commit, and fetch the committed offset."""
    partition = TopicPartition("kept", 0)
    consumer = KafkaConsumer("kept", bootstrap_servers=server.address, group_id="readers", auto_offset_reset="earliest")
    consumer.topics()  # kafka-python can lose its assignment if it joins the group before it has metadata

    def has_read() -> bool:
        consumer.poll(100)
        return partition in consumer.assignment() and consumer.position(partition) == end

    wait_for(has_read, 15, "records for the group")
    consumer.commit()
    assert consumer.committed(partition) == end
    consumer.close()


def test_nearly_full_disk_rejects_only_produce_requests(volume, server, topics):
    volume.fill(free_bytes=40 * MIB)
    assert produce(server, "kept", b"refused") == KAFKA_STORAGE_ERROR
    server.wait_for_log(FULL_DISK_WARNING)
    wait_for(lambda: "problem: node 1 has a full disk" in run(server.address, "cluster describe").output.decode(), 20)
    assert_group_can_consume_and_commit(server, end=1)
    assert server.terminate() == 0
    server.start()
    assert_group_can_consume_and_commit(server, end=1)
    with admin_client(server) as admin:
        admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, "large", {"retention.bytes": "1000"})])
        admin.delete_topics(["large"])
    wait_for(lambda: produce(server, "kept", b"second") == 0, 20, "produce to succeed again")
    wait_for(lambda: "accepting produce requests again" in server.log(), 10)
    assert_group_can_consume_and_commit(server, end=2)


def test_full_disk_warning_reports_the_free_space(volume, server):
    assert server.terminate() == 0
    # The extra half MiB covers what the node writes before its first check.
    volume.fill(free_bytes=40 * MIB + MIB // 2)
    server.start()
    assert "is full: 40 MiB free, 64 MiB required" in server.log()


def test_topics_can_be_deleted_while_the_disk_is_completely_full(volume, server, topics):
    with volume.keep_full():
        assert produce(server, "kept", b"refused") == KAFKA_STORAGE_ERROR
        server.wait_for_log(FULL_DISK_WARNING)
        assert server.terminate() == 0
        server.start()
        with admin_client(server) as admin:
            # Write more metadata than fits in the last allocated block of the metadata log.
            admin.create_topics([NewTopic(f"{number}-{'x' * 200}", 1, 1) for number in range(30)], timeout_ms=0)
            admin.delete_topics(["large"])
            assert "large" not in admin.list_topics()
    volume.fill(free_bytes=120 * MIB)
    wait_for(lambda: produce(server, "kept", b"second") == 0, 20, "produce to succeed again")


def test_write_failure_despite_free_space_is_logged_with_its_cause(server):
    """Writes can fail although the volume has free space, as with a disk quota. The test uses a file size limit."""
    assert server.terminate() == 0
    server.command = ["prlimit", f"--fsize={MIB // 2}", *server.command]
    server.start()
    with admin_client(server) as admin:
        admin.create_topics([NewTopic("large", 1, 1)])
    with Connection(server.address) as connection:
        assert connection.produce("large", [bytes(MIB - 1_000)], timeout_ms=100).error_code == REQUEST_TIMED_OUT
    server.wait_for_log("has reached the file size limit; raise the limit")
    assert produce(server, "large", b"refused") == KAFKA_STORAGE_ERROR


def test_journal_is_replayed_on_a_full_disk_with_space_from_the_reserve(volume, tmp_path):
    crashed = tmp_path / "crashed"
    # These records exceed the 16 MiB that a node without a journal reserves.
    written = write_and_cut_power(crashed, large_records=110)
    assert volume.run("cp", "-r", "--sparse=never", crashed, volume.data) == 0
    volume.fill(free_bytes=0)
    with volume.serve() as server:
        assert [value.decode() for value in values(server.address, TOPIC)] == written


@pytest.mark.parametrize("remedy", ["free some space", "add a node"])
def test_a_removal_that_would_fill_a_disk_is_rejected_until_there_is_space(volume, processes, remedy):
    with admin_client(processes[1]) as admin:
        admin.create_topics([NewTopic("large", 1, 3)])
    for _ in range(20):
        run(processes[1].address, "produce large", input=b"x" * (MIB // 2) + b"\n")
    processes.join(4)
    volume.move_in(processes[4])
    volume.fill(free_bytes=135 * MIB)
    processes.wait_until_healthy()

    def remove() -> subprocess.CompletedProcess[str]:
        return subprocess.run(processes.remove_command(3), capture_output=True, text=True, timeout=120, check=False)

    rejected = remove()
    assert rejected.returncode == 1
    assert "node 4 needs 139 MiB of free disk space, of which 11 MiB are for new replicas" in rejected.stderr
    if remedy == "add a node":
        processes.join(5)
        processes.wait_until_healthy()
    else:
        volume.fill(free_bytes=150 * MIB)
    assert remove().returncode == 0
    replicas = processes[1].metadata(["large"]).topics[0].partitions[0].replicas
    assert sorted(replicas) == [1, 2, 5 if remedy == "add a node" else 4]


def test_a_backup_does_not_fill_the_data_volume(volume, tmp_path):
    backup, file = [SERVER, "--data-dir", volume.data, "backup"], volume.data.with_name("backup")
    with volume.serve() as server:
        run(server.address, "produce orders", input=(b"x" * (MIB // 2) + b"\n") * 8)
        volume.fill(free_bytes=130 * MIB)
        assert volume.run(*backup, file) == 1
        assert volume.run("sh", "-c", '"$@" - > "$0.streamed"', file, *backup) == 1
        assert volume.run(*backup, tmp_path / "elsewhere") == 0
        volume.fill(free_bytes=140 * MIB)
        assert volume.run(*backup, file) == 0


def test_a_recovery_from_other_disks_is_rejected_until_the_copies_fit(volume, processes):
    processes[1].kill()
    # kafka-python's admin client does not retry if it picks the killed node.
    for node in (processes[2], processes[3]):
        wait_for(lambda node=node: (listed := node.metadata()) and len(listed.brokers) == 2, node.timeout)
    with admin_client(processes[2]) as admin:
        admin.create_topics([NewTopic("orders", -1, -1, replica_assignments={0: [2]})])
    run(processes[2].address, "produce orders", input=b"first\n")
    processes.kill()
    assert volume.run("cp", "-r", processes[1].data, volume.data) == 0
    recover = [SERVER, "recover", "--data-dir", volume.data, "--from", processes[2].data]
    volume.fill(free_bytes=128 * MIB)
    assert volume.run(*recover) == 1
    volume.fill(free_bytes=130 * MIB)
    assert volume.run(*recover) == 0
