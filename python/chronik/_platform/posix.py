"""Forks, signals, child processes and standard streams on Linux and macOS."""

import contextlib
import os
import select
import signal
import sys
import threading
from collections.abc import Callable, Iterator, Mapping
from typing import TextIO
lazy import socket

assert sys.platform != "win32"

END_OF_INPUT_KEYS = "Ctrl-D"
# The signal that requests a graceful shutdown, in addition to Ctrl-C.
STOP_SIGNAL = signal.SIGTERM

_EXIT_SIGNAL_BASE = 128

_FORWARDED_SIGNALS = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2}
_KEYBOARD_SIGNALS = {signal.SIGINT, signal.SIGQUIT}
# Python ignores these signals. They are reset to their defaults for the command, which would inherit that otherwise.
_RESET_SIGNALS = (signal.SIGPIPE, signal.SIGXFSZ)


def call_after_fork(hook: Callable[[], None]) -> None:
    """Registers a function that runs in the child of every fork."""
    os.register_at_fork(after_in_child=hook)


def wait_interruptibly(event: threading.Event) -> None:
    """Waits for the event. Signal handlers run in the meantime."""
    event.wait()


def abort_socket(connection: socket.socket) -> None:
    """Wakes a thread that is reading from the socket."""
    # The socket is shut down and not closed. Closing it would leave a blocked reader waiting, and its file
    # descriptor could be reused.
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)


def configure_output(stream: TextIO) -> None:
    """Sets the encoding and line endings of an output stream. On Unix, Python's defaults need no change."""


def is_terminal(stream: TextIO) -> bool:
    """Whether the stream is connected to a terminal."""
    return stream.isatty()


def supports_escape_codes(stream: TextIO) -> bool:
    """Whether the stream is a terminal that interprets ANSI escape codes."""
    return stream.isatty()


def is_broken_pipe(error: OSError) -> bool:
    """Whether a write failed because the reader has closed the pipe."""
    return isinstance(error, BrokenPipeError)


def read_input(descriptor: int, size: int, before_waiting: Callable[[], None]) -> bytes:
    """Reads up to ``size`` bytes from a file, pipe or terminal. Calls ``before_waiting`` if the read would block."""
    if not select.select([descriptor], [], [], 0)[0]:
        before_waiting()
        select.select([descriptor], [], [])
    return os.read(descriptor, size)


@contextlib.contextmanager
def command_runner() -> Iterator[Callable[[list[str], Mapping[str, str]], int]]:
    """Yields a function that runs a command with an environment, forwards signals to it, and returns its exit status.

    Enter the block before starting any thread, because threads inherit the signal mask.
    """
    original = signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED_SIGNALS)
    try:
        yield lambda words, environment: _spawn_and_wait(words, environment, set(original))
    finally:
        # A signal that arrives after the command has exited must not replace its exit status.
        for signum in signal.sigpending() & _FORWARDED_SIGNALS:
            signal.sigwait({signum})
        signal.pthread_sigmask(signal.SIG_SETMASK, original)


def _spawn_and_wait(words: list[str], environment: Mapping[str, str], signal_mask: set[int]) -> int:
    for signum in signal.sigpending() & _FORWARDED_SIGNALS:
        if signal.getsignal(signum) != signal.SIG_IGN:
            return _EXIT_SIGNAL_BASE + int(signum)
    # If this process inherited an ignored SIGCHLD, the kernel would discard the command's exit status.
    if signal.getsignal(signal.SIGCHLD) == signal.SIG_IGN:
        signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    child = os.posix_spawnp(words[0], words, environment, setsigmask=signal_mask, setsigdef=_RESET_SIGNALS)
    with _forwarding_signals(child):
        status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    return status if status >= 0 else _EXIT_SIGNAL_BASE - status


@contextlib.contextmanager
def _forwarding_signals(child: int) -> Iterator[None]:
    has_exited = threading.Event()

    def forward() -> None:
        while True:
            signum, is_from_terminal = _next_signal()
            if has_exited.is_set():
                return
            # The terminal sends Ctrl-C to the command too, and many test runners skip their cleanup on a second one.
            if not is_from_terminal:
                with contextlib.suppress(ProcessLookupError, PermissionError):
                    os.kill(child, signum)

    thread = threading.Thread(target=forward, name="chronik-signals", daemon=True)
    thread.start()
    assert thread.ident is not None
    try:
        yield
    finally:
        has_exited.set()
        with contextlib.suppress(ProcessLookupError):
            signal.pthread_kill(thread.ident, signal.SIGTERM)
        thread.join()


def _next_signal() -> tuple[int, bool]:
    """Waits for a signal. Returns its number and whether it was typed at the terminal."""
    if sys.platform == "linux":
        received = signal.sigwaitinfo(_FORWARDED_SIGNALS)
        # The code is positive for signals from the kernel, and zero or negative for those from a process.
        return received.si_signo, received.si_signo in _KEYBOARD_SIGNALS and received.si_code > 0
    # macOS does not report the sender, so assume the terminal while this process is in its foreground.
    signum = signal.sigwait(_FORWARDED_SIGNALS)
    try:
        with open("/dev/tty", "rb", buffering=0) as terminal:
            return signum, signum in _KEYBOARD_SIGNALS and os.tcgetpgrp(terminal.fileno()) == os.getpgrp()
    except OSError:
        return signum, False
