"""Records the exceptions that end threads and asyncio tasks. pytest at most warns of them."""

from __future__ import annotations

import contextlib
import logging
import threading
import traceback
from collections.abc import Iterator
from typing import Final

from ..._explore.trace import Failure
from . import failures

_CRASHES_MAX: Final = 10
_TASK_MESSAGE: Final = "Task exception was never retrieved"


class CrashWatch:
    """The crashes during one test.

    Attributes:
        crashes: One entry for each place at which an exception was raised.
        sections: Their tracebacks, for the test's report.
    """

    def __init__(self) -> None:
        """Watches nothing yet."""
        self.crashes: list[Failure] = []
        self.sections: list[tuple[str, str]] = []

    @contextlib.contextmanager
    def watching(self) -> Iterator[None]:
        """Installs the hooks for one phase, because older versions of pytest replace theirs in each."""
        earlier, logger = threading.excepthook, logging.getLogger("asyncio")

        def on_exception(raised: threading.ExceptHookArgs) -> None:
            self._add("thread", raised.exc_value)
            earlier(raised)

        threading.excepthook = on_exception
        logger.addFilter(self._on_asyncio_log)
        try:
            yield
        finally:
            logger.removeFilter(self._on_asyncio_log)
            if threading.excepthook is on_exception:
                threading.excepthook = earlier

    def _on_asyncio_log(self, record: logging.LogRecord) -> bool:
        if record.exc_info and str(record.msg).startswith(_TASK_MESSAGE):
            self._add("task", record.exc_info[1])
        return True

    def _add(self, what: str, error: BaseException | None) -> None:
        if isinstance(error, Exception) and len(self.crashes) < _CRASHES_MAX:
            crash = failures.describe_crash(error)
            if all(known.signature != crash.signature for known in self.crashes):
                self.crashes.append(crash._replace(summary=f"a {what} ended with {crash.summary}"))
                self.sections.append((f"chronik exception in a {what}", "".join(traceback.format_exception(error))))
