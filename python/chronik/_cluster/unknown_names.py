"""Errors with a suggestion for misspelled options and attributes."""

import functools
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, cast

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


class SuggestsAttributes:
    """Suggests the most similar public name in the ``AttributeError`` for an unknown attribute."""

    # Hidden from type checkers, which accept any attribute of a class that has a `__getattr__`.
    if not TYPE_CHECKING:

        def __getattr__(self, name: str) -> object:
            kind = type(self)
            if name.startswith("_") or hasattr(kind, name):
                # Raises Python's own error, or the one from inside a property.
                return object.__getattribute__(self, name)
            public = [known for known in dir(kind) if not known.startswith("_")]
            raise AttributeError(f"{kind.__name__!r} object has no attribute {name!r}{did_you_mean(name, public)}")
