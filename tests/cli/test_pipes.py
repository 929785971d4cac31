"""The commands exit without a traceback when their output pipe is closed, as in ``chronik demo | head -1``."""

import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.tiers import slow

SCRIPTS = Path(sys.executable).parent
# 128 + SIGPIPE, the status that shells report for a process that was killed by a broken pipe.
EXIT_BROKEN_PIPE = 141

# Each command with its exit code, which must be the same whether stdout or stderr is closed.
COMMANDS = {
    "chronik --help": 0,
    "chronik --no-such-option": 2,
    "chronik cluster --config num.partitions=x": 1,
    "chronik server --check": 0,
    "chronik-server --check --kafka-port x": 2,
}


@pytest.fixture
def closed_pipe() -> Iterator[int]:
    """The write end of a pipe whose read end is closed."""
    reader, writer = os.pipe()
    os.close(reader)
    yield writer
    os.close(writer)


def run(line: str, *, stdout: int = subprocess.PIPE, stderr: int = subprocess.PIPE) -> tuple[int, str, str]:
    """Runs a command and returns its exit code, stdout and stderr."""
    program, *arguments = line.split()
    command = [SCRIPTS / program, *arguments]
    # Keep output buffered, so that Python encounters the broken pipe in its final flush instead of at the first line.
    environment = {**os.environ, "PYTHONUNBUFFERED": ""}
    done = subprocess.run(command, stdout=stdout, stderr=stderr, text=True, timeout=60, check=False, env=environment)
    return done.returncode, done.stdout or "", done.stderr or ""


@pytest.mark.parametrize("line", COMMANDS)
@slow("starts the command several times")
def test_closed_pipe_causes_no_traceback_and_keeps_the_exit_code(line: str, closed_pipe: int):
    code, _, errors = run(line, stdout=closed_pipe)
    assert code == COMMANDS[line]
    assert "Traceback" not in errors
    assert "internal error in chronik" not in errors
    assert run(line, stderr=closed_pipe)[0] == COMMANDS[line]


def test_cluster_command_exits_when_its_stdout_is_closed(closed_pipe: int):
    assert run("chronik cluster --nodes 1", stdout=closed_pipe) == (EXIT_BROKEN_PIPE, "", "")
