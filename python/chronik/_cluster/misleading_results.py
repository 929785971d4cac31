"""Detects results that are correct by Kafka's rules, but would let a test pass for the wrong reason.

Each check sends requests only in the rare case that it is about. A failure of those requests does not fail the call.
"""

import contextlib
from typing import Final

from .._common.counts import format_count
from .._common.false_passes import warn_of_false_pass
from .._kafka.client.brokers import Brokers
from .._kafka.client.offsets import TopicPartition, try_list_offsets
from .._kafka.client.reader import TopicReader
from .._kafka.protocol.messages import EARLIEST
from ..errors import ChronikError, FalsePassError
from .summaries import offset_ranges
lazy from .._kafka.client.coordinator import GroupState
lazy from .._kafka.client.progress import Progress

__tracebackhide__ = True

RETENTION_REMEDY: Final = (
    'retention goes by the timestamps of records, so give a topic for old dates config={"retention.ms": -1}'
)


def reject_withheld_records(reader: TopicReader, topic: str) -> None:
    """Raises if an open transaction hides records that are already committed."""
    count = 0
    with contextlib.suppress(ChronikError):
        count = reader.count_withheld()
    if count:
        raise FalsePassError(
            f"records({topic!r}) would omit {format_count(count, 'committed record')} behind an open transaction; wait "
            'until the transaction has ended, end it if the test has opened it, or pass isolation="read_uncommitted"'
        )


def warn_of_early_deletion(brokers: Brokers, topic: str, advanced_ms: int) -> None:
    """Warns about a topic whose records were all deleted, if the clock has advanced by less than its retention."""
    with contextlib.suppress(ChronikError):
        config = brokers.topic_config(topic)
        if config.get("retention.bytes") == "-1" and advanced_ms < int(config.get("retention.ms") or 0):
            warn_of_false_pass(
                f"records({topic!r}) is empty because its records were deleted, although the clock has advanced by "
                f"less than retention.ms={config['retention.ms']}; {RETENTION_REMEDY}"
            )


def warn_of_misspelt_topic(brokers: Brokers, topic: str, *, exists: bool) -> None:
    """Warns if an empty or missing topic differs from another one only in case and separators.

    Other similar names, such as ``orders`` and ``orders.dlq``, are common in correct tests.
    """
    with contextlib.suppress(ChronikError):
        for name in brokers.topics_spelt_like(topic):
            if not exists:
                cause = f" because the topic does not exist, but {name!r} does; correct the name, or create the topic"
            elif any(offset_ranges(brokers, brokers.leaders([name])).get(name, {}).values()):
                cause = f", but the topic {name!r} also exists and has records; check which name the application uses"
            else:
                continue
            warn_of_false_pass(f"records({topic!r}) is empty{cause}")


def reject_unread_records(brokers: Brokers, state: GroupState, progress: dict[TopicPartition, Progress]) -> None:
    """Raises if a partition has no lag although the group has not read its records."""
    group = state.group.name
    if state.group.state == "Dead" and not state.offsets:
        raise FalsePassError(
            f"group {group!r} does not exist, and has no lag only because there is nothing to read; check the group "
            "id, and that the records go to this cluster"
        )
    for (topic, number), (committed, end, _) in progress.items():
        if committed is not None and committed > end:
            raise FalsePassError(
                f"group {group!r} has committed offset {committed} of {topic}/{number}, which ends at {end}, so it "
                "will skip records; commit a lower offset, or after restore() or reset() restart its consumers"
            )
    # A group that has committed elsewhere may have joined after the records of this partition were deleted.
    behind = {
        key: committed or 0
        for key, (committed, end, lag) in progress.items()
        if not lag and (committed or 0) < end and (committed is not None or not state.offsets)
    }
    starts: dict[TopicPartition, int] = {}
    with contextlib.suppress(ChronikError):
        starts = try_list_offsets(brokers, behind, EARLIEST) if behind else {}
    if deleted := sorted(key for key, start in starts.items() if start > behind[key]):
        raise FalsePassError(
            f"group {group!r} has no lag in {deleted[0][0]}/{deleted[0][1]} only because records were deleted "
            f"before it committed them; wait for the group before they are deleted; {RETENTION_REMEDY}"
        )
