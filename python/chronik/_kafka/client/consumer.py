"""Reads the partitions of one topic from their leaders or from chosen replicas, with one fetch in flight per node."""

import selectors
from collections.abc import Callable, Iterator
from typing import NamedTuple

from ..._common import clock
from ...errors import ChronikError, ClusterTimeoutError, NotFoundError
from .. import limits
from ..connection.negotiated import NegotiatedConnection
from ..protocol.messages import EARLIEST, FieldDict
from .brokers import Brokers
from .fetcher import NO_END, Fetcher
from .offsets import list_offsets


class _InFlightFetch(NamedTuple):
    correlation_id: int
    partitions: list[int]
    deadline: float


class Consumer(Fetcher):
    """A consumer without group membership. To bound its memory, it decodes one response and one batch at a time."""

    def __init__(
        self, brokers: Brokers, topic: str, replica_selector: str | None, isolation: int, notify: Callable[[str], None]
    ) -> None:
        """``replica_selector`` is a rack or a node ID, or None for leaders. Set ``cursors`` to start reading.

        ``notify`` receives a message when the consumer skips deleted records or falls back to a leader.
        """
        super().__init__(brokers, topic, isolation)
        self._replica_selector, self._notify = replica_selector, notify
        # The consumer has its own connections, because the requests of `brokers` would otherwise queue behind a fetch.
        self._connections: dict[int, NegotiatedConnection] = {}
        self._fetches: dict[int, _InFlightFetch] = {}
        self._has_reported_fallback = False
        self._refresh_metadata()
        if replica_selector is not None and not any(map(self._matches_replica_selector, brokers.nodes)):
            racks = sorted({node["rack"] for node in brokers.nodes.values() if node["rack"]})
            allowed = ", ".join([*racks, *map(str, sorted(brokers.nodes))])
            raise NotFoundError(f"no running node has the rack or ID {replica_selector!r}; expected one of {allowed}")

    def close(self) -> None:
        """Closes the connections."""
        for connection in self._connections.values():
            connection.close()

    def _fetch(self) -> Iterator[tuple[int, FieldDict]]:
        if clock.monotonic() >= self._refresh_due:
            self._refresh_metadata()
        self._start_fetches()
        if not self._fetches:
            # On Windows, `select` fails without a socket.
            clock.sleep(limits.BACKOFF_SECONDS_MIN)
            return
        with selectors.DefaultSelector() as selector:
            for node in self._fetches:
                selector.register(self._connections[node].socket, selectors.EVENT_READ, node)
            ready = {key.data for key, _ in selector.select(limits.FETCH_WAIT_MS / 1000)}
        # Read the clock before yielding, so that a slow caller does not make a fetch appear to have timed out.
        now = clock.monotonic()
        for node, fetch in list(self._fetches.items()):
            if node in ready:
                for result in self._finish_fetch(node):
                    if self._is_replica_behind(result):
                        self._handle_missing_offset(node, result["partition_index"])
                    else:
                        yield node, result
            elif now >= fetch.deadline:
                self._disconnect(node, fetch.partitions, ClusterTimeoutError(f"node {node} did not respond to a fetch"))

    def _refresh_metadata(self) -> None:
        # Once reading has begun, a broker that reports the topic as unknown may only have stale metadata.
        get_partitions = self._brokers.wait_for_partitions if self.cursors else self._brokers.partitions
        self.partitions = get_partitions(self._topic)
        self._refresh_due = clock.monotonic() + limits.METADATA_REFRESH_SECONDS

    def _matches_replica_selector(self, node: int) -> bool:
        nodes = self._brokers.nodes
        # A rack name may be a number too. It takes precedence over a node ID.
        is_rack = any(other["rack"] == self._replica_selector for other in nodes.values())
        return node in nodes and self._replica_selector == (nodes[node]["rack"] if is_rack else str(node))

    def _select_replica(self, partition_id: int) -> int:
        if self._replica_selector is not None and partition_id in self.partitions:
            for node in (*self.partitions[partition_id]["isr_nodes"], *self.partitions[partition_id]["replica_nodes"]):
                if self._matches_replica_selector(node):
                    return int(node)
            if not self._has_reported_fallback:
                self._has_reported_fallback = True
                self._notify(
                    f"{self._topic}/{partition_id} has no running replica at {self._replica_selector}; "
                    "leaders serve such partitions"
                )
        return self._leader(partition_id)

    def _start_fetches(self) -> None:
        busy = {partition_id for fetch in self._fetches.values() for partition_id in fetch.partitions}
        by_node: dict[int, list[int]] = {}
        for partition_id, cursor in self.cursors.items():
            if cursor.offset < cursor.end and partition_id not in busy and cursor.next_fetch_at <= clock.monotonic():
                by_node.setdefault(self._select_replica(partition_id), []).append(partition_id)
        for node in by_node.keys() - self._fetches.keys():
            try:
                self._start_fetch(node, by_node[node])
            except ChronikError as error:
                self._disconnect(node, by_node[node], error)

    def _start_fetch(self, node: int, partition_ids: list[int]) -> None:
        if node not in self._connections:
            self._connections[node] = NegotiatedConnection(self._brokers.address(node), self._brokers.settings)
        connection = self._connections[node]
        request = self._request(partition_ids, limits.FETCH_PARTITION_BYTES, limits.FETCH_WAIT_MS)
        correlation_id = connection.start("Fetch", connection.version("Fetch"), **request)
        self._fetches[node] = _InFlightFetch(
            correlation_id, partition_ids, clock.monotonic() + limits.RESPONSE_TIMEOUT_SECONDS
        )

    def _finish_fetch(self, node: int) -> list[FieldDict]:
        fetch, connection = self._fetches.pop(node), self._connections[node]
        try:
            response = connection.finish("Fetch", connection.version("Fetch"), fetch.correlation_id)
            results = self._results(node, response)
        except ChronikError as error:
            self._disconnect(node, fetch.partitions, error)
            return []
        # When a client exceeds its quota, the broker stops reading from the connection for the throttle time (KIP-219).
        for partition_id in fetch.partitions:
            self.cursors[partition_id].next_fetch_at = clock.monotonic() + response["throttle_time_ms"] / 1000
        return results

    def _is_replica_behind(self, result: FieldDict) -> bool:
        """Whether the replica's log ends at or before a cursor that has a known end still to reach."""
        cursor = self.cursors[result["partition_index"]]
        is_empty = not result["error_code"] and not result["records"]
        return is_empty and cursor.end != NO_END and result["high_watermark"] <= cursor.offset

    def _handle_missing_offset(self, node: int, partition_id: int) -> None:
        """Skips deleted records, or retries if the replica lags."""
        cursor, name = self.cursors[partition_id], f"{self._topic}/{partition_id}"
        (start,) = list_offsets(self._brokers, [(self._topic, partition_id)], EARLIEST).values()
        if cursor.offset < start:
            self._notify(f"offsets {cursor.offset} to {start - 1} of {name} were deleted before they were read")
            cursor.offset = start
        else:
            self._handle_error(
                partition_id, ClusterTimeoutError(f"{name} ends before offset {cursor.offset} at node {node}")
            )

    def _disconnect(self, node: int, partition_ids: list[int], error: ChronikError) -> None:
        self._fetches.pop(node, None)
        if node in self._connections:
            self._connections.pop(node).close()
        for partition_id in partition_ids:
            self._handle_error(partition_id, error)

    def _handle_error(self, partition_id: int, error: ChronikError) -> None:
        """Schedules a retry, or raises the error if it is not retriable or has persisted until the timeout."""
        cursor = self.cursors[partition_id]
        cursor.backoff = cursor.backoff or self._brokers.backoff()
        cursor.next_fetch_at = clock.monotonic() + cursor.backoff.next_delay(error)
        self._refresh_due = min(self._refresh_due, cursor.next_fetch_at)
