"""The changes that faults make in a running cluster."""

import contextlib
import functools
import itertools
import struct
from collections.abc import Callable
from typing import Final, NamedTuple

from .. import _chronik
from .._cluster.fault_table import Part
from .._cluster.faults import Kind
from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.runtime import Runtime
from .._cluster.summaries import offset_ranges
from .._kafka.client.brokers import Brokers
from .._kafka.client.coordinator import delete_group
from .._kafka.client.producer import NewRecord
from .._kafka.client.reader import TopicReader
from .._kafka.client.transaction_writer import TransactionWriter
from .._kafka.client.writer import TopicWriter
from .._kafka.exceptions import raise_for_error
from .._kafka.protocol.messages import FieldDict
from ..errors import ChronikError, ClusterStateError
from .groups import Groups
from .trace import Namespace, Partition

type Change = Callable[[], object]
"""A method of ``Changes`` with its arguments. It raises ``ChronikError`` if the cluster cannot make the change."""

OTHER_MEMBER: Final = "chronik-explore"
_OFFSETS_TOPIC: Final = "__consumer_offsets"
_TRANSACTION_TOPIC: Final = "__transaction_state"
_REBALANCE_TIMEOUT_MS: Final = 60_000
# The last record of a partition is looked for among this many offsets, which may also hold markers.
_TAIL_OFFSETS: Final = 100


class Server(NamedTuple):
    """The leader of a partition, or the coordinator of a group or of a transactional ID."""

    namespace: Namespace
    name: str
    partition: int | None = None


class Changes:
    """The changes to one cluster. They bypass its methods for faults, which would count as the test's own."""

    def __init__(self, runtime: Runtime, groups: Groups) -> None:
        """The cluster is running. Members that a change ends are removed from ``groups``."""
        self._runtime, self._engine, self.groups = runtime, runtime.running_engine(), groups
        self._stopped: int | None = None
        self._undoing: list[Change] = []
        self._followers: dict[str | None, int] = {}
        self.pinned_nodes: set[int] = set()
        """The nodes whose pinned addresses have clients. Such a client could not continue without its node."""

    def undo(self) -> None:
        """Restarts a stopped node and removes the added members, because later tests may share the cluster."""
        while self._undoing:
            with contextlib.suppress(ChronikError):
                self._undoing.pop()()

    def count_followers(self, topic: str | None) -> int:
        """Returns the number of followers of a topic's partitions, or for None of the coordinators."""
        if topic is None:
            return len(self._runtime.nodes) - 1
        # A topic that does not exist yet may be created automatically, so that result is not kept.
        if topic not in self._followers:
            with contextlib.suppress(ChronikError):
                self._followers[topic] = len(self._engine.followers(topic, 0))
        return self._followers.get(topic, 0)

    def assign_without(self, sync: _chronik.HeldRequest, partitions: frozenset[Partition]) -> None:
        """Sends an edited copy of a SyncGroup request. The original then receives the stored assignment."""
        request = sync.request()
        with contextlib.suppress(ChronikError):
            for entry in request["assignments"]:
                entry["assignment"] = _remove_partitions(entry["assignment"], partitions)
            self._send(sync.connection[0], sync.api, sync.version, request)

    def evict(self, group: str, id: str) -> None:
        """Ends the session of a member."""
        self.groups.forget(lambda member: (member.group, member.id) == (group, id))
        self._engine.evict_member(group, id)

    def rebalance(self, group: str) -> None:
        """Starts a rebalance."""
        self._engine.rebalance(group)

    def delete_group(self, group: str) -> None:
        """Deletes a group without members, and its offsets."""
        with self.connect() as brokers:
            delete_group(brokers, group)

    def add_partition(self, topic: str) -> None:
        """Adds a partition to a topic."""
        self._runtime.owner.add_partitions(topic)

    def end_application(self, index: int, *, is_graceful: bool) -> None:
        """Kills an application or sends it SIGTERM. It is restarted when it has exited."""
        self.groups.forget(lambda member: member.application == index)
        application = self._runtime.applications[index]
        (application.terminate if is_graceful else application.kill)()

    def move(self, server: Server) -> None:
        """Gives a role to another node."""
        partition = self._partition_of(server)
        followers = set(self._engine.followers(*partition)) - {self._stopped}
        if not followers:
            raise ClusterStateError(f"{partition[0]} has no follower")
        # The follower that a test reads from, or has made lag, remains a follower.
        links = [Part(Kind.DELAY, link) for link in itertools.combinations(sorted(self._runtime.nodes), 2)]
        delayed = [node for link, delay in self._runtime.faults.settings(links).items() if delay for node in link.key]
        leader = min(followers, key=lambda node: (node in self.pinned_nodes, delayed.count(node), node))
        self._engine.transfer_leader(*partition, leader)

    def stop(self, server: Server) -> None:
        """Kills the node that has a role, for the rest of the run."""
        node = self._engine.leader(*self._partition_of(server))
        with self.connect() as brokers:
            # The first lookup creates the coordinators' topic, which may need all nodes.
            for key_type in (0, 1):
                brokers.request_any("FindCoordinator", key="chronik", key_type=key_type)
        topics = {entry.topic for entry in self._engine.leaders()}
        is_needed = self._stopped is not None or node in self.pinned_nodes or self._runtime.faults.texts()
        if is_needed or any(self.count_followers(topic) < 2 for topic in topics):
            raise ClusterStateError(f"a client or a partition may be unable to continue without node {node}")
        self._engine.kill(node)
        self._stopped = node
        self._undoing.append(lambda: self._engine.restart(node))

    def join(self, group: str, topics: list[str]) -> None:
        """Adds ``OTHER_MEMBER`` to a group of KIP-848. That member reads nothing."""
        self._undoing.append(lambda: self.evict(group, OTHER_MEMBER))
        request = {
            "group_id": group,
            "member_id": OTHER_MEMBER,
            "rebalance_timeout_ms": _REBALANCE_TIMEOUT_MS,
            "subscribed_topic_names": topics,
            "topic_partitions": [],
        }
        response = self._send(self._engine.coordinator(group), "ConsumerGroupHeartbeat", 1, request)
        raise_for_error(response["error_code"], f"joining group {group!r}")

    def append(self, kind: str, partition: Partition, count: int = 0) -> None:
        """Appends what a kind of ``catalogue.APPENDS`` names, provided that the partition has ``count`` records."""
        topic, number = partition
        with self.connect() as brokers:
            offsets = offset_ranges(brokers, [partition])[topic][number]
            reader = TopicReader(brokers, topic, partition=number, starts={number: offsets[-_TAIL_OFFSETS:].start})
            brokers.retry(reader.read)
            if len(offsets) < count or not (records := reader.all_records()):
                raise ClusterStateError(f"{topic}/{number} does not have all its records yet")
            last = records[-1]
            copy = NewRecord(0, last.timestamp_ms, last.key, last.value, list(last.headers), number)
            if kind == "repeat":
                TopicWriter(brokers, topic).write([copy])
                return
            transaction = TransactionWriter(brokers, topic, owner="explore")
            transaction.add_partitions([number])
            transaction.write([copy] if kind == "aborted" else [])
            transaction.end(commits=kind == "marker")

    def connect(self) -> contextlib.closing[Brokers]:
        """Returns an internal client, whose requests are not held."""
        return contextlib.closing(self._runtime.connect(WAIT_RESPONSE_SECONDS))

    def _partition_of(self, server: Server) -> Partition:
        if server.partition is not None:
            return server.name, server.partition
        if server.namespace == "group":
            return _OFFSETS_TOPIC, self._engine.coordinator_partition(server.name)
        count = sum(entry.topic == _TRANSACTION_TOPIC for entry in self._engine.leaders())
        return _TRANSACTION_TOPIC, abs(_java_hash(server.name)) % max(count, 1)

    def _send(self, node: int, api: str, version: int, request: FieldDict) -> FieldDict:
        with self.connect() as brokers, brokers.connection_to(brokers.address(node)) as connection:
            return connection.ask(api, version, **request)


def _remove_partitions(assignment: bytes, removed: frozenset[Partition]) -> bytes:
    """Edits a ``ConsumerProtocolAssignment``: a version of two bytes, the partitions by topic, and user data."""
    topics = _chronik.decode_membership(b"", assignment).assignment
    kept = [(topic, [number for number in numbers if (topic, number) not in removed]) for topic, numbers in topics]
    user_data = assignment[2 + len(_encode_topics(topics)) :]
    return assignment and assignment[:2] + _encode_topics([entry for entry in kept if entry[1]]) + user_data


def _encode_topics(topics: list[tuple[str, list[int]]]) -> bytes:
    return struct.pack(">i", len(topics)) + b"".join(
        struct.pack(f">h{len(topic)}si{len(numbers)}i", len(topic), topic.encode(), len(numbers), *numbers)
        for topic, numbers in topics
    )


def _java_hash(text: str) -> int:
    """Returns ``String.hashCode``, by which Kafka chooses the coordinator."""
    units = (unit for (unit,) in struct.iter_unpack(">H", text.encode("utf-16-be")))
    return (functools.reduce(lambda code, unit: (31 * code + int(unit)) % 2**32, units, 0) + 2**31) % 2**32 - 2**31
