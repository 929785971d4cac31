"""Server processes that join a cluster, are removed from it, or return with another disk or configuration."""

import shutil
import subprocess
from contextlib import closing

from chronik.testing import Connection, fetch_at, wait_for
from tests.support.example_servers import ExampleServers
from tests.support.listeners import HOST
from tests.support.ports import free_ports
from tests.support.servers import Server, Servers, single_server
from tests.support.tiers import slow

TOPIC = "moving"
TIMEOUT = 60
PROMOTION = "Promote(MemberId { node: NodeId("
restarts_servers = slow("restarts servers and waits for their elections")


def create_topic(server: Server) -> None:
    with Connection(server.address) as connection:
        connection.create_topic(TOPIC, 1, 3)


def produce(servers: Servers, value: bytes) -> None:
    def is_acknowledged() -> bool:
        leader = servers.get(servers.leader(TOPIC))
        if leader is None or not leader.is_running():
            return False
        with Connection(leader.address, timeout=TIMEOUT) as connection:
            return connection.produce(TOPIC, [value]).error_code == 0

    wait_for(is_acknowledged, TIMEOUT)


def wait_until_served(server: Server, *values: bytes) -> None:
    # A write that was retried can appear twice.
    wait_for(lambda: tuple(dict.fromkeys(fetch_at(server.address, TOPIC).values)) == values, TIMEOUT)


def wait_for_replicas(server: Server, expected: set[int]) -> None:
    with Connection(server.address, timeout=TIMEOUT) as connection:
        wait_for(lambda: set(connection.metadata([TOPIC]).topics[0].partitions[0].replicas) == expected, TIMEOUT)


def reassign(server: Server, *replicas: int) -> None:
    topic = {"name": TOPIC, "partitions": [{"partition_index": 0, "replicas": list(replicas)}]}
    with Connection(server.address, timeout=TIMEOUT) as connection:
        connection.ask("AlterPartitionReassignments", 0, topics=[topic], timeout_ms=TIMEOUT * 1000)
    wait_for_replicas(server, set(replicas))


def warnings_and_errors(*servers: Server) -> list[str]:
    return [line for server in servers for level in (" WARN ", " ERROR ") for line in server.log_lines(level)]


@restarts_servers
def test_a_removed_initial_member_returns_only_with_an_empty_disk(processes):
    create_topic(processes[1])
    produce(processes, b"first")
    processes.join(4)
    reassign(processes[1], 4, 2, 3)
    processes[4].kill()
    produce(processes, b"without 4")
    processes[4].start()
    processes.wait_until_healthy()

    # The command can contact any node, including the one that it removes.
    subprocess.run(processes.remove_command(2, via=2), check=True, capture_output=True, timeout=TIMEOUT)
    with closing(processes.pop(2)) as removed:
        assert removed.process.wait(TIMEOUT) == 0
        assert "this node has been removed from the cluster" in removed.log()
        wait_for_replicas(processes[1], {1, 3, 4})
        for server in processes.values():
            server.wait_for_log("peer is no longer a member of the cluster")
            assert server.log_lines(" ERROR ") == []

        # The remaining nodes find each other although their configuration files are out of date.
        processes.kill()
        processes.start()
        produce(processes, b"without 2")
        for server in processes.values():
            wait_until_served(server, b"first", b"without 4", b"without 2")
        again = subprocess.run(processes.remove_command(2), check=False, capture_output=True, timeout=TIMEOUT)
        assert again.returncode != 0
        assert b"Broker ID 2 is not currently registered" in again.stderr

        removed.spawn()
        assert removed.process.wait(TIMEOUT) == 1
        assert "empty data directory" in removed.log().partition("node 2 cannot join its cluster")[2]
    shutil.rmtree(removed.data)
    processes.join(2)
    reassign(processes[1], 2, 3, 4)
    produce(processes, b"last")
    wait_until_served(processes[2], b"first", b"without 4", b"without 2", b"last")


@restarts_servers
def test_a_node_that_lost_its_disk_rejoins_and_becomes_a_voter(processes):
    create_topic(processes[1])
    produce(processes, b"first")
    node = processes[3]
    node.kill()
    produce(processes, b"without 3")
    shutil.rmtree(node.data)
    node.command.append(f"--join={processes.raft_address(1)}")
    node.start()
    # One promotion in the metadata group, and one in the topic's group.
    wait_for(lambda: len(node.log_lines(f"{PROMOTION}3)")) == 2, TIMEOUT)
    processes[1].kill()
    produce(processes, b"without 1")
    wait_until_served(node, b"first", b"without 3", b"without 1")
    assert node.log_lines(" ERROR ") == []


def test_a_node_on_a_replaced_disk_logs_how_to_rejoin_at_every_start(processes):
    node, remedy = processes[3], "(not a copy of it) or run `chronik-server repair`"
    node.kill()
    shutil.rmtree(node.data)
    for starts in (1, 2):
        node.spawn()
        processes.wait_until_healthy()
        wait_for(lambda starts=starts: sum(remedy in line for line in warnings_and_errors(node)) == starts, TIMEOUT)
        node.kill()


@restarts_servers
def test_a_single_node_restarted_with_peers_forms_a_cluster(tmp_path):
    servers = ExampleServers(tmp_path)
    with single_server(servers[1].data) as single:
        assert single.terminate() == 0
    with servers:
        assert warnings_and_errors(*servers.values()) == []
        # The new nodes know the current voters, so they can elect a controller without node 1.
        wait_for(lambda: all(len(server.log_lines(f"change={PROMOTION}")) == 2 for server in servers.values()), TIMEOUT)
        servers[1].kill()
        wait_for(lambda: servers.controller(2) in (2, 3), TIMEOUT)


def test_nodes_that_start_together_can_join_through_each_other(tmp_path):
    servers, join = Servers(), []
    for id, port in enumerate(free_ports(3), 1):
        servers[id] = single_server(tmp_path / str(id), f"--node-id={id}", f"--raft-addr={HOST}:{port}", *join)
        join = [f"--join={HOST}:{port}"]
    with servers:
        create_topic(servers[3])
        produce(servers, b"first")
        for server in servers.values():
            wait_until_served(server, b"first")
        for server in servers.values():
            assert server.terminate() == 0
            assert warnings_and_errors(server) == []


def test_a_join_with_the_id_of_a_running_node_is_rejected(processes, tmp_path):
    flags = ["--node-id=2", f"--raft-addr={HOST}:{free_ports(1)[0]}", f"--join={processes.raft_address(1)}"]
    with closing(single_server(tmp_path / "second", *flags)) as second:
        second.spawn()
        second.wait_for_log("node 2 is already running at")
    # Node 1 names the host that it has dialed or the one that node 2 advertises, whichever it tries first.
    assert f":{processes[2].ports['raft']}; give each node a unique id" in second.log()
    assert "is listening" not in second.log()
    assert "a node that is not yet a member" not in processes[1].log()
