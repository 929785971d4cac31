"""Node logs to Python's ``logging``: loggers ``chronik.node.<id>``, and ``chronik`` for lines of no node.

Nodes put their lines into a bounded queue in Rust and never wait for Python. One daemon thread moves them on; it lives
while a cluster runs and is joined when the last one stops.

Under gevent and eventlet that thread is a greenlet. It must not wait in the extension, which would block all other
greenlets, so it polls the queue. A real thread is not an option: it would share green locks with the log handlers.
"""

from __future__ import annotations

import threading
from collections import deque
from types import ModuleType

from .. import _chronik
from .._common import clock

# By the numbers of `logging`, which is imported with the first cluster: it is half the cost of `import chronik`.
_DEBUG, _INFO, _WARNING, _ERROR = 10, 20, 30, 40
_LEVELS = {"ERROR": _ERROR, "WARN": _WARNING, "INFO": _INFO, "DEBUG": _DEBUG, "TRACE": _DEBUG}
# How soon the thread notices that the last cluster was dropped without stop(); lines themselves wake it at once.
_POLL_MS = 1000
_JOIN_SECONDS = 2.0
_GREEN_POLL_SECONDS = 0.005
_DEFERRED_LINES_MAX = 4096

# Signal handlers stop clusters, also while their thread is in here.
_lock = threading.RLock()
# One entry per cluster that runs. A call that Ctrl-C cut short can be repeated: entries are not counted.
_owners: set[object] = set()
# Those dropped without stop(). A finaliser may run anywhere, also under the lock, so it only appends.
_abandoned: list[object] = []
_thread: threading.Thread | None = None
# If eventlet patches the process while a real thread runs, the locks of log handlers become green, and using one from
# that thread can deadlock the application. The thread leaves its lines here, and they are emitted when a cluster stops.
_deferred: deque[_chronik.LogRecord] = deque(maxlen=_DEFERRED_LINES_MAX)


def acquire(owner: object) -> None:
    """One more cluster runs; the first starts the thread."""
    global _thread
    # Here and not on the thread: a fork in the middle of an import leaves the child half a module.
    import logging  # noqa: F401

    with _lock:
        _unregister_abandoned()
        _owners.add(owner)
        if _thread is None:
            _chronik.subscribe_logs()
            green = clock.green_library("thread")
            thread = threading.Thread(target=_forward_lines, args=(green,), name="chronik-logs", daemon=True)
            thread.start()
            _thread = thread


def release(owner: object) -> None:
    """One cluster less; the last one ends the thread, after the lines queued so far. Twice is fine."""
    with _lock:
        _owners.discard(owner)
        _unregister_abandoned()
        if not _owners:
            _stop_thread()
        while _deferred:
            _emit(_deferred.popleft())


def abandon(owner: object) -> None:
    """For finalisers: one cluster less, without waiting; the thread ends by itself within ``_POLL_MS``."""
    _abandoned.append(owner)


def shut_down() -> None:
    """At interpreter exit: ends the thread whatever still runs."""
    with _lock:
        _owners.clear()
        _stop_thread()


def _stop_thread() -> None:
    global _thread
    thread = _thread
    try:
        _chronik.unsubscribe_logs()
        if thread is not None and thread is not threading.current_thread():
            thread.join(_JOIN_SECONDS)
    finally:
        _thread = None


def _unregister_abandoned() -> None:
    while _abandoned:
        _owners.discard(_abandoned.pop())


def forget_after_fork() -> None:
    """In the child of a fork the thread and whoever held the lock are gone."""
    global _thread, _lock
    _lock = threading.RLock()
    _thread = None
    _owners.clear()
    _abandoned.clear()
    _deferred.clear()


def _forward_lines(green: ModuleType | None) -> None:
    while (lines := _chronik.next_log_lines(0 if green else _POLL_MS)) is not None:
        patched_by = clock.green_library("thread")
        if green is None and patched_by is not None and patched_by.__name__ == "eventlet":
            _deferred.extend(lines)
        else:
            for line in lines:
                _emit(line)
        if _abandoned and _unsubscribe_if_all_abandoned():
            return
        if green:
            green.sleep(0 if lines else _GREEN_POLL_SECONDS)


def _unsubscribe_if_all_abandoned() -> bool:
    global _thread
    # Whoever holds the lock settles the count itself, and may be waiting for this thread.
    if not _lock.acquire(blocking=False):
        return False
    try:
        _unregister_abandoned()
        if _owners:
            return False
        _chronik.unsubscribe_logs()
        _thread = None
        return True
    finally:
        _lock.release()


def _emit(line: _chronik.LogRecord) -> None:
    import logging

    logger = logging.getLogger("chronik" if line.node is None else f"chronik.node.{line.node}")
    level = _LEVELS.get(line.level, _INFO)
    if not logger.isEnabledFor(level):
        return
    record = logger.makeRecord(logger.name, level, line.target, 0, line.text, (), None, line.target)
    record.created = line.at_ms / 1000
    record.msecs = line.at_ms % 1000
    record.chronik_cluster = line.cluster
    record.chronik_target = line.target
    logger.handle(record)
