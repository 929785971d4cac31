"""The journal of a data directory: its replay after a machine crash, and the commands that read such a directory."""

import os
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.backups import TIMEOUT, command, serve, tree, values
from tests.support.journals import TOPIC, produce, produce_until_journaled, write_and_cut_power
from tests.support.platforms import needs_proc
from tests.support.ports import free_ports
from tests.support.servers import single_server
from tests.support.tiers import slow

# The first tier replays a stored journal, in test_stored_data.py.
pytestmark = slow("a node needs 1,000 syncs to create a journal")


@pytest.fixture(scope="module")
def crashed(tmp_path_factory):
    """A data directory and its values. The tests share it, because a node needs 1,000 syncs to create a journal."""
    data = tmp_path_factory.mktemp("crashed") / "data"
    return data, write_and_cut_power(data)


@pytest.fixture
def written(crashed, tmp_path):
    """Copies the crashed directory to `tmp_path / "data"`, and returns the acknowledged values."""
    data, acknowledged = crashed
    shutil.copytree(data, tmp_path / "data")
    return acknowledged


def stored_values(data):
    with serve(data) as server:
        return [value.decode() for value in values(server.address, TOPIC)]


def dumped_values(data):
    return re.findall(r"order-\d+", command(data, "dump", "--topic", TOPIC, "--json"))


def test_acknowledged_records_are_read_from_the_journal_by_a_dump_a_backup_a_restore_and_a_start(written, tmp_path):
    data, backup = tmp_path / "data", tmp_path / "backup"
    before = tree(data)
    assert dumped_values(data) == written
    command(data, "backup", backup)
    for source in (backup, data):
        command(tmp_path / f"from-{source.name}", "restore", source)
        assert stored_values(tmp_path / f"from-{source.name}") == written
    assert tree(data) == before
    assert stored_values(data) == written
    assert "restored recent writes from the journal" in data.with_suffix(".log").read_text()


def test_a_replay_does_not_change_a_hard_linked_copy(written, tmp_path):
    data, copy = tmp_path / "data", tmp_path / "copy"
    shutil.copytree(data, copy, copy_function=os.link, ignore=shutil.ignore_patterns("lock", "space.reserved"))
    before = tree(copy)
    assert stored_values(data) == written
    assert tree(copy) == before
    assert stored_values(copy) == written


def test_a_flipped_bit_in_the_journal_is_corrected(written, tmp_path):
    journal, value = tmp_path / "data" / "node" / "journal", written[-5].encode()
    assert value in journal.read_bytes()
    journal.write_bytes(journal.read_bytes().replace(value, bytes([value[0] ^ 1]) + value[1:]))
    assert stored_values(tmp_path / "data") == written


def test_a_node_with_a_corrupt_journal_copies_its_records_from_the_others(processes):
    node = processes[1]
    with Connection(node.address, timeout=TIMEOUT) as connection:
        written = produce_until_journaled(connection, node.data)
    node.kill()
    journal = node.data / "node" / "journal"
    journal.write_bytes(bytes(journal.stat().st_size))
    node.start()
    node.wait_for_log("recovered from the unclean stop")
    assert [value.decode() for value in values(node.address, TOPIC)] == written


def test_a_corrupt_journal_fails_the_start_and_the_commands_that_read_the_directory(written, tmp_path):
    data = tmp_path / "data"
    journal = data / "node" / "journal"
    journal.write_bytes(journal.read_bytes().replace(written[-5].encode(), written[-5].upper().encode()))
    error = command(data, f"--bind=127.0.0.1:{free_ports(1)[0]}", code=1)
    assert "node/journal is corrupt at byte" in error
    assert "run `chronik-server repair`" in error
    for arguments in (["backup", tmp_path / "backup"], ["dump"], ["recover"]):
        assert "node/journal is corrupt at byte" in command(data, *arguments, code=1)
    (data / "node/accept-data-loss").touch()
    assert "node/journal is corrupt at byte" in command(data, f"--bind=127.0.0.1:{free_ports(1)[0]}", code=1)


def test_a_restore_and_a_backup_report_a_corrupt_journal(written, tmp_path):
    data, new, backup = tmp_path / "data", tmp_path / "new", tmp_path / "backup"
    journal = data / "node" / "journal"
    journal.write_bytes(journal.read_bytes().replace(written[-5].encode(), written[-5].upper().encode()))
    command(data, "backup", backup, "--allow-incomplete")
    for arguments in ([data], [backup, "--dry-run"]):
        assert "node/journal is corrupt at byte" in command(new, "restore", *arguments, code=1)
    command(new, "restore", data, "--accept-loss")
    assert stored_values(new) == written[:-5]


def test_a_backup_of_a_running_node_includes_the_journaled_records(tmp_path):
    with serve(tmp_path / "data") as server, Connection(server.address, timeout=TIMEOUT) as connection:
        written = produce_until_journaled(connection, tmp_path / "data")
        command(tmp_path / "data", "backup", tmp_path / "backup")
    command(tmp_path / "restored", "restore", tmp_path / "backup")
    assert stored_values(tmp_path / "restored") == written


def test_a_dump_of_a_busy_node_has_every_acknowledged_record_and_reports_no_corruption(tmp_path):
    data = tmp_path / "data"
    with serve(data) as server, Connection(server.address, timeout=TIMEOUT) as connection, ThreadPoolExecutor() as pool:
        written = produce_until_journaled(connection, data)
        for _ in range(5):
            acknowledged, dumped = len(written), pool.submit(dumped_values, data)
            while not dumped.done():
                produce(connection, written, 1)
            assert dumped.result()[:acknowledged] == written[:acknowledged]


def test_a_killed_node_restores_the_records_that_it_had_not_written_to_their_segment(tmp_path):
    data = tmp_path / "data"
    with serve(data) as server, Connection(server.address, timeout=TIMEOUT) as connection:
        written = produce_until_journaled(connection, data)
    assert stored_values(data) == written


@needs_proc
def test_a_replica_continues_after_neither_the_journal_nor_the_segment_was_writable(tmp_path):
    data = tmp_path / "data"
    with single_server(data) as server, Connection(server.address, timeout=TIMEOUT) as connection:
        written = produce_until_journaled(connection, data)
        subprocess.run(["prlimit", f"--pid={server.process.pid}", "--fsize=0:"], check=True)
        assert connection.produce(TOPIC, [b"delayed"], timeout_ms=300).error_code != 0
        subprocess.run(["prlimit", f"--pid={server.process.pid}", "--fsize=unlimited:"], check=True)
        written.append("delayed")
        wait_for(
            lambda: connection.list_offsets(TOPIC).offset == len(written), TIMEOUT, "the sync of the delayed record"
        )
        produce(connection, written, 1)
    assert stored_values(data) == written


@pytest.mark.parametrize("stopped", ["cluster", "node"])
def test_a_test_cluster_leaves_no_journal(stopped, tmp_path):
    with chronik.Cluster(1, data_dir=tmp_path) as cluster:
        (identity,) = tmp_path.rglob("identity")
        with Connection(cluster.bootstrap_servers, timeout=TIMEOUT) as connection:
            produce_until_journaled(connection, identity.parent.parent)
        (cluster if stopped == "cluster" else cluster.leader(TOPIC)).stop()
        assert list(tmp_path.rglob("journal*")) == []


def test_the_reserve_includes_the_journal_only_while_it_exists(written, tmp_path):
    data = tmp_path / "data"
    assert (data / "space.reserved").stat().st_size == (16 << 20) + (data / "node" / "journal").stat().st_size
    assert stored_values(data) == written
    assert (data / "space.reserved").stat().st_size == 16 << 20
