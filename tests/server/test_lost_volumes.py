"""Servers that start without their volume or after an unclean stop. The tests follow the remedies in the messages."""

import contextlib
import itertools
import shutil

import pytest

from chronik.testing import Connection, wait_for
from tests.support import cli
from tests.support.backups import TIMEOUT, command, values
from tests.support.listeners import HOST
from tests.support.platforms import skip_on_windows
from tests.support.ports import free_ports
from tests.support.servers import server_cluster, set_flags, single_server

LONG = pytest.mark.extended(reason="restarts server processes several times")


def create_topic(server, name, replicas):
    topic = {"name": name, "num_partitions": -1, "replication_factor": -1}
    topic["assignments"] = [{"partition_index": 0, "broker_ids": replicas}]
    with Connection(server.address, timeout=TIMEOUT) as connection:
        assert connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
    cli.run(server.address, f"produce {name}", input=b"acknowledged\n")


def set_retention(server, topic, retention_ms):
    change = {"name": "retention.ms", "config_operation": 0, "value": str(retention_ms)}
    resource = {"resource_type": 2, "resource_name": topic, "configs": [change]}
    with Connection(server.address, timeout=TIMEOUT) as connection:
        assert connection.ask("IncrementalAlterConfigs", 1, resources=[resource])["responses"][0]["error_code"] == 0


def unmount(server):
    server.kill()
    return server.data.rename(server.data.with_suffix(".volume"))


def mount(server, volume):
    server.kill()
    shutil.rmtree(server.data)
    volume.rename(server.data)


def with_joining_node(processes):
    processes[3].command.append(f"--join={HOST}:{processes[1].ports['raft']}")
    create_topic(processes[1], "single", [3])
    return processes[3]


@LONG
def test_join_does_not_give_up_a_volume_that_has_the_only_replica(processes):
    node = with_joining_node(processes)
    volume = unmount(node)
    node.spawn()
    node.wait_for_log("reattach the previous disk")
    create_topic(processes[1], "meanwhile", [1, 2, 3])
    mount(node, volume)
    node.start()
    assert values(node.address, "single") == [b"acknowledged"]
    processes[1].kill()
    cli.run(node.address, "produce meanwhile", input=b"needs the vote of node 3\n")


@LONG
def test_a_volume_that_was_given_up_is_set_aside_until_the_operator_removes_it(processes):
    node = with_joining_node(processes)
    node.command.append("--auto-readmit=always")
    volume = unmount(node)
    node.spawn()
    node.wait_for_log("`chronik-server repair`")
    processes.wait_until_healthy()
    cli.run(node.address, "cluster elect --unclean --yes")
    mount(node, volume)
    node.spawn()
    node.wait_for_log("`chronik-server set-aside --remove`")

    *_, partition, reason, _, _, directory, _, _, _ = command(node.data, "set-aside").split()
    assert (partition, reason) == ("single-0", "diverged")
    assert "acknowledged" in command(node.data, "dump", node.data / directory, "--records")
    assert "nothing was removed" in command(node.data, "set-aside", "--remove", directory, "node", code=1)
    assert f"Removed {directory}" in command(node.data, "set-aside", "--remove", "all")
    assert command(node.data, "set-aside") == "No data is set aside."
    assert not (node.data / directory).exists()


@LONG
def test_the_records_of_a_volume_that_was_given_up_can_be_elected(processes):
    node = with_joining_node(processes)
    join, always = node.command[-1], "--auto-readmit=always"
    volume = unmount(node)
    node.command.append(always)
    node.start()
    mount(node, volume)
    for remedy, message in [([], "another disk, run `chronik-server repair`"), ([join], "reattach the previous disk")]:
        node.command[:] = [flag for flag in node.command if flag not in (join, always)] + remedy
        node.spawn()
        node.wait_for_log(message)
        node.kill()
    node.command.append(always)
    node.start()
    wait_for(lambda: "replaced" in command(node.data, "set-aside"), TIMEOUT)
    assert "add --force" in command(node.data, "set-aside", "--remove", "all", code=1)
    assert b"Rebuilt from a set-aside replica" in cli.run(node.address, "cluster elect --unclean --yes").output
    assert values(node.address, "single") == [b"acknowledged"]


@LONG
def test_a_replica_that_waits_for_metadata_does_not_hide_why_the_node_is_unready(processes):
    for node in (1, 2, 3):
        assert processes[node].terminate() == 0
    # A node can create this directory before its disk records that the topic's creation is committed.
    (processes[3].data / f"{'ab' * 16}-0").mkdir()
    processes[3].spawn()
    processes[3].wait_for_log("node 3 is still waiting for enough peers (node 3 has no controller")


@LONG
def test_a_partition_of_a_dead_node_restarts_empty(processes):
    create_topic(processes[1], "single", [3])
    processes[3].kill()
    wait_for(lambda: len(processes[1].metadata().brokers) == len(processes[2].metadata().brokers) == 2, TIMEOUT)
    elect = "cluster elect --unclean --yes"
    assert b"chronik-server repair" in cli.run(processes[1].address, elect, code=1).output
    assert b"Rebuilt from an empty replica" in cli.run(processes[1].address, elect, "--allow-empty").output
    cli.run(processes[1].address, "produce single", input=b"new\n")
    assert values(processes[1].address, "single") == [b"new"]


def test_the_first_node_of_a_grown_cluster_does_not_found_a_second_one(tmp_path):
    raft = [f"{HOST}:{port}" for port in free_ports(2)]
    first = single_server(tmp_path / "first", "--node-id=1", f"--raft-addr={raft[0]}")
    second = single_server(tmp_path / "second", "--node-id=2", f"--raft-addr={raft[1]}", f"--join={raft[0]}")
    with first, second:
        create_topic(first, "orders", [1, 2])
        volume = unmount(first)
        # The second start shows that a supervisor cannot bring the node back.
        for evidence in ("knows it as a member of another cluster", "see node/second-cluster"):
            first.spawn()
            assert first.process.wait(TIMEOUT) == 1
            assert evidence in first.log().splitlines()[-1]
        mount(first, volume)
        first.start()
        assert values(first.address, "orders") == [b"acknowledged"]


def cut_power(servers):
    servers.kill()
    for server in servers.values():
        (server.data / "node/page-cache").write_text("an earlier boot")


@LONG
def test_only_an_unclean_stop_without_syncs_suspends_votes(tmp_path):
    with contextlib.closing(server_cluster(tmp_path, lambda _: {"durability": "os"})) as servers:
        servers.start()
        create_topic(servers[1], "orders", [1, 2, 3])
        assert servers[1].terminate() == 0
        servers[1].start()
        servers.kill()
        servers.start()
        assert "did not stop cleanly" not in servers[1].log()
        cut_power(servers)
        servers.start()
        for server in servers.values():
            server.wait_for_log("recovered from the unclean stop")
        assert values(servers[1].address, "orders") == [b"acknowledged"]

        cut_power(servers)
        survivors = servers[1], servers[2]
        for server in survivors:
            server.spawn()
        servers[1].wait_for_log("if one cannot return, run `chronik-server repair`")
        for server in survivors:
            server.kill()
            (server.data / "node/accept-data-loss").write_text("all")
            server.spawn()
        for server in survivors:
            server.wait_for_log("is ready")
        assert values(servers[1].address, "orders") == [b"acknowledged"]


@LONG
@skip_on_windows("the test itself cannot delete a directory with open files under Wine")
def test_a_node_that_loses_its_metadata_log_transfers_its_leaderships_and_exits(tmp_path):
    servers = server_cluster(tmp_path)
    # These timeouts exceed the last wait, so they cannot cause the election.
    for server in servers.values():
        server.command += set_flags({"chronik.raft.election.timeout.ms": 30_000, "chronik.node.timeout.ms": 60_000})
    with servers:
        create_topic(servers[1], "orders", [3, 1, 2])
        servers.wait_until_healthy(["orders"])
        leader = servers.leader("orders")
        (metadata_log,) = servers[leader].data.rglob(f"{1:032x}-0")
        shutil.rmtree(metadata_log)
        # Only a write detects the deletion, and a write that closely follows another one skips the check.
        survivor, values_ms = servers[leader % 3 + 1], itertools.count(3_600_000)

        def exits_after_metadata_write():
            set_retention(survivor, "orders", next(values_ms))
            return not servers[leader].is_running()

        wait_for(exits_after_metadata_write, TIMEOUT, f"the exit of node {leader}")
        servers[leader].wait_for_log("has shut down because its metadata replica has stopped")
        assert servers[leader].process.wait(TIMEOUT) == 1
        wait_for(lambda: servers.leader("orders") not in (leader, -1), 20, "another leader")
