"""Runs a blocking call on a dedicated thread, on behalf of an event loop."""

import contextvars
import threading
from collections.abc import Callable
from typing import Any

from .._common.false_passes import awaited_at, caller_location


def start_call(function: Callable[[], object], report: Callable[[Any, BaseException | None], None]) -> None:
    """Starts a thread that calls ``function`` in the caller's context and passes its result or error to ``report``."""
    context = contextvars.copy_context()
    context.run(awaited_at.set, caller_location())

    def run() -> None:
        value, error = None, None
        try:
            value = context.run(function)
        except BaseException as raised:
            error = raised
        report(value, error)

    # A daemon thread, so that a cancelled call does not keep the process alive.
    threading.Thread(target=run, name="chronik-async", daemon=True).start()
