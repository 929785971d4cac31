"""The methods of ``chronik.Cluster`` that inject network faults between nodes."""

from datetime import timedelta

from .._common.durations import milliseconds
from ..fault import Fault
from ..node import Node
from . import options
from .faults import Kind
from .mixin import ClusterBase

DELAY_MS_MAX = 600_000
BYTES_PER_SECOND_MAX = 10**12


class LinkFaults(ClusterBase):
    """Network partitions, latency, message loss and bandwidth limits between nodes."""

    def cut(self, a: Node | int, b: Node | int, one_way: bool = False) -> Fault:
        """Blocks the traffic between two nodes. Clients can still reach both nodes.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            one_way: Whether to block only the messages from ``a`` to ``b``.

        Returns:
            The fault.

        Raises:
            InvalidValueError: A node is unknown, or ``a`` and ``b`` are the same node.

        Example:
            with cluster.cut(cluster.leader("orders"), cluster.followers("orders")[0]):
                cluster.produce("orders", "stored by the other two nodes")
        """
        first, second = self._node_id("a", a), self._node_id("b", b)
        template = "from node {} to node {}" if one_way else "between nodes {} and {}"
        links = [(first, second)] if one_way else [(first, second), (second, first)]
        return self._inject(f"cut {template.format(first, second)}", Kind.CUT, dict.fromkeys(links, True))

    def isolate(self, node: Node | int) -> Fault:
        """Blocks the traffic between a node and all other nodes. Clients can still reach it.

        Args:
            node: The node or its ID.

        Returns:
            The fault.

        Raises:
            InvalidValueError: The node is unknown.

        Example:
            with cluster.isolate(cluster.leader("orders")):
                cluster.produce("orders", "acknowledged by the next leader")
        """
        id = self._node_id("node", node)
        links = [link for other in self._runtime.nodes if other != id for link in ((id, other), (other, id))]
        return self._inject(f"isolation of node {id}", Kind.CUT, dict.fromkeys(links, True))

    def delay(self, a: Node | int, b: Node | int, ms: int | timedelta) -> Fault:
        """Adds latency between two nodes. To delay the requests of clients, use :meth:`intercept`.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            ms: The delay of each message, up to 10 minutes, as a ``timedelta`` or in milliseconds (not seconds). 0
                removes the delay.

        Returns:
            The fault.

        Raises:
            InvalidValueError: A node is unknown, ``a`` and ``b`` are the same node, or the delay is out of range.

        Example:
            cluster.delay(1, 2, timedelta(milliseconds=200))
        """
        checked = options.integer("ms", milliseconds(ms), 0, DELAY_MS_MAX)
        first, second = self._node_id("a", a), self._node_id("b", b)
        description = f"delay of {checked} ms between nodes {first} and {second}"
        return self._inject(description, Kind.DELAY, {_link(first, second): checked or None})

    def drop(self, a: Node | int, b: Node | int, ratio: float) -> Fault:
        """Drops a random fraction of the messages between two nodes.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            ratio: The fraction to drop, from 0 to 1. 0 ends the message loss.

        Returns:
            The fault.

        Raises:
            InvalidValueError: A node is unknown, ``a`` and ``b`` are the same node, or the ratio is out of range.

        Example:
            cluster.drop(1, 2, ratio=0.2)
        """
        checked = options.number("ratio", ratio, 0.0, 1.0)
        first, second = self._node_id("a", a), self._node_id("b", b)
        description = f"loss of {checked} between nodes {first} and {second}"
        return self._inject(description, Kind.LOSS, {_link(first, second): checked or None})

    def limit_bandwidth(self, a: Node | int, b: Node | int, bytes_per_second: int) -> Fault:
        """Limits the replication traffic between two nodes, in each direction.

        Heartbeats and votes overtake records, so a full link slows producers down without causing elections. To limit
        the traffic of clients, use :meth:`set_quota`.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            bytes_per_second: The bandwidth of each direction.

        Returns:
            The fault.

        Raises:
            InvalidValueError: A node is unknown, ``a`` and ``b`` are the same node, or the bandwidth is not positive.

        Example:
            with cluster.limit_bandwidth(1, 2, 100_000):
                cluster.produce("orders", b"x" * 50_000)
        """
        checked = options.integer("bytes_per_second", bytes_per_second, 1, BYTES_PER_SECOND_MAX)
        link = _link(self._node_id("a", a), self._node_id("b", b))
        description = f"limit of {checked:,} bytes/s between nodes {link[0]} and {link[1]}"
        return self._inject(description, Kind.BANDWIDTH, {link: checked})


def _link(a: int, b: int) -> tuple[int, int]:
    """Returns the key of a link whose directions always have the same setting."""
    return min(a, b), max(a, b)
