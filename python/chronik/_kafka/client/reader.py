"""Reads a topic into memory, up to its current end."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ... import _chronik
from ...errors import AddressError, ClusterTimeoutError
from .. import limits
from ..exceptions import raise_for_error
from ..protocol.batch import Record
from ..protocol.messages import EARLIEST, LATEST, READ_COMMITTED, FieldDict
from .brokers import Brokers, require_partitions
from .consumer import decode_batches
from .offsets import try_list_offsets


class TopicReader:
    """Collects the records of a topic from its leaders. Each ``read`` continues where the previous one stopped."""

    def __init__(
        self,
        brokers: Brokers,
        topic: str,
        isolation: int = READ_COMMITTED,
        partition: int | None = None,
        starts: Mapping[int, int] | None = None,
    ) -> None:
        """Reads all partitions or only ``partition``, from the offsets in ``starts`` or from the beginning."""
        self._brokers, self._topic, self._isolation, self._partition = brokers, topic, isolation, partition
        self._topic_id: str | None = None
        self._leaders: dict[int, list[int]] = {}
        self._offsets = dict(starts or {})
        # The records read so far, by partition. A list only grows; if the log is truncated or the topic recreated, a
        # new list replaces it.
        self.records: dict[int, list[Record]] = {}
        # Whether the last read saw a last stable offset below the high watermark.
        self.has_open_transaction = False

    def all_records(self) -> list[Record]:
        """Returns the records read so far, ordered by partition and offset."""
        return [record for partition in sorted(self.records) for record in self.records[partition]]

    def read(self) -> bool:
        """Reads to the current end of each partition, without retrying. Returns False if the topic does not exist."""
        topic = self._brokers.find_topic(self._topic)
        topic_id = None if topic is None else topic.get("topic_id", "")
        if self._topic_id not in (None, topic_id):
            self._offsets, self.records = {}, {}
        self._topic_id, self._leaders, self.has_open_transaction = topic_id, {}, False
        if topic is None:
            return False
        if self._partition is not None:
            require_partitions(self._topic, [self._partition], len(topic["partitions"]))
        for partition in topic["partitions"]:
            partition_id = partition["partition_index"]
            if self._partition in (None, partition_id):
                if partition["leader_id"] < 0:
                    raise AddressError(f"{self._topic}/{partition_id} has no leader")
                self._leaders.setdefault(partition["leader_id"], []).append(partition_id)
        ends = self._list_end_offsets()
        for leader, unread in self._leaders.items():
            self._fetch_from_leader(leader, unread, ends)
        return True

    def wait_for_more(self, seconds: float) -> None:
        """Long-polls the leaders, and returns when the last ``read`` may be out of date, or after ``seconds``."""
        if not self._leaders:
            self._brokers.wait_for_topic(self._topic, seconds)
            return
        # The responses are discarded, so the size limit is 1 byte. The broker then returns at most one batch.
        fetches = {
            leader: self._fetch_request(partitions, 1) | {"min_bytes": 1, "max_wait_ms": round(seconds * 1000)}
            for leader, partitions in self._leaders.items()
        }
        self._brokers.wait_for_any("Fetch", fetches, seconds + limits.BEST_EFFORT_SECONDS)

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

    def _fetch_from_leader(self, leader: int, unread: list[int], ends: dict[int, int]) -> None:
        while unread:
            response = self._brokers.request(
                leader, "Fetch", **self._fetch_request(unread, limits.FETCH_PARTITION_BYTES)
            )
            raise_for_error(response.get("error_code", 0), f"reading topic {self._topic!r} at node {leader}")
            results = [result for topic in response["responses"] for result in topic["partitions"]]
            if len(results) < len(unread):
                # A broker omits the partitions when the client is over its quota.
                raise ClusterTimeoutError(f"node {leader} throttled a fetch of topic {self._topic!r}")
            is_exhausted = not any(result["records"] or result["error_code"] for result in results)
            for result in results:
                self._process_partition(result, ends, is_exhausted=is_exhausted)
            unread = [
                partition_id
                for partition_id in unread
                if partition_id not in ends or self._offsets[partition_id] < ends[partition_id]
            ]

    def _process_partition(self, result: FieldDict, ends: dict[int, int], *, is_exhausted: bool) -> None:
        partition_id = result["partition_index"]
        offset = self._offsets.setdefault(partition_id, 0)
        if result["error_code"]:
            if _chronik.error_name(result["error_code"]) == "OFFSET_OUT_OF_RANGE":
                self._move_to_log_start(partition_id)
                return
            raise_for_error(result["error_code"], f"reading {self._topic}/{partition_id}")
        reported = result["last_stable_offset" if self._isolation == READ_COMMITTED else "high_watermark"]
        self.has_open_transaction |= result["last_stable_offset"] < result["high_watermark"]
        # The first reported end offset is kept, so that a busy producer cannot prolong the read.
        end = ends.setdefault(partition_id, reported)
        records = self.records.setdefault(partition_id, [])
        for batch, next_offset in decode_batches(self._topic, result, self._brokers.settings.hints.unreadable_batch):
            if batch and batch[0].offset < offset:
                records += [record for record in batch if record.offset >= offset]
            else:
                records += batch
            offset = self._offsets[partition_id] = max(offset, next_offset)
        if is_exhausted and offset < end:
            if reported < end:
                raise ClusterTimeoutError(f"the leader of {self._topic}/{partition_id} has not reached offset {end}")
            # Compaction has removed the remaining records.
            self._offsets[partition_id] = end

    def _move_to_log_start(self, partition_id: int) -> None:
        (start,) = try_list_offsets(self._brokers, [(self._topic, partition_id)], EARLIEST).values()
        if start == self._offsets[partition_id]:
            raise ClusterTimeoutError(f"{self._topic}/{partition_id} rejects its own log start offset {start}")
        if start < self._offsets[partition_id]:
            # The log was truncated, for example by restoring a snapshot.
            self.records[partition_id] = []
        self._offsets[partition_id] = start

    def _fetch_request(self, partitions: Iterable[int], max_bytes: int) -> FieldDict:
        requested = [
            {
                "partition": partition_id,
                "fetch_offset": self._offsets.get(partition_id, 0),
                "partition_max_bytes": max_bytes,
            }
            for partition_id in partitions
        ]
        topics = [{"topic": self._topic, "partitions": requested}]
        return {"max_bytes": limits.FETCH_BYTES, "isolation_level": self._isolation, "topics": topics}
