"""Records the exceptions that end threads and asyncio tasks. pytest at most warns of them."""

import asyncio
import contextlib
import logging
import threading
import traceback
from collections.abc import Callable, Generator
from typing import Any, Final

import pytest

from ..._explore.trace import Failure
from . import failures

_CRASHES_MAX: Final = 10
_TASK_MESSAGE: Final = "Task exception was never retrieved"


class CrashWatch:
    """A pytest plugin that follows the phases of a test. Its wrappers run inside pytest's.

    Attributes:
        is_in_phase: Whether a setup, a test's body or a teardown is running. A report is then that of a subtest.
        crashes: One for each place that has raised, without the tasks whose exceptions may still be retrieved.
    """

    def __init__(self, is_watched: Callable[[pytest.Item], bool]) -> None:
        """Only the tests that are watched have crashes."""
        self._is_watched, self.is_in_phase = is_watched, False
        self.crashes: list[Failure] = []
        self._failed_tasks: list[Any] = []

    def check(self) -> list[Failure]:
        """Returns the crashes. They now include each task whose exception has not been retrieved."""
        while self._failed_tasks:
            self._check_task(self._failed_tasks.pop(0))
        return self.crashes

    def take(self) -> list[Failure]:
        """Returns the crashes, and forgets them."""
        taken, self.crashes = self.check(), []
        return taken

    @pytest.hookimpl(hookwrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None]:
        """Encloses a phase."""
        with self._watching() if self._is_watched(item) else contextlib.nullcontext():
            self.is_in_phase = True
            yield
            self.is_in_phase = False

    pytest_runtest_setup = pytest_runtest_teardown = pytest_runtest_call

    @contextlib.contextmanager
    def _watching(self) -> Generator[None]:
        """Installs the hooks for one phase, because older versions of pytest replace theirs in each."""
        earlier, logger = threading.excepthook, logging.getLogger("asyncio")
        loop_type: Any = asyncio.BaseEventLoop
        create = loop_type.create_task

        def on_exception(raised: threading.ExceptHookArgs) -> None:
            self._add("thread", raised.exc_value)
            earlier(raised)

        def create_task(loop: asyncio.BaseEventLoop, *arguments: Any, **keywords: Any) -> Any:
            task = create(loop, *arguments, **keywords)
            task.add_done_callback(self._on_task_done)
            return task

        threading.excepthook, loop_type.create_task = on_exception, create_task
        # Other event loops, such as uvloop, report a crashed task only when it is destroyed.
        logger.addFilter(self._on_asyncio_log)
        try:
            yield
        finally:
            logger.removeFilter(self._on_asyncio_log)
            if threading.excepthook is on_exception:
                threading.excepthook = earlier
            if loop_type.create_task is create_task:
                loop_type.create_task = create

    def _on_task_done(self, task: Any) -> None:
        if _has_unretrieved_exception(task):
            self._failed_tasks = [*filter(_has_unretrieved_exception, self._failed_tasks[:_CRASHES_MAX]), task]

            def cancel(*_: object, **__: object) -> bool:
                """The caller takes the task to be running. ``Task.cancel`` would discard its exception."""
                self._check_task(task)
                return False

            task.cancel = cancel

    def _check_task(self, task: Any) -> None:
        if _has_unretrieved_exception(task):
            self._add("task", task.exception())

    def _on_asyncio_log(self, record: logging.LogRecord) -> bool:
        if record.exc_info and str(record.msg).startswith(_TASK_MESSAGE):
            self._add("task", record.exc_info[1])
        return True

    def _add(self, what: str, error: BaseException | None) -> None:
        if isinstance(error, Exception) and len(self.crashes) < _CRASHES_MAX:
            crash = failures.describe_crash(error)
            if all(known.signature != crash.signature for known in self.crashes):
                summary = f"a {what} ended with {crash.summary}"
                section = f"chronik exception in a {what}", "".join(traceback.format_exception(error))
                self.crashes.append(crash._replace(summary=summary, is_unhandled=True, section=section))


def _has_unretrieved_exception(task: object) -> bool:
    """Reads a private flag of asyncio, because the public methods mark the exception as retrieved."""
    return bool(getattr(task, "_log_traceback", False))
