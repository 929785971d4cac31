"""Adds sections about clusters to the report of a failed test, and detects unexpected errors in the node logs."""

import functools
import re
import time
from collections.abc import Callable, Collection, Sequence
from typing import Final

import pytest

from .._cluster.base import runtime_of
from .._cluster.fault_table import noted_faults
from .._common import clock
from .._common.counts import format_count
from ..cluster import Cluster
from ..node import LogLine
lazy from .._cluster.members import describe_group_members
lazy from .._cluster.summaries import output_lines, printable
lazy from .data_report import DataReport
lazy from .timelines import Timelines

LINES_PER_NODE_MAX: Final = 40
# A line gets its time before it is stored, so a check also reads the lines from shortly before the previous check.
CHECK_OVERLAP_MS: Final = 100

Section = tuple[str, str]
"""A title and a text, as in ``TestReport.sections``."""


def add_sections(
    item: pytest.Item,
    report: pytest.TestReport,
    watches: Sequence[ClusterWatch],
    timelines: Timelines,
    error: BaseException | None,
) -> None:
    """Adds to a report, in this order: the test's data, the timelines, and the state and logs of the nodes."""
    start = len(report.sections)

    def write_timelines() -> list[str]:
        timelines.report(item, report)
        return []

    # Written first, so that the timeline ends at the moment of the failure.
    report.sections += section("chronik timeline", write_timelines)
    if not report.failed:
        return
    # After its teardown, a cluster no longer holds the test's data.
    if report.when != "teardown":
        # The timelines also know the clusters that the test or its fixtures started, such as a `KafkaContainer`'s.
        others = timelines.clusters()
        report.sections[start:start] = _data_sections([*(watch.cluster for watch in watches), *others], others)
    noted = noted_faults(error)
    for watch in watches:
        report.sections += watch.cluster_sections(noted.pop(runtime_of(watch.cluster).faults.id, None))
    # The others are faults of clusters that the test itself has started.
    report.sections += section("chronik faults", lambda: _fault_lines([text for one in noted.values() for text in one]))


def _fault_lines(faults: Sequence[str]) -> list[str]:
    return [f"in effect: {printable(text)}" for text in faults]


def _data_sections(clusters: Sequence[Cluster], numbered: Sequence[Cluster]) -> list[Section]:
    """Returns the sections that show the applications, and the records, groups and errors of each running cluster.

    If there are several, a title has the cluster's name, or else its position in ``numbered``, as its timeline has.
    """
    running = [cluster for cluster in dict.fromkeys(clusters) if cluster.is_running]
    order = list(dict.fromkeys([*numbered, *running]))
    sections = []
    for cluster in dict.fromkeys(clusters):
        for application in runtime_of(cluster).applications:
            title = f"chronik application {printable(application.name)}"
            sections += section(title, functools.partial(output_lines, application.output()))
    for cluster in running:
        label = runtime_of(cluster).options.name or order.index(cluster) + 1
        suffix = f", cluster {label}" if len(running) > 1 else ""
        data = DataReport(cluster)
        sections += section(f"chronik topics{suffix}", data.topics)
        sections += section(f"chronik consumer groups{suffix}", data.groups)
        sections += section(f"chronik errors sent to clients{suffix}", data.client_errors)
        sections += section(f"chronik interception seeds{suffix}", data.seeds)
    return sections


def section(title: str, lines: Callable[[], Sequence[str]]) -> list[Section]:
    """Returns a section with these lines, or none if there are no lines. An error becomes the text of the section.

    An exception in pytest's report hook would end the whole run. The test's mocks are still active at that point, so
    anything may raise, including ``pytest.fail``, which is not an ``Exception``.
    """
    try:
        text = "\n".join(lines())
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        text = f"this section could not be written: {type(error).__name__}: {error}"
    return [(title, text)] if text else []


class ClusterWatch:
    """Watches a test's cluster for unexpected ERROR log lines, and builds the report sections for its nodes."""

    def __init__(self, cluster: Cluster, allowed: Sequence[str], leaked_members: Collection[str] = ()) -> None:
        self.cluster = cluster
        self._always_allowed = _compile_patterns(allowed)
        # The patterns of the current test, and of the previous one, whose errors may be logged after its last check.
        self._allowed: list[re.Pattern[str]] = []
        self._allowed_earlier: list[re.Pattern[str]] = []
        self._leaked_members = leaked_members
        self._errors_since_ms = self._test_began_ms = int(clock.unix_time() * 1000)
        self._seen: set[tuple[int, LogLine]] = set()

    def begin(self, allowed: Sequence[str], at_ms: int) -> None:
        """Switches to the next test on the same cluster. Its report shows the log lines from ``at_ms`` on."""
        self._allowed_earlier, self._allowed = self._allowed, _compile_patterns(allowed)
        self._test_began_ms = at_ms

    def new_errors(self) -> list[str]:
        """Returns the ERROR lines that are not allowed and that no earlier call has returned."""
        since_ms, now_ms = self._errors_since_ms, int(clock.unix_time() * 1000)
        self._errors_since_ms = max(since_ms, now_ms - CHECK_OVERLAP_MS)
        # An error in a shared cluster may be the expected result of a test in another pytest-xdist worker.
        logs = {} if runtime_of(self.cluster).is_shared else self._logs(since_ms)
        errors = [(id, line) for id, lines in logs.items() for line in lines if line.level == "ERROR"]
        seen, self._seen = self._seen, set(errors)
        return [f"node {id}: {line}" for id, line in errors if (id, line) not in seen and not self._is_allowed(line)]

    def cluster_sections(self, faults: Sequence[str] | None = None) -> list[Section]:
        """Returns the sections that show the state and the logs of the nodes.

        ``faults`` are those at the time of the failure, if the failure has ended some of them.
        """
        sections = section("chronik cluster", lambda: self._state_lines(faults))
        sections += section("chronik members left behind by earlier tests", lambda: list(self._leaked_members))
        for id, lines in self._logs(self._test_began_ms).items():
            sections += section(f"chronik node {id} log", functools.partial(_log_lines, lines))
        return sections

    def _state_lines(self, faults: Sequence[str] | None) -> list[str]:
        if not self.cluster.is_running:
            return [repr(self.cluster), *_fault_lines(faults or [])]
        states = [
            f"node {node.id} {'has no vote' if node.is_running else 'is not running'}"
            for node in self.cluster.nodes
            if not node.has_vote
        ]
        faults = faults or runtime_of(self.cluster).faults.all_texts()
        return [repr(self.cluster), *states, *_fault_lines(faults), *describe_group_members(self.cluster)]

    def _logs(self, since_ms: int) -> dict[int, list[LogLine]]:
        runtime = runtime_of(self.cluster)
        try:
            records = {id: runtime.latest_engine().node_logs(id, since_ms) for id in runtime.nodes}
        except Exception:
            # This also runs in the report hook, where no error may escape.
            return {}
        return {id: [LogLine(line.at_ms, line.level, line.target, line.text) for line in records[id]] for id in records}

    def _is_allowed(self, line: LogLine) -> bool:
        earlier = self._allowed_earlier if line.at_ms <= self._test_began_ms else []
        return any(pattern.search(str(line)) for pattern in [*self._always_allowed, *self._allowed, *earlier])


def _compile_patterns(patterns: Sequence[str]) -> list[re.Pattern[str]]:
    return [re.compile(pattern) for pattern in patterns]


def _log_lines(lines: Sequence[LogLine]) -> list[str]:
    shown = lines[-LINES_PER_NODE_MAX:]
    omitted = [f"({format_count(len(lines) - len(shown), 'earlier line')} left out)"] if len(lines) > len(shown) else []
    return [*omitted, *map(_format_with_time, shown)]


def _format_with_time(line: LogLine) -> str:
    at = time.strftime("%H:%M:%S", time.localtime(line.at_ms / 1000))
    return f"{at}.{line.at_ms % 1000:03d} {line}"
