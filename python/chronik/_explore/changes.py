"""Makes the changes of ``actions`` in a running cluster."""

import contextlib
import functools
import itertools
import struct
from typing import Final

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
from . import actions
from .trace import Partition

_OFFSETS_TOPIC: Final = "__consumer_offsets"
_TRANSACTION_TOPIC: Final = "__transaction_state"
# No broker allocates a producer ID this high.
_MARKER_PRODUCER_ID: Final = 2**62
_REBALANCE_TIMEOUT_MS: Final = 60_000
# The last record of a partition is looked for among this many offsets, which may also hold markers.
_TAIL_OFFSETS: Final = 100


class Changes:
    """The changes to one cluster. They bypass its methods for faults, which would count as the test's own."""

    def __init__(self, runtime: Runtime) -> None:
        """The cluster is running."""
        self._runtime, self._engine = runtime, runtime.running_engine()
        self._stopped: int | None = None
        self._followers: dict[str | None, int] = {}
        self.pinned_nodes: set[int] = set()
        """The nodes whose pinned addresses have clients. Such a client could not continue without its node."""

    def make(self, change: actions.Change | None) -> None:
        """Raises ``ChronikError`` if the cluster cannot make the change."""
        match change:
            case actions.Evict(group, member):
                self._engine.evict_member(group, member)
            case actions.Rebalance(group):
                self._engine.rebalance(group)
            case actions.Join():
                self._join(change)
            case actions.Move(server):
                self._move(self._partition_of(server))
            case actions.Stop(server):
                self._stop(self._engine.leader(*self._partition_of(server)))
            case actions.Kill(application):
                self._runtime.applications[application].kill()
            case actions.Terminate(application):
                self._runtime.applications[application].terminate()
            case actions.Append():
                self._append(change)
            case actions.AddPartition(topic):
                self._runtime.owner.add_partitions(topic)
            case actions.DeleteGroup(group):
                with self._connect() as brokers:
                    delete_group(brokers, group)

    def undo(self) -> None:
        """Restarts the node that a fault has stopped, because later tests may share the cluster."""
        node, self._stopped = self._stopped, None
        if node is not None:
            with contextlib.suppress(ChronikError):
                self._engine.restart(node)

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

    def _partition_of(self, server: actions.Server) -> Partition:
        if server.partition is not None:
            return server.name, server.partition
        if server.namespace == "group":
            return _OFFSETS_TOPIC, self._engine.coordinator_partition(server.name)
        count = sum(entry.topic == _TRANSACTION_TOPIC for entry in self._engine.leaders())
        return _TRANSACTION_TOPIC, abs(_java_hash(server.name)) % max(count, 1)

    def _move(self, partition: Partition) -> None:
        followers = set(self._engine.followers(*partition)) - {self._stopped}
        if not followers:
            raise ClusterStateError(f"{partition[0]} has no follower")
        # The follower that a test reads from, or has made lag, remains a follower.
        links = [Part(Kind.DELAY, link) for link in itertools.combinations(sorted(self._runtime.nodes), 2)]
        delayed = [node for link, delay in self._runtime.faults.settings(links).items() if delay for node in link.key]
        leader = min(followers, key=lambda node: (node in self.pinned_nodes, delayed.count(node), node))
        self._engine.transfer_leader(*partition, leader)

    def _stop(self, node: int) -> None:
        with self._connect() as brokers:
            # The first lookup creates the coordinators' topic, which may need all nodes.
            for key_type in (0, 1):
                brokers.request_any("FindCoordinator", key="chronik", key_type=key_type)
        topics = {entry.topic for entry in self._engine.leaders()}
        is_needed = self._stopped is not None or node in self.pinned_nodes or self._runtime.faults.texts()
        if is_needed or any(self.count_followers(topic) < 2 for topic in topics):
            raise ClusterStateError(f"a client or a partition may be unable to continue without node {node}")
        self._engine.kill(node)
        self._stopped = node

    def _join(self, change: actions.Join) -> None:
        request = {
            "group_id": change.group,
            "member_id": change.member,
            "rebalance_timeout_ms": _REBALANCE_TIMEOUT_MS,
            "subscribed_topic_names": change.topics,
            "topic_partitions": [],
        }
        response = self._send(self._engine.coordinator(change.group), "ConsumerGroupHeartbeat", 1, request)
        raise_for_error(response["error_code"], f"joining group {change.group!r}")

    def _append(self, change: actions.Append) -> None:
        topic, number = change.partition
        with self._connect() as brokers:
            offsets = offset_ranges(brokers, [change.partition])[topic][number]
            reader = TopicReader(brokers, topic, partition=number, starts={number: offsets[-_TAIL_OFFSETS:].start})
            brokers.retry(reader.read)
            if len(offsets) < change.records or not (records := reader.all_records()):
                raise ClusterStateError(f"{topic}/{number} does not have all its records yet")
            if change.kind != "marker":
                last = records[-1]
                writer = (
                    TopicWriter(brokers, topic)
                    if change.kind == "repeat"
                    else TransactionWriter(brokers, topic, "explore")
                )
                writer.write([NewRecord(0, last.timestamp_ms, last.key, last.value, list(last.headers), number)])
                if isinstance(writer, TransactionWriter):
                    writer.end(commits=False)
                return
        marker = {
            "producer_id": _MARKER_PRODUCER_ID,
            "transaction_result": True,
            "topics": [{"name": topic, "partition_indexes": [number]}],
        }
        (result,) = self._send(self._engine.leader(topic, number), "WriteTxnMarkers", 1, {"markers": [marker]})[
            "markers"
        ]
        raise_for_error(result["topics"][0]["partitions"][0]["error_code"], f"appending a marker to {topic}/{number}")

    def _send(self, node: int, api: str, version: int, request: FieldDict) -> FieldDict:
        with self._connect() as brokers, brokers.connection_to(brokers.address(node)) as connection:
            return connection.ask(api, version, **request)

    def _connect(self) -> contextlib.closing[Brokers]:
        return contextlib.closing(self._runtime.connect(WAIT_RESPONSE_SECONDS))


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
