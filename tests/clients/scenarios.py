"""The scenarios that each client runs against a cluster, and their assertions.

Each class covers one client feature. A client's test class inherits from the classes for the features that the
client supports, and sets `recipe` to define how its program is built.
"""

import itertools
import re
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

import chronik
from chronik.testing import Connection, encode_batch, fetch_at
from tests.support.replicas import CounterDeltas
from tests.support.tiers import slow

from .builds import Recipe, ToolMissingError
from .client_settings import MECHANISMS, TOKEN_MECHANISM, token_with_wrong_signature, write_json
from .program import JOB_SECONDS, Event, Program, run

JOIN_SECONDS = 30.0
# The shortest record lock that Kafka allows by default. It must be shorter than JOIN_SECONDS: a client may drop
# acquired records when it loses a partition, and they are redelivered only after their lock expires.
RECORD_LOCK_MS = 15_000
PARTITIONS = 4
# The delay between nodes. It must exceed the time that a program needs to report an acknowledgement to the test.
LAG_MS = 50
# A leader change may lose a write with `acks=1`, so neither the delay nor a busy machine may cause one.
WITHOUT_ELECTIONS = {"chronik.raft.election.timeout.ms": 30_000, "chronik.node.timeout.ms": 60_000}
# With KIP-848 the broker sets the heartbeat interval, which is five seconds by default.
FAST_HEARTBEATS = pytest.mark.chronik(
    config={"group.consumer.min.heartbeat.interval.ms": 100, "group.consumer.heartbeat.interval.ms": 200}
)
GROUP_TOPIC_OPTIONS = {"partitions": PARTITIONS, "replication_factor": 3}
# Alice's password contains characters that are special in JAAS and SCRAM.
USERS = {"alice": 'a "se\\cret", =;', "bob": "another"}
# Each user may access the topics and groups whose names begin with the user's name. Every user may describe every
# topic, so that authorization fails at the produce request and not at the metadata request.
ACLS = [
    *(chronik.Acl(user, operation, topic=f"{user}-*") for user in USERS for operation in ("write", "read")),
    *(chronik.Acl(user, "read", group=f"{user}-*") for user in USERS),
    chronik.Acl("*", "describe", topic="*"),
]
# Some clients try a wrong password on every node in turn, so keep the delay after each failure short.
FAST_AUTHENTICATION_FAILURE = {"connection.failed.authentication.delay.ms": 10}
# Patterns for the clients' messages for TOPIC_AUTHORIZATION_FAILED and SASL_AUTHENTICATION_FAILED.
AUTHORIZATION_ERROR = r"(?i)topic.?authorization|not authorized to access"
AUTHENTICATION_ERROR = r"(?i)authentication.?(failed|error|exception)"


class Client:
    """Base class of all scenarios: builds the client's program and runs its jobs."""

    name: str
    version: str
    recipe: Recipe
    command: list[str]
    pinned_scenarios: tuple[type[Client], ...] = ()
    """The scenarios that the extended tier repeats through pinned addresses. `--all-pinned` repeats all."""

    @pytest.fixture(autouse=True)
    def _select_addresses(self, is_pinned: bool) -> None:
        self._is_pinned, self._turns = is_pinned, itertools.count()

    @pytest.fixture(autouse=True)
    def _build_program(self) -> None:
        try:
            self.command = self.recipe.build()
        except ToolMissingError as missing:
            pytest.skip(str(missing))

    def next_bootstrap(self, cluster: chronik.Cluster, topic: object) -> str:
        """Returns the bootstrap servers of the next program.

        Pinned programs take turns at the followers of the topic's partition 0, or at all nodes if there is no such
        topic. Their writes are then forwarded, and so are the coordinator requests of at least every second program.
        """
        if not self._is_pinned:
            return cluster.bootstrap_servers
        nodes = cluster.followers(topic) if topic in cluster.topics() else cluster.nodes
        running = [node for node in nodes if node.is_running]
        return running[next(self._turns) % len(running)].pinned_bootstrap_servers

    def run(self, cluster: chronik.Cluster, job: str, **arguments: object) -> list[Event]:
        """Runs a job to completion against the cluster and returns the program's events."""
        bootstrap = self.next_bootstrap(cluster, arguments.get("topic"))
        return run(self.command, job, **{"bootstrap": bootstrap, **arguments})

    def start(self, cluster: chronik.Cluster, job: str, **arguments: object) -> Program:
        """Starts a job that runs until its standard input is closed."""
        return Program(self.command, job, bootstrap=self.next_bootstrap(cluster, arguments.get("topic")), **arguments)

    def produce(self, cluster: chronik.Cluster, topic: str, values: list[str], partitions: int = 1) -> list[Event]:
        """Writes the values to the partitions round-robin, with `acks=all`."""
        events = self.run(cluster, "produce", topic=topic, partitions=partitions, values=",".join(values))
        produced = [(event["event"], event["partition"]) for event in events]
        assert produced == [("produced", number % partitions) for number in range(len(values))]
        return events

    def read(self, cluster: chronik.Cluster, topic: str, count: int, **arguments: object) -> list[str]:
        """Returns the first `count` values of partition 0, read without a group."""
        return [record["value"] for record in self.run(cluster, "read", topic=topic, count=count, **arguments)]


class ProduceConsume(Client):
    """Produces records and reads them back."""

    def test_produced_records_are_consumed_in_order(self, chronik_cluster, topic):
        values = [f"value-{number}" for number in range(10)]
        assert [event["offset"] for event in self.produce(chronik_cluster, topic, values)] == list(range(10))
        records = self.run(chronik_cluster, "read", topic=topic, count=10)
        assert [(record["offset"], record["value"]) for record in records] == list(enumerate(values))

    def test_a_truncated_batch_at_the_end_of_a_streamed_response_is_discarded(self, chronik_cluster_factory):
        """A new replica adds Raft entries among the batches, so a response that spans them announces too many bytes."""
        cluster = chronik_cluster_factory(2, timeline=False)
        cluster.create_topic("backlog", replication_factor=1)
        values = [f"{number}-" * 4_000 for number in range(100)]
        move = [{"name": "backlog", "partitions": [{"partition_index": 0, "replicas": [1, 2]}]}]
        for number, value in enumerate(values):
            cluster.produce("backlog", value)
            if number == 10:
                with Connection(cluster.nodes[0].bootstrap_servers) as connection:
                    connection.ask("AlterPartitionReassignments", 0, timeout_ms=30_000, topics=move)
                cluster.wait_for(lambda: len(cluster.followers("backlog")) == 1)
        # Cached batches are not streamed.
        for node in cluster.nodes:
            node.restart()
        cluster.end_offsets("backlog")
        result = fetch_at(cluster.leader("backlog"), "backlog")
        assert len(result.data) > sum(len(encode_batch([value])) for value in result.values)
        assert self.read(cluster, "backlog", 100) == values

    @pytest.mark.parametrize("nodes", [3, 5])
    def test_a_lagging_follower_has_a_write_with_default_settings(self, chronik_cluster_factory, tmp_path, nodes):
        """Every link is delayed, so that a write with `acks=1` is still uncommitted when the read begins."""
        cluster = chronik_cluster_factory(nodes, data_dir=tmp_path, topics={"orders": 6}, config=WITHOUT_ELECTIONS)
        leader, followers = cluster.leader("orders"), cluster.followers("orders")
        for a, b in itertools.combinations(cluster.nodes, 2):
            cluster.delay(a, b, ms=LAG_MS)
        with self.start(cluster, "produce", topic="orders", partitions=1, values="mine", defaults="yes") as producer:
            producer.wait_for(lambda: bool(producer.events_named("produced")), JOB_SECONDS, "the acknowledgement")
            values = [record.text for record in cluster.records("orders", partition=0, node=followers[0])]
            assert values == ["mine"], f"node {followers[0].id} returned {values} after the acknowledgement"
            cluster.recover()
            producer.finish()
        if without_replica := [node for node in cluster.nodes if node not in (leader, *followers)]:
            assert self.read(cluster, "orders", 1, bootstrap=without_replica[0].pinned_bootstrap_servers) == ["mine"]

    @slow("each request takes a round trip of four seconds")
    def test_the_pinned_address_of_a_very_distant_follower_serves_reads(self, chronik_cluster_factory):
        cluster = chronik_cluster_factory(5, topics={"orders": 5})
        leader, follower = cluster.leader("orders"), cluster.followers("orders")[0]
        with cluster.delay(leader, follower, ms=2_000):
            cluster.produce("orders", "mine", partition=0)
            assert self.read(cluster, "orders", 1, bootstrap=follower.pinned_bootstrap_servers) == ["mine"]
        assert follower.stats()["fetches_served_as_follower"] > 0


class PinnedFollowerReads(Client):
    """Reads at a follower's pinned address, where that node serves all reads. For clients without rack support."""

    def test_follower_serves_reads_at_its_pinned_address(self, chronik_cluster, topic):
        self.produce(chronik_cluster, topic, ["a", "b"])
        leader, follower = chronik_cluster.leader(topic), chronik_cluster.followers(topic)[0]
        deltas = CounterDeltas([leader, follower])
        address = follower.pinned_bootstrap_servers
        assert self.read(chronik_cluster, topic, 2, bootstrap=address) == ["a", "b"]
        assert_served_by_follower(deltas, leader, follower)


class RackFollowerReads(Client):
    """Reads from the follower in the consumer's rack (KIP-392)."""

    def test_follower_in_the_consumers_rack_serves_reads(self, chronik_cluster, topic):
        self.produce(chronik_cluster, topic, ["a", "b"])
        leader, follower = chronik_cluster.leader(topic), chronik_cluster.followers(topic)[0]
        deltas = CounterDeltas([leader, follower])
        assert self.read(chronik_cluster, topic, 2, rack=follower.rack) == ["a", "b"]
        assert deltas.of(leader, "preferred_replica_hints") > 0
        assert_served_by_follower(deltas, leader, follower)


class ConsumerGroups(Client):
    """Consumes in a group that grows, shrinks, becomes empty and is joined again."""

    def test_group_consumes_every_record_once_across_rebalances(self, chronik_cluster, chronik_topic):
        """All offsets are committed before a member joins or leaves, so no record may be consumed twice."""
        cluster, topic = chronik_cluster, chronik_topic
        cluster.create_topic(topic, **GROUP_TOPIC_OPTIONS)
        checker = ConsumerGroupChecker(self, cluster, topic)
        member = {"topic": topic, "group": f"{topic}-group"}
        with self.start(cluster, "member", **member) as first:
            checker.write(40)
            first.wait_for(lambda: first.partitions == [0, 1, 2, 3], JOIN_SECONDS, "all partitions to be assigned")
            checker.wait_until_consumed(first)
            with self.start(cluster, "member", **member) as second:
                first.wait_for(lambda: is_evenly_assigned(first, second), JOIN_SECONDS, "two partitions each", second)
                checker.write(40)
                checker.wait_until_consumed(first, second)
                first.finish()
                second.wait_for(
                    lambda: second.partitions == [0, 1, 2, 3], JOIN_SECONDS, "all partitions to be reassigned"
                )
                checker.write(20)
                checker.wait_until_consumed(first, second)
                second.finish()
        checker.write(8)
        with self.start(cluster, "member", **member) as third:
            checker.wait_until_consumed(first, second, third)
            assert len(third.values) == 8
            third.finish()


class ShareGroups(Client):
    """Consumes in a share group, where members share partitions and each record goes to one member at a time."""

    def test_members_share_records_and_released_records_are_redelivered(self, chronik_cluster, chronik_topic):
        cluster, topic = chronik_cluster, chronik_topic
        cluster.create_topic(topic, **GROUP_TOPIC_OPTIONS)
        checker = ShareGroupChecker(self, cluster, topic)
        member = {"topic": topic, "group": checker.group}
        releasing_member = {**member, "release": "3"}
        with (
            self.start(cluster, "share", **releasing_member) as first,
            self.start(cluster, "share", **releasing_member) as second,
        ):
            for _ in range(20):
                checker.write(20)
                checker.wait_until_accepted(first, second)
                if first.values and second.values and checker.released(first, second):
                    break
            assert first.values, "the first member received no records"
            assert second.values, "the second member received no records"
            assert checker.released(first, second), "no record was released"
            checker.assert_redelivered(first, second)
            first.finish()
            checker.write(20)
            checker.wait_until_accepted(first, second)
            second.finish()
        checker.write(8)
        with self.start(cluster, "share", **member) as third:
            checker.wait_until_accepted(first, second, third)
            assert len(third.values) == 8, "an accepted record was redelivered"
            third.finish()

    def test_accepted_records_are_not_redelivered_after_leader_failover(self, chronik_cluster, chronik_topic):
        cluster, topic = chronik_cluster, chronik_topic
        cluster.create_topic(topic, partitions=1, replication_factor=3)
        checker = ShareGroupChecker(self, cluster, topic, partitions=1)
        with self.start(cluster, "share", topic=topic, group=checker.group) as member:
            checker.write(20)
            checker.wait_until_accepted(member)
            leader = cluster.leader(topic, 0)
            leader.kill()
            checker.write(20)
            checker.wait_until_accepted(member)
            leader.restart()
            member.finish()


class Transactions(Client):
    """Commits and aborts transactions."""

    def test_an_aborted_transaction_is_invisible_to_committed_readers(self, chronik_cluster, topic):
        ended = self.run(chronik_cluster, "transact", topic=topic, id=f"{topic}-id")
        assert [event["how"] for event in ended] == ["commit", "abort", "commit"]
        kept, dropped, last = ([f"{name}-{number}" for number in (0, 1)] for name in ("kept", "dropped", "last"))
        committed = self.read(chronik_cluster, topic, 4, isolation="read_committed")
        assert committed == kept + last
        everything = self.read(chronik_cluster, topic, 6, isolation="read_uncommitted")
        assert everything == kept + dropped + last


class ExactlyOnceCopy(Client):
    """Copies a topic, and commits the copied records and the consumer's offsets in one transaction."""

    def test_copy_is_exactly_once_and_aborted_copy_has_no_effect(self, chronik_cluster, topic):
        cluster, target = chronik_cluster, f"{topic}-copy"
        cluster.create_topic(target, partitions=1, replication_factor=3)
        values = [f"value-{number}" for number in range(6)]
        self.produce(cluster, topic, values)
        names = {"topic": topic, "target": target, "group": f"{topic}-group", "id": f"{topic}-id"}
        for end in ("abort", "commit"):
            copied = self.run(cluster, "copy", count=len(values), end=end, **names)
            assert sum(event["count"] for event in copied) == len(values)
        assert self.read(cluster, target, len(values), isolation="read_committed") == values
        self.produce(cluster, topic, ["next"])
        self.run(cluster, "copy", count=1, end="commit", **names)
        assert self.read(cluster, target, len(values) + 1, isolation="read_committed") == [*values, "next"]


class TopicAdmin(Client):
    """Creates, lists, alters and deletes a topic with the client's admin API.

    A client that supports only some of these operations overrides `steps`.
    """

    steps: tuple[str, ...] = ("create", "list", "configs", "alter", "partitions", "delete")

    def test_a_topic_is_created_listed_altered_and_deleted(self, chronik_cluster, chronik_topic):
        topic = chronik_topic
        events = self.run(chronik_cluster, "admin", topic=topic)
        expected: dict[str, list[dict[str, Any]]] = {
            "create": [{"event": "created"}],
            "list": [{"event": "listed", "found": True}],
            "configs": [{"event": "config", "value": "60000"}],
            "alter": [{"event": "altered"}, {"event": "config", "value": "120000"}],
            "partitions": [{"event": "grown"}, {"event": "partitions", "count": 4}],
            "delete": [{"event": "deleted"}, {"event": "listed", "found": False}],
        }
        assert events == [event for step in self.steps for event in expected[step]]


class SecuredClient(Client):
    """Base class of the authentication scenarios.

    One run of the program tries all settings of a scenario, because a JVM is slow to start.
    """

    write_settings = staticmethod(write_json)

    def assert_access(self, cluster: chronik.Cluster, folder: Path, expected_errors: dict[str, str | None]) -> None:
        """Runs the `login` job for each topic, with the settings in the file of the same name in `folder`.

        `expected_errors` maps each topic to a pattern for the client's error message, or to None if the client must
        be able to write and read the topic.
        """
        for topic in expected_errors:
            cluster.create_topic(topic, partitions=1, replication_factor=3)
        events = iter(self.run(cluster, "login", folder=folder, topics=",".join(expected_errors)))
        for topic, expected_error in expected_errors.items():
            first = next(events)
            if expected_error is None:
                assert first == {"event": "produced", "partition": 0, "offset": 0}, (topic, first)
                assert next(events) == {"event": "record", "partition": 0, "offset": 0, "value": topic}
            else:
                assert first["event"] == "refused", (topic, first)
                assert re.search(expected_error, first["error"]), (topic, first)


class SaslAuth(SecuredClient):
    """Authenticates over TLS with each SASL mechanism."""

    password_error = AUTHENTICATION_ERROR
    # The broker rejects a token with a challenge, and sends the error only after the client has responded to it (RFC
    # 7628). Some clients never respond and report a different error, so they override this pattern.
    token_error = AUTHENTICATION_ERROR

    @pytest.mark.chronik(security="SASL_SSL", users=USERS, acls=ACLS, config=FAST_AUTHENTICATION_FAILURE)
    def test_sasl_applies_user_acls_and_rejects_wrong_credentials(self, chronik_cluster, tmp_path):
        cluster, expected_errors = chronik_cluster, {}
        cluster.set_password("alice", "wrong")
        for mechanism in MECHANISMS:
            topic = f"alice-{mechanism}-wrong"
            token = {"token": token_with_wrong_signature(cluster, "alice")} if mechanism == TOKEN_MECHANISM else {}
            self.write_settings(tmp_path / topic, cluster, "alice", mechanism=mechanism, **token)
            expected_errors[topic] = self.token_error if token else self.password_error
        cluster.set_password("alice", USERS["alice"])
        for mechanism in MECHANISMS:
            for topic, expected_error in ((f"alice-{mechanism}", None), (f"bob-{mechanism}", AUTHORIZATION_ERROR)):
                self.write_settings(tmp_path / topic, cluster, "alice", mechanism=mechanism)
                expected_errors[topic] = expected_error
        self.assert_access(cluster, tmp_path, expected_errors)


class CertificateAuth(SecuredClient):
    """Authenticates with a TLS client certificate, which names the user."""

    @pytest.mark.chronik(security="SSL", acls=ACLS)
    def test_client_certificate_applies_user_acls(self, chronik_cluster, tmp_path):
        expected_errors = {"alice-orders": None, "bob-orders": AUTHORIZATION_ERROR}
        for topic in expected_errors:
            self.write_settings(tmp_path / topic, chronik_cluster, "alice")
        self.assert_access(chronik_cluster, tmp_path, expected_errors)


# These tests are about the choice of a replica, so they are not repeated through pinned addresses.
CHOOSE_THEIR_ADDRESS = (
    ProduceConsume.test_the_pinned_address_of_a_very_distant_follower_serves_reads,
    PinnedFollowerReads.test_follower_serves_reads_at_its_pinned_address,
    RackFollowerReads.test_follower_in_the_consumers_rack_serves_reads,
)


class ConsumerGroupChecker:
    """Writes records to a topic and checks that a consumer group consumes each of them exactly once."""

    def __init__(self, client: Client, cluster: chronik.Cluster, topic: str) -> None:
        self._client, self._cluster, self._topic = client, cluster, topic
        self._written: list[str] = []

    def write(self, count: int) -> None:
        values = [f"value-{len(self._written) + number}" for number in range(count)]
        if self._written:
            write_round_robin(self._cluster, self._topic, values, PARTITIONS)
        else:
            # No other scenario has the client write to several partitions.
            self._client.produce(self._cluster, self._topic, values, PARTITIONS)
        self._written += values

    def wait_until_consumed(self, *members: Program) -> None:
        """Waits until the members have consumed and committed all records, and asserts that none came twice."""

        def is_all_consumed() -> bool:
            return sum(len(member.values) for member in members) >= len(self._written) and all(
                member.events[-1]["event"] != "record" for member in members if member.events
            )

        members[0].wait_for(is_all_consumed, JOIN_SECONDS, f"{len(self._written)} records", *members[1:])
        assert sorted(value for member in members for value in member.values) == sorted(self._written)


class ShareGroupChecker:
    """Writes records to a topic and checks that a share group accepts each of them exactly once."""

    def __init__(self, client: Client, cluster: chronik.Cluster, topic: str, partitions: int = PARTITIONS) -> None:
        self._client, self._cluster, self._topic, self._partitions = client, cluster, topic, partitions
        self._written: list[str] = []
        self.group = f"{topic}-share"
        settings = {"share.auto.offset.reset": "earliest", "share.record.lock.duration.ms": str(RECORD_LOCK_MS)}
        entries = [
            ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET) for name, value in settings.items()
        ]
        group = ConfigResource(ResourceType.GROUP, self.group, incremental_configs=entries)
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        for altered in admin.incremental_alter_configs([group]).values():
            altered.result(timeout=JOIN_SECONDS)

    def write(self, count: int) -> None:
        values = [f"value-{len(self._written) + number}" for number in range(count)]
        self._client.produce(self._cluster, self._topic, values, self._partitions)
        self._written += values

    def wait_until_accepted(self, *members: Program) -> None:
        """Waits until the members have accepted and committed all records, and asserts each was accepted once."""

        def accepted() -> list[str]:
            return [
                event["value"] for member in members for event in member.events_named("record") if event["accepted"]
            ]

        def is_all_accepted() -> bool:
            return len(accepted()) >= len(self._written) and all(
                member.events[-1]["event"] != "record" for member in members if member.events
            )

        members[0].wait_for(is_all_accepted, JOIN_SECONDS, f"{len(self._written)} records", *members[1:])
        assert sorted(accepted()) == sorted(self._written)

    def released(self, *members: Program) -> list[Event]:
        """Returns the `record` events for the records that the members released."""
        return [event for member in members for event in member.events_named("record") if not event["accepted"]]

    def assert_redelivered(self, *members: Program) -> None:
        """Asserts that each released record was released on its first delivery and accepted on a later one."""
        records = [event for member in members for event in member.events_named("record")]
        accepted = {event["value"]: event["deliveries"] for event in records if event["accepted"]}
        for event in self.released(*members):
            assert event["deliveries"] == 1, event
            assert accepted[event["value"]] > 1, event


def write_round_robin(cluster: chronik.Cluster, topic: str, values: list[str], partitions: int) -> None:
    """Writes as `Client.produce` does, without the cost of starting a program."""
    for partition in range(partitions):
        cluster.produce_many(topic, values[partition::partitions], partition=partition)


def is_evenly_assigned(first: Program, second: Program) -> bool:
    """Whether the two members have two partitions each, and together all four."""
    assignments = (first.partitions, second.partitions)
    return all(len(assignment) == 2 for assignment in assignments) and sorted([*assignments[0], *assignments[1]]) == [
        0,
        1,
        2,
        3,
    ]


def assert_served_by_follower(deltas: CounterDeltas, leader: chronik.Node, follower: chronik.Node) -> None:
    """Asserts that the follower served fetches through the read gate, and that the leader served none."""
    assert deltas.of(follower, "fetches_served_as_follower") > 0
    assert deltas.of(follower, "read_gate_rounds") > 0
    assert deltas.of(leader, "fetches_served_as_leader") == 0
