"""The methods of ``chronik.Cluster`` that inject network faults between nodes."""

from __future__ import annotations

from datetime import timedelta

from .._common.durations import milliseconds
from ..fault import Fault
from ..node import Node
from . import options
from .mixin import ClusterBase
from .slow_parts import Link

DELAY_MS_MAX = 600_000
BYTES_PER_SECOND_MAX = 10**12


class LinkFaults(ClusterBase):
    """Network partitions, latency, message loss and bandwidth limits between nodes."""

    def cut(self, a: Node | int, b: Node | int, one_way: bool = False) -> None:
        """Blocks the traffic between two nodes until :meth:`recover`. Clients can still reach both nodes.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            one_way: Whether to block only the messages from ``a`` to ``b``.

        Raises:
            InvalidValueError: A node is unknown, or ``a`` and ``b`` are the same node.

        Example:
            cluster.cut(cluster.leader("orders"), cluster.followers("orders")[0])
        """
        first, second = self._node_id("a", a), self._node_id("b", b)
        template = "from node {} to node {}" if one_way else "between nodes {} and {}"
        description = f"cut {template.format(first, second)}"
        self._runtime.inject_link_fault(
            lambda engine: engine.cut(first, second, bool(one_way)), description, first, second
        )

    def isolate(self, node: Node | int) -> None:
        """Blocks the traffic between a node and all other nodes until :meth:`recover`. Clients can still reach it.

        Args:
            node: The node or its ID.

        Raises:
            InvalidValueError: The node is unknown.

        Example:
            cluster.isolate(cluster.leader("orders"))
        """
        id = self._node_id("node", node)
        self._runtime.inject_link_fault(lambda engine: engine.isolate(id), f"isolation of node {id}", id)

    def delay(self, a: Node | int, b: Node | int, ms: int | timedelta) -> None:
        """Adds latency between two nodes. To delay the requests of clients, use :meth:`intercept`.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            ms: The delay of each message, up to 10 minutes, as a ``timedelta`` or in milliseconds (not seconds). 0
                removes the delay.

        Raises:
            InvalidValueError: A node is unknown, ``a`` and ``b`` are the same node, or the delay is out of range.

        Example:
            cluster.delay(1, 2, timedelta(milliseconds=200))
        """
        checked = options.integer("ms", milliseconds(ms), 0, DELAY_MS_MAX)
        first, second = self._node_id("a", a), self._node_id("b", b)
        description = f"delay of {checked} ms between nodes {first} and {second}"
        self._runtime.inject_link_fault(
            lambda engine: engine.delay(first, second, checked), description, first, second, lasts=checked > 0
        )

    def drop(self, a: Node | int, b: Node | int, ratio: float) -> None:
        """Drops a random fraction of the messages between two nodes.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            ratio: The fraction to drop, from 0 to 1. 0 ends the message loss.

        Raises:
            InvalidValueError: A node is unknown, ``a`` and ``b`` are the same node, or the ratio is out of range.

        Example:
            cluster.drop(1, 2, ratio=0.2)
        """
        checked = options.number("ratio", ratio, 0.0, 1.0)
        first, second = self._node_id("a", a), self._node_id("b", b)
        description = f"loss of {checked} between nodes {first} and {second}"
        self._runtime.inject_link_fault(
            lambda engine: engine.drop_ratio(first, second, checked), description, first, second, lasts=checked > 0
        )

    def limit_bandwidth(self, a: Node | int, b: Node | int, bytes_per_second: int) -> Fault:
        """Limits the replication traffic between two nodes, in each direction.

        Heartbeats and votes overtake records, so a full link slows producers down without causing elections. To limit
        the traffic of clients, use :meth:`set_quota`.

        Args:
            a: A node or its ID.
            b: Another node or its ID.
            bytes_per_second: The bandwidth of each direction.

        Returns:
            The handle that ends the fault. :meth:`recover` ends it too.

        Raises:
            InvalidValueError: A node is unknown, ``a`` and ``b`` are the same node, or the bandwidth is not positive.

        Example:
            with cluster.limit_bandwidth(1, 2, 100_000):
                cluster.produce("orders", b"x" * 50_000)
        """
        checked = options.integer("bytes_per_second", bytes_per_second, 1, BYTES_PER_SECOND_MAX)
        link = Link(*sorted((self._node_id("a", a), self._node_id("b", b))))
        description = f"limit of {checked:,} bytes/s between nodes {link.lower} and {link.higher}"
        return Fault(self._runtime, self._runtime.slow_down(link, checked, description))

    def recover(self) -> None:
        """Restores all links between nodes, which ends every cut, isolation, delay, message loss and bandwidth limit.

        Stopped and frozen nodes stay as they are. :meth:`heal` brings them back too.

        Example:
            cluster.isolate(1)
            cluster.recover()
        """
        self._runtime.slow_parts.end(self._runtime.running_engine(), lambda slowdown: isinstance(slowdown.part, Link))
        self._runtime.restore_links()
