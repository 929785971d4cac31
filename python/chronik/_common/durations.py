"""Durations in arguments: a number, or a ``timedelta``."""

import math
import numbers
from datetime import timedelta

from ..errors import InvalidTypeError, InvalidValueError

Duration = float | timedelta
"""A number of seconds or a ``timedelta``."""


def duration(argument: str, value: object, low: float = 0.0, high: float = math.inf) -> float:
    """Returns a :data:`Duration` in seconds, after checking that it is between ``low`` and ``high`` seconds."""
    if isinstance(value, timedelta):
        seconds = value.total_seconds()
    elif isinstance(value, numbers.Real) and not isinstance(value, bool):
        seconds = float(value)
    else:
        raise InvalidTypeError(f"{argument}={value!r} is not a duration; expected a number of seconds or a timedelta")
    if not low <= seconds <= high:
        expected = f"at least {low:.10g}" if high == math.inf else f"{low:.10g} to {high:.10g}"
        raise InvalidValueError(f"{argument}={value!r} is out of range; expected {expected} seconds")
    return seconds


def milliseconds(value: int | timedelta) -> int:
    """Converts a ``timedelta`` to milliseconds, and returns any other value unchanged for the caller to check."""
    # Rounded up, because 0 often has another meaning, such as "no delay".
    return math.ceil(value / timedelta(milliseconds=1)) if isinstance(value, timedelta) else value
