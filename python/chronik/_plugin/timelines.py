"""Tracks the clusters that a test uses, and writes their timelines and snapshots."""

import re
import weakref
from collections import deque
from functools import cache, cached_property
from pathlib import Path
from typing import Final
lazy import hashlib
lazy import tempfile

import pytest

from .._cluster.base import runtime_of
from .._common import clock
lazy from .._cluster import timeline
lazy from .._cluster.timeline import Note
lazy from ..cluster import Cluster

CLUSTERS_PER_TEST_MAX: Final = 8
FILES_LISTED_MAX: Final = 20
FILE_STEM_MAX: Final = 120
HEADLINE_MAX: Final = 200
DETAILS_MAX: Final = 20_000


class Timelines:
    """Tracks the clusters of the current test, and those of fixtures that outlive a test."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        # Weak references, so that a stopped cluster is freed just as it would be without the plugin. If the test
        # fails, its traceback keeps the cluster alive.
        self._test_clusters: deque[weakref.ref[Cluster]] = deque(maxlen=CLUSTERS_PER_TEST_MAX)
        self._fixture_clusters: weakref.WeakKeyDictionary[Cluster, str] = weakref.WeakKeyDictionary()
        self._strong_references: deque[Cluster] = deque(maxlen=CLUSTERS_PER_TEST_MAX)
        self._notes: list[Note] = []
        self._has_failed = False

    def begin(self, item: pytest.Item) -> None:
        """Resets the state for the next test, and adds the running clusters of the shared fixtures that it uses."""
        self._test_clusters.clear()
        self._strong_references.clear()
        self._notes = []
        self._has_failed = False
        for cluster, fixture in list(self._fixture_clusters.items()):
            if fixture in getattr(item, "fixturenames", ()) and cluster.is_running:
                self.add(cluster)
                self._notes = [(clock.monotonic_ns(), {"kind": "mark", "text": f"{item.name} starts"})]

    def add(self, cluster: Cluster, fixture: str | None = None) -> None:
        """Registers a cluster for the current test and, if ``fixture`` is given, for later tests with that fixture."""
        if self._mode == "never" or not runtime_of(cluster).options.timeline or cluster in self.clusters():
            return
        self._test_clusters.append(weakref.ref(cluster))
        if self._mode == "always":
            self._strong_references.append(cluster)
        if fixture is not None:
            self._fixture_clusters[cluster] = fixture

    def clusters(self) -> list[Cluster]:
        """Returns the clusters of the current test."""
        return [cluster for reference in list(self._test_clusters) if (cluster := reference()) is not None]

    def report(self, item: pytest.Item, report: pytest.TestReport) -> None:
        """Writes the timelines of the test's clusters, and snapshots if enabled, and adds their paths to the report.

        This happens at the test's first failure. Timelines can also be configured to be written for every test.
        """
        should_write = report.failed or (self._mode == "always" and report.when == "call")
        if self._has_failed or not should_write:
            return
        self._has_failed = report.failed
        clusters = self.clusters()
        if report.failed and clusters:
            self._notes.append((clock.monotonic_ns(), _failure_event(report)))
        # After teardown, a cluster no longer has the state in which the test left it.
        has_state = report.failed and report.when != "teardown"
        is_snapshot_enabled = self._config.getoption("chronik_snapshot") or self._config.getini("chronik_snapshot")
        writers = {"timeline": self._write_timeline}
        if has_state and is_snapshot_enabled:
            writers["snapshot"] = self._write_snapshot
        for number, cluster in enumerate(clusters, start=1):
            stem = file_stem(item.nodeid) + (f"-{number}" if number > 1 else "")
            label = runtime_of(cluster).options.name or number
            title = item.nodeid + (f", cluster {label}" if len(clusters) > 1 else "")
            for kind, write in writers.items():
                try:
                    name, text = f"chronik_{kind}", str(write(cluster, stem, title))
                except Exception as error:
                    # A failure to write the file must not change the result of the test.
                    name, text = "chronik_not_written", f"no {kind} for {title}: {error}"
                report.sections.append((f"chronik {kind}", display_text(name, text)))
                # The JUnit report takes its properties from the teardown report, which copies them from the item.
                for properties in (item.user_properties, report.user_properties):
                    if (name, text) not in properties:
                        properties.append((name, text))

    def _write_timeline(self, cluster: Cluster, stem: str, title: str) -> Path:
        return timeline.write(cluster, self._directory / f"{stem}.html", title=title, notes=self._notes)

    def _write_snapshot(self, cluster: Cluster, stem: str, title: str) -> Path:
        path = self._directory / f"{stem}.chronik"
        # Unlike `Cluster.snapshot`, this saves a cluster whose faults keep a write from being committed.
        engine = runtime_of(cluster).running_engine()
        engine.await_acknowledged_writes()
        engine.snapshot().save(path)
        return path

    @cached_property
    def _mode(self) -> str:
        return str(self._config.getoption("chronik_timeline") or self._config.getini("chronik_timeline"))

    @property
    def _directory(self) -> Path:
        return directory_of(self._config)


def directory_of(config: pytest.Config) -> Path:
    """Returns the directory for timelines and snapshots. It need not exist."""
    if given := config.getoption("chronik_timeline_dir"):
        return config.invocation_params.dir / Path(given).expanduser()
    if given := config.getini("chronik_timeline_dir"):
        return config.rootpath / Path(given).expanduser()
    return temporary_directory(config) / "chronik"


@cache
def _fallback_directory() -> str:
    return tempfile.mkdtemp(prefix="chronik-")


def temporary_directory(config: pytest.Config) -> Path:
    """Returns pytest's temporary directory, which pytest cleans up, or a new one if that plugin is disabled."""
    # Hooks have no public API to access it.
    factory = getattr(config, "_tmp_path_factory", None)
    return Path(_fallback_directory() if factory is None else factory.getbasetemp())


def list_files(terminal: pytest.TerminalReporter, properties: list[tuple[str, str]]) -> None:
    """Writes the section of the terminal summary that lists the files in these report properties."""
    files = list(dict.fromkeys(display_text(name, value) for name, value in properties))
    terminal.section("chronik timelines")
    for file in files[:FILES_LISTED_MAX]:
        terminal.line(file)
    if len(files) > FILES_LISTED_MAX:
        terminal.line(f"and {len(files) - FILES_LISTED_MAX} more")


def display_text(name: str, value: str) -> str:
    """Formats a report property for the terminal, where a timeline is a ``file://`` link that opens in a browser.

    The property itself remains a plain path, because tools read it from the JUnit report.
    """
    path = Path(value)
    return path.as_uri() if name == "chronik_timeline" and path.is_absolute() else value


def file_stem(test: str) -> str:
    """Returns a portable file name without a suffix, which is unique to the test and stable across runs."""
    readable = re.sub(r"[^a-zA-Z0-9_]+", "-", test.partition("::")[2] or test)[:FILE_STEM_MAX].strip("-")
    return f"{readable}-{hashlib.sha256(test.encode(errors='backslashreplace')).hexdigest()[:8]}"


def _failure_event(report: pytest.TestReport) -> dict[str, str]:
    details = _without_colours(report.longreprtext)
    crash = getattr(report.longrepr, "reprcrash", None)
    headline = _without_colours(getattr(crash, "message", details)).partition("\n")[0][:HEADLINE_MAX]
    what = "test" if report.when == "call" else report.when
    return {"kind": "failure", "text": f"{what} failed: {headline}", "details": details[-DETAILS_MAX:]}


def _without_colours(text: str) -> str:
    return re.sub(r"\x1b\[[0-9;]*m", "", text)
