"""The trio implementations of ``asynchronous.on_thread`` and ``asynchronous.run_to_completion``."""

import contextlib
import sys
from collections.abc import Callable
from typing import Any

from .threads import start_call


def is_running() -> bool:
    """Returns whether the caller is a trio task. Does not import trio."""
    if "trio" not in sys.modules:
        return False
    try:
        _trio().lowlevel.current_task()
    except RuntimeError:
        return False
    return True


async def on_thread[T](function: Callable[[], T]) -> T:
    """Calls a function on a new thread. If the caller is cancelled, the call continues."""
    call = _Call(function)
    await call.finished.wait()
    return call.result()


async def run_to_completion[T](function: Callable[[], T], undo: Callable[[], object] | None) -> T:
    """Like ``on_thread``, but a cancelled caller waits for the call to finish, and calls ``undo`` if it succeeded."""
    trio = _trio()
    call = _Call(function)
    with trio.CancelScope(shield=True):
        await call.finished.wait()
    try:
        await trio.lowlevel.checkpoint_if_cancelled()
    except trio.Cancelled:
        if call.error is None and undo is not None:
            with trio.CancelScope(shield=True):
                await on_thread(undo)
        raise
    return call.result()


class _Call[T]:
    """A call on a dedicated thread.

    Unlike ``trio.to_thread.run_sync``, it also starts in a cancelled scope, which cleanup code requires.
    """

    _value: T

    def __init__(self, function: Callable[[], T]) -> None:
        self.finished = _trio().Event()
        self.error: BaseException | None = None
        self._token = _trio().lowlevel.current_trio_token()
        start_call(function, self._report)

    def _report(self, value: Any, error: BaseException | None) -> None:
        self._value, self.error = value, error
        with contextlib.suppress(_trio().RunFinishedError):
            self._token.run_sync_soon(self.finished.set)

    def result(self) -> T:
        if self.error is not None:
            raise self.error
        return self._value


def _trio() -> Any:
    return sys.modules["trio"]
