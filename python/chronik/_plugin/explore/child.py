"""Runs tests in a process that then exits without waiting for their threads.

Clients that hang cannot be stopped, and neither can all fixtures be reset, so each run with faults has its own process.
"""

import faulthandler
import json
import os
import sys
import tempfile
import threading
import traceback
import warnings
from collections.abc import Callable, Generator, Sequence
from pathlib import Path
from typing import Final, NoReturn

import pluggy
import pytest
from _pytest.runner import runtestprotocol

from ..._cluster import timeline
from ..._cluster.base import runtime_of
from ..._cluster.options import TIMEOUT_SECONDS_MAX
from ..._cluster.summaries import output_lines
from ..._common import clock, hooks
from ..._explore import limits
from ..._explore.conductor import Conductor
from ..._explore.trace import Failure, Outcome
from ..timelines import file_stem
from . import coverage_data, failures, jobs
from .interruption import Interrupter
from .jobs import Details, Job
from .replay import ReplayPlugin
from .resources import Resources

_WARNINGS_MAX: Final = 100
_FAILURES_MAX: Final = 100
_POLL_SECONDS: Final = 0.1
# The watchdog runs while a test may have mocked the file system.
_access: Final = os.access


def run_and_exit(
    session: pytest.Session, batch: Sequence[Job], replay: ReplayPlugin, prepare: Callable[[], None] = lambda: None
) -> NoReturn:
    """Runs the tests in order, with shared fixtures as in any session, and stores the outcome of each."""
    try:
        use_directory(session.config, batch[0].directory)
        coverage_data.isolate(batch[0].coverage)
        prepare()
        items = {item.nodeid: item for item in session.items}
        plugins, interrupter = session.config.pluginmanager, Interrupter(replay.watch)
        plugins.register(interrupter)
        _withhold_reports(session.config)
        for job, following in zip(batch, [*(items.get(job.nodeid) for job in batch[1:]), None], strict=True):
            if job.nodeid not in items:
                _exit_with_error(f"another collection has no test {job.nodeid}; give its parameters constant IDs")
            session.config.option.chronik_timeline_dir = str(job.directory)
            details = Details(job.directory, is_first=job is batch[0], is_last=following is None)
            plugins.register(run := _Run(items[job.nodeid], job, details, replay, interrupter))
            run.run(following, batch[0].stop_file)
            plugins.unregister(run)
        raise AssertionError("the last run exits")
    except BaseException:
        _exit_with_error(traceback.format_exc())


def redirect_output(config: pytest.Config, path: Path) -> None:
    """Detaches a fork from the terminal, and from the files of pytest's capture, which all forks would share.

    The descriptors are replaced under the existing file objects, because log handlers keep those from their import.
    """
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    output = os.open(path, os.O_WRONLY | os.O_APPEND)
    os.dup2(output, 1)
    os.dup2(output, 2)
    if faulthandler.is_enabled():
        faulthandler.enable(output)
    captures = getattr(config.pluginmanager.getplugin("capturemanager"), "_global_capturing", None)
    for capture in (getattr(captures, name, None) for name in ("out", "err")):
        if capture is not None and hasattr(capture, "targetfd_save"):
            os.dup2(output, capture.targetfd_save)
            with tempfile.TemporaryFile() as own:
                os.dup2(own.fileno(), capture.tmpfile.fileno())


def use_directory(config: pytest.Config, directory: Path) -> None:
    """Gives the process its own ``tmp_path``. pytest has no public API for that."""
    if (factory := getattr(config, "_tmp_path_factory", None)) is not None:
        vars(factory).update(_given_basetemp=directory / "tmp", _basetemp=None)


def _withhold_reports(config: pytest.Config) -> None:
    """The exploring process shows the reports and writes them to files. pluggy has no public API to remove a hook."""
    for name in ("logstart", "logreport", "logfinish"):
        hook = getattr(config.hook, f"pytest_runtest_{name}")
        for implementation in hook.get_hookimpls():
            hook._remove_plugin(implementation.plugin)  # noqa: SLF001


def _exit_with_error(text: str) -> NoReturn:
    os.write(2, text.encode(errors="replace"))
    os._exit(1)


class _Run:
    """The pytest plugin that observes one test."""

    def __init__(
        self, item: pytest.Item, job: Job, details: Details, replay: ReplayPlugin, interrupter: Interrupter
    ) -> None:
        self._item, self._job, self._details = item, job, details
        self._replay, self._interrupter = replay, interrupter
        replay.run = self._conductor = Conductor(job.schedule, self._save_trace, is_exact=details.is_first)
        self._resources = Resources() if details.is_first and not job.schedule else None
        self._began = clock.monotonic()
        self._outcome: Outcome | None = None
        self._failures: list[Failure] = []
        self._comparison = failures.Comparison()
        # Taken, and never released, by the thread that ends the run.
        self._ending = threading.Lock()

    def run(self, following: pytest.Item | None, stop_file: Path) -> None:
        watchdog = threading.Thread(target=self._watch, args=(stop_file,), name="chronik-watchdog", daemon=True)
        watchdog.start()
        self._item.ihook.pytest_runtest_protocol(item=self._item, nextitem=following)
        if not self._ending.acquire(blocking=False):
            self._interrupter.tear_down(self._item)
            watchdog.join()
        elif stop_file.exists():
            self._details.is_last = True
            self._interrupter.tear_down(self._item)
        self._finish(self._outcome or self._conductor.finish(None), self._replay.watch.take())

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item, nextitem: pytest.Item | None) -> bool | None:
        """Keeps other plugins from repeating a test that has failed under a fault."""
        if self._job.is_ordinary:
            return None
        runtestprotocol(item, nextitem=nextitem)
        return True

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self) -> None:
        """What the fixtures and earlier tests have done only arranges this test."""
        for cluster in list(hooks.started):
            runtime_of(cluster).first_fault = None

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        config = self._item.config
        data = config.hook.pytest_report_to_serializable(config=config, report=report)
        self._details.reports.append(json.loads(json.dumps(data, default=repr)))

    def pytest_assertrepr_compare(self, op: str, left: object, right: object) -> None:
        self._comparison = failures.describe_comparison(left, right) if op == "==" else failures.Comparison()

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> "Generator[None, pluggy.Result[pytest.TestReport]]":
        """Takes the outcome while the cluster still has the test's data. This wrapper encloses those of all plugins."""
        raised, report = call.excinfo, (yield).get_result()
        if report.failed and len(self._failures) < _FAILURES_MAX:
            self._failures.append(failures.describe_report(item, report, call.excinfo, self._comparison))
            self._comparison = failures.Comparison()
            # pytest-check replaces the test's exception with one of its own.
            if raised is not None and raised is not call.excinfo:
                self._failures.append(failures.describe_report(item, report, raised, self._comparison))
        first = next(iter(self._failures), None)
        if self._replay.watch.is_in_phase:
            return
        if self._outcome is None and (call.when == "call" or not report.passed):
            self._outcome = self._conductor.finish(first)
            if self._job.schedule and self._replay.watch.check() and first is None:
                self._save_clusters()
        if self._outcome is not None:
            self._outcome.failure = self._outcome.failure or first
            # The failures after a hang are caused by its interruption.
            if not self._ending.locked():
                self._outcome.later_failures = self._failures[1:]
            if hasattr(report, "wasxfail") or report.skipped:
                self._outcome.obstacle = "it is expected to fail" if hasattr(report, "wasxfail") else "it is skipped"

    def pytest_warning_recorded(self, warning_message: warnings.WarningMessage) -> None:
        category, text = warning_message.category.__name__, str(warning_message.message)
        if len(self._details.warnings) < _WARNINGS_MAX:
            self._details.warnings.append((category, text, warning_message.filename, warning_message.lineno))

    def _save_trace(self) -> None:
        jobs.write(self._job.trace_file, self._conductor.trace)

    def _watch(self, stop_file: Path) -> None:
        has_crashed = self._wait_for_end(stop_file)
        if not self._ending.acquire(blocking=False):
            return
        hang = None if has_crashed else failures.describe_hang(self._item, self._job.seconds)
        self._details.is_last = True
        self._details.sections += [] if hang is None else [hang.section]
        # A test that hangs in its teardown may have failed before.
        self._outcome = outcome = self._outcome or self._conductor.finish(hang)
        outcome.failure = outcome.failure or hang
        crashes = self._replay.watch.take()
        self._save_clusters()
        self._interrupter.end_test(self._item)
        # What the interruption has caused is no evidence.
        self._details.reports = []
        self._finish(outcome, crashes)

    def _wait_for_end(self, stop_file: Path) -> bool:
        """Returns whether a crash ends the run. Makes chronik's waits time out when the test waits in vain."""
        evaluator, trace = self._job.evaluator, self._conductor.trace
        deadline, steps, idle_since = clock.wait_time() + self._job.seconds, 0, clock.wait_time()
        clock.sleep(_POLL_SECONDS)
        while not (self._ending.locked() or (now := clock.wait_time()) >= deadline or _access(stop_file, os.F_OK)):
            if steps != len(trace.steps):
                steps, idle_since = len(trace.steps), now
            if evaluator and self._outcome is None and now - idle_since >= limits.IDLE_SECONDS:
                with self._conductor.lock:
                    if evaluator.has_fatal_crash(Outcome(trace, 0, crashes=self._replay.watch.crashes)):
                        return True
                    if now - idle_since >= evaluator.idle_seconds_max(trace):
                        clock.skip_wait_time(TIMEOUT_SECONDS_MAX)
                        deadline, evaluator = deadline + TIMEOUT_SECONDS_MAX, None
            clock.sleep(_POLL_SECONDS)
        return False

    def _save_clusters(self) -> None:
        for number, cluster in enumerate(self._conductor.clusters, start=1):
            runtime = runtime_of(cluster)
            for application in runtime.applications:
                lines = output_lines(application.output())
                self._details.sections.append((f"chronik application {application.name}", "\n".join(lines)))
            if runtime.options.timeline:
                name = f"{file_stem(self._job.nodeid)}-{number}.html"
                timeline.write(cluster, self._job.directory / name, title=self._job.nodeid)
        # Only the timelines directly in the run's directory are reported.
        self._item.config.option.chronik_timeline_dir = str(self._job.directory / "later")

    def _finish(self, outcome: Outcome, crashes: list[Failure]) -> None:
        outcome.seconds, outcome.crashes = clock.monotonic() - self._began, crashes
        outcome.cpu_seconds = clock.cpu_seconds()
        outcome.resources = self._resources.outside(self._conductor.clusters) if self._resources else set()
        outcome.details = details = self._details
        details.sections += [crash.section for crash in crashes]
        if details.is_last and self._job.is_ordinary:
            details.coverage = coverage_data.collect()
        jobs.write(self._job.outcome_file, outcome)
        if details.is_last:
            for stream in (sys.stdout, sys.stderr):
                stream.flush()
            os._exit(0)
