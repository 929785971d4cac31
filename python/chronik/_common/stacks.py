"""Reads the stacks of other threads.

Before Python 3.12, creating a frame object can start the garbage collector, whose finalizers let other threads run. The
interpreter crashes if the frame's thread returns in the meantime, so collections are suspended while stacks are read.
"""

import gc
import os
import sys
import threading
from collections.abc import Iterator
from types import CodeType, FrameType
from typing import NamedTuple

_lock = threading.RLock()
if sys.platform != "win32":
    # The child of a fork must not inherit the suspension.
    os.register_at_fork(before=_lock.acquire, after_in_parent=_lock.release, after_in_child=_lock.release)


class Call(NamedTuple):
    """A frame without its variables, which must not be kept alive."""

    code: CodeType
    line: int
    module: str | None


def are_safe_to_read() -> bool:
    """Whether the GIL is enabled. Without it, a running thread frees frames while they are read (CPython gh-152355)."""
    return bool(getattr(sys, "_is_gil_enabled", lambda: True)())


def of_all_threads() -> dict[int, list[Call]]:
    """Returns the calls of each thread by its ID, the innermost first."""
    with _lock:
        # Not `gc.disable`, which the application may be calling too.
        thresholds = gc.get_threshold()
        try:
            gc.set_threshold(0)
            return {id: list(_calls(frame)) for id, frame in sys._current_frames().items()}  # noqa: SLF001
        finally:
            gc.set_threshold(*thresholds)


def _calls(frame: FrameType | None) -> Iterator[Call]:
    while frame is not None:
        yield Call(frame.f_code, frame.f_lineno or 0, frame.f_globals.get("__name__"))
        frame = frame.f_back
