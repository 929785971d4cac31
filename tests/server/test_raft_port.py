"""A cluster that restricts its clients has no open Raft port. `test_security_review.py` has the checks of the start."""

import contextlib
import os
import socket
import subprocess

import pytest

import chronik
from chronik.testing import Connection, fetch_at, wait_for
from tests.support.idempotent import BackgroundProducer
from tests.support.platforms import needs_proc
from tests.support.servers import ENVIRONMENT, PEER_SECRET, SERVER, UNRESTRICTED_ACLS
from tests.support.tiers import slow

TIMEOUT = 60
REJECTION = "does not have the cluster secret"


def describe_without_the_secret(raft_address):
    command = [SERVER, "cluster", "describe", "--node-id=9", f"--join={raft_address}"]
    return subprocess.run(command, env=ENVIRONMENT, capture_output=True, timeout=TIMEOUT, check=False).returncode


@slow("restarts three servers twice")
def test_two_rolling_restarts_secure_a_cluster_while_a_client_writes(processes):
    with Connection(processes[1].address) as connection:
        connection.create_topic("orders", 1, 3)
    steps = [PEER_SECRET | {"chronik.raft.secret.required": "false"}, PEER_SECRET | UNRESTRICTED_ACLS]
    with BackgroundProducer(processes.bootstrap_servers, "orders") as sends:
        for settings in steps:
            assert describe_without_the_secret(processes.raft_address(1)) == 0
            for id, server in processes.items():
                server.terminate()
                goal = len(sends.acknowledged()) + 20
                wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, TIMEOUT)
                processes.configure(id, settings)
                server.start()
                processes.wait_until_healthy(["orders"])
        sent = sends.finish()
    for id, server in processes.items():
        wait_for(lambda at=server.address: fetch_at(at, "orders", max_bytes=1 << 26).values == sent, TIMEOUT)
        assert describe_without_the_secret(processes.raft_address(id)) == 1
        server.wait_for_log(REJECTION)


def own_listening_ports():
    ports = set()
    for descriptor in map(int, os.listdir("/proc/self/fd")):
        with contextlib.suppress(OSError), socket.fromfd(descriptor, socket.AF_INET, socket.SOCK_STREAM) as copy:
            if copy.getsockopt(socket.SOL_SOCKET, socket.SO_ACCEPTCONN):
                ports.add(copy.getsockname()[1])
    return ports


@needs_proc
@pytest.mark.parametrize("config", [{}, PEER_SECRET | {"chronik.raft.secret.required": "false"}])
def test_the_peer_ports_of_a_test_cluster_require_a_secret(config):
    others = own_listening_ports()
    with chronik.Cluster(1, transport="tcp", security="SASL_PLAINTEXT", config=config) as cluster:
        (node,) = cluster.nodes
        (port,) = own_listening_ports() - others - {node.port, int(node.pinned_bootstrap_servers.rpartition(":")[2])}
        assert describe_without_the_secret(f"127.0.0.1:{port}") == 1
        wait_for(lambda: REJECTION in str(node.logs()), TIMEOUT)
