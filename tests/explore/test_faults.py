"""Each kind of fault, as real clients see it, and the known defects of clients."""

import asyncio
import contextlib
import itertools
import logging
import sys
from unittest import mock

import aiokafka
import confluent_kafka
import pytest

import chronik
from chronik._cluster.supervisor import Supervisor
from chronik._common import clock
from chronik._explore import limits, report
from chronik._explore.changes import Changes
from chronik._explore.conductor import Conductor
from chronik._explore.counting import Progress
from chronik._explore.defects import DEFECTS, find_defect
from chronik._explore.groups import Groups, Member
from chronik._explore.injection import Injector
from chronik._explore.messages import Message, Release
from chronik._explore.roles import ERRORS
from chronik._explore.tokens import parse_token
from chronik._explore.trace import Failure
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.applications import GROUP_CLIENTS, SECONDS, member, open_transaction
from tests.support.platforms import IS_WINDOWS, needs_socket_owners
from tests.support.tiers import slow, with_slow

FAST_HEARTBEATS = {"group.consumer.heartbeat.interval.ms": 100, "group.consumer.min.heartbeat.interval.ms": 100}
pytestmark = pytest.mark.chronik(topics={"orders": 1, "wide": 2}, config=FAST_HEARTBEATS)
# Avoids the known defect in which librdkafka never retries a batch.
NO_REBOOTSTRAP = {"metadata.recovery.strategy": "none"}
TIMEOUT = Failure("timeout", "", "")
CLIENTS = with_slow(GROUP_CLIENTS, ["kafka-python", "aiokafka"], "repeats the case with another client")


@pytest.fixture
def inject(chronik_cluster, monkeypatch):
    """Returns a function that injects the faults of a token. No pause ends by its time limit unless a test says so."""
    monkeypatch.setattr(limits, "REJOIN_SECONDS_MAX", 3600)
    with contextlib.ExitStack() as stack:

        def start(token):
            conductor = Conductor(parse_token("test", token))
            conductor.attach(chronik_cluster)
            return stack.enter_context(contextlib.closing(conductor))

        yield start


def values(cluster, topic="orders"):
    return [record.text for record in cluster.records(topic)]


def connect(cluster, client_id="app"):
    return Connection(cluster.leader("orders").bootstrap_servers, client_id=client_id)


def fetch(connection, offset):
    return [record.value for record in connection.fetch("orders", offset).records]


def model(token, members=()):
    """Returns an injector without a cluster, and its trace."""
    progress = Progress(parse_token("test", token))
    return Injector(progress, Changes(mock.MagicMock(), Groups(members))), progress.trace


def named(actions):
    return [(each.func.__name__, *each.args) if callable(each) else each for each in actions]


def errors(conductor):
    return [(step.api, step.error) for step in conductor.trace.steps_since_fault() if step.error]


@pytest.mark.parametrize(
    ("kind", "error", "stored"),
    [
        ("too_few_replicas", 19, ["a", "d"]),
        ("timeout_after_append", 7, ["a", "b", "c", "d"]),
        ("refuse", 10, ["a", "d"]),
        ("error.REQUEST_TIMED_OUT", 7, ["a", "d"]),
        ("error.NOT_ENOUGH_REPLICAS_AFTER_APPEND", 20, ["a", "b", "c", "d"]),
        ("move_leader", 6, ["a", "d"]),
    ],
)
def test_a_fault_falls_at_the_request_that_has_its_record(chronik_cluster, inject, kind, error, stored):
    inject(f"{kind}@Produce:orders/0#3")
    codes = []
    for batch in ([b"a"], [b"b", b"c"], [b"d"]):
        with connect(chronik_cluster) as connection:
            codes.append(connection.produce("orders", batch).error_code)
    assert (codes, values(chronik_cluster)) == ([0, error, 0], stored)


def test_the_errors_have_the_codes_of_kafka():
    assert [chronik._chronik.error_name(error.code) for error in ERRORS.values()] == list(ERRORS)


@pytest.mark.parametrize("kind", ["outage", "long_outage"])
def test_an_outage_rejects_every_retry_of_its_client(chronik_cluster, inject, monkeypatch, kind):
    monkeypatch.setattr(limits, "OUTAGE_SECONDS", 0)
    monkeypatch.setattr(limits, f"{kind.upper()}_SECONDS", 3600)
    inject(f"{kind}.NOT_ENOUGH_REPLICAS@Produce:orders/0#1")
    with connect(chronik_cluster) as app, connect(chronik_cluster, "other") as other:
        assert [each.produce("orders", [b"a"]).error_code for each in (app, app, other, app)] == [19, 19, 0, 19]


@pytest.mark.parametrize(
    ("kind", "seen"),
    [
        ("move_leader", ("Fetch", "NOT_LEADER_OR_FOLLOWER")),
        ("outage.KAFKA_STORAGE_ERROR", ("Fetch", "KAFKA_STORAGE_ERROR")),
        ("error.COORDINATOR_NOT_AVAILABLE", ("Heartbeat", "COORDINATOR_NOT_AVAILABLE")),
    ],
)
def test_a_fault_at_a_fetched_record_fails_the_next_request(chronik_cluster, inject, monkeypatch, kind, seen):
    monkeypatch.setattr(limits, "OUTAGE_SECONDS", 0.1)
    chronik_cluster.produce_many("orders", ["a", "b"])
    conductor = inject(f"{kind}@Fetch:orders/0#2")
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "orders") as consumer:
        wait_for(lambda: (None, b"b") in consumer.records, SECONDS)
    assert seen in errors(conductor)


def test_a_leader_stays_down_until_the_end_of_the_run(chronik_cluster, inject):
    leader, conductor = chronik_cluster.leader("orders"), inject("stop_leader@Produce:orders/0#1")
    with connect(chronik_cluster) as connection, pytest.raises(chronik.AddressError):
        connection.produce("orders", [b"a"])
    chronik_cluster.produce("orders", "b")
    wait_for(lambda: not leader.is_running, SECONDS)
    conductor.close()
    assert (leader.is_running, values(chronik_cluster)) == (True, ["b"])


def test_the_transaction_coordinator_moves(chronik_cluster, inject):
    conductor = inject("move_coordinator@EndTxn:billing#1")
    open_transaction(chronik_cluster.bootstrap_servers, "billing", "orders", "a").commit_transaction(SECONDS)
    assert errors(conductor)[0] == ("EndTxn", "NOT_COORDINATOR")


@pytest.mark.parametrize("library", ["confluent-kafka", "confluent-kafka-cooperative", "confluent-kafka-848"])
def test_a_rebalance_takes_one_of_two_partitions_away_and_returns_it(chronik_cluster, inject, library):
    conductor = inject("rebalance@Fetch:wide/0#1")
    chronik_cluster.produce("wide", "a", partition=0)
    with member(library, chronik_cluster.bootstrap_servers, "billing", "wide") as consumer:
        wait_for(lambda: consumer.records and "revoked" in consumer.events, SECONDS)
        chronik_cluster.produce("wide", "b", partition=1)
        wait_for(lambda: (None, b"b") in consumer.records, SECONDS)
    assert [len(step.revoked) for step in conductor.trace.steps if step.revoked] == [1]


@pytest.mark.parametrize(("kind", "moves"), [("rebalance", False), ("revoke", True)])
def test_an_eager_member_gets_its_only_partition_back_in_the_first_or_second_round(
    chronik_cluster, inject, kind, moves
):
    conductor = inject(f"{kind}@Fetch:orders/0#1")
    chronik_cluster.produce("orders", "a")
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "orders") as consumer:
        wait_for(lambda: consumer.records, SECONDS)
    assert any(step.revoked for step in conductor.trace.steps) == moves


def test_a_busy_application_is_killed_when_it_commits_during_its_write():
    injector, _ = model("kill_busy@Produce:bills/0#1")
    write = Message(1, (1, 1), "Produce", "app", is_served=False, application=0, partitions={("bills", 0): [0]})
    assert [action.change for action in injector.on_message(write, 0.0)] == [None]
    commit = Message(2, (1, 2), "OffsetCommit", "app", is_served=True, application=0, subject="billing")
    assert named(injector.on_message(commit, 1.0)[:2]) == [("end_application", 0), Release(1, "NOT_LEADER_OR_FOLLOWER")]


def test_a_record_is_delivered_just_before_the_next_automatic_commit_and_the_kill_follows_that_commit():
    orders, numbers = ("orders", 0), itertools.count(1)
    members = [Member("billing", "member", "app", frozenset([orders]), application=0)]
    injector, _ = model("kill_autocommit@Fetch:orders/0#2", members)

    def send(now, api, **fields):
        return injector.on_message(Message(next(numbers), (1, 1), api, "app", application=0, **fields), now)

    assert send(0.0, "Fetch", is_served=True, partitions={orders: [0, 1]})[-1] == Release(1, fetch_ends={orders: 1})
    assert send(3.0, "OffsetCommit", is_served=True, subject="billing") == [Release(2)]
    assert send(3.1, "Fetch", is_served=False, offsets={orders: 1}) == []
    assert (injector.on_time(7.9), injector.on_time(7.99)) == ([], [Release(3)])
    assert send(7.99, "Fetch", is_served=True, partitions={orders: [1]}) == [Release(4)]
    assert named(send(8.0, "OffsetCommit", is_served=True, subject="billing")) == [("end_application", 0), Release(5)]


@pytest.mark.parametrize(("ended_at", "is_held_back"), [(1.0, True), (15.0, False)])
def test_a_client_is_held_back_only_while_it_asks_for_its_records(ended_at, is_held_back):
    injector, trace = model("lag@Fetch:orders/0#1")
    injector.on_message(Message(1, (1, 1), "Fetch", "app", is_served=True, partitions={("orders", 0): [0]}), 0.0)
    injector.close(ended_at)
    assert trace.is_held_back == is_held_back


@pytest.mark.parametrize(("later", "is_late"), [(b"rejected", True), (b"next", False)])
def test_only_the_record_that_a_fault_hit_is_a_late_write(chronik_cluster, inject, monkeypatch, later, is_late):
    monkeypatch.setattr(limits, "LATE_WRITE_SECONDS", 0)
    conductor = inject("outage.NOT_ENOUGH_REPLICAS@Produce:orders/0#1")
    with connect(chronik_cluster) as connection:
        assert connection.produce("orders", [b"rejected"]).error_code
        conductor.close()
        conductor.trace.is_held_back = True
        assert connection.produce("orders", [later]).error_code == 0
    assert conductor.finish(TIMEOUT).has_late_write == is_late


def test_a_lost_response_makes_a_producer_without_idempotence_write_twice(chronik_cluster, inject):
    conductor = inject("lose_response@Produce:orders/0[app]#2")
    for client_id, value in (("other", "other"), ("app", "a"), ("app", "b")):
        settings = {"bootstrap.servers": chronik_cluster.bootstrap_servers, "client.id": client_id, **NO_REBOOTSTRAP}
        producer = confluent_kafka.Producer(settings)
        producer.produce("orders", value)
        assert producer.flush(SECONDS) == 0
    assert values(chronik_cluster) == ["other", "a", "b", "b"]
    assert "rdkafka" in conductor.trace.fired[0].step.library


def test_lag_ends_a_batch_at_its_record_and_stops_the_clock_of_waits(chronik_cluster, inject, monkeypatch):
    monkeypatch.setattr(limits, "DELAY_SECONDS", 3600)
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    conductor = inject("lag@Fetch:orders/0#3")
    with connect(chronik_cluster) as lagging, connect(chronik_cluster, "other") as other:
        assert fetch(lagging, 0) == [b"a", b"b"]
        paused_at = clock.wait_time()
        assert fetch(lagging, 2) == []
        assert b"c" in fetch(other, 2)
        assert clock.wait_time() == paused_at
        conductor.close()
        assert b"c" in fetch(lagging, 2)
        assert clock.wait_time() > paused_at


@pytest.mark.chronik(nodes=1, inherit=True)
def test_a_point_can_count_the_records_of_all_partitions(chronik_cluster, inject):
    for partition in (0, 0, 1, 1):
        chronik_cluster.produce("wide", "a", partition=partition)
    conductor = inject("lag@Fetch:wide/*#4")
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "wide") as consumer:
        wait_for(lambda: len(consumer.records) >= 3, SECONDS)
        wait_for(lambda: conductor.trace.fired, SECONDS)
    assert conductor.trace.fired[0].offset == 1


def test_slow_holds_the_request_before_it_is_served(chronik_cluster, inject, monkeypatch):
    monkeypatch.setattr(limits, "DELAY_SECONDS", 3600)
    conductor = inject("slow@Produce:orders/0#1")
    with connect(chronik_cluster) as connection:
        pending = connection.start_produce("orders", encode_batch([b"a"]))
        wait_for(lambda: conductor.trace.fired, SECONDS)
        assert values(chronik_cluster) == []
        conductor.close()
        assert connection.finish_produce(pending).error_code == 0


def test_a_marker_follows_the_input_before_a_client_looks_up_its_end(chronik_cluster, inject):
    inject("marker@Fetch:orders/0#2")
    with connect(chronik_cluster) as connection:
        ends = []
        for value in "ab":
            chronik_cluster.produce("orders", value)
            ends.append(connection.list_offsets("orders").offset)
    assert (ends, values(chronik_cluster)) == ([1, 3], ["a", "b"])


@pytest.mark.parametrize(("kind", "committed"), [("repeat", ["a", "b", "b"]), ("aborted", ["a", "b"])])
def test_a_copy_of_the_last_record_arrives_together_with_it(chronik_cluster, inject, kind, committed):
    chronik_cluster.produce_many("orders", ["a", "b"])
    inject(f"{kind}@Fetch:orders/0#2")
    with connect(chronik_cluster) as connection:
        assert fetch(connection, 0) == [b"a"]
        wait_for(lambda: fetch(connection, 1).count(b"b") == 2, SECONDS)
    assert values(chronik_cluster) == committed


def test_an_aborted_copy_leaves_the_transaction_of_the_test_open(chronik_cluster, inject):
    chronik_cluster.produce("wide", "a", partition=0)
    chronik_cluster.produce_many("wide", ["b"], partition=1, transaction="open")
    inject("aborted@Fetch:wide/0#1")
    with Connection(chronik_cluster.leader("wide").bootstrap_servers) as connection:
        wait_for(lambda: len(connection.fetch("wide", 0).records) >= 2, SECONDS)
    chronik_cluster.produce_many("wide", [], transaction="committed")
    assert sorted(values(chronik_cluster, "wide")) == ["a", "b"]


def test_a_member_is_assigned_an_added_partition(chronik_cluster, inject):
    chronik_cluster.produce("orders", "a")
    inject("add_partitions@Fetch:orders/0#1")
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "orders") as consumer:
        wait_for(lambda: consumer.records, SECONDS)
        chronik_cluster.produce("orders", "b", partition=1)
        wait_for(lambda: (None, b"b") in consumer.records, SECONDS)


def test_a_group_loses_its_offsets_after_its_first_commit(chronik_cluster, inject, monkeypatch):
    monkeypatch.setattr(limits, "BUSY_SECONDS", 3600)
    chronik_cluster.produce_many("orders", ["a", "b"])
    inject("expire_offsets@Fetch:orders/0#2")
    with committing_consumer(chronik_cluster) as consumer:
        consumer.commit(consumer.poll(SECONDS), asynchronous=False)
        assert [message.value() for message in consumer.consume(2, SECONDS)] == [b"a", b"b"]


def test_the_node_of_a_pinned_client_neither_stops_nor_becomes_the_leader(chronik_cluster, inject):
    leader, follower = chronik_cluster.leader("orders"), chronik_cluster.followers("orders")[0]
    conductor = inject("stop_leader@Produce:orders/0#1+move_leader@Produce:orders/0#2")
    for node in (leader, follower):
        with Connection(node.pinned_bootstrap_servers) as connection, contextlib.suppress(chronik.AddressError):
            connection.produce("orders", [b"a"])
    assert [fired.fault.kind for fired in conductor.trace.fired] == ["move_leader"]
    assert leader.is_running
    assert chronik_cluster.leader("orders") not in (leader, follower)


@needs_socket_owners
@pytest.mark.skipif(IS_WINDOWS, reason="Windows has no SIGTERM")
def test_an_application_can_finish_its_write_after_sigterm_and_is_restarted(chronik_cluster, inject, monkeypatch):
    monkeypatch.setattr(limits, "TERMINATION_SECONDS", 0)
    inject("terminate@Produce:orders/0#1")
    code = """
import signal, sys, chronik.testing
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
connection = chronik.testing.Connection(sys.argv[1])
while connection.produce("orders", [b"started"]).error_code:
    pass
signal.sigwait([signal.SIGTERM])
connection.produce("orders", [b"stopping"])
"""
    argv = [sys.executable, "-c", code, chronik_cluster.leader("orders").bootstrap_servers]
    with chronik_cluster.application(argv):
        wait_for(lambda: values(chronik_cluster) == ["started", "stopping", "started"], SECONDS)


@pytest.mark.parametrize("kind", ["evict", "rebalance"])
@pytest.mark.parametrize("library", CLIENTS)
def test_records_are_withheld_until_the_group_has_rejoined(chronik_cluster, inject, library, kind):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    conductor = inject(f"{kind}@Fetch:orders/0#3")
    with member(library, chronik_cluster.bootstrap_servers, "billing", "orders") as consumer:
        wait_for(lambda: (None, b"c") in consumer.records, SECONDS)
        # aiokafka reports the new assignment on a task of its own.
        wait_for(lambda: consumer.events.count("assigned") >= 2, SECONDS)
    (fired,) = conductor.trace.fired
    assert (fired.offset, fired.step.points, fired.step.group) == (2, 2, "billing")
    later = [step.api for step in conductor.trace.steps_since_fault()[1:] if step.api != "Fetch" or step.points]
    assert set(later[: later.index("Fetch")]) & {"Heartbeat", "ConsumerGroupHeartbeat", "SyncGroup", "OffsetFetch"}


@pytest.mark.parametrize("library", ["confluent-kafka", "confluent-kafka-848"])
def test_the_partition_of_an_evicted_member_moves_to_another_member(chronik_cluster, inject, monkeypatch, library):
    assigned, update = [], Groups.update

    def record_assignment(groups, message):
        assigned.extend([] if message.assignment is None else [(message.members[0], len(message.assignment))])
        update(groups, message)

    monkeypatch.setattr(Groups, "update", record_assignment)
    monkeypatch.setattr(limits, "DELAY_SECONDS", 3600)
    conductor = inject("evict@Fetch:wide/0#1")
    servers = chronik_cluster.bootstrap_servers
    with member(library, servers, "billing", "wide") as first, member(library, servers, "billing", "wide") as second:
        wait_for(lambda: list(dict(assigned).values()) == [1, 1], SECONDS)
        earlier, before = dict(assigned).items(), len(assigned)
        chronik_cluster.produce("wide", "a", partition=0)
        wait_for(lambda: first.records or second.records, SECONDS)
        assert "lost" not in (first if first.records else second).events
        # A late response may still repeat the earlier assignment.
        owner, count = next(assignment for assignment in assigned[before:] if assignment not in earlier)
        assert (owner in dict(earlier), count) == (True, 2)
        conductor.close()


def test_an_eviction_notices_the_assignment_in_a_heartbeat_that_was_already_in_flight():
    wide = [("wide", 0), ("wide", 1)]
    members = [Member("billing", id, id, frozenset([wide[index]])) for index, id in enumerate(["evicted", "survivor"])]
    injector, _ = model("evict@Fetch:wide/0#1", members)

    def send(id, api, client, **fields):
        return injector.on_message(Message(id, (1, id), api, client, **fields), 0.0)

    heartbeat = {"subject": "billing", "members": ["survivor"]}
    send(1, "ConsumerGroupHeartbeat", "survivor", is_served=False, **heartbeat)
    send(2, "Fetch", "evicted", is_served=True, partitions={wide[0]: [0]})
    send(1, "ConsumerGroupHeartbeat", "survivor", is_served=True, assignment=frozenset(wide), **heartbeat)
    send(3, "ConsumerGroupHeartbeat", "evicted", is_served=False, subject="billing", members=["evicted"], joins=True)
    injector.on_time(0.0)
    assert send(4, "Fetch", "survivor", is_served=True, partitions={wide[0]: [0]}) == [Release(4)]


def test_a_fault_reaches_a_member_that_joined_before_the_test(chronik_cluster, inject):
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "orders") as consumer:
        chronik_cluster.wait_for_members("billing")
        inject("evict@Fetch:orders/0#2")
        # Each record has a response of its own, so the fault also falls if an earlier fetch delivers the first.
        for value in "abc":
            chronik_cluster.produce("orders", value)
            wait_for(lambda value=value: (None, value.encode()) in consumer.records, SECONDS)
        wait_for(lambda: "lost" in consumer.events, SECONDS)


@contextlib.contextmanager
def committing_consumer(cluster, isolation_level="read_committed"):
    settings = {"group.id": "billing", "auto.offset.reset": "earliest", "enable.auto.commit": False}
    settings["isolation.level"] = isolation_level
    consumer = confluent_kafka.Consumer({"bootstrap.servers": cluster.bootstrap_servers, **settings})
    with contextlib.closing(consumer):
        consumer.subscribe(["orders"])
        yield consumer


def test_only_commits_that_change_an_offset_are_points(chronik_cluster, inject):
    chronik_cluster.produce_many("orders", ["a", "b"])
    conductor = inject("evict@OffsetCommit:billing#2")
    with committing_consumer(chronik_cluster) as consumer:
        first, second = consumer.consume(2, SECONDS)
        consumer.commit(first, asynchronous=False)
        consumer.commit(first, asynchronous=False)
        with pytest.raises(confluent_kafka.KafkaException, match="UNKNOWN_MEMBER_ID"):
            consumer.commit(second, asynchronous=False)
        conductor.close()
    assert report.describe_faults(conductor.trace)[0].startswith(
        "A member of group 'billing' lost its session just before the commit of orders/0 offset 2."
    )


def test_a_consumer_retries_an_unstable_offset(chronik_cluster, inject):
    chronik_cluster.produce("orders", "a")
    conductor = inject("error.UNSTABLE_OFFSET_COMMIT@OffsetFetch:billing#1")
    with committing_consumer(chronik_cluster) as consumer:
        assert consumer.poll(SECONDS).value() == b"a"
    assert errors(conductor)[0] == ("OffsetFetch", "UNSTABLE_OFFSET_COMMIT")


def test_a_burst_reaches_the_application_once(chronik_cluster, inject):
    chronik_cluster.produce("orders", "a")
    inject("burst.COORDINATOR_LOAD_IN_PROGRESS@OffsetCommit:billing#1")
    with committing_consumer(chronik_cluster) as consumer:
        message = consumer.poll(SECONDS)
        with pytest.raises(confluent_kafka.KafkaException, match="COORDINATOR_LOAD_IN_PROGRESS"):
            consumer.commit(message, asynchronous=False)
        consumer.commit(message, asynchronous=False)


def test_the_coordinator_moves_before_a_commit(chronik_cluster, inject):
    chronik_cluster.produce("orders", "a")
    conductor = inject("move_coordinator@OffsetCommit:billing#1")
    with committing_consumer(chronik_cluster) as consumer:
        message = consumer.poll(SECONDS)
        before = chronik_cluster.coordinator("billing")
        consumer.commit(message, asynchronous=False)
        assert chronik_cluster.coordinator("billing") != before
    assert errors(conductor)[0] == ("OffsetCommit", "NOT_COORDINATOR")


@pytest.mark.chronik(topics=["orders"], security="SASL_SSL", users={"app": "secret"}, inherit=False)
def test_faults_reach_a_secured_cluster(chronik_cluster, inject):
    inject("lose_response@Produce:orders/0#1")
    producer = confluent_kafka.Producer(chronik_cluster.client_config("app", "confluent-kafka") | NO_REBOOTSTRAP)
    producer.produce("orders", "a")
    assert producer.flush(SECONDS) == 0
    assert values(chronik_cluster) == ["a", "a"]


def test_the_topics_of_a_cluster_that_the_test_stops_are_compared_too():
    conductor = Conductor(())
    with chronik.Cluster(1, topics=["orders"]) as cluster:
        conductor.attach(cluster)
        with connect(cluster) as connection:
            connection.produce("orders", [b"a", b"b"])
    assert len(conductor.finish(None).topics["orders"]) == 2


def test_a_topic_that_the_test_deletes_is_compared_too(chronik_cluster, inject):
    conductor = inject("timeout_after_append@Produce:orders/0#1")
    with connect(chronik_cluster) as connection:
        connection.produce("orders", [b"a", b"b"])
        connection.ask("DeleteTopics", 3, topic_names=["orders"], timeout_ms=SECONDS * 1000)
    assert len(conductor.finish(TIMEOUT).topics["orders"]) == 2


# The known defects. Each test fails when a new version of the library has fixed its defect.


@slow("waits to see that nothing is fetched")
def test_librdkafka_stops_after_not_coordinator_on_offset_fetch(chronik_cluster, inject):
    chronik_cluster.produce("orders", "a")
    conductor = inject("move_coordinator@OffsetFetch:billing#1")
    # A node makes librdkafka retry only if it requests stable offsets.
    with committing_consumer(chronik_cluster, "read_uncommitted") as consumer:
        wait_for(lambda: consumer.poll(0.05) or errors(conductor), SECONDS)
        assert consumer.poll(2) is None
        assert find_defect(conductor.finish(TIMEOUT).trace, TIMEOUT, "stall") is DEFECTS[0]


def test_librdkafka_reuses_a_sequence_number_after_an_abort(chronik_cluster, inject, caplog):
    conductor = inject("timeout_after_append@Produce:orders/0#2")
    logger = logging.getLogger("librdkafka")
    caplog.set_level(logging.DEBUG, logger.name)
    settings = {"transactional.id": "billing", "retry.backoff.ms": 1000, "debug": "msg", "logger": logger}
    producer = confluent_kafka.Producer({"bootstrap.servers": chronik_cluster.bootstrap_servers, **settings})
    producer.list_topics("orders", SECONDS)
    producer.init_transactions(SECONDS)
    for value in ("first", "aborted", "lost"):
        producer.begin_transaction()
        producer.produce("orders", value)
        if value == "aborted":
            # An abort does not purge a message in flight, and times out if that message is then queued for a retry.
            wait_for(lambda: producer.poll(0) >= 0 and "encountered error" in caplog.text, SECONDS)
            producer.abort_transaction(SECONDS)
        else:
            producer.commit_transaction(SECONDS)
    # On a busy machine, the retry can come before the abort. The defect must then not be reported.
    is_lost = values(chronik_cluster) == ["first"]
    assert find_defect(conductor.finish(TIMEOUT).trace, TIMEOUT, "loss") is (DEFECTS[1] if is_lost else None)


@needs_socket_owners
def test_an_application_that_writes_before_its_start_has_returned_is_killed(chronik_cluster, inject, monkeypatch):
    spawn = Supervisor._spawn

    def spawn_and_wait_for_the_write(supervisor):
        process = spawn(supervisor)
        wait_for(lambda: values(chronik_cluster), SECONDS)
        return process

    monkeypatch.setattr(Supervisor, "_spawn", spawn_and_wait_for_the_write)
    inject("kill_after@Produce:orders/0#1")
    code = "import sys, chronik.testing; chronik.testing.Connection(sys.argv[1]).produce('orders', [b'a'])"
    application = chronik_cluster.application([sys.executable, "-c", code, chronik_cluster.node(1).bootstrap_servers])
    assert (application.wait(SECONDS), application.restarts) == (0, 1)
    assert values(chronik_cluster) == ["a", "a"]


@slow("waits to see that stop() does not return")
def test_aiokafka_does_not_stop_after_its_last_commit_loses_the_coordinator(chronik_cluster, inject):
    chronik_cluster.produce("orders", "a")
    conductor = inject("move_coordinator@OffsetCommit:billing#1")

    async def consume_and_stop():
        options = {"group_id": "billing", "auto_offset_reset": "earliest", "auto_commit_interval_ms": 3_600_000}
        consumer = aiokafka.AIOKafkaConsumer("orders", bootstrap_servers=chronik_cluster.bootstrap_servers, **options)
        await consumer.start()
        await asyncio.wait_for(consumer.getone(), SECONDS)
        stopping = asyncio.ensure_future(consumer.stop())
        await chronik_cluster.as_async().wait_for(lambda: errors(conductor), SECONDS)
        done, _ = await asyncio.wait([stopping], timeout=1)
        outcome = conductor.finish(TIMEOUT)
        stopping.cancel()
        await consumer._client.close()
        return done, outcome

    done, outcome = asyncio.run(consume_and_stop())
    assert not done
    assert find_defect(outcome.trace, TIMEOUT, "stall") is DEFECTS[2]
    assert find_defect(outcome.trace, TIMEOUT, "duplicates") is None
