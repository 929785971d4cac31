"""The fetch loop, which turns Fetch responses into records and advances a cursor in each partition."""

import struct
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from ... import _chronik
from ...errors import ChronikError, DecodeError
from ...record import Record
from .. import limits
from ..exceptions import kafka_error, raise_for_error
from ..protocol.batch import decode_records
from ..protocol.messages import FieldDict
from .brokers import Brokers
from .retry import Backoff

# The fields of a batch header that are needed here: base offset, length, magic, attributes, last offset delta, producer
# ID and record count.
_BATCH_HEADER = struct.Struct(">qi4xb4xhi16xq6xi")
# The size of the base offset and length fields, which a batch's length does not include.
_LOG_OVERHEAD = 12
_TRANSACTIONAL, _CONTROL = 0x10, 0x20
# The version and the type of a control record.
_COMMIT_MARKER_KEY = struct.pack(">hh", 0, 1)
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


class Fetcher(ABC):
    """Reads the partitions of one topic. A subclass decides where requests go, and what follows a failure."""

    def __init__(self, brokers: Brokers, topic: str, isolation: int) -> None:
        """Starts without cursors."""
        self._brokers, self._topic, self._isolation = brokers, topic, isolation
        # The metadata and the read position of each partition.
        self.partitions: dict[int, FieldDict] = {}
        self.cursors: dict[int, Cursor] = {}

    def is_done(self) -> bool:
        """Whether every cursor has reached its end offset."""
        return all(cursor.offset >= cursor.end for cursor in self.cursors.values())

    def poll(self) -> Iterator[FetchedBatch]:
        """Yields the batches of the next responses. A cursor advances only after the caller has taken its batch."""
        for node, result in self._fetch():
            partition_id, code = result["partition_index"], result["error_code"]
            if code == 0:
                yield from self._advance(node, result)
            elif _chronik.error_name(code) == "OFFSET_OUT_OF_RANGE":
                self._handle_missing_offset(node, partition_id)
            else:
                error = kafka_error(code, f"reading {self._topic}/{partition_id} at node {node}")
                self._handle_error(partition_id, error)

    @abstractmethod
    def _fetch(self) -> Iterator[tuple[int, FieldDict]]:
        """Fetches unread partitions, and yields the result of each with the node that served it."""

    @abstractmethod
    def _handle_missing_offset(self, node: int, partition_id: int) -> None:
        """Handles a cursor whose offset the replica does not have."""

    @abstractmethod
    def _handle_error(self, partition_id: int, error: ChronikError) -> None:
        """Raises the error of a partition, or schedules a retry."""

    def _leader(self, partition_id: int) -> int:
        return int(self.partitions.get(partition_id, {}).get("leader_id", -1))

    def _request(self, partition_ids: Iterable[int], max_bytes: int, wait_ms: int = 0) -> FieldDict:
        """Returns the fields of a Fetch request for up to ``max_bytes`` from the cursor of each partition."""
        partitions = [
            {"partition": id, "fetch_offset": self.cursors[id].offset, "partition_max_bytes": max_bytes}
            for id in partition_ids
        ]
        return {
            "max_wait_ms": wait_ms,
            "min_bytes": 1 if wait_ms else 0,
            "max_bytes": limits.FETCH_BYTES,
            "isolation_level": self._isolation,
            "topics": [{"topic": self._topic, "partitions": partitions}],
        }

    def _results(self, node: int, response: FieldDict) -> list[FieldDict]:
        """Returns the result of each partition. Raises KafkaError if the request has failed as a whole."""
        raise_for_error(response.get("error_code", 0), f"reading {self._topic} at node {node}")
        return [result for topic in response["responses"] for result in topic["partitions"]]

    def _advance(self, node: int, result: FieldDict) -> Iterator[FetchedBatch]:
        partition_id = result["partition_index"]
        cursor, is_follower = self.cursors[partition_id], node != self._leader(partition_id)
        cursor.backoff = None
        for batch, is_visible in classify_batches(result, self._brokers.settings.hints.unreadable_batch):
            records = decode_records(batch.data, self._topic, partition_id) if is_visible else []
            if in_range := [record for record in records if cursor.offset <= record.offset < cursor.end]:
                yield FetchedBatch(partition_id, node, is_follower, in_range)
            cursor.offset = max(cursor.offset, min(batch.offsets.stop, cursor.end))
            # A broker fills its response in request order. Moving this partition to the end keeps the others from
            # starving.
            self.cursors[partition_id] = self.cursors.pop(partition_id)


def classify_batches(result: FieldDict, remedy: str) -> Iterator[tuple[EncodedBatch, bool]]:
    """Yields each complete batch in a partition's Fetch response, and whether it has records for the application.

    A transaction marker has none, and neither has a batch of an aborted transaction.
    """
    upcoming_aborts = sorted(
        (
            (transaction["first_offset"], transaction["producer_id"])
            for transaction in result["aborted_transactions"] or ()
        ),
        reverse=True,
    )
    aborted_producers = set()
    for batch in split_batches(result["records"] or b"", remedy):
        while upcoming_aborts and upcoming_aborts[-1][0] < batch.offsets.stop:
            aborted_producers.add(upcoming_aborts.pop()[1])
        if batch.is_marker:
            aborted_producers.discard(batch.producer)
        is_hidden = batch.is_marker or (batch.is_transactional and batch.producer in aborted_producers)
        yield batch, not (is_hidden or batch.is_empty)


class EncodedBatch(NamedTuple):
    """A record batch, and the fields of its header."""

    data: bytes
    offsets: range
    producer: int
    is_transactional: bool
    is_marker: bool
    is_empty: bool

    def is_commit_marker(self) -> bool:
        """Whether this marker commits its transaction instead of aborting it."""
        return any(record.key == _COMMIT_MARKER_KEY for record in decode_records(self.data))


def split_batches(data: bytes, remedy: str) -> Iterator[EncodedBatch]:
    """Yields the complete batches of a partition's Fetch response. ``remedy`` ends the message of a DecodeError."""
    position = 0
    while position + _BATCH_HEADER.size <= len(data):
        base, length, magic, attributes, last_delta, producer, count = _BATCH_HEADER.unpack_from(data, position)
        if magic != 2 or length <= 0:
            raise DecodeError(f"the batch at offset {base} is corrupt or older than Kafka 0.11; {remedy}")
        start, position = position, position + _LOG_OVERHEAD + length
        if position > len(data):
            return
        flags = bool(attributes & _TRANSACTIONAL), bool(attributes & _CONTROL), count == 0
        yield EncodedBatch(data[start:position], range(base, base + last_delta + 1), producer, *flags)
