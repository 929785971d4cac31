"""Faults never lose, duplicate or reorder acknowledged records, and the cluster recovers from them.

These tests cover the guarantees P1, P5, P6 and P10 in docs/concepts/guarantees.md.
"""

from collections.abc import Callable

import pytest
from confluent_kafka import Producer
from kafka import KafkaProducer

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.idempotent import BackgroundProducer
from tests.support.readers import read_with_kafka_python
from tests.support.replicas import Replicas
from tests.support.tiers import slow

ROUNDS = 6
RECORDS_PER_ROUND = 40


def produce_during_faults(cluster: chronik.Cluster, topic: str, inject_fault: Callable[[int], None]) -> list[bytes]:
    with BackgroundProducer(cluster.bootstrap_servers, topic) as sends:
        for number in range(ROUNDS):
            goal = len(sends.acknowledged()) + RECORDS_PER_ROUND
            inject_fault(number)
            cluster.wait_for(lambda goal=goal: len(sends.acknowledged()) >= goal, 30)
        return sends.finish()


def assert_all_replicas_hold(cluster: chronik.Cluster, topic: str, expected: list[bytes]) -> None:
    """Asserts that every replica holds exactly the expected values, in order and at consecutive offsets."""
    for node in [cluster.leader(topic), *cluster.followers(topic)]:
        with Connection(node.bootstrap_servers, timeout=20) as connection:
            values: list[bytes | None] = []
            while len(values) < len(expected):
                response = connection.fetch(topic, len(values), max_wait_ms=2000)
                assert response.error_code == 0
                records = response.records
                assert records, f"node {node.id} has {len(values)} of {len(expected)} records"
                assert [record.offset for record in records] == list(range(len(values), len(values) + len(records)))
                values += [record.value for record in records]
        assert values == expected


@pytest.mark.parametrize("unsynced", ["drop", "torn", "keep"])
def test_rolling_crashes_lose_no_records(chronik_cluster, topic, unsynced):
    def crash_and_restart(number: int) -> None:
        node = chronik_cluster.nodes[number % 3]
        node.crash(unsynced)
        node.restart()

    values = produce_during_faults(chronik_cluster, topic, crash_and_restart)
    assert len(values) >= ROUNDS * RECORDS_PER_ROUND
    assert_all_replicas_hold(chronik_cluster, topic, values)


def test_leader_crashes_lose_no_records(chronik_cluster, topic):
    down: list[chronik.Node] = []

    def crash_leader(_: int) -> None:
        for node in down:
            node.restart()
        down[:] = [chronik_cluster.leader(topic)]
        down[0].crash()

    values = produce_during_faults(chronik_cluster, topic, crash_leader)
    down[0].restart()
    assert_all_replicas_hold(chronik_cluster, topic, values)


def test_power_cut_of_all_nodes_loses_no_acknowledged_records(chronik_cluster, topic):
    values = produce_during_faults(chronik_cluster, topic, lambda _: chronik_cluster.power_cut())
    assert_all_replicas_hold(chronik_cluster, topic, values)


def test_power_cut_without_syncs_restarts_all_nodes(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, durability="os")
    cluster.power_cut()
    cluster.create_topic("after")
    cluster.produce("after", b"a")
    assert_all_replicas_hold(cluster, "after", [b"a"])


@slow("restarts three nodes from disk several times")
def test_kills_of_all_nodes_with_on_disk_storage_lose_no_acknowledged_records(chronik_cluster_factory, tmp_path):
    cluster = chronik_cluster_factory(3, data_dir=tmp_path, transport="tcp")
    cluster.create_topic("files")

    def kill_and_restart_all(_):
        for action in (chronik.Node.kill, chronik.Node.restart):
            for node in cluster.nodes:
                action(node)

    values = produce_during_faults(cluster, "files", kill_and_restart_all)
    assert_all_replicas_hold(cluster, "files", values)


def test_data_on_disk_survives_a_cluster_restart(tmp_path):
    with chronik.Cluster(3, data_dir=tmp_path) as cluster:
        cluster.create_topic("kept")
        with Connection(cluster.leader("kept").bootstrap_servers) as connection:
            assert connection.produce("kept", [b"a", b"b"]).error_code == 0
    with chronik.Cluster(3, data_dir=tmp_path) as cluster:
        assert_all_replicas_hold(cluster, "kept", [b"a", b"b"])


def test_leadership_transfers_lose_no_records(chronik_cluster, topic):
    def transfer(number: int) -> None:
        chronik_cluster.transfer_leader(topic, 0, chronik_cluster.nodes[number % 3])

    values = produce_during_faults(chronik_cluster, topic, transfer)
    assert_all_replicas_hold(chronik_cluster, topic, values)


@slow("waits for the producer to recover from six failovers")
def test_isolating_the_leader_loses_no_records(chronik_cluster, topic):
    def isolate(_: int) -> None:
        chronik_cluster.recover()
        leader = chronik_cluster.leader(topic)
        chronik_cluster.isolate(leader)

    values = produce_during_faults(chronik_cluster, topic, isolate)
    chronik_cluster.recover()
    assert_all_replicas_hold(chronik_cluster, topic, values)


@slow("waits for the producer to recover from six failovers")
def test_confluent_kafka_loses_no_records_while_leaders_crash(chronik_cluster, topic):
    failures, delivered = [], []

    def on_delivery(error: object, message: object) -> None:
        (failures if error else delivered).append(error or message.value())

    producer = Producer(
        {
            "bootstrap.servers": chronik_cluster.bootstrap_servers,
            "enable.idempotence": True,
            "retry.backoff.ms": 20,
            "reconnect.backoff.ms": 20,
            "reconnect.backoff.max.ms": 200,
            "message.timeout.ms": 60_000,
        }
    )
    sent = []
    for number in range(ROUNDS):
        for index in range(RECORDS_PER_ROUND):
            sent.append(b"%d-%d" % (number, index))
            producer.produce(topic, sent[-1], partition=0, on_delivery=on_delivery)
        leader = chronik_cluster.leader(topic)
        leader.crash()
        chronik_cluster.wait_for(lambda: producer.poll(0.01) >= 0 and len(failures + delivered) == len(sent), 30)
        leader.restart()
    assert failures == []
    assert delivered == sent
    assert_all_replicas_hold(chronik_cluster, topic, sent)


def test_duplicate_batch_is_acknowledged_with_its_original_offset(chronik_cluster, topic, replicas: Replicas):
    connection = replicas.at(replicas.leader)
    identity = connection.init_producer_id()
    assert identity.error_code == 0

    def batch(sequence: int, value: bytes) -> bytes:
        return encode_batch(
            [value], producer_id=identity.producer_id, producer_epoch=identity.producer_epoch, base_sequence=sequence
        )

    assert connection.produce(topic, batch=batch(0, b"a")).base_offset == 0
    assert connection.produce(topic, batch=batch(1, b"b")).base_offset == 1
    repeated = connection.produce(topic, batch=batch(0, b"a"))
    assert (repeated.error_code, repeated.base_offset) == (0, 0)
    assert connection.produce(topic, batch=batch(5, b"gap")).error_code == 45
    assert connection.fetch(topic).values == [b"a", b"b"]

    # The new leader rebuilds the producer state from its own log, so it also detects the duplicate.
    chronik_cluster.transfer_leader(topic, 0, replicas.followers[0])
    after = replicas.at(replicas.followers[0]).produce(topic, batch=batch(1, b"b"))
    assert (after.error_code, after.base_offset) == (0, 1)


def test_a_new_leader_accepts_writes_after_a_leaders_death(chronik_cluster, topic):
    """The broker's `time_bounds.rs` asserts the limit of 500 ms, on simulated time."""
    for _ in range(ROUNDS):
        leader = chronik_cluster.leader(topic)
        leader.kill()
        wait_for(lambda: try_produce(chronik_cluster, topic), 30)
        assert chronik_cluster.leader(topic) != leader
        leader.restart()
        chronik_cluster.wait_for(lambda: has_full_isr(chronik_cluster, topic), 30)


def try_produce(cluster: chronik.Cluster, topic: str) -> bool:
    with Connection(cluster.leader(topic).bootstrap_servers, timeout=30) as connection:
        return connection.produce(topic, [b"next"]).error_code == 0


def has_full_isr(cluster: chronik.Cluster, topic: str) -> bool:
    with Connection(cluster.leader(topic).bootstrap_servers) as connection:
        return len(connection.metadata([topic]).topics[0].partitions[0].in_sync) == 3


@pytest.mark.parametrize("fault", ["kill", "crash", "freeze", "isolate"])
def test_follower_fault_causes_no_producer_errors(chronik_cluster, topic, fault):
    follower = chronik_cluster.followers(topic)[0]
    producer = KafkaProducer(bootstrap_servers=chronik_cluster.leader(topic).bootstrap_servers, retries=0)
    try:
        assert producer.send(topic, b"before").get(timeout=10).offset == 0
        if fault == "isolate":
            chronik_cluster.isolate(follower)
        else:
            getattr(follower, fault)()
        for number in range(20):
            assert producer.send(topic, b"during").get(timeout=10).offset == number + 1
    finally:
        producer.close()


def test_a_restarted_node_keeps_its_addresses_and_catches_up(chronik_cluster, topic):
    follower = chronik_cluster.followers(topic)[0]
    before = (follower.bootstrap_servers, follower.pinned_bootstrap_servers)
    follower.crash()
    assert not follower.is_running
    assert "not running" not in repr(follower)
    with Connection(chronik_cluster.leader(topic).bootstrap_servers) as connection:
        for number in range(20):
            assert connection.produce(topic, [b"%d" % number]).error_code == 0
    follower.restart()
    assert follower.is_running
    assert (follower.bootstrap_servers, follower.pinned_bootstrap_servers) == before
    values = read_with_kafka_python(follower.pinned_bootstrap_servers, topic, 20)
    assert values == [b"%d" % number for number in range(20)]


def test_a_node_that_lost_its_disk_catches_up_and_has_no_vote(chronik_cluster, topic):
    leader, (wiped, other) = chronik_cluster.leader(topic), chronik_cluster.followers(topic)
    with Connection(leader.bootstrap_servers) as connection:
        assert connection.produce(topic, [b"0", b"1"]).error_code == 0
    wiped.wipe()
    assert not wiped.is_running
    wiped.restart()
    assert (wiped.has_vote, other.has_vote) == (False, True)
    served = wiped.stats()["fetches_served_as_follower"]
    assert read_with_kafka_python(wiped.pinned_bootstrap_servers, topic, 2) == [b"0", b"1"]
    assert wiped.stats()["fetches_served_as_follower"] > served

    other.kill()
    with Connection(leader.bootstrap_servers, timeout=20) as connection:
        assert connection.produce(topic, [b"2"], timeout_ms=2000).error_code != 0, (
            "the write was acknowledged with only one of three voters"
        )
    other.restart()
    chronik_cluster.wait_for(lambda: chronik_cluster.leader(topic) != wiped, 10)
    with Connection(chronik_cluster.leader(topic).bootstrap_servers, timeout=20) as connection:
        assert connection.produce(topic, [b"3"]).error_code == 0
    assert wiped.stats()["votes_refused_unknown_directory"] > 0


def test_produce_and_fetch_return_errors_instead_of_hanging_without_a_majority(chronik_cluster, topic):
    leader, followers = chronik_cluster.leader(topic), chronik_cluster.followers(topic)
    for follower in followers:
        follower.kill()
    # The followers stay down, so a request that kept waiting for a majority would exceed the connection's timeout.
    with Connection(leader.bootstrap_servers, timeout=20) as connection:
        assert connection.produce(topic, [b"lost"], timeout_ms=500).error_code in {5, 6, 7, 19}
        assert connection.fetch(topic, max_wait_ms=250).error_code in {5, 6, 78}


def test_single_replica_topic_is_writable_despite_higher_min_insync_replicas(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, config={"min.insync.replicas": 2})
    cluster.create_topic("alone", replication_factor=1)
    with Connection(cluster.leader("alone").bootstrap_servers) as connection:
        assert connection.produce("alone", [b"x"]).error_code == 0


def test_produce_is_rejected_when_isr_is_below_min_insync_replicas(chronik_cluster, chronik_topic):
    chronik_cluster.create_topic(chronik_topic, config={"min.insync.replicas": 3})
    follower = chronik_cluster.followers(chronik_topic)[0]
    follower.kill()
    leader = chronik_cluster.leader(chronik_topic)
    with Connection(leader.bootstrap_servers, timeout=40) as connection:

        def is_rejected() -> bool:
            return connection.produce(chronik_topic, [b"x"], timeout_ms=1000).error_code in {19, 20}

        wait_for(is_rejected, 40)


@pytest.mark.parametrize("fault", ["isolation", "stalled_disk"])
def test_a_failing_leader_does_not_hold_an_offset_lookup(chronik_cluster_factory, fault):
    """A response that follows the new leader's would make librdkafka skip to the end of the log again."""
    cluster = chronik_cluster_factory(3, topics=["orders"], config={"chronik.fetch.follower.max.wait.ms": "60000"})
    leader = cluster.leader("orders")
    with Connection(leader.bootstrap_servers, timeout=20) as connection:
        epoch = connection.list_offsets("orders", -1).leader_epoch
        partition = {"partition_index": 0, "current_leader_epoch": epoch, "timestamp": -1}
        with cluster.isolate(leader) if fault == "isolation" else leader.stall_disk():
            connection.produce("orders", [b"starts a sync"], acks=1, timeout_ms=100)
            lookup = connection.ask("ListOffsets", 7, topics=[{"name": "orders", "partitions": [partition]}])
        assert lookup["topics"][0]["partitions"][0]["error_code"] in {6, 78}
