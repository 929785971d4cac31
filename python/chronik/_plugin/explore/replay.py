"""Runs a test under a schedule, from the setup of its fixtures to the end of its body."""

import os
import threading
from collections.abc import Callable, Generator
from typing import Final

import pluggy
import pytest

from ..._cluster.base import runtime_of
from ..._common import clock, hooks
from ..._explore import limits, report
from ..._explore.conductor import Conductor
from ..._explore.tokens import Schedule, parse_token
from ...cluster import Cluster
from ..marker import combine_markers
from . import failures
from .crashes import CrashWatch
from .options import as_usage_error

_POLL_SECONDS: Final = 0.1


def schedule_of_marker(item: pytest.Item) -> Schedule | None:
    """Returns the schedule of the marker's ``faults=``. Raises ``pytest.UsageError`` if the token is malformed."""
    if item.get_closest_marker("chronik") is None or (token := combine_markers(item).options.get("faults")) is None:
        return None
    with as_usage_error():
        return parse_token(f"{item.nodeid}: @pytest.mark.chronik(faults=...)", token)


class ReplayPlugin:
    """Injects the faults of ``--chronik-replay``, of the marker, or of a run of an exploration.

    Attributes:
        run: The conductor of the next test, if the process belongs to an exploration.
        watch: The phase and the crashes of the current test.
    """

    def __init__(self, schedule: Schedule | None, is_left_behind: Callable[[Cluster], bool]) -> None:
        """``schedule`` is that of ``--chronik-replay``, and takes precedence over markers."""
        self.run: Conductor | None = None
        self._schedule, self._is_left_behind = schedule, is_left_behind
        self._conductor: Conductor | None = None
        self.watch = CrashWatch(lambda item: bool(self.run or self.schedule_of(item)))

    def schedule_of(self, item: pytest.Item) -> Schedule | None:
        """Returns the faults that are replayed in a test."""
        return self._schedule or schedule_of_marker(item)

    @pytest.hookimpl(trylast=True)
    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Rejects malformed tokens before any test runs."""
        for item in session.items:
            schedule_of_marker(item)

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None]:
        """Ends the faults also if the test is interrupted."""
        self.watch.take()
        yield
        self._end()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        """Applies the schedule to the clusters that are running, and to those that the test will start."""
        schedule = self.schedule_of(item)
        self._conductor = conductor = self.run if schedule is None else Conductor(schedule)
        if conductor is None:
            return
        for cluster in list(hooks.started):
            runtime = runtime_of(cluster)
            is_local = runtime.is_in_own_process and not runtime.is_shared
            if cluster.is_running and is_local and not self._is_left_behind(cluster):
                conductor.attach(cluster)
        hooks.on_start.append(conductor.attach)

    @pytest.hookimpl(trylast=True)
    def pytest_runtest_call(self) -> None:
        """Fails a test that had a crash, or lacked one of its faults. It runs only if the test raised nothing."""
        if self._conductor is not None and self._conductor is not self.run:
            self._conductor.close()
            error = report.describe_unreached(self._conductor.trace, self._conductor.schedule)
            if error := error or next((crash.summary for crash in self.watch.check()), None):
                pytest.fail(error, pytrace=False)

    @pytest.hookimpl(hookwrapper=True, tryfirst=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> "Generator[None, pluggy.Result[pytest.TestReport]]":
        """Ends the faults after the test's body, and describes them if it has failed."""
        conductor = self._conductor
        is_over = not self.watch.is_in_phase and (call.when == "call" or call.excinfo is not None)
        if is_over:
            self._end()
        outcome = yield
        if outcome.excinfo is not None or self.schedule_of(item) is None:
            return
        result = outcome.get_result()
        if is_over or call.when == "teardown":
            crashes = self.watch.take()
            result.sections += [crash.section for crash in crashes]
            if crashes and result.passed:
                result.outcome, result.longrepr = "failed", crashes[0].summary
        if conductor is None:
            return
        unreached = report.describe_unreached(conductor.trace, conductor.schedule) if is_over else None
        if unreached and call.when == "call" and hasattr(result, "wasxfail"):
            # The test was expected to fail under its faults, not without them.
            del result.wasxfail
            result.outcome = "failed"
        if result.failed:
            lines = [*report.describe_faults(conductor.trace), *([unreached] if unreached else [])]
            result.sections.insert(0, ("chronik faults", "\n".join(lines)))

    def _end(self) -> None:
        conductor, self._conductor = self._conductor, None
        if conductor is not None:
            hooks.on_start.remove(conductor.attach)
            conductor.close()


class HangPlugin:
    """Shows where a replay hangs. It does not end the test, so that a debugger can still be attached."""

    def __init__(self, config: pytest.Config) -> None:
        """Keeps the standard error, which pytest captures during a test."""
        self._stderr = os.dup(2)
        config.add_cleanup(lambda: os.close(self._stderr))

    @pytest.hookimpl(hookwrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Item) -> Generator[None]:
        """Watches one test."""
        ended = threading.Event()
        watchdog = threading.Thread(target=self._watch, args=(item, ended), name="chronik-watchdog", daemon=True)
        watchdog.start()
        yield
        ended.set()
        watchdog.join()

    def _watch(self, item: pytest.Item, ended: threading.Event) -> None:
        began = clock.wait_time()
        while not ended.wait(_POLL_SECONDS):
            if (seconds := clock.wait_time() - began) >= limits.HANG_SECONDS_BASE:
                text = f"\nchronik: {item.nodeid} is still running after {seconds:.0f} s\n{failures.dump_stacks()}"
                os.write(self._stderr, text.encode(errors="replace"))
                return
