"""Ends a test from another thread, so that its fixtures are still torn down."""

import contextlib
import ctypes
import os
import signal
import sys
import threading
from typing import Final

import pytest

from ..._common import clock
from ..._explore import limits
from .crashes import CrashWatch

# A `finally` block may wait again, and an event loop may swallow the exception.
_INTERRUPTS_MAX: Final = 4
_INTERRUPT_SECONDS: Final = 1.0
# How long one fixture may take before it is interrupted in favour of the others.
_FIXTURE_SECONDS_MAX: Final = 10.0


class Interrupter:
    """A pytest plugin that interrupts the current test."""

    def __init__(self, watch: CrashWatch) -> None:
        """Must be called on the main thread."""
        self._watch, self._is_signal_pending = watch, False
        self._tearing_down, self._torn_down = threading.Event(), threading.Event()
        if sys.platform != "win32":
            # Applications and pytest-timeout install handlers for the more common signals.
            signal.signal(signal.SIGVTALRM, self._on_signal)

    def end_test(self, item: pytest.Item) -> None:
        """Returns when the fixtures of all scopes have been torn down, or after a bounded time."""
        deadline = clock.monotonic() + limits.TEARDOWN_SECONDS_MAX
        for _ in range(_INTERRUPTS_MAX):
            if not self._tearing_down.is_set():
                self._interrupt()
                self._tearing_down.wait(_INTERRUPT_SECONDS)
        while self._tearing_down.is_set() and not self._torn_down.wait(_FIXTURE_SECONDS_MAX):
            if clock.monotonic() + _FIXTURE_SECONDS_MAX > deadline:
                break
            self._interrupt()
        if self._torn_down.is_set():
            return
        if sys.platform != "win32" and self._is_signal_pending:
            # The main thread waits in native code, where only a native signal handler runs. Fixtures such as SQLite
            # connections work on no other thread. Such a handler is unsafe in general, but this process is ending.
            self._watch.is_in_phase = False
            self._native_handler = ctypes.CFUNCTYPE(None, ctypes.c_int)(lambda _: self.tear_down(item))
            ctypes.CDLL(None).signal(signal.SIGVTALRM, self._native_handler)
            self._interrupt()
        else:
            threading.Thread(target=self.tear_down, args=(item,), name="chronik-teardown", daemon=True).start()
        self._torn_down.wait(max(0, deadline - clock.monotonic()))

    def tear_down(self, item: pytest.Item) -> None:
        """Tears down the fixtures that remain. pytest has no public API for that."""
        state = item.session._setupstate  # noqa: SLF001
        with contextlib.suppress(BaseException):
            state.teardown_exact(None)
        self._torn_down.set()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self) -> None:
        """Notes that a test begins."""
        self._tearing_down.clear()

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_teardown(self) -> None:
        """Notes that the test's body has ended."""
        self._tearing_down.set()

    def _interrupt(self) -> None:
        if sys.platform != "win32":
            self._is_signal_pending = True
            # Linux delivers it to the main thread. `pthread_kill` would crash with the thread IDs of gevent.
            os.kill(os.getpid(), signal.SIGVTALRM)

    def _on_signal(self, *_: object) -> None:
        self._is_signal_pending = False
        # pytest handles an exception only inside a phase.
        if self._watch.is_in_phase:
            pytest.fail("chronik has interrupted the test")
