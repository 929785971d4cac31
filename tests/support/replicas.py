"""Connections to the replicas of a partition, and checks of which replica served a request."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import TracebackType
from typing import Any

import chronik
from chronik.testing import ClusterRecording, Connection, History

# The errors that a replica may return while it cannot confirm the end of the log: LEADER_NOT_AVAILABLE,
# NOT_LEADER_OR_FOLLOWER and OFFSET_NOT_AVAILABLE.
RETRIABLE = {5, 6, 78}


class CounterDeltas:
    """Measures how much the counters of the given nodes have increased since this object was created."""

    def __init__(self, nodes: Iterable[chronik.Node]) -> None:
        self._before = {node.id: node.stats() for node in nodes}

    def of(self, node: chronik.Node, name: str) -> int:
        return node.stats()[name] - self._before[node.id][name]


class Replicas:
    """One raw connection to every replica of a partition."""

    def __init__(self, cluster: chronik.Cluster, topic: str, *, timeout: float = 15.0) -> None:
        self.cluster = cluster
        self.topic = topic
        self.leader = cluster.leader(topic)
        self.followers = cluster.followers(topic)
        self.nodes = [self.leader, *self.followers]
        self._connections = {node.id: Connection(node.bootstrap_servers, timeout=timeout) for node in self.nodes}

    def at(self, node: chronik.Node) -> Connection:
        return self._connections[node.id]

    def recorded_connection(self, node: chronik.Node, history: History) -> Any:
        """Returns the connection to a replica, wrapped so that its requests are recorded in `history`."""
        return history.wrap(self.at(node), client_name=f"client-{node.id}", node=node.id)

    def __enter__(self) -> Replicas:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        for connection in self._connections.values():
            connection.close()


@contextmanager
def checked_history(cluster: chronik.Cluster, topic: str) -> Iterator[ClusterRecording]:
    """Records a client history at every replica while the `with` block injects faults, then checks for anomalies."""
    with cluster.history(topic) as history:
        yield history
    history.check()


def assert_follower_served(deltas: CounterDeltas, leader: chronik.Node, follower: chronik.Node) -> None:
    """Asserts that the follower served fetches through the read gate and that the leader served none."""
    assert deltas.of(follower, "fetches_served_as_follower") > 0
    assert deltas.of(follower, "read_gate_rounds") > 0
    assert deltas.of(leader, "fetches_served_as_leader") == 0
