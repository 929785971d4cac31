"""`chronik-server health` and the HTTP health checks. The rules of the checks are tested in the broker crate."""

import contextlib
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

import chronik
from chronik import Acl
from chronik.testing import wait_for
from tests.support.backups import command as run_command
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import SERVER, single_server
from tests.support.tiers import slow
from tests.support.web import WebClient


def health(node, *flags):
    command = [SERVER, "health", "--bind", node.bootstrap_servers, *flags]
    result = subprocess.run(command, capture_output=True, text=True, timeout=90, check=False)
    return result.returncode, result.stdout + result.stderr


@pytest.mark.parametrize(
    "release", [pytest.param("2.4", marks=slow("repeats the test for an old Kafka version")), "4.4"]
)
def test_the_command_agrees_with_the_endpoints(release):
    with chronik.Cluster(3, http=True, config={"chronik.kafka.version": release}) as cluster:
        cluster.create_topic("orders")
        first, web = cluster.node(1), WebClient(cluster.http_url)
        assert health(first, "--wait", "60")[0] == 0
        assert health(first, "--safe-to-stop", "--wait", "60")[1].endswith("node 1 is safe to stop\n")
        wait_for(lambda: web.request("/safe-to-stop")[::2] == (200, "safe to stop\n"), 30)
        assert "but found node 1" in health(first, "--node-id", "2", "--wait", "3600")[1]

        cluster.node(3).kill()
        assert web.status("/safe-to-stop") == 503
        reason = (
            "node 1 is not safe to stop: the metadata quorum and 1 partition would have no in-sync majority, "
            "because node 3 is down or not responding; this affects partition orders-0\n"
        )
        wait_for(lambda: web.request("/safe-to-stop")[2] == reason, 30)
        wait_for(lambda: health(first, "--safe-to-stop") == (1, f"chronik-server: {reason}"), 30)
        assert health(first, "--safe-to-stop", "--wait", "1")[0] == 1

        cluster.node(2).kill()
        wait_for(lambda: web.status("/readyz") == 503, 30)
        assert health(first) == (1, f"chronik-server: {web.request('/readyz')[2]}")


def test_a_failure_names_only_topics_that_the_client_may_describe():
    acls = [Acl("alice", "describe", topic="orders")]
    with chronik.Cluster(1, http=True, security="SASL_PLAINTEXT", users={"alice": "tiger"}, acls=acls) as cluster:
        cluster.create_topic("orders")
        cluster.create_topic("plans")
        anonymous = WebClient(cluster.http_url)
        assert anonymous.request("/safe-to-stop")[2].endswith("tolerate no outage\n")
        alice = anonymous.with_credentials("alice", "tiger")
        assert alice.request("/safe-to-stop")[2].endswith("; this affects partition orders-0\n")


def test_a_node_that_waits_for_former_peers_is_not_ready_and_accepts_no_schema(tmp_path):
    raft, http, registry = (f"{HOST}:{port}" for port in free_ports(3))
    flags = ("--node-id=1", f"--raft-addr={raft}", f"--http={http}", f"--schema-registry={registry}")
    server = single_server(tmp_path / "data", *flags)

    def register():
        headers, body = {"Content-Type": "application/json"}, r'{"schema": "\"int\""}'
        client = WebClient(f"//{registry}")
        wait_for(lambda: client.request("/subjects/s/versions", "POST", headers, body)[0] == 200, 60)
        socket.create_connection((HOST, server.port)).close()

    with contextlib.closing(server), ThreadPoolExecutor() as pool:
        server.spawn()
        server.wait_for_log("serves the Schema Registry")
        registered = pool.submit(register)
        wait_for(lambda: WebClient(f"//{http}").status("/readyz") == 200, 60)
        socket.create_connection((HOST, server.port)).close()
        run_command(server.data, "backup", tmp_path / "backup")
        registered.result()
