"""Warns that a test may pass for the wrong reason, at the line of the user's code that called chronik.

This is only for causes that a correct test can have too. The others raise ``FalsePassError``.
"""

import contextlib
import os
import sys
import warnings
from contextvars import ContextVar

from ..errors import ChronikWarning

# The package, and the module that runs its context managers.
_SKIPPED_FILES = (os.path.dirname(os.path.dirname(__file__)) + os.sep, contextlib.__file__)


awaited_at: ContextVar[tuple[str, int] | None] = ContextVar("awaited_at", default=None)
"""On a thread that runs an awaited call, the location of the ``await``. That thread's stack has no code of the user."""


def warn_of_false_pass(text: str, location: tuple[str, int] | None = None) -> None:
    """Issues a ``ChronikWarning`` with the prefix that users filter by. ``text`` gives the cause and the remedy.

    ``location`` is a file name and a line number to report instead of the caller's.
    """
    __tracebackhide__ = True  # A filter can turn the warning into an exception.
    message = f"possible false pass: {text}"
    if location := location or awaited_at.get():
        warnings.warn_explicit(message, ChronikWarning, *location)
    else:
        warnings.warn(message, ChronikWarning, skip_file_prefixes=_SKIPPED_FILES)


def caller_location() -> tuple[str, int]:
    """Returns the file name and the line number of the user's code that has called chronik."""
    frame = sys._getframe(1)  # noqa: SLF001
    while frame.f_back is not None and frame.f_code.co_filename.startswith(_SKIPPED_FILES):
        frame = frame.f_back
    return frame.f_code.co_filename, frame.f_lineno
