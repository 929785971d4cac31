"""`chronik-server restore` from data directories that are stale, corrupt or unreadable, and its interruption."""

import os
import shutil
import signal
import time

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.backups import TIMEOUT, command, corrupt_record, serve, tree, values
from tests.support.ports import free_ports
from tests.support.tiers import slow

RECORDS = [b"record-%d" % number for number in range(6)]
PRICES = [b"tea-new", b"milk-new"]
needs_strace = pytest.mark.extended(reason="needs strace")


def files_with(data, text, pattern="*/*.log"):
    return [path for path in data.glob(pattern) if text in path.read_bytes()]


@pytest.fixture(scope="module")
def lost_cluster(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lost")
    with chronik.Cluster(3, data_dir=folder) as cluster:
        cluster.create_topic("prices", config={"cleanup.policy": "compact"})
        for value in (b"tea-old", *PRICES):
            cluster.produce("prices", value, key=value[:3])
        cluster.compact("prices")
        for value in RECORDS[:3]:
            cluster.produce("orders", value)
        wait_for(lambda: files_with(folder / "node-1", RECORDS[2]), TIMEOUT)
        cluster.node(1).stop()
        cluster.create_topic("later", replication_factor=2)
        for value in RECORDS[3:]:
            cluster.produce("orders", value)
    return folder


@pytest.fixture
def disks(lost_cluster, tmp_path):
    """Three data directories. The first has only half of `RECORDS`, and lacks the topic "later"."""
    ignore = shutil.ignore_patterns("space.reserved")
    return sorted(shutil.copytree(lost_cluster, tmp_path / "old", ignore=ignore).glob("node-*"))


def strace(calls, effect, *flags):
    if shutil.which("strace") is None:
        pytest.skip("no strace on PATH")
    return ["strace", "-fqq", "-o", os.devnull, f"-etrace={calls}", f"-einject={calls}:{effect}", *flags]


def orders(data):
    with serve(data) as server:
        return values(server.address, "orders")


def test_corrupt_parts_of_the_newest_disk_are_taken_from_a_stale_one(disks, tmp_path):
    stale, recent, _ = disks
    corrupt_record(stale, RECORDS[0])
    corrupt_record(recent, RECORDS[1])
    corrupt_record(recent, b"orders")
    for data, value in zip((stale, recent), PRICES, strict=True):
        (compacted,) = files_with(data, value, "*/compacted-*.log")
        compacted.write_bytes(compacted.read_bytes().replace(value, value.upper()))
    (stale / compacted.parent.name / "compacted").write_text("corrupt")
    before = tree(stale.parent)
    for flags in (["--dry-run"], []):
        report = command(tmp_path / "new", "restore", stale, recent, "--node-id=3", *flags)
        assert f"later-0 0 0 {recent} intact" in report
        assert "orders-0 0 6 merged intact" in report
        assert "prices-0 0 3 merged intact" in report
    assert tree(stale.parent) == before
    with serve(tmp_path / "new", "--node-id=3") as server:
        assert [values(server.address, topic) for topic in ("orders", "prices")] == [RECORDS, PRICES]


def test_records_that_no_source_can_supply_are_dropped_only_on_request(disks, tmp_path):
    (stale, recent, third), new = disks, tmp_path / "new"
    corrupt_record(recent, RECORDS[4])
    before = tree(tmp_path)
    for flags in (["--dry-run"], []):
        assert "orders-0 loses offsets 4 to 5" in command(new, "restore", stale, recent, *flags, code=1)
    assert "orders-0 loses offsets 4 to 5" in command(stale, "recover", "--from", recent, code=1)
    assert f"orders-0 0 6 {third} intact" in command(new, "restore", *disks, "--dry-run")
    assert tree(tmp_path) == before
    command(new, "restore", stale, recent, "--accept-loss")
    assert orders(new) == RECORDS[:4]


@slow("runs several commands")
def test_lost_metadata_and_lost_partitions_are_reported(disks, tmp_path):
    (_, recent, third), new = disks, tmp_path / "new"
    shutil.rmtree(files_with(third, RECORDS[0])[0].parent)
    assert "orders-0 0 0 LOST" in command(new, "restore", third, "--dry-run", code=1)
    corrupt_record(recent, b"later")
    assert "the metadata log loses offsets" in command(new, "restore", recent, code=1)
    assert "to `chronik-server restore` instead" in command(recent, "recover", "--from", third, code=1)
    # Earlier releases did not store the topic in its directory.
    for label in recent.glob("*/topic"):
        label.unlink()
    assert "its topic is unknown" in command(new, "restore", recent, "--accept-loss", "--node-id=1")
    assert orders(new) == RECORDS


@needs_strace
def test_unreadable_files_count_as_corrupt(disks, tmp_path):
    (stale, recent, third), new = disks, tmp_path / "new"
    (segment,) = files_with(recent, RECORDS[0])
    failing = strace("pread64,preadv2", "error=EIO", f"-P{segment}", f"-P{segment.with_name('state')}")
    assert "orders-0 loses all offsets from 3" in command(new, "restore", stale, recent, code=1, wrapper=failing)
    command(new, "restore", recent, third, "--node-id=1", wrapper=failing)
    assert orders(new) == RECORDS
    assert "orders: 0" in command(recent, "backup", tmp_path / "backup", "--allow-incomplete", wrapper=failing)
    assert "orders-0 0 0 CORRUPT" in command(recent, "recover", "--discard-corrupt", wrapper=failing)
    assert RECORDS[-1] in segment.read_bytes()


@needs_strace
def test_no_node_starts_after_a_killed_restore_until_it_is_repeated(disks, tmp_path):
    new = tmp_path / "new"
    for sync in (1, 15):
        command(new, "restore", *disks, code=-signal.SIGKILL, wrapper=strace("fsync", f"signal=KILL:when={sync}"))
        assert "was interrupted" in command(new, f"--bind=127.0.0.1:{free_ports(1)[0]}", code=1)
    command(new, "restore", *disks)
    assert orders(new) == RECORDS


@needs_strace
def test_killed_recovery_requires_its_other_disks(disks, tmp_path):
    stale, recent, third = disks
    command(stale, "recover", "--from", recent, code=-signal.SIGKILL, wrapper=strace("fsync", "signal=KILL:when=4"))
    for data, *arguments in (
        [stale, "recover"],
        [stale, "recover", "--from", third],
        [tmp_path / "new", "restore", stale],
    ):
        assert f"was reading {recent} (node 2)" in command(data, *arguments, code=1)
    assert "is not empty" in command(stale, "restore", recent, code=1)
    command(tmp_path / "new", "restore", stale, "--accept-loss")
    command(stale, "recover", "--from", recent)
    assert orders(stale) == RECORDS


@slow("waits for a retention twice")
@pytest.mark.parametrize("source", ["backup", "old"])
def test_records_do_not_age_before_the_restore(tmp_path, source):
    retention_ms = 4_000
    with serve(tmp_path / "old") as server, Connection(server.address) as connection:
        connection.create_topic("orders", 1, config={"retention.ms": str(retention_ms)})
        connection.create_topic("expiring", 1, config={"retention.ms": "1"})
        assert connection.produce("orders", RECORDS).error_code == 0
        expiry = time.time() + retention_ms / 1_000
        command(tmp_path / "old", "backup", tmp_path / "backup")
    wait_for(lambda: time.time() > expiry, TIMEOUT, "the records to pass their retention")
    command(tmp_path / "new", "restore", tmp_path / source)
    with serve(tmp_path / "new") as server, Connection(server.address) as connection:
        assert connection.produce("expiring", RECORDS).error_code == 0
        wait_for(lambda: connection.list_offsets("expiring", -2).offset, TIMEOUT, "a check of the retention")
        assert connection.fetch("orders").values == RECORDS
        wait_for(lambda: connection.list_offsets("orders", -2).offset, TIMEOUT, "the records to expire")
