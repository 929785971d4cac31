"""Errors with a suggestion for misspelled options."""

import functools
from collections.abc import Callable
from typing import Any, cast

from .._common.suggestions import did_you_mean
from ..errors import InvalidTypeError

# pytest shows the arguments of frames that are not hidden, and options contain passwords.
__tracebackhide__ = True


def suggests_options[F: Callable[..., Any]](method: F) -> F:
    """Decorates a method so that an unknown keyword argument raises an error with a suggestion or the valid names."""
    code = method.__code__
    known = code.co_varnames[1 : code.co_argcount + code.co_kwonlyargcount]

    @functools.wraps(method)
    def checked(*args: object, **options: object) -> object:
        for name in options:
            if name not in known:
                remedy = did_you_mean(name, known) or f"; expected one of {', '.join(known)}"
                raise InvalidTypeError(f"unknown option {name!r}{remedy}")
        return method(*args, **options)

    return cast(F, checked)
