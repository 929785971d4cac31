"""``chronik run``: runs a command while a cluster is running, and exits with the command's status."""

from __future__ import annotations

import contextlib
import os
import signal
import sys
import threading
from argparse import Namespace
from collections.abc import Iterator, Mapping
from typing import Any

from .._cluster import launch
from ..errors import InvalidValueError
from .failures import UsageError
from .properties import SERVER_VARIABLE
from .run_cluster import running_cluster
from .terminal import print_notice

DEFAULT_PORT = "9092"
DEFAULT_VARIABLE = "KAFKA_BOOTSTRAP_SERVERS"
DEFAULT_REGISTRY_PORT = 8081
REGISTRY_VARIABLE = "SCHEMA_REGISTRY_URL"
# The exit statuses that POSIX shells use for the same failures.
_EXIT_NOT_EXECUTABLE = 126
_EXIT_NOT_FOUND = 127
_EXIT_SIGNAL_BASE = 128

_FORWARDED_SIGNALS = {signal.SIGHUP, signal.SIGINT, signal.SIGQUIT, signal.SIGTERM, signal.SIGUSR1, signal.SIGUSR2}
_KEYBOARD_SIGNALS = {signal.SIGINT, signal.SIGQUIT}
# Python ignores these signals. They are reset to their defaults for the command, which would inherit that otherwise.
_RESET_SIGNALS = (signal.SIGPIPE, signal.SIGXFSZ)


def run_command(options: Namespace) -> int:
    """Starts the cluster, runs the command, stops the cluster, and returns the command's exit status."""
    from ..cluster import Cluster

    if not options.words:
        raise UsageError("no command to run; put it after --, as in `chronik run -- python -m unittest`")
    try:
        templates = launch.parse_variables("--env", options.env or [DEFAULT_VARIABLE])
        if options.schema_registry or launch.needs_schema_registry(templates):
            options.schema_registry = options.schema_registry or True
            templates.setdefault(REGISTRY_VARIABLE, "{schema_registry_url}")
        cluster = Cluster(**cluster_options(options))
    except InvalidValueError as error:
        raise UsageError(str(error)) from None
    # Threads inherit the signal mask, so the signals must be blocked before the cluster starts its threads.
    with _blocked_signals() as original_mask, running_cluster(cluster, "--port"):
        if not options.quiet:
            web_ui = f", web UI at {cluster.http_url}" if options.http else ""
            registry = f", Schema Registry at {cluster.schema_registry_url}" if options.schema_registry else ""
            print_notice(f"chronik: listening on {cluster.bootstrap_servers}{registry}{web_ui}")
        variables = launch.render_variables(templates, cluster)
        return _spawn_and_wait(
            options.words, {**os.environ, SERVER_VARIABLE: cluster.bootstrap_servers, **variables}, original_mask
        )


def cluster_options(options: Namespace) -> dict[str, Any]:
    """Returns the options of the cluster. With ``--env``, which passes the address on, the port defaults to auto."""
    port = options.port or ("auto" if options.env else DEFAULT_PORT)
    listen = launch.parse_listen("--port", port, options.nodes)
    # A suite that expects Kafka on a fixed port expects the registry on its customary one.
    uses_default_registry_port = options.schema_registry is True and any(listen["ports"])
    return {
        **listen,
        "schema_registry": DEFAULT_REGISTRY_PORT if uses_default_registry_port else options.schema_registry or False,
        "config": launch.parse_settings("--set", options.settings),
        "topics": launch.parse_topics("--topic", options.topics),
        "http": options.http or False,
        "timeline": False,
    }


@contextlib.contextmanager
def _blocked_signals() -> Iterator[set[int]]:
    original = signal.pthread_sigmask(signal.SIG_BLOCK, _FORWARDED_SIGNALS)
    try:
        yield set(original)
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
    sys.stderr.flush()
    try:
        child = os.posix_spawnp(words[0], words, environment, setsigmask=signal_mask, setsigdef=_RESET_SIGNALS)
    except (FileNotFoundError, ValueError):
        print_notice(f"chronik: command not found: {words[0]!r}; check its name and PATH")
        return _EXIT_NOT_FOUND
    except OSError as error:
        print_notice(f"chronik: cannot run {words[0]!r}: {error.strerror}; check that it is an executable file")
        return _EXIT_NOT_EXECUTABLE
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
