"""Polls a condition until a deadline."""

import math
import os
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterator
from types import BuiltinFunctionType, FunctionType, MethodType

from .._common import clock
from .._common.durations import Duration, duration
from ..errors import ClusterTimeoutError, FalsePassError, InvalidTypeError
from .event_loops import describe_blocked_loop
from .predicates import RequireAwait

# The polling interval doubles from the first value to the second, so that long waits use little CPU.
_PAUSE_FIRST_SECONDS = 0.0005
_PAUSE_MAX_SECONDS = 0.02
_USE_ASYNC_CLUSTER = "pass a synchronous function, or pass an async function to AsyncCluster.wait_for"
# What a predicate returns by mistake, as in `lambda: future.done` or `lambda: filter(is_paid, orders)`.
_ALWAYS_TRUE = (FunctionType, MethodType, BuiltinFunctionType, Generator, AsyncGenerator, filter, map)

type Condition = tuple[Callable[[], object], Duration, str]
"""The arguments of ``wait_for``: the predicate, the timeout, and a description of what is awaited."""


def poll_intervals() -> Iterator[float]:
    """Yields the seconds to sleep between two attempts."""
    pause = _PAUSE_FIRST_SECONDS
    while True:
        yield pause
        pause = min(pause * 2, _PAUSE_MAX_SECONDS)


def validate_wait_arguments(predicate: object, timeout: Duration) -> float:
    """Validates the arguments of a wait and returns the timeout in seconds."""
    if not callable(predicate):
        raise InvalidTypeError(
            f"predicate={predicate!r} is not callable; pass a function without arguments, such as lambda: done"
        )
    # A timeout that is computed from a deadline can be negative. The predicate is then called once.
    return duration("timeout", timeout, -math.inf)


def is_met(outcome: object, argument: str = "predicate") -> bool:
    """Returns the truth value of a predicate's result, and rejects the results that are always true."""
    if isinstance(outcome, _ALWAYS_TRUE):
        raise InvalidTypeError(
            f"{argument} returned a {type(outcome).__name__} object, which is always true; call or consume it, and "
            "return a bool, as any(...) does"
        )
    return bool(outcome)


def timeout_error(
    predicate: Callable[[], object], timeout: float, message: str | None, obstacle: FalsePassError | None
) -> ClusterTimeoutError:
    """Returns the error for a condition that did not become true. ``obstacle`` is what its last attempt raised."""
    cause = "" if obstacle is None else f"; {obstacle}"
    return ClusterTimeoutError(f"timed out after {timeout:g} s waiting for {message or _describe(predicate)}{cause}")


def _describe(predicate: Callable[[], object]) -> str:
    name = getattr(predicate, "__name__", None)
    if name == "<lambda>" and (code := getattr(predicate, "__code__", None)):
        return f"the condition at {os.path.basename(code.co_filename)}:{code.co_firstlineno} to be true"
    return f"{predicate!r} to return true" if name is None else f"{name}() to return true"


def wait_for(predicate: Callable[[], object], timeout: Duration = 5.0, message: str | None = None) -> None:
    """Polls a predicate until it returns a true value.

    Args:
        predicate: A synchronous function without arguments. An exception that it raises ends the wait,
            except that a ``FalsePassError`` counts as a false result.
        timeout: How long to wait, in seconds or as a ``timedelta``.
        message: What is awaited. It completes the error message "timed out after 5 s waiting for ...".

    Raises:
        ClusterTimeoutError: The predicate is still false after the timeout.
        InvalidTypeError: The predicate is an async function, returns an awaitable, or calls an async function without
            awaiting it.

    Example:
        wait_for(lambda: len(received) == 3, timeout=10, message="three orders")
    """
    seconds = validate_wait_arguments(predicate, timeout)
    deadline = clock.wait_time() + seconds
    for pause in poll_intervals():
        try:
            with RequireAwait(_USE_ASYNC_CLUSTER):
                is_done, obstacle = is_met(_reject_awaitable(predicate())), None
        except FalsePassError as error:
            is_done, obstacle = False, error
        if is_done:
            return
        if clock.wait_time() >= deadline:
            timeout_text = timeout_error(predicate, seconds, message, obstacle)
            raise ClusterTimeoutError(f"{timeout_text}{describe_blocked_loop()}")
        clock.sleep(pause)


def _reject_awaitable(outcome: object) -> object:
    if not isinstance(outcome, Awaitable):
        return outcome
    if isinstance(outcome, Coroutine):
        outcome.close()  # prevents a "never awaited" warning in addition to the error
    raise InvalidTypeError(f"predicate returned {outcome!r}, which wait_for cannot await; {_USE_ASYNC_CLUSTER}")
