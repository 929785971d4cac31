"""The data of earlier releases reaches the current cluster level by itself. `make upgrade-test` runs those releases."""

import shutil
import socketserver
import struct
import subprocess
import time
from contextlib import closing, contextmanager
from threading import Thread

import pytest

import chronik
from chronik.testing import Connection, encode_batch
from tests.support.advice import METADATA_DIRECTORY
from tests.support.backups import tree, values
from tests.support.levels import (
    HOLD_FLAG,
    LATEST_LEVEL,
    NO_DELAY_FLAG,
    OLDEST_LEVEL,
    RISE_DELAY,
    cluster_level,
    wait_for_latest_level,
)
from tests.support.listeners import HOST
from tests.support.servers import server_cluster, single_server
from tests.support.tiers import slow
from tests.tools.stored_data import DATA_DIR, SLOW_CLEANER, produce_at_leader, unpack

REMEDY = "otherwise stop all nodes, and then start them with this release"


def stored_servers(release, folder, *flags):
    """Prepares three nodes on the data directories of a release."""
    unpack(DATA_DIR / f"release-{release}" / "servers-stopped.tar.xz", folder)
    servers = server_cluster(folder, lambda _: {"shards": 1, "config": SLOW_CLEANER})
    for server in servers.values():
        server.command += flags
    return servers


def levels(servers):
    return {cluster_level(server.address) for server in servers}


def run_level_command(server, *arguments):
    command = [*server.command, "level", *arguments]
    return subprocess.check_output(command, env=server.environment, text=True, timeout=server.timeout)


@pytest.fixture
def single_node_of_0_1(tmp_path):
    """The data directory of a single node of release 0.1. Its topics `orders` and `plans` have no records."""
    unpack(DATA_DIR / "release-0.1" / "secured" / "cluster.tar.xz", tmp_path)
    return tmp_path / "data" / "node-1"


def test_reads_include_writes_with_acks_1_in_a_cluster_from_a_snapshot_of_release_0_6():
    """At level 6, the read gate ignored these writes, so the end offset lacked them until a follower had synced."""
    without_acls = {"authorizer.class.name": ""}
    with chronik.Cluster.open(DATA_DIR / "release-0.6" / "snapshot.chronik", config=without_acls) as cluster:
        cluster.create_topic("fresh")
        first, second = cluster.followers("fresh")
        leader = cluster.leader("fresh").bootstrap_servers
        with first.slow_disk(0.2), second.slow_disk(0.2), Connection(leader) as connection:
            for offset in range(3):
                written, end = connection.produce("fresh", [b"order"], acks=1), connection.list_offsets("fresh")
                assert (written.error_code, written.base_offset) == (0, offset)
                assert (end.error_code, end.offset) == (0, offset + 1)


def test_servers_wait_ten_minutes_by_default_unless_the_level_is_raised(tmp_path):
    with stored_servers("0.7", tmp_path) as servers:
        for server in servers.values():
            server.wait_for_log("this node allows the rise, which ends the rollback, in 600 s")
        assert levels(servers.values()) == {OLDEST_LEVEL}
        assert f"All nodes support level {LATEST_LEVEL}. It rises by itself" in run_level_command(servers[1])
        assert run_level_command(servers[1], "--raise").endswith(f"The cluster is at level {LATEST_LEVEL}.\n")
        wait_for_latest_level(*servers.addresses.values())


def test_level_rises_when_all_servers_have_run_for_the_delay(tmp_path):
    with closing(stored_servers("0.8", tmp_path, f"--set={RISE_DELAY}=1500")) as servers:
        servers[1].spawn()
        servers[2].start()
        servers[1].wait_for_log(servers[1].ready_text)
        assert levels([servers[1], servers[2]]) == {OLDEST_LEVEL}
        started = time.monotonic()
        servers[3].spawn()
        wait_for_latest_level(servers[1].address)
        assert time.monotonic() - started >= 1.5
        wait_for_latest_level(*servers.addresses.values())


@slow("restarts a server")
def test_level_rises_when_the_last_hold_is_removed(tmp_path):
    servers = stored_servers("0.8", tmp_path)
    for id, server in servers.items():
        server.command.append(HOLD_FLAG if id == 3 else NO_DELAY_FLAG)
    with servers:
        for server in servers.values():
            server.wait_for_log(f"all nodes support level {LATEST_LEVEL}")
        assert servers[3].terminate() == 0
        assert levels([servers[1], servers[2]]) == {OLDEST_LEVEL}
        servers[3].command[-1] = NO_DELAY_FLAG
        servers[3].start()
        wait_for_latest_level(*servers.addresses.values())


def test_level_of_a_single_server_rises_without_a_delay(single_node_of_0_1):
    with single_server(single_node_of_0_1) as server:
        wait_for_latest_level(server.address)
    identity = (single_node_of_0_1 / "node" / "identity").read_bytes()
    assert identity.startswith(b"CHRIDEN2" + struct.pack(">HH", LATEST_LEVEL, LATEST_LEVEL))


def test_level_command_raises_the_held_level_of_a_single_server(single_node_of_0_1):
    with single_server(single_node_of_0_1, HOLD_FLAG) as server:
        server.wait_for_log("when you no longer need to roll back, run `chronik-server level --raise`")
        assert run_level_command(server) == f"The cluster is at level {OLDEST_LEVEL}.\n"
        assert run_level_command(server, "--raise") == f"The cluster is at level {LATEST_LEVEL}.\n"


def test_only_replica_that_release_0_1_has_not_written_is_not_lost(single_node_of_0_1):
    # Release 0.1 creates a directory at the replica's first write. This is the state before the first election.
    for directory in single_node_of_0_1.glob("*-0"):
        if directory.name != METADATA_DIRECTORY:
            shutil.rmtree(directory)
    with single_server(single_node_of_0_1) as server:
        assert produce_at_leader(server.address, "plans", 0, encode_batch([b"first"])) == 0
        assert values(server.address, "plans") == [b"first"]
    assert "ERROR" not in server.log()


def level_fields(minor, level):
    """Returns the end of a handshake of release 0.`minor`: its range of levels, its version and its stored levels."""
    return struct.pack(">2H3H2H", 1, minor, 0, minor, 0, level, level)


@contextmanager
def old_peer(server, id, fields, *, cluster_id=b"\x01" * 16):
    """Listens on the Raft port of `server`, and responds to each handshake as node `id` of an earlier release."""

    class Handshake(socketserver.StreamRequestHandler):
        def handle(self):
            request = self.rfile.read(int.from_bytes(self.rfile.read(4)))
            # The magic number, the protocol version, the admission and the cluster key are those of the dialer.
            common, dialer = request[:23], request[39:43]
            incarnation_and_empty_address = struct.pack(">QH", 1, 0)
            response = common + cluster_id + id.to_bytes(4) + dialer + incarnation_and_empty_address + fields
            self.wfile.write(len(response).to_bytes(4) + response)

    class Listener(socketserver.ThreadingTCPServer):
        allow_reuse_address = True

    with Listener((HOST, server.ports["raft"]), Handshake) as listener:
        thread = Thread(target=listener.serve_forever, args=[0.01])
        thread.start()
        try:
            yield
        finally:
            listener.shutdown()
            thread.join()


def failed_start(server):
    """Returns the error of a start. Its exit status must be the one after which systemd does not restart the node."""
    server.spawn()
    assert server.process.wait(server.timeout) == 2, server.log()
    return server.log().splitlines()[-1]


@pytest.mark.parametrize(
    ("release", "fields", "reason"),
    [
        ("0.1", b"", "the peer reports no cluster level, as in release 0.1"),
        ("0.7", level_fields(7, 7), "node 2 runs release 0.7.0 at cluster level 7, but this release needs level 8"),
        ("0.7", level_fields(8, 7), "node 2 runs release 0.8.0 at cluster level 7, but this release needs level 8"),
    ],
    ids=["0.1", "0.7", "0.8-at-level-7"],
)
def test_server_changes_nothing_next_to_a_peer_at_a_lower_level_and_starts_when_it_has_stopped(
    release, fields, reason, tmp_path
):
    with closing(stored_servers(release, tmp_path)) as servers:
        before = tree(servers[1].data)
        with old_peer(servers[2], 2, fields):
            error = failed_start(servers[1])
        assert f"at {HOST}:{servers[2].ports['raft']}, {reason}" in error
        assert f"{REMEDY}. The data directory is unchanged" in error
        assert tree(servers[1].data) == before
        servers.start()
        assert levels(servers.values()) == {OLDEST_LEVEL}


@pytest.mark.parametrize("joins", [False, True], ids=["peers", "join"])
def test_new_server_creates_no_directory_next_to_a_peer_at_a_lower_level(joins, tmp_path):
    with closing(server_cluster(tmp_path)) as servers, old_peer(servers[2], 2, level_fields(7, 7)):
        if joins:
            servers[1].command.append(f"--join={HOST}:{servers[2].ports['raft']}")
        assert f"{REMEDY}. The data directory is unchanged" in failed_start(servers[1])
        assert not servers[1].data.exists()


@pytest.mark.parametrize("command", [["level"], ["cluster", "describe"]])
def test_commands_name_the_remedy_for_a_cluster_at_a_lower_level(command, tmp_path):
    with closing(server_cluster(tmp_path)) as servers, old_peer(servers[2], 2, level_fields(7, 7)):
        argv, environment = [*servers[1].command, *command], servers[1].environment
        done = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1
    assert REMEDY in done.stderr


def test_server_starts_next_to_a_new_disk_of_release_0_8(tmp_path):
    """Such a disk is at level 1 until it has learned the level of its cluster."""
    with (
        closing(stored_servers("0.7", tmp_path)) as servers,
        old_peer(servers[3], 3, level_fields(8, 1), cluster_id=bytes(16)),
    ):
        servers[1].spawn()
        servers[1].wait_for_log(f"upgraded the data directory from level 7 to level {OLDEST_LEVEL}")
