"""Three `chronik-server` processes, configured by the files in `examples/`: follower reads, crashes and membership."""

from __future__ import annotations

import subprocess
import time
from pathlib import Path

import pytest
from kafka import KafkaAdminClient, KafkaProducer
from kafka.admin import NewTopic

from chronik.testing import Connection, fetch_at, wait_for
from tests.support.idempotent import BackgroundProducer
from tests.support.platforms import OWN_CONSOLE, request_stop
from tests.support.ports import free_ports, is_free
from tests.support.processes import EXAMPLE_PORTS, SERVER, ServerProcesses
from tests.support.readers import read_with_aiokafka, read_with_confluent, read_with_kafka_python

TOPIC = "ryw-test"
VALUES = [b"one", b"two", b"three"]
# Twice the time within which a server is expected to replace a lost leader.
NO_ELECTION_SECONDS = 4.0


def produce_and_read_from_followers(processes: ServerProcesses) -> None:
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
    for id in processes.addresses:
        response = fetch_at(processes.addresses[id], TOPIC)
        assert (response.error_code, response.values, response.high_watermark) == (0, VALUES, 3)
        if id != leader:
            served = [line for line in processes.log(id).splitlines() if "chronik_server::fetch_handler" in line]
            assert any("Follower" in line for line in served)
            assert any("chronik_raft::read_index" in line for line in processes.log(id).splitlines())
            for read, rack in (
                (read_with_kafka_python, "client_rack"),
                (read_with_aiokafka, "client_rack"),
                (read_with_confluent, "client.rack"),
            ):
                assert read(processes.bootstrap_servers, TOPIC, len(VALUES), **{rack: f"rack-{id}"}) == VALUES


def assert_clean_logs(processes: ServerProcesses) -> None:
    for id in processes.addresses:
        lines = processes.log(id).splitlines()
        assert [line for line in lines if "ERROR" in line] == []
        assert [line for line in lines if "replica not found" in line.lower()] == []


def test_follower_reads_work_with_three_processes_on_free_ports(processes):
    produce_and_read_from_followers(processes)
    assert_clean_logs(processes)
    assert [processes.terminate(id) for id in processes.addresses] == [0, 0, 0]


def test_follower_reads_work_with_three_processes_on_the_example_ports(tmp_path: Path):
    for port in EXAMPLE_PORTS:
        if not is_free(port):
            pytest.skip(f"port {port} is taken on this machine")
    processes = ServerProcesses(tmp_path, EXAMPLE_PORTS)
    try:
        processes.wait_for_all_brokers()
        produce_and_read_from_followers(processes)
        assert_clean_logs(processes)
    finally:
        processes.stop()


def test_rolling_sigkill_loses_no_records(processes):
    with Connection(processes.addresses[1]) as connection:
        connection.create_topic(TOPIC, 1, 3)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        for id in (1, 2, 3, processes.leader(TOPIC)):
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes.kill(id)
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes.start(id)
            processes.wait_for_all_brokers()
        values = sends.finish()
    assert_every_process_holds(processes, values)


def test_sigkill_of_all_processes_loses_no_acknowledged_records(processes):
    with Connection(processes.addresses[1]) as connection:
        connection.create_topic(TOPIC, 1, 3)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        for _ in range(2):
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes.stop()
            for id in processes.addresses:
                processes.start(id)
            processes.wait_for_all_brokers()
        values = sends.finish()
    assert_every_process_holds(processes, values)


def test_process_with_a_wiped_disk_does_not_vote_and_catches_up(processes):
    with Connection(processes.addresses[1]) as connection:
        connection.create_topic(TOPIC, 1, 3)
    wait_for(lambda: processes.leader(TOPIC) > 0, 10)
    leader = processes.leader(TOPIC)
    wiped, lagging = (id for id in processes.addresses if id != leader)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        wait_for(lambda: len(sends.acknowledged()) >= 50, 30)
        # From here on, acknowledged records are stored only on the leader and on the disk that will be wiped.
        processes.kill(lagging)
        goal = len(sends.acknowledged()) + 50
        wait_for(lambda: len(sends.acknowledged()) >= goal, 30)
        processes.kill(wiped)
        processes.wipe(wiped)
        processes.kill(leader)
        processes.start(wiped)
        processes.start(lagging)
        wait_for(lambda: "non-voting follower" in processes.log(wiped), 10)
        end = time.monotonic() + NO_ELECTION_SECONDS
        while time.monotonic() < end:
            assert processes.leader(TOPIC) == -1, "a node that lacks acknowledged records was elected"
        processes.start(leader)
        processes.wait_for_all_brokers()
        wait_for(lambda: processes.leader(TOPIC) == leader, 10)
        values = sends.finish()
    assert_every_process_holds(processes, values)


def test_processes_join_and_leave_while_a_client_produces(processes):
    with Connection(processes.addresses[1]) as connection:
        connection.create_topic(TOPIC, 1, 3)
    wait_for(lambda: processes.leader(TOPIC) > 0, 10)
    removed = next(id for id in (2, 3) if id != processes.leader(TOPIC))
    with BackgroundProducer(processes.addresses[1], TOPIC) as sends:
        wait_for(lambda: len(sends.acknowledged()) >= 50, 30)
        processes.join(4)
        processes.wait_for_all_brokers()
        assert processes.remove(removed) == 0, processes.log(removed)
        processes.wait_for_all_brokers()
        goal = len(sends.acknowledged()) + 50
        wait_for(lambda: len(sends.acknowledged()) >= goal, 30)
        values = sends.finish()
    assert_every_process_holds(processes, values)
    assert_clean_logs(processes)


def test_process_rejoins_automatically_after_its_raft_address_changes(processes):
    with Connection(processes.addresses[1]) as connection:
        connection.create_topic(TOPIC, 1, 3)
    with BackgroundProducer(processes.bootstrap_servers, TOPIC) as sends:
        # Only the moved node's config file changes, so in the end every file has outdated addresses for its peers.
        for id in (3, 2, 1):
            goal = len(sends.acknowledged()) + 50
            wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
            processes.kill(id)
            processes.move(id)
            processes.start_and_wait(id)
            processes.wait_for_all_brokers()
        values = sends.finish()
    assert_every_process_holds(processes, values)
    assert_clean_logs(processes)
    # Node 1 logs both peers' new addresses twice: when they move, and after its own restart, because its config file
    # still has the old ones.
    wait_for(lambda: processes.log(1).count("peer address changed") == 4, 15)


def test_processes_whose_addresses_changed_while_both_were_down_reconnect(processes):
    processes.kill(3)
    processes.kill(2)
    processes.move(2)
    processes.start_and_wait(2)
    processes.move(3)
    # Node 3 must find the controller, whose new address is in neither its config file nor its data directory. It can
    # learn the address only from node 1.
    wait_for(lambda: processes.controller(2) > 0, 30)
    while processes.controller(2) == 1:
        processes.kill(1)
        processes.start_and_wait(1)
        wait_for(lambda: processes.controller(2) > 0, 30)
    processes.start_and_wait(3)
    processes.wait_for_all_brokers()
    assert_clean_logs(processes)


def assert_every_process_holds(processes: ServerProcesses, expected: list[bytes]) -> None:
    for address in processes.addresses.values():
        with Connection(address, timeout=20) as connection:
            values: list[bytes | None] = []
            while len(values) < len(expected):
                response = connection.fetch(TOPIC, len(values), max_wait_ms=2000)
                assert response.error_code == 0
                assert response.records
                values += response.values
        assert values == expected


def test_a_new_leader_accepts_writes_after_a_leaders_death(processes):
    """`make chaos` measures how long the failover takes, and fails if it exceeds two seconds."""
    with Connection(processes.addresses[1]) as connection:
        connection.create_topic(TOPIC, 1, 3)
    wait_for(lambda: processes.leader(TOPIC) > 0, 10)
    for _ in range(3):
        leader = processes.leader(TOPIC)
        processes.kill(leader)
        produce_to_new_leader(processes, leader)
        processes.start(leader)
        processes.wait_for_all_brokers()
        wait_for(lambda: processes.leader(TOPIC) > 0, 10)


def produce_to_new_leader(processes: ServerProcesses, dead_leader: int) -> None:
    def try_produce() -> bool:
        new = processes.leader(TOPIC)
        if new in (-1, dead_leader):
            return False
        with Connection(processes.addresses[new], timeout=5) as connection:
            return connection.produce(TOPIC, [b"next"]).error_code == 0

    wait_for(try_produce, 20)


def test_sigterm_during_startup_stops_the_server_cleanly(tmp_path):
    log = tmp_path / "log"
    (unused_port,) = free_ports(1)
    ports = ["--kafka-port", "0", "--raft-addr", "127.0.0.1:0", "--join", f"127.0.0.1:{unused_port}"]
    command = [SERVER, "--node-id", "4", "--data-dir", tmp_path / "data", *ports]
    with log.open("wb") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output, creationflags=OWN_CONSOLE)
    try:
        wait_for(lambda: "cannot join the cluster yet" in log.read_text())
        request_stop(process)
        assert process.wait(timeout=10) == 0
    finally:
        process.kill()
    assert "during startup" in log.read_text()
