"""Reads what the clients of a run have left in the topics."""

import contextlib
import hashlib

from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.runtime import Runtime
from .._cluster.summaries import offset_ranges
from .._kafka.client.reader import TopicReader
from ..errors import ChronikError
from ..record import Record
from . import limits
from .trace import Trace

type Contents = dict[str, list[tuple[int, bytes]]]


def read(runtime: Runtime, trace: Trace) -> Contents:
    """Returns the committed records of the topics that clients have written to, except those that are too large."""
    written = list(dict.fromkeys(step.name for step in trace.steps if step.api == "Produce"))
    contents: Contents = {}
    if not written:
        return contents
    with contextlib.suppress(ChronikError), contextlib.closing(runtime.connect(WAIT_RESPONSE_SECONDS)) as brokers:
        topics = brokers.retry(lambda: offset_ranges(brokers, brokers.leaders(written[: limits.COMPARED_TOPICS_MAX])))
        for topic, ranges in topics.items():
            if sum(map(len, ranges.values())) <= limits.COMPARED_RECORDS_MAX:
                reader = TopicReader(brokers, topic)
                brokers.retry(reader.read)
                contents[topic] = [(record.partition, _digest(record)) for record in reader.all_records()]
    return contents


def _digest(record: Record) -> bytes:
    """Identifies a record by its key and value. Timestamps and headers usually differ between runs."""
    return hashlib.blake2b(repr((record.key, record.value)).encode(), digest_size=8).digest()
