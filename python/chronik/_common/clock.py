"""Provides the real time, even if a test has patched the ``time`` module.

Tests replace the functions of ``time`` with freezegun, time-machine or ``mock.patch``. A deadline on a frozen clock
never expires, so chronik's deadlines and waits use this module. ruff enforces that for ``monotonic``.
"""

import importlib.machinery
import importlib.util
import os
import sys
import threading
from types import ModuleType

from . import stacks


def _private_time_module() -> ModuleType:
    """Creates a second instance of the built-in ``time`` module, which is not in ``sys.modules``.

    Saving references to the functions is not enough: chronik may be imported while they are already replaced, and
    freezegun also replaces every module attribute that refers to one of them.
    """
    spec = importlib.machinery.BuiltinImporter.find_spec("time")
    assert spec is not None, "time is a built-in module of CPython"
    module = importlib.util.module_from_spec(spec)
    importlib.machinery.BuiltinImporter.exec_module(module)
    return module


_time = _private_time_module()


def monotonic() -> float:
    """Returns the real ``time.perf_counter()``, for deadlines and durations."""
    return float(_time.perf_counter())


class _Pauses:
    """The time during which an explored fault has kept clients from making progress."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.causes: set[object] = set()
        # The seconds of all earlier pauses, and the start of the current one. They are replaced together.
        self.state: tuple[float, float | None] = (0.0, None)


_pauses = _Pauses()
# The seconds spent at breakpoints, and the time of the last sample. They are replaced together.
_debugged = (0.0, monotonic())
_SAMPLE_SECONDS = 0.05
_SUSPENDED_SECONDS = 1.0
# The functions in which debuggers wait for the user, and their modules. ipdb and pytest's debugger call that of pdb.
_PROMPTS = {"interaction": ("pdb", "pdbpp", "pudb.debugger"), "do_wait_suspend": ("pydevd",)}
# The functions in which they execute the user's commands.
_COMMANDS = ("onecmd", "process_internal_commands")


def wait_time() -> float:
    """Returns the clock for the timeouts of a test's waits. It is :func:`monotonic` without pauses and breakpoints."""
    paused, since = _pauses.state
    return (monotonic() if since is None else since) - paused - watch_debugger()


def watch_debugger() -> float:
    """Returns the total seconds spent at breakpoints. They are sampled, so something must call this regularly."""
    global _debugged
    now, (total, sampled_at) = monotonic(), _debugged
    if now - sampled_at >= _SAMPLE_SECONDS:
        # The debuggers of VS Code and PyCharm suspend all threads, so a breakpoint shows as a gap between samples.
        was_suspended = "pydevd" in sys.modules and now - sampled_at > _SUSPENDED_SECONDS
        if was_suspended or (stacks.are_safe_to_read() and any(map(_is_at_prompt, stacks.of_all_threads().values()))):
            total += now - sampled_at
        _debugged = total, now
    return total


def _is_at_prompt(calls: list[stacks.Call]) -> bool:
    for code, _, module in calls:
        # A command that the user has typed may be a wait, which must be able to time out.
        if code.co_name in _COMMANDS:
            return False
        if module in _PROMPTS.get(code.co_name, ()):
            return True
    return False


def set_paused(cause: object, is_paused: bool) -> None:
    """Stops :func:`wait_time` for as long as any cause is paused."""
    with _pauses.lock:
        (_pauses.causes.add if is_paused else _pauses.causes.discard)(cause)
        paused, since = _pauses.state
        if _pauses.causes and since is None:
            _pauses.state = paused, monotonic()
        elif not _pauses.causes and since is not None:
            _pauses.state = paused + monotonic() - since, None


def skip_wait_time(seconds: float) -> None:
    """Moves :func:`wait_time` forward, so that the waits in progress time out."""
    with _pauses.lock:
        paused, since = _pauses.state
        _pauses.state = paused - seconds, since


def monotonic_ns() -> int:
    """Returns the real ``time.perf_counter_ns()``, which is monotonic and the same in all processes."""
    return int(_time.perf_counter_ns())


def cpu_seconds() -> float:
    """Returns the CPU time of this process and, except on Windows, of the children that it has waited for."""
    return sum(os.times()[:4])


def unix_time() -> float:
    """Returns the real ``time.time()``, for comparison with the times that brokers report."""
    # time-machine patches the C function itself, which all instances of the module share.
    escape_hatch = getattr(sys.modules.get("time_machine"), "escape_hatch", None)
    if escape_hatch is not None and escape_hatch.is_travelling():
        return float(escape_hatch.time.time())
    return float(_time.time())


def active_greenlet_library(patched_module: str = "time") -> ModuleType | None:
    """Returns ``gevent`` or ``eventlet`` if it has monkey-patched ``"time"`` or ``"thread"``, and otherwise None.

    A call that blocks in the extension module stops all greenlets of its thread. If this function returns a library,
    a wait that depends on the application must therefore poll, and call :func:`sleep` between attempts.
    """
    # A module that another thread is still importing may lack its functions.
    by_gevent = getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None)
    if by_gevent is not None and by_gevent("threading" if patched_module == "thread" else patched_module):
        return sys.modules["gevent"]
    by_eventlet = getattr(sys.modules.get("eventlet.patcher"), "is_monkey_patched", None)
    if by_eventlet is not None and by_eventlet(patched_module):
        return sys.modules["eventlet"]
    return None


def sleep(seconds: float) -> None:
    """Sleeps even if ``time.sleep`` is mocked. Under gevent and eventlet, other greenlets run in the meantime."""
    (active_greenlet_library() or _time).sleep(seconds)
