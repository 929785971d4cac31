"""A producer for one topic, which writes each record once and in order, even across leader changes.

With ``enable.idempotence=false``, a retry may write a batch twice.
"""

import random
from collections import defaultdict, deque
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from ... import _chronik
from ...errors import ChronikError
from .. import limits
from ..exceptions import kafka_error, raise_for_error
from ..protocol.messages import FieldDict
from .brokers import Brokers, require_partitions
from .retry import is_retriable

Header = tuple[str, bytes | None]
# An upper bound on the bytes that a record or header needs in addition to its content.
RECORD_OVERHEAD = 32
_SEQUENCE_MODULUS = 1 << 31
_SEQUENCE_ERRORS = ("UNKNOWN_PRODUCER_ID", "OUT_OF_ORDER_SEQUENCE_NUMBER")


class NewRecord(NamedTuple):
    """A record to be written, with the number by which errors refer to it, such as its line in a file."""

    number: int
    timestamp_ms: int
    key: bytes | None
    value: bytes | None
    headers: list[Header]
    partition: int | None


@dataclass
class ColumnBatch:
    """Records without headers that share a timestamp, stored as one list per field to avoid an object per record."""

    numbers: Sequence[int]
    timestamp_ms: int
    keys: list[bytes | None]
    values: list[bytes | None]

    def __len__(self) -> int:
        return len(self.values)

    def __getitem__(self, part: slice) -> ColumnBatch:
        return ColumnBatch(self.numbers[part], self.timestamp_ms, self.keys[part], self.values[part])


Batch = list[NewRecord] | ColumnBatch


@dataclass
class _PartitionQueue:
    """The pending batches of a partition. Only the first is in flight, and a retry sends it unchanged."""

    identity: tuple[int, int]
    sequence: int = 0
    batches: deque[Batch] = field(default_factory=deque)
    last_batch_bytes: int = 0


class Producer:
    """Buffers records up to ``PENDING_BYTES_MAX``, and writes them with ``acks=all``."""

    # Whether the brokers may lose acknowledged records while this producer is in use, as when a test restores a
    # snapshot.
    _outlives_broker_state = False
    _transactional_id: str | None = None

    def __init__(self, brokers: Brokers, topic: str, compression: str) -> None:
        """Looks up the topic, creating it if the cluster auto-creates topics, and requests a producer ID."""
        self._brokers, self._topic, self._compression = brokers, topic, compression
        self._partitions = brokers.wait_for_partitions(topic, create=True)
        # The count is not refreshed with the metadata, so that a key maps to the same partition throughout one run.
        self._partition_count = len(self._partitions)
        identity = brokers.retry(self._init_producer_id)
        self._queues: dict[int, _PartitionQueue] = defaultdict(lambda: _PartitionQueue(identity))
        self._keyless_cursor = random.randrange(self._partition_count)
        self._pending_bytes = 0
        # The number of acknowledged records, and per partition the number that were sent but whose outcome is unknown.
        self.written = 0
        self.uncertain: dict[int, int] = {}

    def send(self, record: NewRecord) -> None:
        """Adds a record to the buffer, and flushes if the buffer is full."""
        _, _, key, value, headers, partition = record
        if partition is not None:
            require_partitions(self._topic, [partition], self._partition_count)
        elif key is None:
            partition = self._choose_keyless_partition()
        else:
            partition = _chronik.murmur2(key) % self._partition_count
        size = RECORD_OVERHEAD + len(key or b"") + len(value or b"")
        for name, header in headers:
            size += RECORD_OVERHEAD + len(name) + len(header or b"")
        queue = self._queues[partition]
        batch = queue.batches[-1] if queue.batches else None
        if not isinstance(batch, list) or queue.last_batch_bytes + size > limits.BATCH_BYTES:
            queue.batches.append(batch := [])
            queue.last_batch_bytes = 0
        batch.append(record)
        queue.last_batch_bytes += size
        self._pending_bytes += size
        if self._pending_bytes >= limits.PENDING_BYTES_MAX:
            self.flush()

    def flush(self) -> None:
        """Sends all buffered records, and returns when they are acknowledged."""
        backoff = self._brokers.backoff()
        while waiting := [partition_id for partition_id, queue in self._queues.items() if queue.batches]:
            by_leader = defaultdict(list)
            for partition_id in waiting:
                by_leader[self._partitions.get(partition_id, {}).get("leader_id", -1)].append(partition_id)
            failures = [
                failure
                for leader, partitions in by_leader.items()
                for failure in self._send_batches(leader, partitions)
            ]
            if failures:
                # A non-retriable error takes precedence, and `wait` raises it.
                backoff.wait(min(failures, key=is_retriable))
                self._partitions = self._brokers.wait_for_partitions(self._topic)
            else:
                backoff = self._brokers.backoff()
        if self._pending_bytes:
            self._on_flushed()
        self._pending_bytes = 0

    def _choose_keyless_partition(self) -> int:
        return self._keyless_cursor

    def _on_flushed(self) -> None:
        """Moves on to the next partition for records without a key.

        Such records go to a single partition between flushes, which produces larger batches (KIP-480).
        """
        self._keyless_cursor = (self._keyless_cursor + 1) % self._partition_count

    def _on_request_sent(self) -> None:
        """Called after each Produce request is sent, before its response is awaited."""

    def _on_acknowledged(self, batch: Batch, result: FieldDict) -> None:
        """Called with each batch that is written, and its part of the Produce response."""

    def _send_batches(self, leader: int, partitions: list[int]) -> list[ChronikError]:
        data = [
            {"index": partition_id, "records": self._encode(self._queues[partition_id])} for partition_id in partitions
        ]
        # The broker's timeout is half the connection's, so that the broker times out first and returns an error code.
        timeout_ms = int(self._brokers.settings.response_timeout * 1000 / 2)
        retried = set(self.uncertain)
        self.uncertain |= {partition_id: len(self._queues[partition_id].batches[0]) for partition_id in partitions}
        try:
            topics = [{"name": self._topic, "partition_data": data}]
            fields = {"transactional_id": self._transactional_id, "timeout_ms": timeout_ms, "topic_data": topics}
            response = self._brokers.request_while(self._on_request_sent, leader, "Produce", acks=-1, **fields)
        except ChronikError as error:
            return [error]
        failures = []
        for result in response["responses"][0]["partition_responses"]:
            failure = self._handle_result(result, is_retry=result["index"] in retried)
            if failure is None or not (is_retriable(failure) or result["index"] in retried):
                del self.uncertain[result["index"]]
            if failure is not None:
                failures.append(failure)
        return failures

    def _encode(self, queue: _PartitionQueue) -> bytes:
        batch = queue.batches[0]
        producer = (*queue.identity, queue.sequence if self._brokers.settings.is_idempotent else -1)
        if isinstance(batch, ColumnBatch):
            return _chronik.encode_columns(batch.keys, batch.values, producer, batch.timestamp_ms)
        records = [(record.timestamp_ms, record.key, record.value, record.headers) for record in batch]
        return _chronik.encode_records(records, producer, self._compression, self._transactional_id is not None)

    def _handle_result(self, result: FieldDict, *, is_retry: bool) -> ChronikError | None:
        queue = self._queues[result["index"]]
        batch, error = queue.batches[0], _chronik.error_name(result["error_code"])
        if result["error_code"] == 0 or error == "DUPLICATE_SEQUENCE_NUMBER":
            queue.batches.popleft()
            queue.sequence = (queue.sequence + len(batch)) % _SEQUENCE_MODULUS
            self.written += len(batch)
            self._on_acknowledged(batch, result)
        elif error in ("MESSAGE_TOO_LARGE", "RECORD_LIST_TOO_LARGE") and len(batch) > 1:
            queue.batches[0] = batch[len(batch) // 2 :]
            queue.batches.appendleft(batch[: len(batch) // 2])
        elif error == "UNKNOWN_PRODUCER_ID" and queue.sequence > 0 and not is_retry:
            # The broker has expired the state of this producer, for example because it was idle for too long.
            queue.identity, queue.sequence = self._brokers.retry(self._init_producer_id), 0
        elif error in _SEQUENCE_ERRORS and queue.sequence > 0 and self._outlives_broker_state:
            # The batch is not in the log, or the broker would have recognized it as a duplicate.
            queue.identity, queue.sequence = self._brokers.retry(self._init_producer_id), 0
        else:
            numbers = batch.numbers if isinstance(batch, ColumnBatch) else [record.number for record in batch]
            record_error = (result.get("record_errors") or [{}])[0]
            unit, first = self._brokers.settings.hints.record_unit, numbers[record_error.get("batch_index", 0)]
            subject = f"{unit} {first}" if record_error or len(batch) == 1 else f"{unit}s {first} to {numbers[-1]}"
            message = record_error.get("batch_index_error_message") or result.get("error_message")
            return kafka_error(result["error_code"], f"writing {subject} to {self._topic}/{result['index']}", message)
        return None

    def _init_producer_id(self) -> tuple[int, int]:
        if not self._brokers.settings.is_idempotent:
            return -1, -1
        response = self._brokers.request_any("InitProducerId", transaction_timeout_ms=60_000)
        raise_for_error(response["error_code"], f"asking for a producer id to write to topic {self._topic!r}")
        return response["producer_id"], response["producer_epoch"]
