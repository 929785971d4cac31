"""Warns that a test may pass for the wrong reason, at the line of the user's code that called chronik."""

from __future__ import annotations

import contextlib
import os
import sys
import warnings
from types import FrameType

from ..errors import ChronikWarning

# The package, and the module that runs its context managers.
_SKIPPED_FILES = (os.path.dirname(os.path.dirname(__file__)) + os.sep, contextlib.__file__)


def warn_of_false_pass(text: str, location: tuple[str, int] | None = None) -> None:
    """Issues a ``ChronikWarning`` with the prefix that users filter by. ``text`` gives the cause and the remedy.

    ``location`` is a file name and a line number to report instead of the caller's.
    """
    __tracebackhide__ = True  # A filter can turn the warning into an exception.
    message = f"possible false pass: {text}"
    if location is not None:
        warnings.warn_explicit(message, ChronikWarning, *location)
        return
    # `warnings.warn` can skip the frames of a package by itself only since Python 3.12.
    frame: FrameType | None = sys._getframe()  # noqa: SLF001
    level = 1
    while frame is not None and frame.f_code.co_filename.startswith(_SKIPPED_FILES):
        frame, level = frame.f_back, level + 1
    warnings.warn(message, ChronikWarning, stacklevel=level)
