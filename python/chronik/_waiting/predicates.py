"""Detects predicates that are true only because a coroutine was not awaited.

``lambda: cluster.leader("orders") != old`` is always true on an ``AsyncCluster``, because it compares a coroutine
object. The result is a plain ``bool``; the only trace of the error is that Python discards a coroutine that never ran.
"""

import gc
import warnings
from collections.abc import Callable
from contextvars import ContextVar
from types import CoroutineType, TracebackType
from typing import Any

from ..errors import InvalidTypeError

# CPython calls this function of `warnings` for every coroutine that is discarded before it has run. The public
# alternative, `warnings.catch_warnings`, changes the filters of all threads and cannot be used by two waits at a time.
_HOOK_NAME = "_warn_unawaited_coroutine"
_original_hook: Callable[[object], None] | None = getattr(warnings, _HOOK_NAME, None)

_current: ContextVar[RequireAwait | None] = ContextVar("chronik_predicate", default=None)
_active: set[RequireAwait] = set()


class RequireAwait:
    """A context manager that raises ``InvalidTypeError`` if its block discards a coroutine without awaiting it."""

    def __init__(self, remedy: str) -> None:
        self._remedy = remedy
        self._discarded: str | None = None
        self._is_collecting = False

    def __enter__(self) -> None:
        self._token = _current.set(self)
        gc.callbacks.append(self._on_collection)
        _active.add(self)
        _update_hook()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        _active.discard(self)
        _update_hook()
        gc.callbacks.remove(self._on_collection)
        # A task that is garbage-collected while suspended in the block is closed from another context, in which the
        # token cannot be reset.
        if kind is not GeneratorExit:
            _current.reset(self._token)
        if kind is None and self._discarded is not None:
            raise InvalidTypeError(f"predicate calls {self._discarded}() without awaiting it; {self._remedy}")

    def _on_collection(self, phase: str, _details: object) -> None:
        self._is_collecting = phase == "start"

    def claim(self, coroutine: CoroutineType[Any, Any, Any]) -> bool:
        """Records a discarded coroutine and returns True, unless the block has ended or the cycle collector runs."""
        # The cycle collector can run at any time, and finalizes coroutines that other code left behind.
        if self._is_collecting or self not in _active:
            return False
        self._discarded = coroutine.__qualname__
        return True


def _on_discarded(coroutine: CoroutineType[Any, Any, Any]) -> None:
    block = _current.get()
    if (block is None or not block.claim(coroutine)) and _original_hook is not None:
        _original_hook(coroutine)


def _update_hook() -> None:
    # Retries until the hook matches `_active`. A lock is not safe here, because a signal handler or the child of a fork
    # could find it held and deadlock.
    while _original_hook is not None:
        is_needed = bool(_active)
        setattr(warnings, _HOOK_NAME, _on_discarded if is_needed else _original_hook)
        if is_needed == bool(_active):
            return
