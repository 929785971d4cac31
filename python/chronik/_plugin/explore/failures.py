"""Reduces the exception of a test, or its hang, to a ``Failure``."""

from __future__ import annotations

import gc
import io
import sys
import threading
import traceback
from collections.abc import Collection, Mapping, Set
from types import FrameType
from typing import Final

import pytest

from ..._cluster import group_waits
from ..._explore import limits
from ..._explore.trace import Failure

_SUMMARY_CHARACTERS_MAX: Final = 120

Operands = tuple[float, float] | tuple[list[str], list[str]] | None


def describe_exception(item: pytest.Item, excinfo: pytest.ExceptionInfo[BaseException], operands: Operands) -> Failure:
    """``operands`` are those of the last comparison that failed."""
    error = excinfo.value
    # A task group reports the failure of a task inside an exception of its own.
    while isinstance(getattr(error, "exceptions", None), tuple) and error.exceptions:  # type: ignore[attr-defined]
        error = error.exceptions[0]  # type: ignore[attr-defined]
    name = type(error).__name__
    summary = summarize(f"{name}: {error}")
    frames = list(traceback.walk_tb(excinfo.tb))
    signature = f"{name} at {_location(item, frames)}"
    if "Timeout" in name or name == "Empty" or isinstance(error, TimeoutError) or str(error).startswith("Timeout"):
        is_group_behind = any(frame.f_globals is vars(group_waits) for frame, _ in frames)
        return Failure("timeout", signature, summary, is_group_behind=is_group_behind)
    if isinstance(error, (AssertionError, pytest.fail.Exception)):
        return Failure("check", signature, summary, operands)
    return Failure("error", signature, summary)


def describe_hang(item: pytest.Item, seconds: float) -> Failure:
    """Called on another thread than the test's."""
    frame = sys._current_frames().get(threading.main_thread().ident or 0)  # noqa: SLF001
    location = _location(item, list(traceback.walk_stack(frame))[::-1])
    summary = f"the test hung at {location}, and was ended after {seconds:.0f} s"
    return Failure("hang", f"hang at {location}", summary, stacks=_dump_stacks())


def summarize(text: str) -> str:
    """Returns the first line of a message, shortened and without its final punctuation."""
    line = text.strip().partition("\n")[0].strip().removesuffix(":").removesuffix(".")
    return line if len(line) <= _SUMMARY_CHARACTERS_MAX else f"{line[:_SUMMARY_CHARACTERS_MAX]} [...]"


def reduce_operands(left: object, right: object) -> Operands:
    """Returns two numbers, or the items of two collections as text, or None for anything else."""
    if type(left) in (int, float) and type(right) in (int, float):
        return left, right  # type: ignore[return-value]
    first, second = _items(left), _items(right)
    return None if first is None or second is None else (first, second)


def _dump_stacks() -> str:
    """Returns where each thread and each asyncio task is."""
    out = io.StringIO()
    frames = sys._current_frames()  # noqa: SLF001
    for thread in threading.enumerate():
        if not thread.name.startswith("chronik-") and thread.ident in frames:
            stack = traceback.extract_stack(frames[thread.ident])
            own = [entry for entry in stack if "_pytest" not in entry.filename and "pluggy" not in entry.filename]
            out.write(f"Thread {thread.name}:\n{''.join(traceback.format_list(own))}")
    if (asyncio := sys.modules.get("asyncio")) is not None:
        # asyncio lists tasks only for a given loop, and the test's loops are unknown.
        for task in [entry for entry in gc.get_objects() if type(entry) is asyncio.Task and not entry.done()]:
            out.write(f"Task {task.get_name()}:\n{''.join(traceback.StackSummary.extract(_awaiting(task)).format())}")
    return out.getvalue()


def _awaiting(task: object) -> list[tuple[FrameType, int]]:
    """Returns the frames of a task's coroutine and of those that it awaits. ``Task.get_stack`` has only the first."""
    frames = []
    coroutine = task.get_coro()  # type: ignore[attr-defined]
    while (frame := getattr(coroutine, "cr_frame", None)) is not None:
        frames.append((frame, frame.f_lineno))
        coroutine = coroutine.cr_await
    return frames


def _items(value: object) -> list[str] | None:
    if (
        isinstance(value, bytes)
        or not isinstance(value, Collection)
        or not isinstance(value, (list, tuple, Set, Mapping))
    ):
        return None
    if len(value) > limits.COMPARED_RECORDS_MAX:
        return None
    texts = [repr(item) for item in (value.items() if isinstance(value, Mapping) else value)]
    return texts if isinstance(value, (list, tuple)) else sorted(texts)


def _location(item: pytest.Item, frames: list[tuple[FrameType, int]]) -> str:
    """Returns the innermost line in the test's file. Lines in libraries depend on the moment of the failure."""
    path = str(item.reportinfo()[0])
    own = [entry for entry in frames if entry[0].f_code.co_filename == path]
    frame, line = (own or frames)[-1]
    return f"{frame.f_code.co_filename.replace(chr(92), '/').rpartition('/')[2]}:{line}"
