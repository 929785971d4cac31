"""Reads the stacks of other threads."""

import sys
from collections.abc import Iterator
from types import CodeType, FrameType
from typing import NamedTuple


class Call(NamedTuple):
    """A frame without its variables, which must not be kept alive."""

    code: CodeType
    line: int
    module: str | None


def are_safe_to_read() -> bool:
    """Whether the GIL is enabled. Without it, a running thread frees frames while they are read (CPython gh-152355)."""
    return sys._is_gil_enabled()  # noqa: SLF001


def of_all_threads() -> dict[int, list[Call]]:
    """Returns the calls of each thread by its ID, the innermost first."""
    return {id: list(_calls(frame)) for id, frame in sys._current_frames().items()}  # noqa: SLF001


def _calls(frame: FrameType | None) -> Iterator[Call]:
    while frame is not None:
        yield Call(frame.f_code, frame.f_lineno or 0, frame.f_globals.get("__name__"))
        frame = frame.f_back
