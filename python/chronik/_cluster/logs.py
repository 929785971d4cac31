"""Forwards node logs to Python's ``logging``.

A node's lines go to the logger ``chronik.node.<id>``, and all other lines to ``chronik``.

Nodes put their lines into a bounded queue in Rust and never wait for Python. One daemon thread forwards them. It
starts with the first cluster and is joined when the last cluster stops.

Under gevent and eventlet that thread is a greenlet. It must not wait in the extension, which would block all other
greenlets, so it polls the queue. A real thread is not an option: it would share green locks with the log handlers.
"""

import threading
from collections import deque
from types import ModuleType
lazy import logging

from .. import _chronik
from .._common import clock

# The numeric levels of `logging`. That module is slow to import, so it is imported only when the first cluster starts.
_DEBUG, _INFO, _WARNING, _ERROR = 10, 20, 30, 40
_LEVELS = {"ERROR": _ERROR, "WARN": _WARNING, "INFO": _INFO, "DEBUG": _DEBUG, "TRACE": _DEBUG}
# How often the thread checks for a breakpoint. New lines wake it immediately.
_POLL_MS = 500
_JOIN_SECONDS = 2.0
_GREEN_POLL_SECONDS = 0.005
_DEFERRED_LINES_MAX = 4096

# Reentrant, because a signal handler may stop a cluster while its thread holds the lock.
_lock = threading.RLock()
# One token per running cluster. This is a set instead of a counter, so that a call that was interrupted by Ctrl-C can
# safely be repeated.
_owners: set[object] = set()
_thread: threading.Thread | None = None
# If eventlet patches the process while a real thread runs, the locks of log handlers become green, and using one from
# that thread can deadlock the application. The thread leaves its lines here, and they are emitted when a cluster stops.
_deferred: deque[_chronik.LogRecord] = deque(maxlen=_DEFERRED_LINES_MAX)


def acquire(owner: object) -> None:
    """Registers a running cluster, and starts the forwarding thread if it is not running."""
    global _thread
    # Resolves the lazy import on this thread, not on the forwarding thread. A fork during a background import would
    # leave the child with a partially initialized module.
    logging.getLogger  # noqa: B018

    with _lock:
        _owners.add(owner)
        if _thread is None:
            _chronik.subscribe_logs()
            green = clock.active_greenlet_library("thread")
            thread = threading.Thread(target=_forward_lines, args=(green,), name="chronik-logs", daemon=True)
            thread.start()
            _thread = thread


def release(owner: object) -> None:
    """Unregisters a cluster. Calling this twice for the same cluster has no further effect.

    After the last cluster, the thread forwards the remaining lines and exits.
    """
    with _lock:
        _owners.discard(owner)
        if not _owners:
            _stop_thread()
        while _deferred:
            _emit(_deferred.popleft())


def shut_down() -> None:
    """Stops the thread at interpreter exit, even if clusters are still running."""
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


def forget_after_fork() -> None:
    """Resets the state in the child of a fork, where the forwarding thread and any holder of the lock do not exist."""
    global _thread, _lock
    _lock = threading.RLock()
    _thread = None
    _owners.clear()
    _deferred.clear()


def _forward_lines(green: ModuleType | None) -> None:
    while (lines := _chronik.next_log_lines(0 if green else _POLL_MS)) is not None:
        # A breakpoint may be on the thread of a wait, which then cannot see it.
        clock.watch_debugger()
        patched_by = clock.active_greenlet_library("thread")
        if green is None and patched_by is not None and patched_by.__name__ == "eventlet":
            _deferred.extend(lines)
        else:
            for line in lines:
                _emit(line)
        if green:
            green.sleep(0 if lines else _GREEN_POLL_SECONDS)


def _emit(line: _chronik.LogRecord) -> None:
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
