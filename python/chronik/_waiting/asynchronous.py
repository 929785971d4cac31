"""Waits for blocking calls and for conditions without blocking the event loop, under asyncio or trio.

Each call gets its own thread. The loop's thread pool is small and belongs to the application: long waits in it would
delay each other and the application's own calls.
"""

import asyncio
import contextlib
import functools
import inspect
from collections.abc import Awaitable, Callable, Coroutine, Generator
from contextlib import AbstractAsyncContextManager
from types import MethodType
from typing import TYPE_CHECKING, Any, Concatenate, cast

from .._common import clock
from .._common.durations import Duration
from ..errors import FalsePassError, InvalidTypeError
from . import trio_calls
from .blocking import is_met, poll_intervals, timeout_error, validate_wait_arguments
from .predicates import RequireAwait
from .threads import start_call

_CODE_ATTRIBUTES = ("__annotations__", "__code__", "__defaults__", "__kwdefaults__")


class AsyncWrapper[S]:
    """The asynchronous counterpart of an object whose methods block."""

    # A private attribute keeps `S` covariant, so that a wrapper can also wrap the methods that its class inherits.
    _blocking: S


def as_coroutine[S, **P, T](
    method: Callable[Concatenate[S, P], T],
) -> Callable[Concatenate[AsyncWrapper[S], P], Coroutine[Any, Any, T]]:
    """Turns a blocking method into a coroutine method of an ``AsyncWrapper``, keeping its signature and docstring."""

    @functools.wraps(method)
    async def run(self: AsyncWrapper[S], /, *args: P.args, **kwargs: P.kwargs) -> T:
        # Looked up by name, because the object may be the view of a scope, or an external cluster.
        result: T = await on_thread(getattr(self._blocking, method.__name__), *args, **kwargs)
        return result

    return run


class Opening[M: AbstractAsyncContextManager[Any]](Coroutine[Any, Any, M]):
    """A coroutine whose result is an async context manager. ``async with`` takes it without an ``await``."""

    def __init__(self, coroutine: Coroutine[Any, Any, M]) -> None:
        """Wraps a coroutine that has not started."""
        self._coroutine = coroutine

    def __await__(self) -> Generator[Any, None, M]:
        return self._coroutine.__await__()

    def send(self, value: Any) -> Any:
        """Lets an event loop run it as a task."""
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        """Lets an event loop cancel its task."""
        return self._coroutine.throw(*error)

    def close(self) -> None:
        """Discards the coroutine."""
        self._coroutine.close()

    def __getattr__(self, name: str) -> Any:
        # trio and anyio inspect the frame of a task's coroutine.
        return getattr(self._coroutine, name)

    if not TYPE_CHECKING:

        def __enter__(self, *_: object) -> None:
            self.close()
            raise InvalidTypeError("this call is asynchronous; write `async with` instead of `with`")

        __exit__ = __enter__

    async def __aenter__(self) -> M:
        self._manager = await self._coroutine
        return cast("M", await self._manager.__aenter__())

    async def __aexit__(self, *error: Any) -> None:
        await self._manager.__aexit__(*error)


class _OpeningMethod:
    """A method that returns an ``Opening``. It has its function's code, so ``inspect`` reports it as async."""

    def __init__(self, function: Any) -> None:
        self._function = function
        functools.update_wrapper(self, function)

    def __getattr__(self, name: str) -> Any:
        # Not copied in the constructor, because reading the annotations evaluates them and resolves lazy imports.
        return getattr(self._function, name) if name in _CODE_ATTRIBUTES else object.__getattribute__(self, name)

    def __get__(self, instance: object, owner: type | None = None) -> object:
        return self if instance is None else MethodType(self, instance)

    def __call__(self, *args: Any, **kwargs: Any) -> Opening[Any]:
        __tracebackhide__ = True  # pytest would show the arguments, which may contain passwords
        return Opening(self._function(*args, **kwargs))


def opening[**P, M: AbstractAsyncContextManager[Any]](
    method: Callable[P, Coroutine[Any, Any, M]],
) -> Callable[P, Opening[M]]:
    """Decorates an async method that returns a context manager, so that ``async with`` needs no ``await``."""
    return _OpeningMethod(method)


async def on_thread[**P, T](function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> T:
    """Calls a function on a new thread and waits for its result. If the caller is cancelled, the call continues."""
    call = functools.partial(function, *args, **kwargs)
    return await (trio_calls.on_thread(call) if trio_calls.is_running() else _start_on_thread(call))


async def sleep(seconds: float) -> None:
    """Sleeps in real time. The event loop's own timers never fire while freezegun has stopped its clock."""
    await on_thread(clock.sleep, seconds)


def _start_on_thread[T](function: Callable[[], T]) -> asyncio.Future[T]:
    """Starts a call on a new thread. Returns a future instead of a task, because a closing loop cancels all tasks."""
    loop = asyncio.get_running_loop()
    outcome: asyncio.Future[T] = loop.create_future()

    def resolve(value: T, error: BaseException | None) -> None:
        if outcome.done():
            return
        if error is None:
            outcome.set_result(value)
        else:
            outcome.set_exception(error)

    def report(value: T, error: BaseException | None) -> None:
        with contextlib.suppress(RuntimeError):  # the loop is closed, so the caller is gone
            loop.call_soon_threadsafe(resolve, value, error)

    start_call(function, report)
    return outcome


async def run_to_completion[T](function: Callable[[], T], undo: Callable[[], object] | None = None) -> T:
    """Like ``on_thread``, but a cancelled caller waits for the call to finish, and calls ``undo`` if it succeeded."""
    if trio_calls.is_running():
        return await trio_calls.run_to_completion(function, undo)
    call = _start_on_thread(function)
    cancelled = await _wait_despite_cancellation(call)
    if cancelled is None:
        return call.result()
    if call.exception() is None and undo is not None:
        await _wait_despite_cancellation(_start_on_thread(undo))
    raise cancelled


async def _wait_despite_cancellation[T](call: asyncio.Future[T]) -> asyncio.CancelledError | None:
    """Waits for the call despite cancellation, and returns the cancellation if there was one."""
    cancelled = None
    while not call.done():
        try:
            await asyncio.wait([call])
        except asyncio.CancelledError as error:
            cancelled = error
    return cancelled


async def wait_for(
    predicate: Callable[[], object | Awaitable[object]], timeout: Duration, message: str | None = None
) -> None:
    """Like ``blocking.wait_for``, but awaits the predicate's result if it is awaitable."""
    seconds = validate_wait_arguments(predicate, timeout)
    deadline = clock.wait_time() + seconds
    for pause in poll_intervals():
        try:
            with RequireAwait("pass an async function that awaits the call, because a lambda cannot"):
                is_done, obstacle = await _evaluate(predicate), None
        except FalsePassError as error:
            is_done, obstacle = False, error
        if is_done:
            return
        if clock.wait_time() >= deadline:
            raise timeout_error(predicate, seconds, message, obstacle)
        await sleep(pause)


async def _evaluate(predicate: Callable[[], object]) -> bool:
    outcome = predicate()
    while inspect.isawaitable(outcome):
        outcome = await outcome
    return is_met(outcome)
