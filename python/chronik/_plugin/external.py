"""Wraps an external Kafka cluster in the interface of ``chronik.Cluster``, for ``--chronik-bootstrap HOST:PORT``.

A test that uses a feature of in-process clusters (faults, counters, pinned addresses) is skipped with an explanation.
"""

from collections.abc import Callable, Mapping
from typing import Any, NoReturn

import pytest

from .._cluster import group_waits, internal_client, options
from .._cluster.records import Records
from .._common import clock
from .._common.durations import Duration
from .._kafka.client.brokers import Brokers
from .._schemas.registry import Registry
from .._waiting.blocking import wait_for
from ..cluster import Cluster
from ..errors import KafkaError, NotFoundError
from ..node import Node
from ..testing.connection import Connection
from ..testing.responses import BrokerInfo, MetadataResult
lazy from ..aio import AsyncCluster, wrap_cluster


def _skip_unsupported(kind: type, name: str) -> NoReturn:
    """Skips the current test if ``name`` is a public attribute of ``kind``, and otherwise raises AttributeError."""
    if name.startswith("_") or not hasattr(kind, name):
        raise AttributeError(name)
    _skip(f"{kind.__name__}.{name}")


def _skip(feature: str) -> NoReturn:
    pytest.skip(f"{feature} needs chronik's in-process cluster; --chronik-bootstrap points at a foreign one")


class ExternalNode:
    """A broker of an external cluster."""

    is_running = True

    def __init__(self, broker: BrokerInfo) -> None:
        self.id = broker.node_id
        self.rack = broker.rack or ""
        self.host = broker.host
        self.port = broker.port
        self.bootstrap_servers = f"{broker.host}:{broker.port}"

    def __getattr__(self, name: str) -> Any:
        _skip_unsupported(Node, name)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ExternalNode) and self.id == other.id

    def __hash__(self) -> int:
        return hash(self.id)

    def __repr__(self) -> str:
        return f"<broker {self.id} at {self.bootstrap_servers}>"


class ExternalCluster(Records):
    """An external cluster. It tracks the topics that are created through it, so that cleanup deletes only those."""

    is_running = True

    def __init__(self, bootstrap_servers: str) -> None:
        self.bootstrap_servers = bootstrap_servers
        self._topics_to_delete: set[str] = set()
        self._writers = {}
        # At most one entry per broker.
        self._failed_addresses: dict[str, float] = {}

    def __getattr__(self, name: str) -> Any:
        _skip_unsupported(Cluster, name)

    @property
    def nodes(self) -> list[ExternalNode]:
        """The brokers in the cluster's Metadata response."""
        return [ExternalNode(broker) for broker in self._metadata([]).brokers]

    def node(self, id: int) -> ExternalNode:
        """Returns the broker with this id."""
        for node in self.nodes:
            if node.id == id:
                return node
        raise NotFoundError(f"no broker {id} at {self.bootstrap_servers}")

    def controller(self) -> ExternalNode:
        """Returns the controller, according to the Metadata response."""
        return self.node(self._metadata([]).controller_id)

    def leader(self, topic: str, partition: int = 0) -> ExternalNode:
        """Returns the leader of a partition, according to the Metadata response."""
        return self.node(self._leader_and_replicas(topic, partition)[0])

    def followers(self, topic: str, partition: int = 0) -> list[ExternalNode]:
        """Returns the replicas of a partition except the leader, according to the Metadata response."""
        leader, replicas = self._leader_and_replicas(topic, partition)
        return [self.node(id) for id in replicas if id != leader]

    def create_topic(
        self,
        name: str,
        partitions: int = 1,
        replication_factor: int | None = None,
        config: Mapping[str, options.ConfigValue] | None = None,
    ) -> None:
        """Creates a topic, and waits until every partition has a leader."""
        factor = min(3, len(self.nodes)) if replication_factor is None else replication_factor
        with Connection(self.controller().bootstrap_servers) as connection:
            connection.create_topic(name, partitions, factor, options.config("config", config))
        # Track the topic only now: if the request failed because it exists, it is not this test's to delete.
        self.track_topic(name)
        wait_for(lambda: self._has_leaders(name, partitions), 30, f"leaders of topic {name}")

    def delete_topic(self, name: str) -> None:
        """Deletes a topic."""
        self._topics_to_delete.discard(name)
        self._writers.clear()
        self._open_transactions.pop(name, None)
        with Connection(self.controller().bootstrap_servers) as connection:
            connection.delete_topic(name)

    def track_topic(self, name: str) -> None:
        """Registers a topic that the test may create, so that it is deleted after the test."""
        self._topics_to_delete.add(name)

    def delete_tracked_topics(self) -> None:
        """Deletes the tracked topics, ignoring those that do not exist."""
        for name in sorted(self._topics_to_delete):
            try:
                self.delete_topic(name)
            except KafkaError as error:
                if error.code != 3:
                    raise

    def mark(self, text: str) -> None:
        """Does nothing. An external cluster has no timeline, but a test should not be skipped because of a mark."""

    def as_async(self) -> AsyncCluster:
        """As :meth:`chronik.Cluster.as_async`."""
        return wrap_cluster(self)

    def wait_for(self, predicate: Callable[[], object], timeout: Duration = 5) -> None:
        """As :meth:`chronik.Cluster.wait_for`."""
        wait_for(predicate, timeout)

    def wait_for_group(self, group: str, topic: str | None = None, timeout: Duration = 30) -> None:
        """As :meth:`chronik.Cluster.wait_for_group`."""
        group_waits.create_commit_wait(self._connect, group, topic, timeout).run()

    def wait_for_members(self, group: str, count: int = 1, topic: str | None = None, timeout: Duration = 30) -> None:
        """As :meth:`chronik.Cluster.wait_for_members`."""
        group_waits.create_members_wait(self._connect, group, count, topic, timeout).run()

    def __repr__(self) -> str:
        return f"<foreign Kafka cluster at {self.bootstrap_servers}>"

    def _connect(self, timeout: float) -> Brokers:
        return internal_client.connect_over_sockets(self.bootstrap_servers, timeout, self._failed_addresses)

    def _registry(self) -> Registry:
        return Registry(lambda *_: _skip_unsupported(Cluster, "schema_registry_url"), 0)

    def _replica_id(self, node: Node | int) -> int:
        _skip("node=")

    def _broker_time_ms(self) -> int:
        return int(clock.unix_time() * 1000)

    def _before_first_write(self, brokers: Brokers, topic: str) -> None:
        if brokers.retry(lambda: brokers.find_topic(topic)) is None:
            self.track_topic(topic)

    def _metadata(self, topics: list[str]) -> MetadataResult:
        with Connection(self.bootstrap_servers) as connection:
            return connection.metadata(topics)

    def _leader_and_replicas(self, topic: str, partition: int) -> tuple[int, tuple[int, ...]]:
        for found in self._metadata([topic]).topics:
            for info in found.partitions:
                if info.index == partition and info.leader >= 0:
                    return info.leader, info.replicas
        raise NotFoundError(f"no leader of {topic}/{partition} at {self.bootstrap_servers}")

    def _has_leaders(self, topic: str, partitions: int) -> bool:
        found = self._metadata([topic]).topics[0].partitions
        return len(found) == partitions and all(info.leader >= 0 for info in found)
