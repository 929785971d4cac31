"""Runs the `chronik` command, in the test process or in a child process."""

from __future__ import annotations

import contextlib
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
from chronik.testing import wait_for

CHRONIK = [sys.executable, "-m", "chronik"]
# The children of a shell's background job ignore Ctrl-C.
INTERRUPTIBLE = """import signal, sys, chronik.cli
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.exit(chronik.cli.main())"""
# A developer's own variables may name a real cluster.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("CHRONIK_")}


class Done(NamedTuple):
    output: bytes
    errors: str

    @property
    def lines(self) -> list[str]:
        return [" ".join(line.split()) for line in self.output.decode().splitlines()]

    @property
    def objects(self) -> list[Any]:
        return [json.loads(line) for line in self.output.splitlines()]


def command_arguments(at: Any, line: str, *more: object) -> list[str]:
    """The words of a command for a cluster, a node or an address."""
    return [*line.split(), *map(str, more), "-b", getattr(at, "bootstrap_servers", at)]


def run(at: Any, line: str, *more: object, input: bytes = b"", code: int = 0) -> Done:
    """Runs a command in this process, which saves the start of an interpreter."""
    with contextlib.ExitStack() as stack:
        stdin, stdout, stderr = (stack.enter_context(tempfile.TemporaryFile("w+", encoding="utf-8")) for _ in range(3))
        os.pwrite(stdin.fileno(), input, 0)
        stack.enter_context(mock.patch.multiple(sys, stdin=stdin, stdout=stdout, stderr=stderr))
        stack.enter_context(mock.patch.dict(os.environ, CHRONIK_COMMAND_CONFIG=""))
        try:
            ended = cli.main(command_arguments(at, line, *more))
        except SystemExit as exit:
            ended = exit.code
        stdout.seek(0)
        stderr.seek(0)
        done = Done(stdout.buffer.read(), stderr.read())
    assert ended == code, done.errors
    return done


def data(at: Any, line: str, *more: object) -> Any:
    (only,) = run(at, line, *more, "--json").objects
    return only


@contextlib.contextmanager
def running(words: list[str], output: Path) -> Iterator[subprocess.Popen[bytes]]:
    """A command that goes on, with a pipe to it."""
    with (
        output.open("wb") as file,
        subprocess.Popen(
            [sys.executable, "-c", INTERRUPTIBLE, *words],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=file,
            stderr=file,
            env=ENVIRONMENT,
        ) as process,
    ):
        try:
            yield process
        finally:
            process.kill()


def wait_for_text(output: Path, text: str) -> None:
    wait_for(lambda: text in output.read_text(), 60, f"{text!r} in {output}")
