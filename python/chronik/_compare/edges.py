"""Reads both ends of partitions, to find their first and last records and to count the records after an offset."""

import bisect
from collections.abc import Mapping

# Lazy, because it is slow to load and no other command needs it.
lazy import hashlib

from .._kafka.client.brokers import Brokers
from .._kafka.client.reader import TopicReader
from ..record import Record
from .inventory import Fingerprint


class Heads(TopicReader):
    """Reads each partition of a topic from the offset in ``starts`` up to its first committed record."""

    def __init__(self, brokers: Brokers, topic: str, starts: Mapping[int, int]) -> None:
        """``starts`` needs an offset for every partition."""
        super().__init__(brokers, topic, starts=starts)
        self.first: dict[int, Fingerprint] = {}

    def _keep(self, partition_id: int, records: list[Record]) -> None:
        self.first.setdefault(partition_id, _fingerprint(records[0]))
        self.cursors[partition_id].end = 0


class Tails(TopicReader):
    """Reads a topic from the offsets in ``starts``, and keeps only the offsets of its committed records."""

    def __init__(self, brokers: Brokers, topic: str, starts: Mapping[int, int]) -> None:
        """``starts`` needs an offset for every partition."""
        super().__init__(brokers, topic, starts=starts)
        self.last: dict[int, Fingerprint] = {}
        self._offsets: dict[int, list[int]] = {}

    def count_from(self, partition_id: int, offset: int) -> int:
        """Returns the number of records at or after an offset, which must not precede the partition's start."""
        offsets = self._offsets.get(partition_id, [])
        return len(offsets) - bisect.bisect_left(offsets, offset)

    def _keep(self, partition_id: int, records: list[Record]) -> None:
        self._offsets.setdefault(partition_id, []).extend(record.offset for record in records)
        self.last[partition_id] = _fingerprint(records[-1])


def _fingerprint(record: Record) -> Fingerprint:
    digest = hashlib.sha256(ascii((record.key, record.value, record.headers)).encode()).hexdigest()
    return Fingerprint(record.offset, record.timestamp_ms, digest[:12])
