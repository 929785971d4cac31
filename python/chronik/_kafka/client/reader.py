"""Reads a topic into memory, up to its current end."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ...errors import AddressError, ChronikError, ClusterTimeoutError
from ...record import Record
from .. import limits
from ..protocol.messages import EARLIEST, LATEST, READ_COMMITTED, FieldDict
from .brokers import Brokers, require_partitions
from .checkpoint import Checkpoint
from .fetcher import NO_END, Cursor, Fetcher
from .offsets import try_list_offsets
from .transactions import committed_ranges


class TopicReader(Fetcher):
    """Collects the records of a topic from its leaders. Each ``read`` continues where the previous one stopped."""

    def __init__(
        self,
        brokers: Brokers,
        topic: str,
        isolation: int = READ_COMMITTED,
        partition: int | None = None,
        starts: Mapping[int, int] | None = None,
        checkpoint: Checkpoint | None = None,
    ) -> None:
        """Reads all partitions or only ``partition``, from the offsets in ``starts`` or from the beginning.

        Records that were committed before ``checkpoint`` are left out.
        """
        super().__init__(brokers, topic, isolation)
        self._checkpoint = checkpoint or Checkpoint()
        self._partition = partition
        self._topic_id: str | None = None
        self._leaders: dict[int, list[int]] = {}
        self._ends: dict[int, int] = {}
        self.cursors = {partition_id: Cursor(start, 0) for partition_id, start in (starts or {}).items()}
        # The records read so far, by partition. A list only grows; if the log is truncated or the topic recreated, a
        # new list replaces it.
        self.records: dict[int, list[Record]] = {}
        # How many offsets were skipped because their records had been deleted.
        self.deleted_count = 0
        # The offsets from the last stable offset to the high watermark, in partitions where the last read saw any.
        self._unstable: dict[int, range] = {}

    @property
    def has_open_transaction(self) -> bool:
        """Whether the last read saw a last stable offset below the high watermark."""
        return bool(self._unstable)

    def count_withheld(self) -> int:
        """Returns how many committed records the last read left out because they follow an open transaction."""
        count = 0
        excluded = self._checkpoint.of_topic(self._topic, self._topic_id or "").excluded
        for number, unstable in self._unstable.items() if self._isolation == READ_COMMITTED else ():
            ranges = committed_ranges(self._brokers, self._leader(number), (self._topic, number), unstable)
            count += sum(len(offsets) for offsets in ranges if offsets.start not in excluded.get(number, ()))
        return count

    def all_records(self) -> list[Record]:
        """Returns the records read so far, ordered by partition and offset."""
        return [record for partition in sorted(self.records) for record in self.records[partition]]

    def read(self) -> bool:
        """Reads to the current end of each partition, without retrying. Returns False if the topic does not exist."""
        topic = self._brokers.find_topic(self._topic)
        topic_id = None if topic is None else topic.get("topic_id", "")
        if self._topic_id not in (None, topic_id):
            self.cursors, self.records, self.deleted_count = {}, {}, 0
        self._topic_id, self._leaders, self._unstable = topic_id, {}, {}
        if topic is None:
            return False
        if self._partition is not None:
            require_partitions(self._topic, [self._partition], len(topic["partitions"]))
        self.partitions = {partition["partition_index"]: partition for partition in topic["partitions"]}
        # A partition can disappear when a snapshot is restored, so the last read's ends no longer apply.
        for cursor in self.cursors.values():
            cursor.end = 0
        earlier = self._checkpoint.of_topic(self._topic, topic_id or "")
        for partition_id in self.partitions if self._partition is None else [self._partition]:
            if (leader := self._leader(partition_id)) < 0:
                raise AddressError(f"{self._topic}/{partition_id} has no leader")
            self._leaders.setdefault(leader, []).append(partition_id)
            # Every partition is fetched at least once, to detect a truncation or an open transaction.
            self.cursors.setdefault(partition_id, Cursor(earlier.starts.get(partition_id, 0), 0)).end = NO_END
        self._ends = self._list_end_offsets()
        while not self.is_done():
            for batch in self.poll():
                records = batch.records
                if excluded := earlier.excluded.get(batch.partition):
                    records = [record for record in records if record.offset not in excluded]
                self._keep(batch.partition, records)
        return True

    def wait_for_more(self, seconds: float) -> None:
        """Long-polls the leaders, and returns when the last ``read`` may be out of date, or after ``seconds``."""
        if not self._leaders:
            self._brokers.wait_for_topic(self._topic, seconds)
            return
        # The responses are discarded, so the size limit is 1 byte. The broker then returns at most one batch.
        fetches = {
            leader: self._request(partitions, 1, round(seconds * 1000)) for leader, partitions in self._leaders.items()
        }
        self._brokers.wait_for_any("Fetch", fetches, seconds + limits.BEST_EFFORT_SECONDS)

    def _keep(self, partition_id: int, records: list[Record]) -> None:
        self.records.setdefault(partition_id, []).extend(records)

    def _list_end_offsets(self) -> dict[int, int]:
        """Returns the end offsets from ListOffsets, or an empty dict if those in Fetch responses can be trusted.

        A new leader of Apache Kafka may report an old high watermark in a Fetch, but not in ListOffsets (KIP-207).
        """
        if self._brokers.is_linearizable:
            return {}
        requested = [
            (self._topic, partition_id) for partitions in self._leaders.values() for partition_id in partitions
        ]
        ends = try_list_offsets(self._brokers, requested, LATEST, self._isolation)
        return {partition_id: end for (_, partition_id), end in ends.items()}

    def _fetch(self) -> Iterator[tuple[int, FieldDict]]:
        for leader, partition_ids in self._leaders.items():
            unread = [id for id in partition_ids if self.cursors[id].offset < self.cursors[id].end]
            if not unread:
                continue
            request = self._request(unread, limits.FETCH_PARTITION_BYTES)
            results = self._results(leader, self._brokers.request(leader, "Fetch", **request))
            if len(results) < len(unread):
                # A broker omits the partitions when the client is over its quota.
                raise ClusterTimeoutError(f"node {leader} throttled a fetch of topic {self._topic!r}")
            is_exhausted = not any(result["records"] or result["error_code"] for result in results)
            for result in results:
                if not result["error_code"]:
                    self._update_end(result, is_exhausted=is_exhausted)
                yield leader, result

    def _update_end(self, result: FieldDict, *, is_exhausted: bool) -> None:
        """Sets the end of a partition's cursor, and moves the cursor there if the leader has no more records."""
        partition_id = result["partition_index"]
        cursor = self.cursors[partition_id]
        reported = result["last_stable_offset" if self._isolation == READ_COMMITTED else "high_watermark"]
        if unstable := range(result["last_stable_offset"], result["high_watermark"]):
            self._unstable.setdefault(partition_id, unstable)
        # The first reported end offset is kept, so that a busy producer cannot prolong the read.
        cursor.end = end = self._ends.setdefault(partition_id, reported)
        if is_exhausted and cursor.offset < end:
            if reported < end:
                raise ClusterTimeoutError(f"the leader of {self._topic}/{partition_id} has not reached offset {end}")
            # Compaction has removed the remaining records.
            cursor.offset = end

    def _handle_missing_offset(self, node: int, partition_id: int) -> None:
        """Moves the cursor to the start of the log."""
        cursor = self.cursors[partition_id]
        (start,) = try_list_offsets(self._brokers, [(self._topic, partition_id)], EARLIEST).values()
        if start == cursor.offset:
            raise ClusterTimeoutError(f"{self._topic}/{partition_id} rejects its own log start offset {start}")
        if start < cursor.offset:
            # The log was truncated, for example by restoring a snapshot.
            self.records[partition_id] = []
        else:
            self.deleted_count += start - cursor.offset
        cursor.offset = start

    def _handle_error(self, partition_id: int, error: ChronikError) -> None:
        raise error
