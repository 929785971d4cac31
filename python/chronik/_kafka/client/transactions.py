"""Finds out which offsets behind the first open transaction of a partition are already committed."""

from ...errors import ClusterTimeoutError
from .. import limits
from ..exceptions import raise_for_error
from .brokers import Brokers
from .fetcher import split_batches
from .offsets import TopicPartition


def committed_ranges(brokers: Brokers, leader: int, key: TopicPartition, unstable: range) -> list[range]:
    """Returns the offsets of the batches that are not transactional, or whose transaction has committed.

    ``unstable`` reaches from the last stable offset to the high watermark. Makes a single attempt.
    """
    topic, partition_id = key
    committed: list[range] = []
    open_transactions: dict[int, list[range]] = {}
    offset = unstable.start
    while offset < unstable.stop:
        part = {"partition": partition_id, "fetch_offset": offset, "partition_max_bytes": limits.FETCH_PARTITION_BYTES}
        response = brokers.request(
            leader, "Fetch", max_bytes=limits.FETCH_BYTES, topics=[{"topic": topic, "partitions": [part]}]
        )
        results = [result for found in response["responses"] for result in found["partitions"]]
        for fields in (response, *results):
            raise_for_error(fields.get("error_code", 0), f"reading {topic}/{partition_id}")
        data = b"".join(result["records"] or b"" for result in results)
        batches = list(split_batches(data, brokers.settings.hints.unreadable_batch))
        if not batches:
            raise ClusterTimeoutError(
                f"a Fetch of {topic}/{partition_id} at offset {offset} returned no records, although the high "
                f"watermark is {unstable.stop}; the leader may be changing, so retry the call"
            )
        for batch in batches:
            if batch.offsets.start >= unstable.stop:
                break
            if batch.is_marker:
                ended = open_transactions.pop(batch.producer, [])
                committed += ended if batch.is_commit_marker() else []
            elif batch.is_transactional:
                open_transactions.setdefault(batch.producer, []).append(batch.offsets)
            else:
                committed.append(batch.offsets)
        offset = batches[-1].offsets.stop
    return committed
