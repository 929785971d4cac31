"""Starts a process for each run of a test, and waits for the outcomes."""

from __future__ import annotations

import contextlib
import itertools
import os
import pickle
import shutil
import sys
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

import pytest

from ..._cluster.summaries import output_lines
from ..._common import clock, hooks
from ..._explore.tokens import Schedule
from ..._explore.trace import Outcome, Trace
from ..._platform import processes
from . import child
from .child import Details, Job
from .replay import ReplayPlugin

_POLL_SECONDS: Final = 0.01
# How long a run may take beyond its own limit: to start, to collect its test, and to describe its hang.
_GRACE_SECONDS: Final = 30.0
_OUTPUT_BYTES_MAX: Final = 1 << 16


def can_fork() -> bool:
    """Whether a fork is a complete copy of this process. Only the calling thread exists in the child."""
    return sys.platform == "linux" and len(os.listdir("/proc/self/task")) == 1


class Launch(NamedTuple):
    """How runs start.

    Attributes:
        jobs: How many run concurrently.
        forked_replay: If it is set, the runs are forks of this process. Otherwise each is a new pytest.
        shares_ports: Whether their clusters have the addresses that clients in this process know.
    """

    jobs: int
    forked_replay: ReplayPlugin | None
    shares_ports: bool


class _Process:
    """A run in progress."""

    def __init__(self, job: Job, group: processes.ProcessGroup, wait: Callable[[bool], int | None]) -> None:
        """``wait`` returns the exit status. Its argument is whether to block until there is one."""
        self.job, self._group, self._wait = job, group, wait
        self._deadline = clock.monotonic() + job.seconds + _GRACE_SECONDS
        self._status: int | None = None

    def is_over(self) -> bool:
        self._status = self._wait(False)
        return self._status is not None or clock.monotonic() >= self._deadline

    def close(self) -> None:
        """Kills whatever the run has left running."""
        self._group.close()
        if self._status is None:
            self._wait(True)

    def outcome(self) -> Outcome:
        with contextlib.suppress(FileNotFoundError):
            outcome: Outcome = pickle.loads(self.job.outcome_file.read_bytes())
            return outcome
        trace = pickle.loads(self.job.trace_file.read_bytes()) if self.job.trace_file.exists() else Trace()
        with self.job.output_file.open("rb") as file:
            file.seek(max(0, self.job.output_file.stat().st_size - _OUTPUT_BYTES_MAX))
            output = "\n".join(output_lines(file.read().decode(errors="replace")))
        details = Details(self.job.directory, sections=[("chronik output of the process", output)])
        return Outcome(trace, self.job.seconds, child.failure_of_lost_process(self._status), details=details)


class ProcessRunner:
    """Runs one test. Only the directories of failed runs are kept."""

    def __init__(self, item: pytest.Item, directory: Path, launch: Launch) -> None:
        """The runs get their directories inside ``directory``."""
        self._item, self._directory, self._launch = item, directory, launch
        self._numbers = itertools.count(1)

    def run_all(self, schedules: Iterable[Schedule], seconds: float) -> Iterator[tuple[Schedule, Outcome]]:
        """Yields the outcomes as the runs end. No process remains when the generator is closed."""
        waiting, running = iter(schedules), list[_Process]()
        try:
            while True:
                for schedule in itertools.islice(waiting, self._launch.jobs - len(running)):
                    running.append(self._start(schedule, seconds))
                if not running:
                    return
                clock.sleep(_POLL_SECONDS)
                for process in [process for process in running if process.is_over()]:
                    running.remove(process)
                    process.close()
                    outcome = process.outcome()
                    if outcome.failure is None and not any(process.job.directory.glob("*.html")):
                        shutil.rmtree(process.job.directory, ignore_errors=True)
                    yield process.job.schedule, outcome
        finally:
            for process in running:
                process.close()

    def _start(self, schedule: Schedule, seconds: float) -> _Process:
        directory = self._directory / f"run-{next(self._numbers)}"
        directory.mkdir(parents=True)
        job = Job(self._item.nodeid, child.path_of(self._item), schedule, seconds, directory)
        job.output_file.touch()
        replay = self._launch.forked_replay
        return self._spawn(job) if replay is None else self._fork(job, replay)

    def _spawn(self, job: Job) -> _Process:
        job_file = job.directory / "job"
        job_file.write_bytes(pickle.dumps(job))
        invocation = self._item.config.invocation_params
        argv = [sys.executable, "-m", "pytest", *map(str, invocation.args)]
        environment = {**os.environ, child.JOB_VARIABLE: str(job_file)}
        if self._launch.shares_ports:
            environment[hooks.EXCLUDED_PROCESS_VARIABLE] = str(os.getpid())
        with job.output_file.open("ab") as output:
            process, group = processes.spawn_group(argv, environment, str(invocation.dir), output)
        return _Process(job, group, lambda blocks: process.wait() if blocks else process.poll())

    def _fork(self, job: Job, replay: ReplayPlugin) -> _Process:
        if sys.platform != "linux":
            raise AssertionError("runs are forked only on Linux")
        for stream in (sys.stdout, sys.stderr):
            stream.flush()
        pid = os.fork()
        # Both processes set the group, because either may be the first to need it.
        with contextlib.suppress(OSError):
            os.setpgid(pid, 0)
        if pid == 0:
            child.run_forked(self._item, job, replay)

        def wait(blocks: bool) -> int | None:
            ended, status = os.waitpid(pid, 0 if blocks else os.WNOHANG)
            return os.waitstatus_to_exitcode(status) if ended else None

        return _Process(job, processes.ProcessGroup(pid), wait)
