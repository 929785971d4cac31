"""A producer for tests: it partitions deterministically, returns what it wrote, and is reused between calls."""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from ... import _chronik
from ...record import Record
from .. import limits
from ..protocol.messages import FieldDict
from .brokers import Brokers, require_partitions
from .producer import RECORD_OVERHEAD, Batch, ColumnBatch, NewRecord, Producer

# The fraction of `BATCH_BYTES` that a batch is sized for. The margin makes it rare that a batch has to be cut again.
_BATCH_FILL = 0.9


class TopicWriter(Producer):
    """Writes to one topic. Records without a key go to the partitions in turn, starting with partition 0.

    After an exception the state of its sequence numbers is unknown, and it must not be used again.
    """

    _outlives_broker_state = True

    def __init__(self, brokers: Brokers, topic: str) -> None:
        """Looks up the topic, creating it if the cluster auto-creates topics, and requests a producer id."""
        super().__init__(brokers, topic, "none")
        self._keyless_cursor = 0
        # The partition, records, base offset and log append time of each acknowledged batch. None if the current write
        # does not return the records that it wrote.
        self._acknowledged: list[tuple[int, Batch, int, int]] | None = None
        self._results: list[Record] = []

    def resume(self, brokers: Brokers) -> None:
        """Prepares the writer for reuse with ``brokers``. Reloads the partitions, because the topic may have
        changed.
        """
        self._brokers = brokers
        self._partitions = brokers.partitions_to_write(self._topic)
        self._partition_count = len(self._partitions)

    def write(self, records: list[NewRecord]) -> list[Record]:
        """Writes records that are numbered from 0, and returns them in the same order after the acknowledgements."""
        self._begin_results(len(records))
        for record in records:
            self.send(record)
        return self._finish_results()

    def write_all(self, records: Iterable[NewRecord]) -> int:
        """Writes records in batches, with bounded memory, and returns their number."""
        before = self.written
        for record in records:
            self.send(record)
        self.flush()
        return self.written - before

    def write_columns(
        self, keys: list[bytes | None] | None, values: list[bytes | None], now_ms: int, partition: int | None = None
    ) -> list[Record]:
        """Writes the values, with one key each or with none, and returns their records in the same order."""
        self._begin_results(len(values))
        for partition_id, columns in self._batches_by_partition(keys, values, now_ms, partition):
            self._queues[partition_id].batches.extend(_split_into_batches(columns))
        return self._finish_results()

    def _begin_results(self, count: int) -> None:
        # Every placeholder is replaced by its record once the batch is acknowledged.
        self._acknowledged, self._results = [], [Record(-1, None, None, -1)] * count

    def _finish_results(self) -> list[Record]:
        self.flush()
        self._on_request_sent()
        records, self._acknowledged, self._results = self._results, None, []
        return records

    def _on_request_sent(self) -> None:
        """Builds the records of the batches acknowledged so far, while the brokers replicate the next ones."""
        while self._acknowledged:
            partition, batch, offset, append_time_ms = self._acknowledged.pop()
            if not isinstance(batch, ColumnBatch):
                for at, (number, time_ms, key, value, headers, _) in enumerate(batch, offset):
                    timestamp_ms = time_ms if append_time_ms < 0 else append_time_ms
                    self._results[number] = Record(
                        at, key, value, timestamp_ms, tuple(headers), topic=self._topic, partition=partition
                    )
                continue
            timestamp_ms = batch.timestamp_ms if append_time_ms < 0 else append_time_ms
            written = _chronik.records_from_columns(
                self._topic, partition, offset, timestamp_ms, batch.keys, batch.values
            )
            if isinstance(numbers := batch.numbers, range):
                self._results[numbers.start : numbers.stop : numbers.step] = written
            else:
                for number, record in zip(numbers, written, strict=True):
                    self._results[number] = record

    def _batches_by_partition(
        self, keys: list[bytes | None] | None, values: list[bytes | None], now_ms: int, chosen: int | None
    ) -> Iterator[tuple[int, ColumnBatch]]:
        if chosen is not None:
            require_partitions(self._topic, [chosen], self._partition_count)
            yield chosen, ColumnBatch(range(len(values)), now_ms, keys or [None] * len(values), values)
            return
        if keys is None or self._partition_count == 1:
            # Slicing is used because a Python loop over the records would take longer than the write itself.
            columns = ColumnBatch(range(len(values)), now_ms, keys or [None] * len(values), values)
            for index in range(min(self._partition_count, len(values))):
                yield (self._keyless_cursor + index) % self._partition_count, columns[index :: self._partition_count]
            self._keyless_cursor = (self._keyless_cursor + len(values)) % self._partition_count
            return
        by_partition = defaultdict(list)
        for number, key in enumerate(keys):
            index = self._choose_keyless_partition() if key is None else _chronik.murmur2(key) % self._partition_count
            by_partition[index].append(number)
        for partition, numbers in by_partition.items():
            yield (
                partition,
                ColumnBatch(
                    numbers,
                    now_ms,
                    [keys[position] for position in numbers],
                    [values[position] for position in numbers],
                ),
            )

    def _choose_keyless_partition(self) -> int:
        partition = self._keyless_cursor % self._partition_count
        self._keyless_cursor = partition + 1
        return partition

    def _on_flushed(self) -> None:
        """Does nothing, because this producer changes the partition with every record that has no key."""

    def _on_acknowledged(self, batch: Batch, result: FieldDict) -> None:
        if self._acknowledged is not None:
            self._acknowledged.append((result["index"], batch, result["base_offset"], result["log_append_time_ms"]))


def _split_into_batches(columns: ColumnBatch) -> Iterator[ColumnBatch]:
    """Divides records into batches of at most ``BATCH_BYTES``. A larger record gets a batch of its own."""
    start, count = 0, limits.BATCH_BYTES // RECORD_OVERHEAD
    while start < len(columns):
        batch = columns[start : start + max(1, count)]
        size = _total_bytes(batch.keys) + _total_bytes(batch.values) + len(batch) * RECORD_OVERHEAD
        if size <= limits.BATCH_BYTES or len(batch) == 1:
            yield batch
            start += len(batch)
        # Assumes that the next records have the same average size.
        count = int(_BATCH_FILL * len(batch) * limits.BATCH_BYTES / size)


def _total_bytes(fields: list[bytes | None]) -> int:
    return sum(map(len, filter(None, fields)))
