"""Removes chronik's own frames from the traceback of a failed test."""

import sys
from types import TracebackType

import pytest

from ..errors import ChronikError, InternalError


def hide_own_frames(failure: pytest.ExceptionInfo[BaseException]) -> None:
    """Ends the traceback of an error that chronik raised at the user's call, because its message has the cause.

    Any other exception keeps its frames, and so does an ``InternalError``, which is a bug in chronik.
    """
    if not isinstance(failure.value, ChronikError) or isinstance(failure.value, InternalError):
        return
    entries = [failure.tb]
    while following := entries[-1].tb_next:
        entries.append(following)
    # Context managers and the threads of asynchronous calls put frames of the standard library between chronik's.
    while entries and _package_of(entries[-1]) in {"chronik", *sys.stdlib_module_names}:
        entries.pop()
    # An error of a fixture or a hook of the plugin has no frame of the user.
    if not entries or _package_of(entries[-1]) in ("_pytest", "pluggy"):
        return
    # pytest follows the links between the entries again when it cuts a traceback, so a filtered list is not enough.
    shortened = None
    for entry in reversed(entries):
        if _package_of(entry) != "chronik":
            shortened = TracebackType(shortened, entry.tb_frame, entry.tb_lasti, entry.tb_lineno)
    if shortened is not None:
        failure.traceback = type(failure.traceback)(shortened)


def _package_of(entry: TracebackType) -> str:
    return str(entry.tb_frame.f_globals.get("__name__")).partition(".")[0]
