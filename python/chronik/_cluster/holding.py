"""A thread that receives the client requests that the brokers hold."""

import threading
from collections.abc import Callable, Sequence
from typing import Final

from .. import _chronik
from .._common import clock

# How often the thread runs `on_idle`, and how soon it notices `close`.
_POLL_MS: Final = 20
_GREEN_POLL_SECONDS: Final = 0.002
_JOIN_SECONDS: Final = 35.0


class HolderThread:
    """Passes each held request to a function, which must release it now or later."""

    def __init__(
        self,
        engine: _chronik.Cluster,
        before_serving: Sequence[str],
        after_serving: Sequence[str],
        on_request: Callable[[_chronik.HeldRequest], None],
        on_idle: Callable[[], None] = lambda: None,
        is_needed: Callable[[], bool] = lambda: True,
    ) -> None:
        """Holds the requests of these APIs from now on, until :meth:`close` or until ``is_needed`` is false."""
        self._holder = engine.hold_requests(list(before_serving), list(after_serving))
        self._on_request, self._on_idle, self._is_needed = on_request, on_idle, is_needed
        self._is_closed = False
        self._thread = threading.Thread(target=self._run, name="chronik-holder", daemon=True)
        self._thread.start()

    def close(self, *, waits: bool = True) -> None:
        """Holds no more requests. Without ``waits``, the functions may be called once more. Idempotent."""
        self._is_closed = True
        if waits:
            self._thread.join(_JOIN_SECONDS)

    def _run(self) -> None:
        # A greenlet must not wait in the extension, which would block all other greenlets.
        is_green = clock.active_greenlet_library("thread") is not None
        try:
            while not self._is_closed and self._is_needed():
                if (request := self._holder.next(0 if is_green else _POLL_MS)) is not None:
                    self._on_request(request)
                elif is_green:
                    clock.sleep(_GREEN_POLL_SECONDS)
                self._on_idle()
        finally:
            self._holder.close()
