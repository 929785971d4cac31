"""Processes on copies of data directories, which must not displace the running originals."""

import shutil
import signal
from contextlib import closing

import pytest

from chronik.testing import Connection, wait_for
from tests.support.platforms import IS_WINDOWS
from tests.support.servers import free_node_ports, server_cluster

pytestmark = pytest.mark.extended(reason="runs up to six servers")


@pytest.fixture
def originals(tmp_path):
    """A running cluster, with copies of its data directories in the folder `copies`."""
    with server_cluster(tmp_path) as servers:
        servers.wait_until_healthy()
        with Connection(servers[1].address) as connection:
            connection.create_topic("orders", 1, 3)
        servers.wait_until_healthy(["orders"])
        for server in servers.values():
            # After a kill, the stored commit index may precede the registrations that have the peers' addresses.
            server.terminate()
            shutil.copytree(server.data, tmp_path / "copies" / server.data.name)
        servers.start()
        servers.wait_until_healthy(["orders"])
        yield servers


def clone_of_node_3(originals, tmp_path):
    """Prepares a copy of node 3 that has its own ports and the original peers."""
    ports = free_node_ports("kafka", "raft") | {id: originals[id].ports for id in (1, 2)}
    return server_cluster(tmp_path / "copies", ports=ports)[3]


def assert_undisturbed_by_restarts(originals):
    originals[3].kill()
    originals[1].kill()
    originals[1].start()
    originals[3].start()
    originals.wait_until_healthy(["orders"])
    for server in originals.values():
        assert not server.log_lines("peer address changed") + server.log_lines("rejected this process")


def test_copies_of_all_nodes_stay_apart_from_the_originals(originals, tmp_path):
    with closing(server_cluster(tmp_path / "copies")) as copies:
        # Its configured peers are not running yet, so it dials the addresses in its metadata.
        copies[3].spawn()
        wait_for(lambda: len(copies[3].log_lines("rejected this process")) >= 2, 30)
        copies[2].start()
        copies[1].start()
        copies.wait_until_healthy(["orders"])
        with Connection(copies[1].address) as connection:
            connection.create_topic("rehearsal", 1, 3)
        assert_undisturbed_by_restarts(originals)
        assert "rehearsal" not in [topic.name for topic in originals[1].metadata(None).topics]


def test_clone_stays_rejected_while_its_original_and_a_peer_restart(originals, tmp_path):
    with closing(clone_of_node_3(originals, tmp_path)) as clone:
        clone.spawn()
        wait_for(lambda: len(clone.log_lines("rejected this process")) >= 2, 30)
        assert_undisturbed_by_restarts(originals)
        [warning] = originals[2].log_lines("duplicate node id")
        assert all(f":{server.ports['raft']}" in warning for server in (clone, originals[3]))
        assert "is ready" not in clone.log()


@pytest.mark.skipif(IS_WINDOWS, reason="needs SIGSTOP")
def test_node_moves_while_its_old_connections_are_half_open(originals, tmp_path):
    with closing(clone_of_node_3(originals, tmp_path)) as moved:
        originals[3].process.send_signal(signal.SIGSTOP)
        moved.start()
        for id in (1, 2):
            originals[id].wait_for_log("peer address changed")
        originals[3].process.send_signal(signal.SIGCONT)
        originals[3].wait_for_log("rejected this process")
        assert not moved.log_lines("duplicate node id")
