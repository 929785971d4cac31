"""Reads the partitions of one topic from their leaders or from chosen replicas, with one fetch in flight per node."""

from __future__ import annotations

import selectors
import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from ... import _chronik
from ..._common import clock
from ...errors import ChronikError, ClusterTimeoutError, DecodeError, NotFoundError
from .. import limits
from ..connection.negotiated import NegotiatedConnection
from ..exceptions import kafka_error, raise_for_error
from ..protocol.batch import Record, decode_records
from ..protocol.messages import EARLIEST, FieldDict
from .brokers import Brokers
from .offsets import list_offsets
from .retry import Backoff

# The fields of a batch header that are needed here: base offset, length, magic, attributes, last offset delta, producer
# ID and record count.
_BATCH_HEADER = struct.Struct(">qi4xb4xhi16xq6xi")
# The size of the base offset and length fields, which a batch's length does not include.
_LOG_OVERHEAD = 12
_TRANSACTIONAL, _CONTROL = 0x10, 0x20
# The end offset of a cursor that follows its partition indefinitely.
NO_END = 1 << 63


class FetchedBatch(NamedTuple):
    """The records of one batch, and the replica that served them."""

    partition: int
    node: int
    is_follower: bool
    records: list[Record]


@dataclass
class Cursor:
    """The read position in a partition: the next offset to read, and the exclusive end offset at which to stop."""

    offset: int
    end: int
    # The backoff since the first of the consecutive failures, and the earliest monotonic time of the next fetch.
    backoff: Backoff | None = None
    next_fetch_at: float = 0.0


class _InFlightFetch(NamedTuple):
    correlation_id: int
    partitions: list[int]
    deadline: float


class Consumer:
    """A consumer without group membership. To bound its memory, it decodes one response and one batch at a time."""

    def __init__(
        self, brokers: Brokers, topic: str, replica_selector: str | None, isolation: int, notify: Callable[[str], None]
    ) -> None:
        """``replica_selector`` is a rack or a node ID, or None for leaders. Set ``cursors`` to start reading.

        ``notify`` receives a message when the consumer skips deleted records or falls back to a leader.
        """
        self._brokers, self._topic, self._replica_selector, self._isolation = (
            brokers,
            topic,
            replica_selector,
            isolation,
        )
        self._notify = notify
        self.cursors: dict[int, Cursor] = {}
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

    def is_done(self) -> bool:
        """Whether every cursor has reached its end offset."""
        return all(cursor.offset >= cursor.end for cursor in self.cursors.values())

    def poll(self) -> Iterator[FetchedBatch]:
        """Yields the batches of the next responses. A cursor advances only after the caller has taken its batch."""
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
                    yield from self._process_partition(node, result)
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

    def _leader(self, partition_id: int) -> int:
        return int(self.partitions.get(partition_id, {}).get("leader_id", -1))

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
        partitions = [
            {
                "partition": partition_id,
                "fetch_offset": self.cursors[partition_id].offset,
                "partition_max_bytes": limits.FETCH_PARTITION_BYTES,
            }
            for partition_id in partition_ids
        ]
        correlation_id = connection.start(
            "Fetch",
            connection.version("Fetch"),
            max_wait_ms=limits.FETCH_WAIT_MS,
            min_bytes=1,
            max_bytes=limits.FETCH_BYTES,
            isolation_level=self._isolation,
            topics=[{"topic": self._topic, "partitions": partitions}],
        )
        self._fetches[node] = _InFlightFetch(
            correlation_id, partition_ids, clock.monotonic() + limits.RESPONSE_TIMEOUT_SECONDS
        )

    def _finish_fetch(self, node: int) -> list[FieldDict]:
        fetch, connection = self._fetches.pop(node), self._connections[node]
        try:
            response = connection.finish("Fetch", connection.version("Fetch"), fetch.correlation_id)
            raise_for_error(response.get("error_code", 0), f"reading {self._topic} at node {node}")
        except ChronikError as error:
            self._disconnect(node, fetch.partitions, error)
            return []
        # When a client exceeds its quota, the broker stops reading from the connection for the throttle time (KIP-219).
        for partition_id in fetch.partitions:
            self.cursors[partition_id].next_fetch_at = clock.monotonic() + response["throttle_time_ms"] / 1000
        return [result for topic in response["responses"] for result in topic["partitions"]]

    def _process_partition(self, node: int, result: FieldDict) -> Iterator[FetchedBatch]:
        partition_id, code = result["partition_index"], result["error_code"]
        cursor = self.cursors[partition_id]
        is_behind = cursor.end != NO_END and not result["records"] and result["high_watermark"] <= cursor.offset
        if _chronik.error_name(code) == "OFFSET_OUT_OF_RANGE" or (code == 0 and is_behind):
            self._handle_missing_offset(node, partition_id)
        elif code != 0:
            self._schedule_retry(
                partition_id, kafka_error(code, f"reading {self._topic}/{partition_id} at node {node}")
            )
        else:
            cursor.backoff = None
            for records, next_offset in decode_batches(
                self._topic, result, self._brokers.settings.hints.unreadable_batch
            ):
                if in_range := [record for record in records if cursor.offset <= record.offset < cursor.end]:
                    yield FetchedBatch(partition_id, node, node != self._leader(partition_id), in_range)
                cursor.offset = min(max(cursor.offset, next_offset), cursor.end)
                # A broker fills its response in request order. Moving this partition to the end keeps the others from
                # starving.
                self.cursors[partition_id] = self.cursors.pop(partition_id)

    def _handle_missing_offset(self, node: int, partition_id: int) -> None:
        """Handles an offset that the replica does not have: skips deleted records, or retries if the replica lags."""
        cursor, name = self.cursors[partition_id], f"{self._topic}/{partition_id}"
        (start,) = list_offsets(self._brokers, [(self._topic, partition_id)], EARLIEST).values()
        if cursor.offset < start:
            self._notify(f"offsets {cursor.offset} to {start - 1} of {name} were deleted before they were read")
            cursor.offset = start
        else:
            self._schedule_retry(
                partition_id, ClusterTimeoutError(f"{name} ends before offset {cursor.offset} at node {node}")
            )

    def _disconnect(self, node: int, partition_ids: list[int], error: ChronikError) -> None:
        self._fetches.pop(node, None)
        if node in self._connections:
            self._connections.pop(node).close()
        for partition_id in partition_ids:
            self._schedule_retry(partition_id, error)

    def _schedule_retry(self, partition_id: int, error: ChronikError) -> None:
        cursor = self.cursors[partition_id]
        cursor.backoff = cursor.backoff or self._brokers.backoff()
        cursor.next_fetch_at = clock.monotonic() + cursor.backoff.next_delay(error)
        self._refresh_due = min(self._refresh_due, cursor.next_fetch_at)


def decode_batches(topic: str, result: FieldDict, remedy: str) -> Iterator[tuple[list[Record], int]]:
    """Yields the records of each complete batch in a partition's Fetch response, and the offset after that batch.

    The list of records is empty for a transaction marker and for a batch of an aborted transaction.
    """
    data, position = result["records"] or b"", 0
    upcoming_aborts = sorted(
        (
            (transaction["first_offset"], transaction["producer_id"])
            for transaction in result["aborted_transactions"] or ()
        ),
        reverse=True,
    )
    aborted_producers = set()
    while position + _BATCH_HEADER.size <= len(data):
        base, length, magic, attributes, last_delta, producer, count = _BATCH_HEADER.unpack_from(data, position)
        if magic != 2 or length <= 0:
            raise DecodeError(f"the batch at offset {base} is corrupt or older than Kafka 0.11; {remedy}")
        start, position = position, position + _LOG_OVERHEAD + length
        if position > len(data):
            return
        while upcoming_aborts and upcoming_aborts[-1][0] <= base + last_delta:
            aborted_producers.add(upcoming_aborts.pop()[1])
        if attributes & _CONTROL:
            aborted_producers.discard(producer)
        is_hidden = attributes & _CONTROL or (attributes & _TRANSACTIONAL and producer in aborted_producers)
        records = (
            [] if is_hidden or count == 0 else decode_records(data[start:position], topic, result["partition_index"])
        )
        yield records, base + last_delta + 1
