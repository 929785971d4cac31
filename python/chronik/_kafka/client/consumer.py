"""Reads partitions of one topic from their leaders or from chosen replicas, with a fetch under way at each node."""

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
from ..exceptions import check, kafka_error
from ..protocol.batch import Record, decode_records
from ..protocol.messages import EARLIEST, FieldDict
from .brokers import Brokers
from .offsets import list_offsets
from .retry import Backoff

# Of a batch: base offset, length, magic, attributes, last offset delta, producer id, number of records.
_HEADER = struct.Struct(">qi4xb4xhi16xq6xi")
# Base offset and length, which the length does not count.
_LOG_OVERHEAD = 12
_TRANSACTIONAL, _CONTROL = 0x10, 0x20
# The end of a partition that is followed.
NO_END = 1 << 63


class Served(NamedTuple):
    """Records of one batch, and who served them."""

    partition: int
    node: int
    is_follower: bool
    records: list[Record]


@dataclass
class Cursor:
    """What is left to read of a partition."""

    offset: int
    end: int
    # Since the first of the failures in a row, and when to fetch again.
    backoff: Backoff | None = None
    due: float = 0.0


class _Fetch(NamedTuple):
    correlation: int
    partitions: list[int]
    deadline: float


class Consumer:
    """Holds one answer at a time, and one batch of it decoded."""

    def __init__(
        self, brokers: Brokers, topic: str, at: str | None, isolation: int, notify: Callable[[str], None]
    ) -> None:
        """``at`` is a rack or the id of a node. Nothing is read before there are ``cursors``.

        ``notify`` receives a message when the consumer skips deleted records or falls back to a leader.
        """
        self._brokers, self._topic, self._at, self._isolation = brokers, topic, at, isolation
        self._notify = notify
        self.cursors: dict[int, Cursor] = {}
        # Not those of `brokers`, whose requests would wait behind a fetch.
        self._connections: dict[int, NegotiatedConnection] = {}
        self._fetches: dict[int, _Fetch] = {}
        self._has_told_of_leader = False
        self._refresh()
        if at is not None and not any(map(self._is_chosen, brokers.nodes)):
            racks = sorted({node["rack"] for node in brokers.nodes.values() if node["rack"]})
            allowed = ", ".join([*racks, *map(str, sorted(brokers.nodes))])
            raise NotFoundError(f"no running node has the rack or ID {at!r}; expected one of {allowed}")

    def close(self) -> None:
        """Closes the connections."""
        for connection in self._connections.values():
            connection.close()

    def is_done(self) -> bool:
        """Whether every partition is read to its end."""
        return all(cursor.offset >= cursor.end for cursor in self.cursors.values())

    def poll(self) -> Iterator[Served]:
        """The batches of the answers that come next. A cursor moves when its batch has been taken."""
        if clock.monotonic() >= self._refresh_due:
            self._refresh()
        self._start_fetches()
        with selectors.DefaultSelector() as selector:
            for node in self._fetches:
                selector.register(self._connections[node].socket, selectors.EVENT_READ, node)
            wait = limits.FETCH_WAIT_MS / 1000 if self._fetches else limits.BACKOFF_SECONDS_MIN
            ready = {key.data for key, _ in selector.select(wait)}
        # Taken now: a slow reader of the output is not a slow broker.
        now = clock.monotonic()
        for node, fetch in list(self._fetches.items()):
            if node in ready:
                for result in self._finish_fetch(node):
                    yield from self._take(node, result)
            elif now >= fetch.deadline:
                self._disconnect(node, fetch.partitions, ClusterTimeoutError(f"node {node} did not respond to a fetch"))

    def _refresh(self) -> None:
        # Once reading has begun, a broker that denies the topic may only be behind with its metadata.
        get_partitions = self._brokers.new_partitions if self.cursors else self._brokers.partitions
        self.partitions = get_partitions(self._topic)
        self._refresh_due = clock.monotonic() + limits.METADATA_SECONDS

    def _is_chosen(self, node: int) -> bool:
        nodes = self._brokers.nodes
        # Racks may be named by numbers, too.
        is_rack = any(other["rack"] == self._at for other in nodes.values())
        return node in nodes and self._at == (nodes[node]["rack"] if is_rack else str(node))

    def _leader(self, number: int) -> int:
        return int(self.partitions.get(number, {}).get("leader_id", -1))

    def _replica(self, number: int) -> int:
        if self._at is not None and number in self.partitions:
            for node in (*self.partitions[number]["isr_nodes"], *self.partitions[number]["replica_nodes"]):
                if self._is_chosen(node):
                    return int(node)
            if not self._has_told_of_leader:
                self._has_told_of_leader = True
                self._notify(
                    f"{self._topic}/{number} has no running replica at {self._at}; leaders serve such partitions"
                )
        return self._leader(number)

    def _start_fetches(self) -> None:
        busy = {number for fetch in self._fetches.values() for number in fetch.partitions}
        by_node: dict[int, list[int]] = {}
        for number, cursor in self.cursors.items():
            if cursor.offset < cursor.end and number not in busy and cursor.due <= clock.monotonic():
                by_node.setdefault(self._replica(number), []).append(number)
        for node in by_node.keys() - self._fetches.keys():
            try:
                self._start_fetch(node, by_node[node])
            except ChronikError as error:
                self._disconnect(node, by_node[node], error)

    def _start_fetch(self, node: int, numbers: list[int]) -> None:
        if node not in self._connections:
            self._connections[node] = NegotiatedConnection(self._brokers.address(node), self._brokers.settings)
        connection = self._connections[node]
        partitions = [
            {
                "partition": number,
                "fetch_offset": self.cursors[number].offset,
                "partition_max_bytes": limits.FETCH_PARTITION_BYTES,
            }
            for number in numbers
        ]
        correlation = connection.start(
            "Fetch",
            connection.version("Fetch"),
            max_wait_ms=limits.FETCH_WAIT_MS,
            min_bytes=1,
            max_bytes=limits.FETCH_BYTES,
            isolation_level=self._isolation,
            topics=[{"topic": self._topic, "partitions": partitions}],
        )
        self._fetches[node] = _Fetch(correlation, numbers, clock.monotonic() + limits.RESPONSE_TIMEOUT_SECONDS)

    def _finish_fetch(self, node: int) -> list[FieldDict]:
        fetch, connection = self._fetches.pop(node), self._connections[node]
        try:
            response = connection.finish("Fetch", connection.version("Fetch"), fetch.correlation)
            check(response.get("error_code", 0), f"reading {self._topic} at node {node}")
        except ChronikError as error:
            self._disconnect(node, fetch.partitions, error)
            return []
        # Over a quota the broker reads nothing from the connection for that long (KIP-219).
        for number in fetch.partitions:
            self.cursors[number].due = clock.monotonic() + response["throttle_time_ms"] / 1000
        return [result for topic in response["responses"] for result in topic["partitions"]]

    def _take(self, node: int, result: FieldDict) -> Iterator[Served]:
        number, code = result["partition_index"], result["error_code"]
        cursor = self.cursors[number]
        is_behind = cursor.end != NO_END and not result["records"] and result["high_watermark"] <= cursor.offset
        if _chronik.error_name(code) == "OFFSET_OUT_OF_RANGE" or (code == 0 and is_behind):
            self._recover(node, number)
        elif code != 0:
            self._fail(number, kafka_error(code, f"reading {self._topic}/{number} at node {node}"))
        else:
            cursor.backoff = None
            for records, after in decode_batches(self._topic, result, self._brokers.settings.hints.unreadable_batch):
                if in_range := [record for record in records if cursor.offset <= record.offset < cursor.end]:
                    yield Served(number, node, node != self._leader(number), in_range)
                cursor.offset = min(max(cursor.offset, after), cursor.end)
                # An answer is filled in the order of the request, so who had a turn goes last.
                self.cursors[number] = self.cursors.pop(number)

    def _recover(self, node: int, number: int) -> None:
        """Goes on after an offset that a replica does not have: no longer, or not yet."""
        cursor, name = self.cursors[number], f"{self._topic}/{number}"
        (start,) = list_offsets(self._brokers, [(self._topic, number)], EARLIEST).values()
        if cursor.offset < start:
            self._notify(f"offsets {cursor.offset} to {start - 1} of {name} were deleted before they were read")
            cursor.offset = start
        else:
            self._fail(number, ClusterTimeoutError(f"{name} ends before offset {cursor.offset} at node {node}"))

    def _disconnect(self, node: int, numbers: list[int], error: ChronikError) -> None:
        self._fetches.pop(node, None)
        if node in self._connections:
            self._connections.pop(node).close()
        for number in numbers:
            self._fail(number, error)

    def _fail(self, number: int, error: ChronikError) -> None:
        cursor = self.cursors[number]
        cursor.backoff = cursor.backoff or self._brokers.backoff()
        cursor.due = clock.monotonic() + cursor.backoff.pause_after(error)
        self._refresh_due = min(self._refresh_due, cursor.due)


def decode_batches(topic: str, result: FieldDict, remedy: str) -> Iterator[tuple[list[Record], int]]:
    """The records of each whole batch, none of a marker or an aborted transaction, and the offset after it."""
    data, at = result["records"] or b"", 0
    coming = sorted(
        ((one["first_offset"], one["producer_id"]) for one in result["aborted_transactions"] or ()), reverse=True
    )
    aborted = set()
    while at + _HEADER.size <= len(data):
        base, length, magic, attributes, last_delta, producer, count = _HEADER.unpack_from(data, at)
        if magic != 2 or length <= 0:
            raise DecodeError(f"the batch at offset {base} is corrupt or older than Kafka 0.11; {remedy}")
        start, at = at, at + _LOG_OVERHEAD + length
        if at > len(data):
            return
        while coming and coming[-1][0] <= base + last_delta:
            aborted.add(coming.pop()[1])
        if attributes & _CONTROL:
            aborted.discard(producer)
        is_hidden = attributes & _CONTROL or (attributes & _TRANSACTIONAL and producer in aborted)
        records = [] if is_hidden or count == 0 else decode_records(data[start:at], topic, result["partition_index"])
        yield records, base + last_delta + 1
