"""Starts the processes of the runs, and waits for their outcomes.

A run is a fork of the exploring process, or else a new pytest. The forks of a process that has suspended a cluster all
use its ports, so each further concurrent run is a fork of a *worker*: another pytest with a cluster of its own.
"""

import contextlib
import itertools
import os
import shutil
import sys
from collections import deque
from collections.abc import Callable, Generator, Iterable, Sequence
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import pytest

from ..._cluster.summaries import output_lines
from ..._common import clock, hooks
from ..._explore import limits
from ..._explore.search import Terms
from ..._explore.tokens import Schedule
from ..._explore.trace import Outcome, Trace
from ..._platform import processes
from . import child, coverage_data, failures, forking, jobs
from .forking import Forking
from .jobs import Details, Job, details_of
from .replay import ReplayPlugin

_POLL_SECONDS: Final = 0.02
# How long a run may take beyond its own limit: to start, to collect its test, for its faults, and for its teardown.
_GRACE_SECONDS: Final = 60.0 + limits.TEARDOWN_SECONDS_MAX
_OUTPUT_BYTES_MAX: Final = 1 << 16
_WORKER_FILE: Final = "worker-jobs"


class _Child(NamedTuple):
    """A process. ``poll`` returns its exit status if it has one, and ``kill`` ends all that it has left running."""

    poll: Callable[[], int | None]
    kill: Callable[[], object]


class _Batch:
    """The jobs of one process."""

    def __init__(self, batch: Sequence[Job], process: _Child) -> None:
        self.waiting, self.first, self._process = deque(batch), batch[0], process
        self.is_closed = False
        self._since = clock.monotonic()

    def poll(self) -> Outcome | None:
        """Returns the outcome of the next job if it has ended. After the last one, the batch is closed."""
        job, status = self.waiting[0], self._process.poll()
        outcome: Outcome | None = jobs.read(job.outcome_file)
        if outcome is None and status is None and clock.monotonic() < self._since + job.seconds + _GRACE_SECONDS:
            return None
        outcome = outcome or self._describe_loss(job, status)
        self.waiting.popleft()
        self._since = clock.monotonic()
        if details_of(outcome).is_last:
            self.close()
        return outcome

    def wait(self) -> Outcome:
        while (outcome := self.poll()) is None:
            clock.sleep(_POLL_SECONDS)
        return outcome

    def close(self) -> None:
        if not self.is_closed:
            self.is_closed = True
            self._process.kill()

    def _describe_loss(self, job: Job, status: int | None) -> Outcome:
        with self.first.output_file.open("rb") as file:
            file.seek(max(0, file.seek(0, os.SEEK_END) - _OUTPUT_BYTES_MAX))
            output = "\n".join(output_lines(file.read().decode(errors="replace")))
        details = Details(job.directory, sections=[("chronik output of the process", output)])
        trace = jobs.read(job.trace_file) or Trace()
        return Outcome(trace, job.seconds, failures.failure_of_lost_process(status), details=details)


def _stop(batches: Sequence[_Batch]) -> None:
    """Lets the runs tear down their fixtures, unless the user interrupts that too."""
    with contextlib.ExitStack() as stack:
        for batch in (batch for batch in batches if not batch.is_closed):
            stack.callback(batch.close)
            batch.first.stop_file.touch()
        deadline = clock.monotonic() + limits.TEARDOWN_SECONDS_MAX
        for batch in batches:
            while not batch.is_closed and clock.monotonic() < deadline:
                clock.sleep(0 if batch.poll() else _POLL_SECONDS)


class Launcher:
    """Runs the tests of a session in other processes."""

    def __init__(self, session: pytest.Session, replay: ReplayPlugin, how: Forking, directory: Path) -> None:
        """The runs get their directories inside ``directory``."""
        self._session, self._replay, self._how, self._directory = session, replay, how, directory
        self._numbers = itertools.count(1)
        self._workers: dict[int, tuple[Path, _Child]] = {}

    def run_ordinarily(self, items: Sequence[pytest.Item]) -> Generator[Outcome]:
        """Yields the outcome of each test. They share one process, unless one of them ends it."""
        coverage, seconds = coverage_data.current_options(), limits.FIRST_RUN_SECONDS_MAX
        waiting = deque(self._job(item, (), seconds)._replace(is_ordinary=True, coverage=coverage) for item in items)
        while waiting:
            batch = self.start(list(waiting))
            try:
                while not batch.is_closed:
                    yield batch.wait()
            finally:
                _stop([batch])
            waiting = batch.waiting

    def run_all(
        self, item: pytest.Item, schedules: Iterable[Schedule], terms: Terms
    ) -> Generator[tuple[Schedule, Outcome]]:
        """Yields the outcomes as the runs end. Only the directories of failed runs are kept."""
        waiting, running, next_start = iter(schedules), dict[int, _Batch](), 0.0
        try:
            while not terms.is_over():
                slot = min(range(terms.jobs) - running.keys(), default=None)
                is_due = not running or clock.monotonic() >= next_start
                if slot is not None and is_due and (schedule := next(waiting, None)) is not None:
                    job = self._job(item, schedule, terms.seconds)._replace(evaluator=terms.evaluator)
                    running[slot], next_start = self.start([job], slot), clock.monotonic() + terms.pace
                if not running:
                    return
                clock.sleep(_POLL_SECONDS)
                for slot, batch in list(running.items()):
                    if (outcome := batch.poll()) is not None:
                        del running[slot]
                        if outcome.failure is None and not outcome.crashes:
                            shutil.rmtree(batch.first.directory, ignore_errors=True)
                        yield batch.first.schedule, outcome
        finally:
            _stop(list(running.values()))

    def start(self, batch: Sequence[Job], slot: int = 0) -> _Batch:
        """Starts a process. Concurrent ones have different slots."""
        batch[0].output_file.touch()
        if self._how.obstacle is not None:
            jobs.write(batch[0].directory / "jobs", batch)
            return _Batch(batch, self._spawn(batch[0].directory / "jobs", batch[0].output_file))
        return _Batch(batch, self._delegate(batch[0], slot) if slot and self._how.clusters else self._fork(batch))

    def close(self) -> None:
        """Ends the workers."""
        for _, worker in self._workers.values():
            worker.kill()

    def _job(self, item: pytest.Item, schedule: Schedule, seconds: float) -> Job:
        return Job(item.nodeid, str(item.path), schedule, seconds, self._new_directory())

    def _new_directory(self) -> Path:
        directory = self._directory / f"run-{next(self._numbers)}"
        directory.mkdir(parents=True)
        return directory

    def _delegate(self, job: Job, slot: int) -> _Child:
        if slot not in self._workers:
            file = self._new_directory() / _WORKER_FILE
            self._workers[slot] = file, self._spawn(file, job.output_file)
        file, worker = self._workers[slot]
        jobs.write(file, job)
        return _Child(worker.poll, lambda: None)

    def _spawn(self, jobs_file: Path, output_file: Path) -> _Child:
        invocation = self._session.config.invocation_params
        argv = [sys.executable, "-m", "pytest", *map(str, invocation.args)]
        # pytest-cov erases its data file when it starts.
        own = {jobs.JOBS_VARIABLE: str(jobs_file), "COVERAGE_FILE": str(jobs_file.with_name("coverage"))}
        if self._how.fixed_ports:
            own[hooks.EXCLUDED_PROCESS_VARIABLE] = str(os.getpid())
        with output_file.open("ab") as output:
            process, group = processes.spawn_group(argv, {**os.environ, **own}, str(invocation.dir), output)

        def kill() -> None:
            with process:
                group.close()

        return _Child(process.poll, kill)

    def _fork(self, batch: Sequence[Job]) -> _Child:
        if sys.platform != "linux":
            raise AssertionError("runs are forked only on Linux")

        def prepare() -> None:
            child.redirect_output(self._session.config, batch[0].output_file)
            for cluster in self._how.clusters:
                forking.resume(cluster)

        for stream in (sys.stdout, sys.stderr):
            stream.flush()
        pid = forking.fork()
        # Both processes set the group, because either may be the first to need it.
        with contextlib.suppress(OSError):
            os.setpgid(pid, 0)
        if pid == 0:
            child.run_and_exit(self._session, batch, self._replay, prepare)
        group = processes.ProcessGroup(pid)

        def poll() -> int | None:
            ended = os.waitid(os.P_PID, pid, os.WEXITED | os.WNOHANG | os.WNOWAIT)
            return None if ended is None else ended.si_status * (1 if ended.si_code == os.CLD_EXITED else -1)

        def kill() -> None:
            group.close()
            os.waitpid(pid, 0)

        return _Child(poll, kill)


class SpawnedPytest:
    """The plugin of a new pytest, which runs the jobs in a file or is a worker."""

    def __init__(self, jobs_file: Path, replay: ReplayPlugin) -> None:
        """Runs nothing yet."""
        self._file, self._replay = jobs_file, replay
        self._batch: list[Job] = [] if jobs_file.name == _WORKER_FILE else jobs.read(jobs_file)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection(self, session: pytest.Session) -> None:
        """Collects only one file for one test."""
        if len(self._batch) == 1:
            session.config.args = [self._batch[0].path]
        child.use_directory(session.config, self._file.parent)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> NoReturn:
        """Runs the jobs and exits. A worker runs until the exploring process kills it."""
        if self._batch:
            child.run_and_exit(session, self._batch, self._replay)
        with forking.suspend_clusters(session.config) as how:
            launcher = Launcher(session, self._replay, how, self._file.parent)
            while True:
                while (job := jobs.read(self._file)) is None:
                    clock.sleep(_POLL_SECONDS)
                self._file.unlink()
                # The exploring process must not see the outcome before the fork has released its ports.
                batch = launcher.start([job._replace(outcome_name="outcome-for-worker")])
                jobs.write(job.outcome_file, batch.wait())
