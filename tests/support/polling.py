"""Waits for conditions that are expensive to check."""

import time
from collections.abc import Callable

from chronik.testing import wait_for

PAUSE_SECONDS = 0.2


def poll_slowly(predicate: Callable[[], object], timeout: float, message: str | None = None) -> None:
    """Like `wait_for`, with longer pauses, so that a predicate that runs a command or a scrape does not occupy a core.

    The condition must stay true once it is reached.
    """
    where = f"{predicate.__code__.co_filename}:{predicate.__code__.co_firstlineno}"
    wait_for(lambda: predicate() or time.sleep(PAUSE_SECONDS), timeout, message or f"the condition at {where}")
