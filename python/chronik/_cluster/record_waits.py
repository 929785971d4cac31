"""Waits for records. Between reads, a long-polling Fetch waits at each node, so new records are seen immediately."""

import inspect
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from .._common import clock
from .._common.counts import format_count
from .._common.suggestions import nearest
from .._kafka import limits
from .._kafka.client.brokers import Brokers
from .._kafka.client.checkpoint import Checkpoint
from .._kafka.client.reader import TopicReader
from .._kafka.client.retry import is_retriable
from .._kafka.protocol.messages import READ_COMMITTED
from .._waiting.blocking import is_met
from .._waiting.event_loops import describe_blocked_loop
from .._waiting.predicates import RequireAwait
from ..errors import ChronikError, ClusterStateError, ClusterTimeoutError, InvalidTypeError
from ..record import DecodeFunction, Record, enable_decoding
from . import summaries
from .misleading_results import RETENTION_REMEDY

# The maximum wait time of one Fetch. New partitions are discovered only between fetches.
_LONG_POLL_SECONDS: Final = 0.5
_TOPICS_SHOWN_MAX: Final = 10
# Fewer records are read again faster than `TopicReader.resume` checks them.
_KEPT_RECORDS_MIN: Final = 100


class Selection(NamedTuple):
    """The validated arguments that ``records`` and ``wait_for_records`` share."""

    topic: str
    partition: int | None
    where: Callable[[Record], object] | None
    node: int | None
    isolation: int

    def reader(self, brokers: Brokers, checkpoint: Checkpoint | None) -> TopicReader:
        """Returns a reader for the selected partitions. It does not apply ``where``."""
        return TopicReader(brokers, self.topic, self.isolation, self.partition, checkpoint=checkpoint, node=self.node)

    def matching(self, records: list[Record]) -> list[Record]:
        """Returns the records that ``where`` accepts."""
        if self.where is None:
            return records
        with RequireAwait("pass a function that is not async as where="):
            return [record for record in records if _matches_predicate(self.where, record)]


@dataclass
class _FilteredPartition:
    """The records of one partition, how many of them the predicate has seen, and those that it accepted."""

    records: list[Record]
    seen: int = 0
    matches: list[Record] = field(default_factory=list)


class RecordWait:
    """A wait for records in one topic. Its steps may run on different threads, one at a time."""

    def __init__(
        self,
        brokers: Brokers,
        selection: Selection,
        count: int,
        timeout: float,
        decode: DecodeFunction | None = None,
        checkpoint: Checkpoint | None = None,
        faults_in_effect: Callable[[], list[str]] = list,
        kept: dict[object, TopicReader] | None = None,
    ) -> None:
        """Takes ownership of ``brokers``. The timeout starts now.

        ``kept`` has the reader of the last wait, so that a loop of writes and waits reads each record only once.
        """
        self._brokers, self._selection, self._count, self._timeout = brokers, selection, count, timeout
        self._topic, self._decode = selection.topic, decode
        self._deadline = clock.wait_time() + timeout
        self._checkpoint, self._faults_in_effect = checkpoint, faults_in_effect
        self._kept = {} if kept is None or selection.node is not None else kept
        # The reader refers to the checkpoint, so no other has its id.
        self._key = (selection.topic, selection.partition, selection.isolation, id(checkpoint))
        reader = self._kept.pop(self._key, None)
        self._reader = (
            reader if reader is not None and reader.resume(brokers) else selection.reader(brokers, checkpoint)
        )
        self._filtered: dict[int, _FilteredPartition] = {}
        self._lock = threading.Lock()

    def step(self) -> list[Record] | None:
        """Returns the matching records if there are enough. Otherwise waits briefly for more, and returns None.

        Raises ClusterTimeoutError if there are too few and the timeout has expired.
        """
        with self._lock:
            failure = _catch_transient_error(self._reader.read)
            self._filter_new_records()
            if failure is None and sum(len(filtered.matches) for filtered in self._filtered.values()) >= self._count:
                if sum(map(len, self._reader.records.values())) >= _KEPT_RECORDS_MIN:
                    self._kept.clear()
                    self._kept[self._key] = self._reader
                return self._matches()
            remaining = self._deadline - clock.wait_time()
            if remaining <= 0:
                raise ClusterTimeoutError(self._describe_timeout(failure))
            seconds = min(remaining, _LONG_POLL_SECONDS)
            if failure or _catch_transient_error(lambda: self._reader.wait_for_more(seconds)):
                clock.sleep(min(remaining, limits.BACKOFF_SECONDS_MIN))
            return None

    def close(self) -> None:
        """Closes the connections. A step that is running on another thread ends soon."""
        self._brokers.abort()
        with self._lock:
            self._brokers.close()

    def _filter_new_records(self) -> None:
        """Passes each new record to the predicate, once."""
        known, self._filtered = self._filtered, {}
        for partition, records in self._reader.records.items():
            filtered = known.get(partition)
            if filtered is None or filtered.records is not records:
                filtered = _FilteredPartition(records)
            filtered.matches += self._selection.matching(enable_decoding(records[filtered.seen :], self._decode))
            filtered.seen = len(records)
            self._filtered[partition] = filtered

    def _matches(self) -> list[Record]:
        return [record for partition in sorted(self._filtered) for record in self._filtered[partition].matches]

    def _describe_timeout(self, failure: ChronikError | None) -> str:
        records = self._reader.all_records()
        _, partition, where, node, _ = self._selection
        source = f"topic {self._topic!r}" if partition is None else f"partition {partition} of topic {self._topic!r}"
        source += "" if node is None else f" at node {node}"
        expected = format_count(self._count, "record" if where is None else "matching record")
        found = f"{len(records):,} arrived" + ("" if where is None else f", {len(self._matches()):,} matched")
        found += "" if self._checkpoint is None else " since the scope began"
        lines = [f"timed out after {self._timeout:g} s waiting for {expected} in {source}; {found}"]
        lines += [f"  {line}" for line in summaries.format_last_records(records)]
        failure = failure or _catch_transient_error(lambda: lines.extend(self._describe_topics()))
        if failure is not None:
            lines.append(f"the last request failed: {failure}")
            lines.append(summaries.format_timeout_advice(self._faults_in_effect(), node))
        return "\n".join(lines) + describe_blocked_loop()

    def _describe_topics(self) -> list[str]:
        topics = summaries.offset_ranges(self._brokers, self._brokers.leaders())
        if self._checkpoint is not None:
            topics = self._checkpoint.narrow(self._brokers, topics)
        lines = []
        if self._topic not in topics:
            similar = nearest(self._topic, topics)
            lines.append(f"topic {self._topic!r} does not exist" + (f"; did you mean {similar!r}?" if similar else ""))
        elif self._reader.has_open_transaction and self._selection.isolation == READ_COMMITTED:
            lines.append("an open transaction hides the records after its first one until it commits or aborts")
        if deleted := self._reader.deleted_count:
            count = format_count(deleted, "earlier record")
            lines.append(f"retention or an admin client has deleted {count}; {RETENTION_REMEDY}")
        sizes = {name: sum(map(len, ranges.values())) for name, ranges in topics.items() if name != self._topic}
        others = [f"{name} ({size:,})" for name, size in sizes.items() if size]
        more = [f"and {len(others) - _TOPICS_SHOWN_MAX} more"] if len(others) > _TOPICS_SHOWN_MAX else []
        shown = ", ".join(others[:_TOPICS_SHOWN_MAX] + more)
        return [*lines, f"other topics with records: {shown or 'none'}"]


def _matches_predicate(where: Callable[[Record], object], record: Record) -> bool:
    result = where(record)
    if inspect.isawaitable(result):
        if inspect.iscoroutine(result):
            result.close()
        raise InvalidTypeError("where= returned an awaitable, which is always true; pass a function that is not async")
    return is_met(result, "where=")


def _catch_transient_error(attempt: Callable[[], object]) -> ChronikError | None:
    """Calls ``attempt`` and returns its error if that is transient, as during an election or a restart.

    Returns None on success, and raises any other error.
    """
    try:
        attempt()
    except ChronikError as error:
        if not (is_retriable(error) or isinstance(error, ClusterStateError)):
            raise
        return error
    return None
