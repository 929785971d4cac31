"""The part of a failure report that shows the test's data: records, group offsets, and the errors of clients."""

import contextlib
import json
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cached_property
from typing import Any, Final

from .._cluster import summaries
from .._cluster.base import runtime_of
from .._cluster.internal_client import WAIT_RESPONSE_SECONDS
from .._cluster.records import scopes_of
from .._cluster.summaries import printable
from .._cluster.timeline import events_of
from .._common import clock
from .._common.counts import format_count
from .._kafka.client.brokers import Brokers
from .._kafka.client.checkpoint import Checkpoint
from .._kafka.client.coordinator import coordinator_of, read_group_at
from .._kafka.client.progress import Progress, read_progress, read_topics
from .._kafka.client.reader import TopicReader
from .._schemas.decoding import Decoder
from .._schemas.registry import Registry
from ..cluster import Cluster
from ..errors import ChronikError
from ..record import enable_decoding

TOPICS_MAX: Final = 20
GROUPS_MAX: Final = 20
PARTITIONS_MAX: Final = 10
ERRORS_MAX: Final = 20
# A topic with at most this many offsets is read completely, so its count excludes markers and aborted records.
COUNTED_OFFSETS_MAX: Final = 1000
# For a larger topic, only this many offsets at the end of each partition are read.
TAIL_OFFSETS: Final = 2 * summaries.RECORDS_SHOWN_MAX
# After this time a section skips its remaining topics or groups, so that a broken cluster delays the report only
# briefly.
SECTION_SECONDS: Final = 5.0

# These errors are a normal part of the protocol for every client, so they are not reported.
_ROUTINE_ERRORS: Final = {
    ("ApiVersions", "UNSUPPORTED_VERSION"),
    ("Heartbeat", "REBALANCE_IN_PROGRESS"),
    ("JoinGroup", "MEMBER_ID_REQUIRED"),
}
# What the timeline records for a request that is abandoned, as happens whenever a consumer closes.
_ABANDONED: Final = "the connection ended or the node stopped"

Event = dict[str, Any]


class DataReport:
    """Describes the data in a running cluster. Each method returns the lines of one section, possibly none."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._is_unavailable = False

    def topics(self) -> list[str]:
        """Returns the number of records in each topic, and the newest records."""
        with contextlib.closing(runtime_of(self._cluster).connect(WAIT_RESPONSE_SECONDS)) as brokers:
            try:
                leaders = brokers.retry(brokers.leaders)
            except ChronikError as error:
                self._is_unavailable = True
                return [f"the topics cannot be read: {error}"]
            partitions: dict[str, list[tuple[str, int]]] = {}
            for key in leaders:
                partitions.setdefault(key[0], []).append(key)
            used = {
                part["topic"] for event in self._requests for part in event.get("partitions", ()) if "topic" in part
            }
            names = _sort_used_first(partitions, used)
            registry = runtime_of(self._cluster).registry()
            scope = scopes_of(self._cluster).reported()
            lines = _describe_each(
                names,
                TOPICS_MAX,
                "topic",
                brokers,
                lambda name: _describe_topic(brokers, name, partitions[name], scope, registry),
            )
        if lines and scope is not None:
            return ["since the scope began:", *lines]
        return lines or ["no topics"]

    def groups(self) -> list[str]:
        """Returns the state, the committed offsets and the lag of each group."""
        if self._is_unavailable:
            return []
        with contextlib.closing(runtime_of(self._cluster).connect(WAIT_RESPONSE_SECONDS)) as brokers:
            names = _sort_used_first(
                summaries.group_names(brokers), {event.get("group", "") for event in self._requests}
            )
            scope = scopes_of(self._cluster).reported()
            return _describe_each(
                names, GROUPS_MAX, "group", brokers, lambda name: _describe_group(brokers, name, scope)
            )

    def client_errors(self) -> list[str]:
        """Returns the errors that clients received, with their counts, in the order in which they first occurred."""
        counts = Counter(error for request in self._requests for error in _errors_of(request))
        lines = [f"{count} x {error}" for error, count in counts.items()]
        return _truncate_lines(lines, ERRORS_MAX, "other error")

    def seeds(self) -> list[str]:
        """Returns the seed of each interception with a probability, which reproduces its choices."""
        return [printable(line) for line in runtime_of(self._cluster).interception_seeds]

    @cached_property
    def _requests(self) -> list[Event]:
        if not runtime_of(self._cluster).options.timeline:
            return []
        # Not `splitlines`: JSON leaves some of its separators, such as U+2028, unescaped.
        events = map(json.loads, filter(None, events_of(self._cluster).lines.split("\n")))
        return sorted((event for event in events if event["kind"] == "request"), key=lambda event: event["at_us"])


def _sort_used_first(names: Iterable[str], used: set[str]) -> list[str]:
    """Sorts the names that this test has used first, because a session cluster also has those of earlier tests."""
    return sorted(names, key=lambda name: (name not in used, name))


def _describe_each(
    names: Sequence[str], limit: int, noun: str, brokers: Brokers, describe: Callable[[str], list[str]]
) -> list[str]:
    deadline = clock.monotonic() + SECTION_SECONDS
    lines: list[str] = []
    for index, name in enumerate(names):
        if index >= limit or clock.monotonic() >= deadline:
            return [*lines, f"and {format_count(len(names) - index, f'other {noun}')}"]
        try:
            lines += brokers.retry(lambda: describe(name))  # noqa: B023
        except ChronikError as error:
            lines.append(printable(f"{name}: cannot be read: {error}"))
    return lines


def _describe_topic(
    brokers: Brokers, name: str, partitions: list[tuple[str, int]], scope: Checkpoint | None, registry: Registry | None
) -> list[str]:
    whole = summaries.offset_ranges(brokers, partitions)
    ranges = (whole if scope is None else scope.narrow(brokers, whole))[name]
    size = sum(map(len, ranges.values()))
    is_complete = size <= COUNTED_OFFSETS_MAX
    starts = {
        number: max(offsets.start, 0 if is_complete else offsets.stop - TAIL_OFFSETS)
        for number, offsets in ranges.items()
    }
    reader = TopicReader(brokers, name, starts=starts, checkpoint=scope)
    reader.read()
    records = enable_decoding(reader.all_records(), None if registry is None else Decoder(registry, name).decode)
    count = format_count(len(records), "record") if is_complete else f"about {format_count(size, 'record')}"
    where = f" in {len(ranges)} partitions" if len(ranges) > 1 else ""
    hidden = ", not counting those behind an open transaction" if reader.has_open_transaction else ""
    shown = summaries.format_last_records(records)
    suffix = f"; the last {len(shown)}:" if shown and (len(shown) < len(records) or not is_complete) else ""
    return [f"{name}: {count}{where}{hidden}{suffix}", *(f"  {line}" for line in shown)]


def _describe_group(brokers: Brokers, name: str, scope: Checkpoint | None) -> list[str]:
    with coordinator_of(brokers, name) as coordinator:
        state = read_group_at(coordinator, name)
    progress = read_progress(brokers, state, topics := read_topics(brokers, state))
    # The partitions with lag come first, because those are the ones that explain a failure.
    lines = [
        f"{topic}/{number}: committed {'nothing' if committed is None else committed}, end {end}, "
        + ("beyond the end" if (committed or 0) > end else f"lag {lag}")
        for (topic, number), (committed, end, lag) in sorted(progress.items(), key=lambda item: item[1].lag == 0)
    ]
    absent = sorted(topics - {topic for topic, _ in progress})
    lines = [*(f"topic {topic!r} does not exist" for topic in absent), *lines]
    total = f"{sum(partition.lag for partition in progress.values()):,}" if progress else "unknown"
    title = f"{printable(name)}: {state.group.state}, {format_count(len(state.group.members), 'member')}, lag {total}"
    lines = _truncate_lines(lines, PARTITIONS_MAX, "other partition")
    if scope is not None and progress:
        lines += _describe_earlier_lag(brokers, name, progress, scope)
    return [title, *(f"  {line}" for line in lines)]


def _describe_earlier_lag(
    brokers: Brokers, group: str, progress: dict[tuple[str, int], Progress], scope: Checkpoint
) -> list[str]:
    """Returns a line if the group has not yet committed records from before the scope."""
    own = scope.narrow(brokers, summaries.offset_ranges(brokers, progress))
    earlier = {key: lag for key in progress if (lag := progress[key].lag - len(own[key[0]][key[1]])) > 0}
    topics = ", ".join(sorted({repr(topic) for topic, _ in earlier}))
    text = (
        f"group {group!r} still had lag {sum(earlier.values()):,} in {topics} when the scope began, so this test may "
        f"see the results of earlier records; end the earlier test with wait_for_group({group!r})"
    )
    return [printable(text)] if earlier else []


def _errors_of(request: Event) -> Iterator[str]:
    """Yields each distinct error in one response."""
    partitions = request.get("partitions", ())
    found = dict.fromkeys((part["error"], part.get("topic")) for part in partitions if "error" in part)
    closed = request.get("closed", _ABANDONED)
    request_error = request.get("error") or (None if closed == _ABANDONED else f"no response ({closed})")
    if request_error and not found:
        found = dict.fromkeys((request_error, part.get("topic")) for part in partitions or [{}])
    for error, topic in found:
        if (request["api"], error) not in _ROUTINE_ERRORS:
            subjects = {"client": request.get("client"), "topic": topic, "group": request.get("group")}
            about = ", ".join(f"{kind} {name!r}" for kind, name in subjects.items() if name is not None)
            yield printable(f"{request['api']} {error}: {about}")


def _truncate_lines(lines: list[str], limit: int, noun: str) -> list[str]:
    return lines if len(lines) <= limit else [*lines[:limit], f"and {format_count(len(lines) - limit, noun)}"]
