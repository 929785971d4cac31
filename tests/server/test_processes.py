"""Three `chronik-server` processes, configured by the files in `examples/`: follower reads, crashes and membership."""

import shutil
import subprocess
from contextlib import closing
from pathlib import Path

import pytest
from kafka import KafkaAdminClient, KafkaProducer
from kafka.admin import NewTopic

import chronik
from chronik.testing import Connection, fetch_at, wait_for
from tests.support.example_servers import EXAMPLE_PORTS, ExampleServers
from tests.support.idempotent import BackgroundProducer
from tests.support.ports import free_ports, is_free
from tests.support.readers import read_with_aiokafka, read_with_confluent, read_with_kafka_python
from tests.support.servers import Server, Servers, single_server
from tests.support.tiers import slow

TOPIC = "ryw-test"
VALUES = [b"one", b"two", b"three"]
# Twice the time within which a server is expected to replace a lost leader.
NO_ELECTION_SECONDS = 4.0
restarts_servers = slow("restarts servers and waits for their elections")


def produce_and_read_from_followers(processes: ExampleServers) -> None:
    admin = KafkaAdminClient(bootstrap_servers=processes.bootstrap_servers)
    try:
        admin.create_topics([NewTopic(TOPIC, num_partitions=1, replication_factor=3)], validate_only=False)
    finally:
        admin.close()
    producer = KafkaProducer(bootstrap_servers=processes.bootstrap_servers)
    try:
        assert [producer.send(TOPIC, value).get(timeout=10).offset for value in VALUES] == [0, 1, 2]
    finally:
        producer.close()
    leader = processes.leader(TOPIC)
    for id in processes:
        response = fetch_at(processes[id].address, TOPIC)
        assert (response.error_code, response.values, response.high_watermark) == (0, VALUES, 3)
        if id != leader:
            server = processes[id]
            wait_for(lambda server=server: "Follower" in "".join(server.log_lines("chronik_server::fetch_handler")), 30)
            wait_for(
                lambda server=server: "round answered" in "".join(server.log_lines("chronik_raft::read_index")), 30
            )
            for read, rack in (
                (read_with_kafka_python, "client_rack"),
                (read_with_aiokafka, "client_rack"),
                (read_with_confluent, "client.rack"),
            ):
                assert read(processes.bootstrap_servers, TOPIC, len(VALUES), **{rack: f"rack-{id}"}) == VALUES


def assert_clean_logs(processes: ExampleServers) -> None:
    for id in processes:
        lines = processes[id].log().splitlines()
        assert [line for line in lines if "ERROR" in line] == []
        assert [line for line in lines if "replica not found" in line.lower()] == []


def test_follower_reads_work_with_three_processes_on_free_ports(processes):
    produce_and_read_from_followers(processes)
    assert_clean_logs(processes)
    assert [line for server in processes.values() for line in server.log_lines(" WARN ")] == []
    for id, server in processes.items():
        assert server.terminate() == 0
        assert f"node {id} has stopped" in server.log()


@slow("repeats the previous test on other ports")
def test_follower_reads_work_with_three_processes_on_the_example_ports(tmp_path: Path):
    for port in (port for ports in EXAMPLE_PORTS.values() for port in ports.values()):
        if not is_free(port):
            pytest.skip(f"port {port} is taken on this machine")
    with ExampleServers(tmp_path, EXAMPLE_PORTS) as processes:
        produce_and_read_from_followers(processes)
        assert_clean_logs(processes)


@restarts_servers
def test_rolling_sigkill_loses_no_records(processes):
    with Connection(processes[1].address) as connection:
        connection.create_topic(TOPIC, 1, 3)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        for id in (1, 2, 3, processes.leader(TOPIC)):
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes[id].kill()
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes[id].spawn()
            processes.wait_until_healthy()
        values = sends.finish()
    assert_every_process_holds(processes, values)


@restarts_servers
def test_sigkill_of_all_processes_loses_no_acknowledged_records(processes):
    with Connection(processes[1].address) as connection:
        connection.create_topic(TOPIC, 1, 3)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        for _ in range(2):
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes.kill()
            processes.start()
        values = sends.finish()
    assert_every_process_holds(processes, values)


def reports_a_leader(server: Server) -> bool:
    metadata = server.metadata([TOPIC])
    return metadata is not None and any(partition.leader > 0 for partition in metadata.topics[0].partitions)


@restarts_servers
def test_process_with_a_wiped_disk_does_not_vote_and_catches_up(processes):
    with Connection(processes[1].address) as connection:
        connection.create_topic(TOPIC, 1, 3)
    wait_for(lambda: processes.leader(TOPIC) > 0, 10)
    leader = processes.leader(TOPIC)
    wiped, lagging = (id for id in processes if id != leader)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        wait_for(lambda: len(sends.acknowledged()) >= 50, 30)
        # From here on, acknowledged records are stored only on the leader and on the disk that will be wiped.
        processes[lagging].kill()
        goal = len(sends.acknowledged()) + 50
        wait_for(lambda: len(sends.acknowledged()) >= goal, 30)
        processes[wiped].kill()
        shutil.rmtree(processes[wiped].data)
        processes[leader].kill()
        processes[wiped].spawn()
        processes[lagging].spawn()
        processes[wiped].wait_for_log("non-voting follower")
        # Both running nodes lack acknowledged records, so neither may be elected.
        with pytest.raises(chronik.ClusterTimeoutError):
            wait_for(lambda: any(map(reports_a_leader, processes.values())), NO_ELECTION_SECONDS)
        processes[leader].spawn()
        processes.wait_until_healthy()
        wait_for(lambda: processes.leader(TOPIC) == leader, 10)
        values = sends.finish()
    assert_every_process_holds(processes, values)


def test_processes_join_and_leave_while_a_client_produces(processes):
    with Connection(processes[1].address) as connection:
        connection.create_topic(TOPIC, 1, 3)
    wait_for(lambda: processes.leader(TOPIC) > 0, 10)
    removed = next(id for id in (2, 3) if id != processes.leader(TOPIC))
    with BackgroundProducer(processes[1].address, TOPIC) as sends:
        wait_for(lambda: len(sends.acknowledged()) >= 50, 30)
        processes.join(4)
        processes.wait_until_healthy()
        subprocess.run(processes.remove_command(removed), check=True, capture_output=True, timeout=60)
        assert processes[removed].process.wait(15) == 0, processes[removed].log()
        del processes[removed]
        processes.wait_until_healthy()
        goal = len(sends.acknowledged()) + 50
        wait_for(lambda: len(sends.acknowledged()) >= goal, 30)
        values = sends.finish()
    assert_every_process_holds(processes, values)
    assert_clean_logs(processes)


@restarts_servers
def test_process_rejoins_automatically_after_its_raft_address_changes(processes):
    with Connection(processes[1].address) as connection:
        connection.create_topic(TOPIC, 1, 3)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        # Only the moved node's config file changes, so in the end every file has outdated addresses for its peers.
        for id in (3, 2, 1):
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes[id].kill()
            processes.move(id)
            processes[id].start()
            processes.wait_until_healthy()
        values = sends.finish()
    assert_every_process_holds(processes, values)
    assert_clean_logs(processes)
    # Node 1 logs both peers' new addresses twice: when they move, and after its own restart, because its config file
    # still has the old ones.
    wait_for(lambda: processes[1].log().count("peer address changed") == 4, 15)


@restarts_servers
def test_processes_whose_addresses_changed_while_both_were_down_reconnect(processes):
    processes[3].kill()
    processes[2].kill()
    processes.move(2)
    processes[2].start()
    processes.move(3)
    # Node 3 must find the controller, whose new address is in neither its config file nor its data directory. It can
    # learn the address only from node 1.
    wait_for(lambda: processes.controller(2) > 0, 30)
    while processes.controller(2) == 1:
        processes[1].kill()
        processes[1].start()
        wait_for(lambda: processes.controller(2) > 0, 30)
    processes[3].start()
    processes.wait_until_healthy()
    assert_clean_logs(processes)


@restarts_servers
@pytest.mark.parametrize("variables", [{}, {"CHRONIK_REPLICATION_FACTOR": "3"}])
def test_default_replication_factor_follows_the_size_of_a_growing_cluster(tmp_path, variables):
    raft = [f"127.0.0.1:{port}" for port in free_ports(3)]
    with closing(Servers()) as servers:
        for id, address in enumerate(raft, 1):
            join = [f"--join={raft[0]}"] if servers else []
            servers[id] = single_server(tmp_path / str(id), f"--node-id={id}", f"--raft-addr={address}", *join)
            servers[id].environment |= variables
            servers[id].start()
            for via, server in servers.items():
                topic = {"name": f"{id}-{via}", "num_partitions": 1, "replication_factor": -1}
                with Connection(server.address) as connection:
                    [created] = connection.ask("CreateTopics", 5, topics=[topic], timeout_ms=30_000)["topics"]
                assert created["replication_factor"] == id, created
        wait_for(lambda: len(servers[1].metadata(["1-1"]).topics[0].partitions[0].in_sync) == 3, 60, "more replicas")


def assert_every_process_holds(processes: ExampleServers, expected: list[bytes]) -> None:
    for address in processes.addresses.values():
        with Connection(address, timeout=20) as connection:
            values: list[bytes | None] = []
            while len(values) < len(expected):
                response = connection.fetch(TOPIC, len(values), max_wait_ms=2000)
                assert response.error_code == 0
                assert response.records
                values += response.values
        assert values == expected


@restarts_servers
def test_a_new_leader_accepts_writes_after_a_leaders_death(processes):
    """`make chaos` measures how long the failover takes, and fails if it exceeds two seconds."""
    with Connection(processes[1].address) as connection:
        connection.create_topic(TOPIC, 1, 3)
    wait_for(lambda: processes.leader(TOPIC) > 0, 10)
    for _ in range(3):
        leader = processes.leader(TOPIC)
        processes[leader].kill()
        produce_to_new_leader(processes, leader)
        processes[leader].spawn()
        processes.wait_until_healthy()
        wait_for(lambda: processes.leader(TOPIC) > 0, 10)


def produce_to_new_leader(processes: ExampleServers, dead_leader: int) -> None:
    def try_produce() -> bool:
        new = processes.leader(TOPIC)
        if new in (-1, dead_leader):
            return False
        with Connection(processes[new].address, timeout=5) as connection:
            return connection.produce(TOPIC, [b"next"]).error_code == 0

    wait_for(try_produce, 20)


def test_sigterm_during_startup_stops_the_server_cleanly(tmp_path):
    (unused_port,) = free_ports(1)
    flags = ["--node-id=4", "--raft-addr=127.0.0.1:0", f"--join=127.0.0.1:{unused_port}"]
    with closing(single_server(tmp_path / "data", *flags)) as server:
        server.spawn()
        server.wait_for_log("cannot join the cluster yet")
        assert server.terminate() == 0
    assert "during startup" in server.log()
