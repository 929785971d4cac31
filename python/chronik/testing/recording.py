"""`Recording`: a history that background clients fill by writing to the leader and reading from every replica.

It needs only addresses, so it works with in-process nodes and with separate servers. It owns the client threads and
their shared state; it neither injects faults nor checks the result.
"""

import os
from collections.abc import Callable, Iterable, Mapping

from .._cluster import lifetime
from .._common import clock
from .._common.counts import format_count
from .._common.durations import Duration
from .._waiting.blocking import Condition, wait_for
from ..errors import ClusterTimeoutError, FalsePassError, HistoryError, InvalidValueError
from ._readers import Reader, run_final_reads
from ._workload import SharedState, Target, WorkloadClient
from ._writers import IdempotentWriter, PlainWriter
from .history import History
lazy from ..node import Node

DRAIN_SECONDS = 60.0
STOP_SECONDS = 10.0
"""How long ``abandon`` waits for the clients. Only one that is connecting to an unresponsive host stops slowly."""


class Recording(History):
    """A context manager that runs a workload against running nodes and records it as a :class:`History`.

    Leaving the block waits for requests in flight, stops the clients and reads every replica to its end. Call
    :meth:`check` afterwards.

    Args:
        addresses: ``host:port`` by node ID. One reader runs per address.
        topic: An existing topic.
        pinned: The nodes' pinned addresses by node ID, if they have any.
        partitions: The topic's number of partitions.
        writers: The number of idempotent producers. The same number of non-idempotent producers runs too.
        seed: The seed for the clients' choice of operations. Their timing is not deterministic.

    Raises:
        InvalidValueError: ``addresses`` is empty.

    Example:
        with Recording({1: "localhost:9092"}, "history") as history:
            history.wait_for_writes(100)
        history.check()
    """

    def __init__(
        self,
        addresses: Mapping[int, str],
        topic: str,
        *,
        pinned: Mapping[int, str] | None = None,
        partitions: int = 1,
        writers: int = 1,
        seed: int = 0,
    ) -> None:
        """Validates the arguments without starting the clients."""
        super().__init__()
        if not addresses:
            raise InvalidValueError("addresses={} is empty; pass addresses by node ID, such as {1: 'localhost:9092'}")
        self._targets = [Target(node, address) for node, address in addresses.items()]
        self._pinned_targets = [Target(node, address, pinned=True) for node, address in (pinned or {}).items()]
        self._shared = SharedState(self, self._targets, topic, partitions)
        clients: list[WorkloadClient] = []
        for number in range(writers):
            clients.append(IdempotentWriter(self._shared, f"idempotent-{number}", seed))
            clients.append(PlainWriter(self._shared, f"writer-{number}", seed))
        for target in self._targets + self._pinned_targets:
            clients.append(Reader(self._shared, target, seed))
        self._clients = clients
        self._conditions = Conditions(self, list(addresses), self._check_alive)
        self._pid = os.getpid()

    def __enter__(self) -> Recording:
        self.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if os.getpid() != self._pid:
            # The client threads do not exist in a forked child.
            return
        if kind is None:
            self.finish()
        else:
            self.abandon()

    def start(self) -> None:
        """Starts all clients."""
        lifetime.check_process(self._pid)
        for client in self._clients:
            client.start()

    def finish(self) -> None:
        """Waits for requests in flight, stops the clients, and reads every replica to its end.

        Raises:
            ClusterTimeoutError: A request did not complete, or a node did not return all committed records.
            HistoryError: A client of the workload failed.
        """
        self._shared.stop_requested.set()
        self._join(DRAIN_SECONDS)
        stuck = [client.client for client in self._clients if client.is_alive()]
        if stuck:
            self.abandon()
            raise ClusterTimeoutError(f"{', '.join(stuck)}: a request is still pending after {DRAIN_SECONDS} s")
        if self._shared.failures:
            raise HistoryError("; ".join(self._shared.failures))
        run_final_reads(self._shared, self._targets)

    def abandon(self) -> None:
        """Stops the clients without waiting for requests in flight."""
        self._shared.stop_requested.set()
        self._shared.abandoned.set()
        for client in self._clients:
            client.interrupt()
        self._join(STOP_SECONDS)

    def writes(self) -> int:
        """Returns the number of writes that have been acknowledged."""
        return self._shared.counter("writes")

    def reads(self, node: Node | int) -> int:
        """Returns the number of reads that a node, given as a ``Node`` or an ID, has served."""
        return self._shared.counter(f"reads at {_node_id(node)}")

    def refusals(self, node: Node | int) -> int:
        """Returns the number of reads to which a node has responded with an error, as an isolated node must."""
        return self._shared.counter(f"refusals at {_node_id(node)}")

    def wait_for_writes(self, more: int, timeout: Duration = 30.0) -> None:
        """Waits until more writes have been acknowledged.

        Args:
            more: The number of writes, counted from this call.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: The count was not reached in time.
            HistoryError: A client of the workload failed.

        Example:
            history.wait_for_writes(20)
        """
        wait_for(*self._conditions.writes(more, timeout))

    def wait_for_reads(self, more: int, nodes: Iterable[Node | int] | None = None, timeout: Duration = 30.0) -> None:
        """Waits until each of the given nodes has served more reads.

        Args:
            more: The number of reads per node, counted from this call.
            nodes: The nodes or their IDs. The default is all nodes.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: The count was not reached in time.
            HistoryError: A client of the workload failed.

        Example:
            history.wait_for_reads(10, cluster.followers("history"))
        """
        wait_for(*self._conditions.reads(more, nodes, timeout))

    def wait_for_refusals(self, more: int, node: Node | int, timeout: Duration = 30.0) -> None:
        """Waits until a node has rejected more reads.

        Args:
            more: The number of rejected reads, counted from this call.
            node: The node or its ID.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Raises:
            ClusterTimeoutError: The count was not reached in time.
            HistoryError: A client of the workload failed.

        Example:
            cluster.isolate(2)
            history.wait_for_refusals(1, node=2)
        """
        wait_for(*self._conditions.refusals(more, node, timeout))

    def _check_alive(self) -> bool:
        lifetime.check_process(self._pid)
        if self._shared.failures:
            raise HistoryError("; ".join(self._shared.failures))
        return True

    def _join(self, seconds: float) -> None:
        deadline = clock.monotonic() + seconds
        for client in self._clients:
            client.join(max(0.0, deadline - clock.monotonic()))


class Conditions:
    """The conditions that the blocking and the asynchronous waits of a recording poll."""

    def __init__(self, recording: Recording, node_ids: list[int], check_alive: Callable[[], bool]) -> None:
        """``check_alive`` returns True, or raises an error if the recording cannot make progress."""
        self._recording = recording
        self._node_ids = node_ids
        self._check_alive = check_alive

    def writes(self, more: int, timeout: Duration) -> Condition:
        """Returns the condition that more writes have been acknowledged."""
        goal = self._recording.writes() + more
        message = f"{format_count(more, 'more acknowledged write')}"
        return lambda: self._check_alive() and self._recording.writes() >= goal, timeout, message

    def reads(self, more: int, nodes: Iterable[Node | int] | None, timeout: Duration) -> Condition:
        """Returns the condition that each node has served more reads."""
        ids = self._node_ids if nodes is None else [_node_id(node) for node in nodes]
        if not ids:
            raise FalsePassError("wait_for_reads() would wait for nothing, because nodes is empty; pass a node")
        goals = {node: self._recording.reads(node) + more for node in ids}

        def are_served() -> bool:
            return self._check_alive() and all(self._recording.reads(node) >= goal for node, goal in goals.items())

        return are_served, timeout, f"{format_count(more, 'more read')} at each of the nodes {ids}"

    def refusals(self, more: int, node: Node | int, timeout: Duration) -> Condition:
        """Returns the condition that a node has rejected more reads."""
        goal = self._recording.refusals(node) + more
        message = f"{format_count(more, 'more rejected read')} at node {_node_id(node)}"
        return lambda: self._check_alive() and self._recording.refusals(node) >= goal, timeout, message


def conditions_of(recording: Recording) -> Conditions:
    """Returns the wait conditions of a recording, for other modules of this package."""
    return recording._conditions  # noqa: SLF001


def _node_id(node: Node | int) -> int:
    return node if isinstance(node, int) else node.id
