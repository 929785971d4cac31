"""One run of an exploration, in a process that runs one test and then exits without any cleanup.

Clients that hang cannot be stopped, and neither can all fixtures be reset, so no process is used twice.
"""

from __future__ import annotations

import faulthandler
import json
import os
import pickle
import sys
import tempfile
import threading
import traceback
import warnings
from collections.abc import Generator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple, NoReturn

import pytest
from _pytest.runner import runtestprotocol

from ..._cluster import timeline
from ..._cluster.base import runtime_of
from ..._cluster.summaries import output_lines
from ..._common import clock
from ..._explore.conductor import Conductor
from ..._explore.tokens import Schedule
from ..._explore.trace import Failure, Outcome
from ..timelines import file_stem
from . import failures
from .replay import ReplayPlugin

JOB_VARIABLE: Final = "PYTEST_CHRONIK_RUN"
_WARNINGS_MAX: Final = 100
_CRASHES_MAX: Final = 10


class Job(NamedTuple):
    """What to run.

    Attributes:
        nodeid: The test.
        path: Its file.
        schedule: The faults.
        seconds: When the run counts as hanging.
        directory: An empty directory for the run's files.
    """

    nodeid: str
    path: str
    schedule: Schedule
    seconds: float
    directory: Path

    @property
    def outcome_file(self) -> Path:
        """Where the run leaves its ``Outcome``."""
        return self.directory / "outcome"

    @property
    def trace_file(self) -> Path:
        """Where the run leaves its ``Trace`` before each fault, in case the fault crashes the process."""
        return self.directory / "trace"

    @property
    def output_file(self) -> Path:
        """Where the run's uncaptured output goes."""
        return self.directory / "output"


@dataclass
class Details:
    """What pytest needs to show a run.

    Attributes:
        directory: The run's directory.
        reports: The reports of its phases, serialized.
        sections: Further sections for a failure.
        warnings: The name of the category, the text, the file and the line of each warning.
    """

    directory: Path
    reports: list[dict[str, Any]] = field(default_factory=list)
    sections: list[tuple[str, str]] = field(default_factory=list)
    warnings: list[tuple[str, str, str, int]] = field(default_factory=list)


def path_of(item: pytest.Item) -> str:
    """Returns the file from which a test was collected."""
    # pytest 6 has no `path`.
    return str(getattr(item, "path", None) or item.fspath)


def take_job_from_environment() -> Job | None:
    """Returns the job if this process is a run. The variable is removed, because the test may start pytest itself."""
    path = os.environ.pop(JOB_VARIABLE, None)
    job: Job | None = None if path is None else pickle.loads(Path(path).read_bytes())
    return job


class SpawnedRun:
    """Makes a new pytest process collect only the job's file, and run only its test."""

    def __init__(self, job: Job, replay: ReplayPlugin) -> None:
        """Runs nothing yet."""
        self._job, self._replay = job, replay

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self, session: pytest.Session) -> None:
        """Replaces the paths of the command line."""
        session.config.args = [self._job.path]
        _use_directory(session.config, self._job.directory)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> NoReturn:
        """Runs the test, and exits."""
        for item in session.items:
            if item.nodeid == self._job.nodeid:
                _Run(item, self._job, self._replay).run_and_exit()
        _exit_with_error(f"another collection has no test {self._job.nodeid}; give its parameters constant IDs")


def run_forked(item: pytest.Item, job: Job, replay: ReplayPlugin) -> NoReturn:
    """Runs the test in the child of a fork, and exits."""
    try:
        _redirect_output(item.config, job.output_file)
        _use_directory(item.config, job.directory)
        _Run(item, job, replay).run_and_exit()
    except BaseException:
        _exit_with_error(traceback.format_exc())


def _redirect_output(config: pytest.Config, path: Path) -> None:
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


def _use_directory(config: pytest.Config, directory: Path) -> None:
    """Gives the run its own ``tmp_path`` and timelines. pytest has no public API for the first."""
    config.option.chronik_timeline_dir = str(directory)
    if (factory := getattr(config, "_tmp_path_factory", None)) is not None:
        vars(factory).update(_given_basetemp=directory / "tmp", _basetemp=None)


def _exit_with_error(text: str) -> NoReturn:
    os.write(2, text.encode(errors="replace"))
    os._exit(1)


def _write_atomically(path: Path, value: object) -> None:
    partial = path.with_suffix(".partial")
    partial.write_bytes(pickle.dumps(value))
    partial.replace(path)


class _Run:
    """The pytest plugin that observes the test."""

    def __init__(self, item: pytest.Item, job: Job, replay: ReplayPlugin) -> None:
        self._item, self._job = item, job
        self._details = Details(job.directory)
        self._conductor = Conductor(job.schedule, self._save_trace)
        self._began = clock.monotonic()
        self._outcome: Outcome | None = None
        self._operands: failures.Operands = None
        self._crashes: list[str] = []
        # Held by the thread that ends the process.
        self._exit_lock = threading.Lock()
        replay.run = self._conductor

    def run_and_exit(self) -> NoReturn:
        threading.Thread(target=self._end_if_hanging, name="chronik-watchdog", daemon=True).start()
        try:
            self._item.config.pluginmanager.register(self, "chronik-explore-observer")
            self._item.ihook.pytest_runtest_protocol(item=self._item, nextitem=None)
        except BaseException:
            _exit_with_error(traceback.format_exc())
        with self._exit_lock:
            self._exit(self._outcome or self._conductor.finish(None))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> bool:
        """Keeps the reports from other plugins, which would show them, write them to files or repeat the test."""
        for report in runtestprotocol(item, log=False, nextitem=None):
            data = item.config.hook.pytest_report_to_serializable(config=item.config, report=report)
            self._details.reports.append(json.loads(json.dumps(data, default=repr)))
        return True

    def pytest_assertrepr_compare(self, op: str, left: object, right: object) -> None:
        self._operands = failures.reduce_operands(left, right) if op == "==" else None

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_makereport(self, item: pytest.Item, call: pytest.CallInfo[None]) -> Generator[None]:
        """Takes the outcome while the cluster still has the test's data."""
        yield
        is_skipped = call.excinfo is not None and call.excinfo.errisinstance(pytest.skip.Exception)
        failure = None
        if call.excinfo is not None and not is_skipped:
            failure = failures.describe_exception(item, call.excinfo, self._operands)
        if self._outcome is None and (call.when == "call" or call.excinfo is not None):
            self._outcome = self._conductor.finish(failure)
        if self._outcome is not None:
            self._outcome.failure = self._outcome.failure or failure
            self._outcome.obstacle = "it is skipped" if is_skipped else self._outcome.obstacle

    def pytest_warning_recorded(self, warning_message: warnings.WarningMessage) -> None:
        category, text = warning_message.category.__name__, str(warning_message.message)
        if len(self._details.warnings) < _WARNINGS_MAX:
            self._details.warnings.append((category, text, warning_message.filename, warning_message.lineno))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_call(self) -> None:
        """Observes the exceptions of threads. Older versions of pytest replace the hook at the start of each phase."""
        earlier = threading.excepthook

        def on_exception(raised: threading.ExceptHookArgs) -> None:
            if raised.exc_type is not SystemExit and len(self._crashes) < _CRASHES_MAX:
                summary = failures.summarize(f"{raised.exc_type.__name__}: {raised.exc_value}")
                self._crashes.append(f"a thread ended with {summary}")
                text = "".join(traceback.format_exception(raised.exc_type, raised.exc_value, raised.exc_traceback))
                self._details.sections.append(("chronik exception in a thread", text))
            earlier(raised)

        threading.excepthook = on_exception

    def _save_trace(self) -> None:
        _write_atomically(self._job.trace_file, self._conductor.trace)

    def _end_if_hanging(self) -> None:
        clock.sleep(self._job.seconds)
        with self._exit_lock:
            hang = failures.describe_hang(self._item, self._job.seconds)
            self._details.sections.append(("chronik threads and tasks", hang.stacks))
            # A test that hangs in its teardown may have failed before.
            outcome = self._outcome or self._conductor.finish(None)
            outcome.failure = outcome.failure or hang
            for number, cluster in enumerate(self._conductor.clusters, start=1):
                runtime = runtime_of(cluster)
                for application in runtime.applications:
                    lines = output_lines(application.output())
                    self._details.sections.append((f"chronik application {application.name}", "\n".join(lines)))
                if runtime.options.timeline:
                    name = f"{file_stem(self._job.nodeid)}-hang-{number}.html"
                    timeline.write(cluster, self._job.directory / name, title=self._job.nodeid)
            self._exit(outcome)

    def _exit(self, outcome: Outcome) -> NoReturn:
        outcome.seconds, outcome.crashes, outcome.details = (
            clock.monotonic() - self._began,
            self._crashes,
            self._details,
        )
        _write_atomically(self._job.outcome_file, outcome)
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
        os._exit(0)


def failure_of_lost_process(status: int | None) -> Failure:
    """Returns the failure of a run that has left no outcome. ``status`` is None if it had to be killed."""
    if status is None:
        return Failure("hang", "hang", "the test's process hung, and did not respond")
    how = f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"
    return Failure("error", f"process {how}", f"the test's process {how}")
