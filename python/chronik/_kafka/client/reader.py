"""Reads a topic into memory, up to its current end."""

import contextlib
import itertools
from collections.abc import Iterable, Iterator, Mapping

from ...errors import AddressError, ChronikError, ClusterTimeoutError
from ...record import Record
from .. import limits
from ..protocol.messages import EARLIEST, LATEST, READ_COMMITTED, FieldDict
from .brokers import Brokers, select_partitions
from .checkpoint import Checkpoint
from .fetcher import NO_END, Cursor, Fetcher
from .offsets import try_list_offsets
from .transactions import committed_ranges


class TopicReader(Fetcher):
    """Collects the records of a topic from its leaders or from one node. Each ``read`` continues the previous one."""

    def __init__(
        self,
        brokers: Brokers,
        topic: str,
        isolation: int = READ_COMMITTED,
        partition: int | None = None,
        starts: Mapping[int, int] | None = None,
        checkpoint: Checkpoint | None = None,
        node: int | None = None,
    ) -> None:
        """Reads all partitions or only ``partition``, from the offsets in ``starts`` or from the beginning.

        Records that were committed before ``checkpoint`` are left out. With ``node``, only that node is read.
        """
        super().__init__(brokers, topic, isolation)
        self._checkpoint = checkpoint or Checkpoint()
        self._partition, self._node = partition, node
        self._topic_id: str | None = None
        # The partitions that are read at each node.
        self._sources: dict[int, list[int]] = {}
        self._ends: dict[int, int] = {}
        # The partitions whose end was reported by a Fetch that was not at that end.
        self._unconfirmed: set[int] = set()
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
            ranges = committed_ranges(self._brokers, self._source(number), (self._topic, number), unstable)
            count += sum(len(offsets) for offsets in ranges if offsets.start not in excluded.get(number, ()))
        return count

    def all_records(self) -> list[Record]:
        """Returns the records read so far, ordered by partition and offset."""
        return [record for partition in sorted(self.records) for record in self.records[partition]]

    def read(self) -> bool:
        """Reads to the current end of each partition, without retrying. Returns False if the topic does not exist."""
        already_read = self._read_before_metadata()
        topic = self._brokers.find_topic(self._topic)
        topic_id = None if topic is None else topic.get("topic_id", "")
        if topic is None or self._topic_id not in (None, topic_id):
            self.cursors, self.records, self.deleted_count = {}, {}, 0
            self._sources, self._unstable, already_read = {}, {}, []
        self._topic_id = topic_id
        if topic is None:
            return False
        self.partitions = {partition["partition_index"]: partition for partition in topic["partitions"]}
        selected = select_partitions(self._topic, self.partitions, self._partition, self._node)
        if selected != already_read:
            self._read_partitions(selected)
        return True

    def resume(self, brokers: Brokers) -> bool:
        """Continues with other connections. Returns false if the brokers may have deleted a record that was read."""
        self._brokers = brokers
        with contextlib.suppress(ChronikError):
            firsts = {(self._topic, number): records[0].offset for number, records in self.records.items() if records}
            starts = try_list_offsets(brokers, firsts, EARLIEST)
            is_compacted = "compact" in (brokers.topic_config(self._topic)["cleanup.policy"] or "")
            return not is_compacted and all(starts[key] <= first for key, first in firsts.items())
        return False

    def wait_for_more(self, seconds: float) -> None:
        """Long-polls the nodes, and returns when the last ``read`` may be out of date, or after ``seconds``."""
        if not self._sources:
            self._brokers.wait_for_topic(self._topic, seconds)
            return
        # The responses are discarded, so the size limit is 1 byte. The broker then returns at most one batch.
        fetches = {
            node: self._request(partitions, 1, round(seconds * 1000)) for node, partitions in self._sources.items()
        }
        self._brokers.wait_for_any("Fetch", fetches, seconds + limits.BEST_EFFORT_SECONDS)

    def _keep(self, partition_id: int, records: list[Record]) -> None:
        self.records.setdefault(partition_id, []).extend(records)

    def _source(self, partition_id: int) -> int:
        return self._leader(partition_id) if self._node is None else self._node

    def _read_before_metadata(self) -> list[int]:
        """Tries to read the chosen node before the first Metadata request, and returns the partitions that it has read.

        Metadata requests pass the read gate. That can take long enough for a follower to catch up, which would hide the
        stale reads that a weaker consistency allows. ``read`` repeats the read if the metadata turns out to differ.
        """
        if self._node is not None and self._topic_id is None:
            count = self._brokers.known_partition_count(self._topic)
            selected = [id for id in range(count) if self._partition in (None, id)]
            self._topic_id = self._checkpoint.topic_id(self._topic)
            with contextlib.suppress(ChronikError):
                self._read_partitions(selected)
                return selected
        return []

    def _read_partitions(self, partition_ids: list[int]) -> None:
        """Reads until a Fetch at the end of each partition returns no records.

        The high watermark of a Fetch that has records is not the end: it may lack a write that was acknowledged with
        ``acks=1``. The latest offset has that write, but its lookup passes the read gate with every consistency. It is
        therefore used only so that a busy producer cannot prolong the read, and at the leaders of Apache Kafka, which
        may report an old high watermark in a Fetch after an election (KIP-207).
        """
        self._sources, self._unstable = {}, {}
        # A partition can disappear when a snapshot is restored, so the last read's ends no longer apply.
        for cursor in self.cursors.values():
            cursor.end = 0
        earlier = self._checkpoint.of_topic(self._topic, self._topic_id or "")
        for partition_id in partition_ids:
            if (source := self._source(partition_id)) < 0:
                raise AddressError(f"{self._topic}/{partition_id} has no leader")
            self._sources.setdefault(source, []).append(partition_id)
            self.cursors.setdefault(partition_id, Cursor(earlier.starts.get(partition_id, 0), 0))
        trusts_fetches = self._brokers.is_linearizable or self._node is not None
        # Every partition is fetched at least once, to detect a truncation or an open transaction.
        self._unconfirmed = set(partition_ids)
        for attempt in itertools.count():
            pending, self._unconfirmed = self._unconfirmed, set()
            if not pending:
                return
            self._ends = {} if trusts_fetches and attempt < limits.END_FETCHES_MAX else self._list_end_offsets(pending)
            for partition_id in pending:
                self.cursors[partition_id].end = NO_END
                self._unstable.pop(partition_id, None)
            while not self.is_done():
                for batch in self.poll():
                    records = batch.records
                    if excluded := earlier.excluded.get(batch.partition):
                        records = [record for record in records if record.offset not in excluded]
                    self._keep(batch.partition, records)

    def _list_end_offsets(self, partition_ids: Iterable[int]) -> dict[int, int]:
        requested = [(self._topic, partition_id) for partition_id in partition_ids]
        ends = try_list_offsets(self._brokers, requested, LATEST, self._isolation, self._node)
        return {partition_id: end for (_, partition_id), end in ends.items()}

    def _fetch(self) -> Iterator[tuple[int, FieldDict]]:
        for node, partition_ids in self._sources.items():
            unread = [id for id in partition_ids if self.cursors[id].offset < self.cursors[id].end]
            if not unread:
                continue
            request = self._request(unread, limits.FETCH_BYTES)
            if self._node is not None:
                # No other node may serve the read, so it waits at the read gate even while the leader is silent. With
                # `min_bytes=0`, it still does not wait for records. A first read may fetch twice before it fails.
                request["max_wait_ms"] = min(limits.GATE_WAIT_MS, round(self._brokers.settings.timeout * 1000 / 2))
            results = self._results(node, self._brokers.request(node, "Fetch", **request))
            if not results:
                # A broker omits all partitions when the client is over its quota. One that is left out beside a
                # backlog stays unread, and is fetched again.
                raise ClusterTimeoutError(f"node {node} throttled a fetch of topic {self._topic!r}")
            is_exhausted = not any(result["records"] or result["error_code"] for result in results)
            for result in results:
                if not result["error_code"]:
                    self._update_end(result, is_exhausted=is_exhausted)
                yield node, result

    def _update_end(self, result: FieldDict, *, is_exhausted: bool) -> None:
        """Sets the end of a partition's cursor. Raises a retriable error if the replica has no records before it."""
        partition_id = result["partition_index"]
        cursor = self.cursors[partition_id]
        reported = result["last_stable_offset" if self._isolation == READ_COMMITTED else "high_watermark"]
        if unstable := range(result["last_stable_offset"], result["high_watermark"]):
            self._unstable.setdefault(partition_id, unstable)
        if partition_id not in self._ends and cursor.offset < reported:
            self._unconfirmed.add(partition_id)
        # The first reported end offset is kept, so that a busy producer cannot prolong the read.
        cursor.end = end = self._ends.setdefault(partition_id, reported)
        if is_exhausted and cursor.offset < end:
            role = "leader" if self._node is None else "replica"
            raise ClusterTimeoutError(f"the {role} of {self._topic}/{partition_id} has not reached offset {end}")

    def _handle_missing_offset(self, node: int, partition_id: int) -> None:
        """Moves the cursor to the start of the log."""
        cursor = self.cursors[partition_id]
        (start,) = try_list_offsets(self._brokers, [(self._topic, partition_id)], EARLIEST, node=self._node).values()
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
