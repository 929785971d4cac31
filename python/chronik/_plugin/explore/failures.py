"""Reduces the exception of a test, or its hang, to a ``Failure``."""

import gc
import hashlib
import io
import itertools
import linecache
import os
import re
import sys
import threading
import traceback
from collections import Counter
from collections.abc import Collection, Mapping, Set
from decimal import Decimal
from numbers import Real
from types import CodeType, FrameType
from typing import Final, NamedTuple

import pytest

from ..._cluster import group_waits
from ..._common import stacks
from ..._explore import limits
from ..._explore.differences import compare
from ..._explore.trace import Failure, Shape

_SUMMARY_CHARACTERS_MAX: Final = 120

_TIMED_OUT: Final = re.compile(r"^\w*Timeout|^Empty:|^Failed: Timeout|code=_TIMED_OUT")
_ERROR_CODE: Final = re.compile(r"KafkaError\{(?:\w+,)?code=(\w+)")


class Comparison(NamedTuple):
    """A comparison that has failed. The fields are those of ``Failure``."""

    shape: Shape | None = None
    direction: str = ""


def describe_report(
    item: pytest.Item,
    report: pytest.TestReport,
    excinfo: pytest.ExceptionInfo[BaseException] | None,
    comparison: Comparison,
) -> Failure:
    """Describes a failed report. ``comparison`` is the last one that failed."""
    if excinfo is None:
        # A plugin has failed the test. Its text may contain values that differ between runs.
        return Failure("check", f"failed {report.when}", summarize(report.longreprtext) or "a plugin failed the test")
    error = _unwrap(excinfo.value)
    name, text = type(error).__name__, _text_of(error)
    location, assertion = _location(item, [(frame.f_code, line) for frame, line in traceback.walk_tb(excinfo.tb)])
    signature, summary = f"{name} at {location}", f"{summarize(text)} ({location})"
    if isinstance(error, TimeoutError) or _TIMED_OUT.search(text):
        awaits_commits = any(frame.f_globals is vars(group_waits) for frame, _ in traceback.walk_tb(excinfo.tb))
        return Failure("timeout", signature, summary, awaits_commits=awaits_commits, assertion=assertion)
    code = _raised_at(error)[0].f_code if error.__traceback__ else None
    # A test also checks its result by using it, as in `consumer.poll(5).value()`.
    is_in_body = code is not None and code.co_name == getattr(item, "originalname", None)
    is_builtin = type(error).__module__ == "builtins"
    if (is_in_body and is_builtin) or isinstance(error, (AssertionError, pytest.fail.Exception, StopIteration)):
        return Failure("check", signature, summary, assertion=assertion, **comparison._asdict())
    return describe_crash(error)


def describe_crash(error: BaseException) -> Failure:
    """Identifies an exception by where it was raised, which is the same in all tests that it ends."""
    error = _unwrap(error)
    name = type(error).__name__
    # confluent-kafka has one exception class for all errors.
    name += "".join(f".{code}" for code in _ERROR_CODE.findall(str(error))[:1])
    if error.__traceback__ is None:
        summary = f"{summarize(_text_of(error))} (in a future that was not awaited)"
        return Failure("error", f"{name} in a future", summary, origin=f"{name}@future", is_unhandled=True)
    frame, line = _raised_at(error)
    file = os.path.basename(frame.f_code.co_filename)
    summary = f"{summarize(_text_of(error))} ({file}:{line})"
    origin = f"{name}@{file}:{frame.f_code.co_name}".replace(" ", "%20")
    return Failure("error", f"{name} at {file}:{line}", summary, origin=origin)


def describe_hang(item: pytest.Item, seconds: float) -> Failure:
    """Called on another thread than the test's."""
    threads = stacks.of_all_threads()
    # Under gevent, the main thread has the ID of its greenlet.
    calls = threads.get(threading.main_thread().ident or 0) or next(iter(threads.values()))
    location, _ = _location(item, [(code, line) for code, line, _ in reversed(calls)])
    summary = f"the test hung at {location}, and was ended after {seconds:.0f} s"
    return Failure("hang", f"hang at {location}", summary, section=("chronik threads and tasks", dump_stacks()))


def summarize(text: str) -> str:
    """Returns the first line of a message, shortened and without its final punctuation."""
    line = text.strip().partition("\n")[0].strip().removesuffix(":").removesuffix(".")
    return line if len(line) <= _SUMMARY_CHARACTERS_MAX else f"{line[:_SUMMARY_CHARACTERS_MAX]} [...]"


def describe_comparison(left: object, right: object) -> Comparison:
    """Reduces the sides of a failed ``==``."""
    first, second, amounts, expected = _items(left), _items(right), _amounts(left), _amounts(right)
    signs = {amounts[key] > expected[key] for key in {*amounts, *expected} if amounts[key] != expected[key]}
    direction = "changed" if len(signs) == 2 else "order" if not signs else "more" if True in signs else "fewer"
    shape = None if first is None or second is None else compare(*sorted((first, second), key=len, reverse=True))
    return Comparison(shape, direction)


def _amounts(value: object) -> Counter[str]:
    """Returns how much a value has of each thing: a number of one, a mapping of each key, and a list of each item."""
    is_small = not isinstance(value, Collection) or len(value) <= limits.COMPARED_RECORDS_MAX
    entries = value if isinstance(value, Mapping) and is_small else {None: value}
    amounts = Counter[str]()
    for key, entry in entries.items():
        if isinstance(entry, (Real, Decimal)):
            amounts[repr(key)] = entry  # type: ignore[assignment]
        elif (items := _items(entry)) is not None:
            amounts.update(f"{key!r} {item}" for item in items)
        elif isinstance(entry, (list, tuple, Set, Mapping)):
            amounts[repr(key)] = len(entry)
        else:
            amounts[f"{key!r} {entry!r}"] = 1
    return amounts


def _text_of(error: BaseException) -> str:
    prefix = f"{type(error).__name__}: "
    return prefix + str(error).removeprefix(prefix)


def _unwrap(error: BaseException) -> BaseException:
    """A task group reports the failure of a task inside an exception of its own."""
    while isinstance(inner := getattr(error, "exceptions", None), tuple) and inner:
        error = inner[0]
    return error


def _raised_at(error: BaseException) -> tuple[FrameType, int]:
    """Returns the innermost frame outside the standard library, whose futures only pass exceptions on."""
    frames = list(traceback.walk_tb(error.__traceback__))
    packages = (str(frame.f_globals.get("__name__")).partition(".")[0] for frame, _ in frames)
    own = [entry for entry, package in zip(frames, packages, strict=True) if package not in sys.stdlib_module_names]
    return (own or frames)[-1]


def dump_stacks() -> str:
    """Returns where each thread and each asyncio task is."""
    out, threads = io.StringIO(), stacks.of_all_threads()
    for thread in threading.enumerate():
        if not thread.name.startswith("chronik-") and thread.ident in threads:
            calls = itertools.takewhile(lambda call: not str(call.module).startswith("_pytest"), threads[thread.ident])
            own = [traceback.FrameSummary(code.co_filename, line, code.co_name) for code, line, _ in calls][::-1]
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
    if not isinstance(value, (list, tuple, Set, Mapping)) or len(value) > limits.COMPARED_RECORDS_MAX:
        return None
    texts = [repr(item) for item in (value.items() if isinstance(value, Mapping) else value)]
    return texts if isinstance(value, (list, tuple)) else sorted(texts)


def _location(item: pytest.Item, frames: list[tuple[CodeType, int]]) -> tuple[str, str]:
    """Returns the innermost line in the test's file, and a digest of its text, which survives edits of other lines.

    Lines in libraries depend on the moment of the failure.
    """
    path = str(item.reportinfo()[0])
    own = [entry for entry in frames if entry[0].co_filename == path]
    code, line = (own or frames)[-1]
    text = linecache.getline(code.co_filename, line).strip()
    return f"{os.path.basename(code.co_filename)}:{line}", hashlib.blake2b(text.encode(), digest_size=3).hexdigest()


def failure_of_lost_process(status: int | None) -> Failure:
    """Returns the failure of a run that has left no outcome. ``status`` is None if it had to be killed."""
    if status is None:
        return Failure("hang", "hang", "the test's process hung, and did not respond")
    how = f"was killed by signal {-status}" if status < 0 else f"exited with status {status}"
    return Failure("error", f"process {how}", f"the test's process {how}")
