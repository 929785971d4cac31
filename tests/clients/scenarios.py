"""What a client does against three nodes, and what must be seen of it.

Each class is one ability; a client's test file puts those together that the client has, and says how its program is
made.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType

import chronik
from tests.support.replicas import CounterDeltas

from .builds import Recipe, ToolMissingError
from .client_settings import MECHANISMS, TOKEN_MECHANISM, token_with_wrong_signature, write_json
from .program import Event, Program, run

JOIN_SECONDS = 30.0
# As short as Kafka lets it be, and shorter than what is waited for records: a client may lose some with a partition
# that is taken from it, and then nobody has them until their time is over.
RECORD_LOCK_MS = 15_000
PARTITIONS = 4
# In groups of KIP-848 the broker says how often members report, by default every five seconds.
FAST_HEARTBEATS = pytest.mark.chronik(
    config={"group.consumer.min.heartbeat.interval.ms": 100, "group.consumer.heartbeat.interval.ms": 200}
)
GROUP_TOPIC_OPTIONS = {"partitions": PARTITIONS, "replication_factor": 3}
# A password with what JAAS and SCRAM give a meaning to.
USERS = {"alice": 'a "se\\cret", =;', "bob": "another"}
# Each user has the topics and groups that begin with its name. All see every topic, so that it is the write that fails.
ACLS = [
    *(chronik.Acl(user, operation, topic=f"{user}-*") for user in USERS for operation in ("write", "read")),
    *(chronik.Acl(user, "read", group=f"{user}-*") for user in USERS),
    chronik.Acl("*", "describe", topic="*"),
]
# Some clients try a wrong password at every node in turn.
FAST_AUTHENTICATION_FAILURE = {"connection.failed.authentication.delay.ms": 10}
# What clients call TOPIC_AUTHORIZATION_FAILED and SASL_AUTHENTICATION_FAILED.
AUTHORIZATION_ERROR = r"(?i)topic.?authorization|not authorized to access"
AUTHENTICATION_ERROR = r"(?i)authentication.?(failed|error|exception)"


class Client:
    """What all scenarios need of a client."""

    name: str
    version: str
    recipe: Recipe
    command: list[str]

    @pytest.fixture(autouse=True)
    def _build_program(self) -> None:
        try:
            self.command = self.recipe.build()
        except ToolMissingError as missing:
            pytest.skip(str(missing))

    def run(self, cluster: chronik.Cluster, job: str, **arguments: object) -> list[Event]:
        """Runs a job to its end against the cluster; what the program said."""
        return run(self.command, job, **{"bootstrap": cluster.bootstrap_servers, **arguments})

    def start(self, cluster: chronik.Cluster, job: str, **arguments: object) -> Program:
        """Starts a job that goes on until its input ends."""
        return Program(self.command, job, bootstrap=cluster.bootstrap_servers, **arguments)

    def produce(self, cluster: chronik.Cluster, topic: str, values: list[str], partitions: int = 1) -> list[Event]:
        """Writes values round the partitions; each acknowledged by all in-sync replicas."""
        events = self.run(cluster, "produce", topic=topic, partitions=partitions, values=",".join(values))
        produced = [(event["event"], event["partition"]) for event in events]
        assert produced == [("produced", number % partitions) for number in range(len(values))]
        return events

    def read(self, cluster: chronik.Cluster, topic: str, count: int, **arguments: object) -> list[str]:
        """The first values of partition 0, read without a group."""
        return [record["value"] for record in self.run(cluster, "read", topic=topic, count=count, **arguments)]


class ProduceConsume(Client):
    """Writes with `acks=all` and reads back."""

    def test_produced_records_are_consumed_in_order(self, chronik_cluster, topic):
        values = [f"value-{number}" for number in range(10)]
        assert [event["offset"] for event in self.produce(chronik_cluster, topic, values)] == list(range(10))
        records = self.run(chronik_cluster, "read", topic=topic, count=10)
        assert [(record["offset"], record["value"]) for record in records] == list(enumerate(values))


class PinnedFollowerReads(Client):
    """Reads at the follower whose pinned address it was given, for clients that know no racks."""

    def test_follower_serves_reads_at_its_pinned_address(self, chronik_cluster, topic):
        self.produce(chronik_cluster, topic, ["a", "b"])
        leader, follower = chronik_cluster.leader(topic), chronik_cluster.followers(topic)[0]
        deltas = CounterDeltas([leader, follower])
        address = follower.pinned_bootstrap_servers
        assert self.read(chronik_cluster, topic, 2, bootstrap=address) == ["a", "b"]
        assert_served_by_follower(deltas, leader, follower)


class RackFollowerReads(Client):
    """Follows its rack to a follower (KIP-392)."""

    def test_follower_in_the_consumers_rack_serves_reads(self, chronik_cluster, topic):
        self.produce(chronik_cluster, topic, ["a", "b"])
        leader, follower = chronik_cluster.leader(topic), chronik_cluster.followers(topic)[0]
        deltas = CounterDeltas([leader, follower])
        assert self.read(chronik_cluster, topic, 2, rack=follower.rack) == ["a", "b"]
        assert deltas.of(leader, "preferred_replica_hints") > 0
        assert_served_by_follower(deltas, leader, follower)


class ConsumerGroups(Client):
    """Reads in a group that grows, shrinks and comes back."""

    def test_group_consumes_every_record_once_across_rebalances(self, chronik_cluster, chronik_topic):
        """Everything is committed before a member comes or goes, so nothing may be read twice."""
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
    """Reads in a share group: several members of one partition, and every record with one of them at a time."""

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
    """Commits and aborts."""

    def test_an_aborted_transaction_is_invisible_to_committed_readers(self, chronik_cluster, topic):
        ended = self.run(chronik_cluster, "transact", topic=topic, id=f"{topic}-id")
        assert [event["how"] for event in ended] == ["commit", "abort", "commit"]
        kept, dropped, last = ([f"{name}-{number}" for number in (0, 1)] for name in ("kept", "dropped", "last"))
        committed = self.read(chronik_cluster, topic, 4, isolation="read_committed")
        assert committed == kept + last
        everything = self.read(chronik_cluster, topic, 6, isolation="read_uncommitted")
        assert everything == kept + dropped + last


class ExactlyOnceCopy(Client):
    """Reads, writes and commits its offsets in one transaction."""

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
    """Creates, lists, alters and deletes a topic by the client's own means; its file names the steps it has."""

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
    """What scenarios with users need. One run of a program tries all their logins, since a JVM is slow to start."""

    write_settings = staticmethod(write_json)

    def assert_access(self, cluster: chronik.Cluster, folder: Path, expected_errors: dict[str, str | None]) -> None:
        """With its settings in the folder each topic is written and read, or refused in words that fit the pattern."""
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
    """Logs in over TLS by every mechanism of SASL."""

    password_error = AUTHENTICATION_ERROR
    # A token is refused by a challenge, and the error follows the answer to that (RFC 7628). Some clients give none.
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
    """Is the user that its certificate names."""

    @pytest.mark.chronik(security="SSL", acls=ACLS)
    def test_client_certificate_applies_user_acls(self, chronik_cluster, tmp_path):
        expected_errors = {"alice-orders": None, "bob-orders": AUTHORIZATION_ERROR}
        for topic in expected_errors:
            self.write_settings(tmp_path / topic, chronik_cluster, "alice")
        self.assert_access(chronik_cluster, tmp_path, expected_errors)


class ConsumerGroupChecker:
    """Records written to a topic, and the check that a group read each of them exactly once."""

    def __init__(self, client: Client, cluster: chronik.Cluster, topic: str) -> None:
        self._client, self._cluster, self._topic = client, cluster, topic
        self._written: list[str] = []

    def write(self, count: int) -> None:
        values = [f"value-{len(self._written) + number}" for number in range(count)]
        self._client.produce(self._cluster, self._topic, values, PARTITIONS)
        self._written += values

    def wait_until_consumed(self, *members: Program) -> None:
        """Waits until the members together have read and committed everything; nothing twice."""

        def is_all_consumed() -> bool:
            return sum(len(member.values) for member in members) >= len(self._written) and all(
                member.events[-1]["event"] != "record" for member in members if member.events
            )

        members[0].wait_for(is_all_consumed, JOIN_SECONDS, f"{len(self._written)} records", *members[1:])
        assert sorted(value for member in members for value in member.values) == sorted(self._written)


class ShareGroupChecker:
    """Records written to a topic, and the check that a share group accepted each of them exactly once."""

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
        """Waits until the members together have accepted everything, and it counts; nothing twice."""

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
        """What the members have said of records that they gave back."""
        return [event for member in members for event in member.events_named("record") if not event["accepted"]]

    def assert_redelivered(self, *members: Program) -> None:
        """Every record that was given back was given back at its first delivery, and accepted at a later one."""
        records = [event for member in members for event in member.events_named("record")]
        accepted = {event["value"]: event["deliveries"] for event in records if event["accepted"]}
        for event in self.released(*members):
            assert event["deliveries"] == 1, event
            assert accepted[event["value"]] > 1, event


def is_evenly_assigned(first: Program, second: Program) -> bool:
    """True when two members have two partitions each, all four together."""
    assignments = (first.partitions, second.partitions)
    return all(len(assignment) == 2 for assignment in assignments) and sorted([*assignments[0], *assignments[1]]) == [
        0,
        1,
        2,
        3,
    ]


def assert_served_by_follower(deltas: CounterDeltas, leader: chronik.Node, follower: chronik.Node) -> None:
    """The proof of a follower read: its counters rose, and the leader served no record to a consumer."""
    assert deltas.of(follower, "fetches_served_as_follower") > 0
    assert deltas.of(follower, "read_gate_rounds") > 0
    assert deltas.of(leader, "fetches_served_as_leader") == 0
