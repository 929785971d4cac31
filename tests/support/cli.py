"""Runs the `chronik` command, in the test process or in a child process."""

import contextlib
import functools
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple
from unittest import mock

from chronik import cli
from chronik._cli.arguments import build_parser
from chronik.testing import wait_for
from tests.support.platforms import OWN_CONSOLE

CHRONIK = [sys.executable, "-m", "chronik"]
# Runs the command with Python's SIGINT handler, because a shell's background jobs start with SIGINT ignored.
INTERRUPTIBLE = """import signal, sys, chronik.cli
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.exit(chronik.cli.main())"""
# The environment without `CHRONIK_*` variables, because a developer's settings could point to a real cluster.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("CHRONIK_")}
# Building the parser takes longer than most commands, so the commands in this process share one.
shared_parser = functools.cache(build_parser)


class CommandResult(NamedTuple):
    output: bytes
    errors: str

    @property
    def lines(self) -> list[str]:
        return [" ".join(line.split()) for line in self.output.decode().splitlines()]

    @property
    def objects(self) -> list[Any]:
        return [json.loads(line) for line in self.output.splitlines()]


def command_arguments(target: Any, line: str, *extra: object) -> list[str]:
    """Returns the arguments of a command that connects to `target`, which is a cluster, a node or an address."""
    return [*line.split(), *map(str, extra), "-b", getattr(target, "bootstrap_servers", target)]


def run(target: Any, line: str, *extra: object, input: bytes = b"", code: int = 0) -> CommandResult:
    """Runs a command and asserts its exit code. It runs in this process, to avoid starting an interpreter."""
    with contextlib.ExitStack() as stack:
        stdin, stdout, stderr = (stack.enter_context(tempfile.TemporaryFile("w+", encoding="utf-8")) for _ in range(3))
        os.write(stdin.fileno(), input)
        os.lseek(stdin.fileno(), 0, os.SEEK_SET)
        stack.enter_context(mock.patch.multiple(sys, stdin=stdin, stdout=stdout, stderr=stderr))
        stack.enter_context(mock.patch.dict(os.environ, CHRONIK_COMMAND_CONFIG=""))
        stack.enter_context(mock.patch("chronik._cli.arguments.build_parser", shared_parser))
        try:
            exit_code = cli.main(command_arguments(target, line, *extra))
        except SystemExit as exit:
            exit_code = exit.code
        stdout.seek(0)
        stderr.seek(0)
        result = CommandResult(stdout.buffer.read(), stderr.read())
    assert exit_code == code, result.errors
    return result


def run_json(target: Any, line: str, *extra: object) -> Any:
    """Runs a command with `--json` and returns the single JSON value that it prints."""
    (only,) = run(target, line, *extra, "--json").objects
    return only


@contextlib.contextmanager
def run_in_background(arguments: list[str], output: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a command in a subprocess until the block ends. Its stdin is a pipe; stdout and stderr go to `output`."""
    with (
        output.open("wb") as file,
        subprocess.Popen(
            [sys.executable, "-c", INTERRUPTIBLE, *arguments],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=file,
            stderr=file,
            env=ENVIRONMENT,
            creationflags=OWN_CONSOLE,
        ) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def wait_for_text(output: Path, text: str) -> None:
    wait_for(lambda: text in output.read_text(), 60, f"{text!r} in {output}")
