"""The commands ``chronik`` and ``chronik-server``.

``_cli`` is imported lazily so that ``chronik-server``, which does not need it, starts faster.
"""

import contextlib
import errno
import io
import os
import signal
import sys
from collections.abc import Sequence
from typing import TextIO

from . import _chronik
from ._platform import system
from .errors import ChronikError
lazy from ._cli import arguments, completion
lazy from ._cli.failures import USAGE_ERRORS, format_error
lazy from ._cli.properties import load_settings
lazy from ._cli.registry_connection import DEFAULT_URL, configured_url, open_registry
lazy from ._cli.run_cluster import run_cluster
lazy from ._cli.run_command import run_command
lazy from ._cli.terminal import print_notice
lazy from ._kafka.client.brokers import Brokers
lazy from .demo import demo

# The status that shells report for a process killed by SIGPIPE.
EXIT_UNREAD = 141


def main(args: Sequence[str] | None = None) -> int:
    """Runs the ``chronik`` command and returns its exit code."""
    try:
        return _main(args)
    except OSError as error:
        if system.is_broken_pipe(error):
            # As in `chronik demo | head -1`: the reader has closed the pipe.
            return EXIT_UNREAD
        if error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.EIO):
            raise
        _discard_stream(sys.stdout, error)
        return 1
    finally:
        _flush()


def _flush() -> None:
    """Flushes the output now, because the interpreter would print a traceback if that failed at exit."""
    for stream in (sys.stdout, sys.stderr):
        try:
            print(end="", flush=True, file=stream)
        except OSError as error:
            _discard_stream(stream, error)


def _discard_stream(stream: TextIO, error: OSError) -> None:
    os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
    if not system.is_broken_pipe(error):
        _print_error(f"cannot write the output: {error}; redirect it to another file or device")


def _print_error(text: str) -> None:
    """Prints an error. If standard error is closed, the exit status still reports the failure."""
    print_notice(f"chronik: {text}")


def _main(args: Sequence[str] | None) -> int:
    argv = sys.argv[1:] if args is None else list(args)
    if argv[:1] == ["server"]:
        # The server parses its own options, which argparse would reject.
        return _run_server(argv[1:])
    _prepare_streams()
    try:
        return _run(argv)
    except KeyboardInterrupt:
        return 130
    except ChronikError as error:
        _print_error(format_error(error))
        return 2 if isinstance(error, USAGE_ERRORS) else 1


def _prepare_streams() -> None:
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        # Python sets a stream to None if the caller has closed it.
        if getattr(sys, name) is None:
            setattr(sys, name, open(os.devnull, mode))  # noqa: SIM115
    system.configure_output(sys.stdout)
    system.configure_output(sys.stderr)
    if isinstance(sys.stdout, io.TextIOWrapper):
        # Records may contain characters that the locale cannot encode.
        sys.stdout.reconfigure(errors="backslashreplace")


def _run(argv: list[str]) -> int:
    parser = arguments.build_parser()
    if argv[:1] == [completion.COMMAND]:
        return completion.complete(parser, " ".join(argv[1:]))
    options = arguments.parse(parser, argv)
    if "run" in options:
        with contextlib.closing(Brokers(load_settings(options))) as brokers:
            options.run(brokers, options)
        # Flush here, so that the command fails if its output cannot be written.
        sys.stdout.flush()
    elif "run_on_registry" in options:
        with open_registry(configured_url(options.schema_registry) or DEFAULT_URL, load_settings(options)) as registry:
            options.run_on_registry(registry, options)
        sys.stdout.flush()
    elif options.command == "cluster":
        run_cluster(options)
    elif options.command == "run":
        return run_command(options)
    elif options.command == "completion":
        print(completion.SCRIPTS[options.shell], end="")
    elif options.command == "demo":
        return demo()
    else:
        parser.print_help()
        return 2
    return 0


def server() -> int:
    """Runs the ``chronik-server`` command, which is the same program as the standalone binary."""
    return _run_server(sys.argv[1:])


def _run_server(argv: list[str]) -> int:
    # The server handles SIGINT and SIGTERM itself. Python's handler would only defer the signal until the call returns.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    return _chronik.run_server(argv)
