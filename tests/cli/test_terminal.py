"""The commands in a terminal: width, control characters, confirmation prompts, progress bars and tab completion."""

import contextlib
import os
import select
import shutil
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from chronik.testing import wait_for
from tests.support.cli import CHRONIK, ENVIRONMENT, command_arguments, run, run_json

termios = pytest.importorskip(
    "termios", reason="needs Unix: Windows has no POSIX terminals; tests/windows covers its console"
)
fcntl = pytest.importorskip("fcntl")

pytestmark = pytest.mark.chronik(nodes=1)

# Makes stdin the controlling terminal and then executes the command. Shells enable line editing only there.
EXEC_WITH_CONTROLLING_TERMINAL = (
    "import fcntl, os, sys, termios; fcntl.ioctl(0, termios.TIOCSCTTY, 0); os.execvp(sys.argv[1], sys.argv[1:])"
)


class Terminal:
    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._shown = b""

    def type(self, text: str) -> None:
        os.write(self._descriptor, text.encode())

    def read_until(self, text: str) -> str:
        """Waits for `text` and returns the output since the previous call, up to and including `text`."""

        def is_shown() -> bool:
            with contextlib.suppress(OSError):
                if select.select([self._descriptor], [], [], 0.1)[0]:
                    self._shown += os.read(self._descriptor, 1 << 16)
            return text.encode() in self._shown

        try:
            wait_for(is_shown, 30)
        except TimeoutError:
            pytest.fail(f"no {text!r} in {self._shown!r}")
        before, _, self._shown = self._shown.partition(text.encode())
        return before.decode() + text


@contextlib.contextmanager
def terminal(command: list[str], columns: int = 80, **variables: str) -> Iterator[Terminal]:
    test_end, child_end = os.openpty()
    fcntl.ioctl(child_end, termios.TIOCSWINSZ, struct.pack("4H", 24, columns, 0, 0))
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    with subprocess.Popen(
        [sys.executable, "-S", "-c", EXEC_WITH_CONTROLLING_TERMINAL, *command],
        stdin=child_end,
        stdout=child_end,
        stderr=child_end,
        env=ENVIRONMENT | {"TERM": "xterm", "PATH": path, "PYTHONUTF8": "1"} | variables,
        start_new_session=True,
    ) as process:
        try:
            yield Terminal(test_end)
        finally:
            process.kill()
            os.close(test_end)
            os.close(child_end)


def test_table_is_truncated_in_a_terminal_but_not_in_a_pipe(chronik_cluster):
    name = f"orders-{'x' * 200}-v2"
    chronik_cluster.create_topic(name)
    with terminal(CHRONIK + command_arguments(chronik_cluster, "topics"), columns=50) as screen:
        lines = screen.read_until("(1 more column with --json)").splitlines()
    assert max(map(len, lines)) == 50
    assert lines[1].startswith("orders-x...xxxxx-v2")
    assert run(chronik_cluster, "topics").lines[1].startswith(name)


@pytest.mark.parametrize("options", ["", "--json", "-K :"])
def test_no_control_character_of_a_record_reaches_a_terminal(chronik_cluster, options):
    control_characters = "\x1b[2J\x07\x7f\x9b\u202e"
    run(
        chronik_cluster,
        "produce t --format raw -k",
        control_characters,
        "-H",
        f"h={control_characters}",
        input=f"{control_characters}over".encode(),
    )
    with terminal(CHRONIK + command_arguments(chronik_cluster, f"consume t {options}")) as screen:
        shown = screen.read_until("over")
    assert shown.replace("\r\n", "").isprintable()
    assert "1b[2J" in shown
    assert options or "node 1 (rack-1)" in shown


def test_delete_asks_for_confirmation(chronik_cluster):
    chronik_cluster.create_topic("t")
    for typed, expected, remaining in (("\n", "nothing was deleted", 1), ("y\n", "deleted topic t", 0)):
        with terminal(CHRONIK + command_arguments(chronik_cluster, "topics delete t")) as screen:
            screen.read_until("[y/N]")
            screen.type(typed)
            screen.read_until(expected)
        assert len(run_json(chronik_cluster, "topics")) == remaining


def test_slow_produce_shows_a_progress_bar(chronik_cluster, tmp_path):
    (tmp_path / "lines").write_text("a\nb\n")
    command = CHRONIK + command_arguments(chronik_cluster, "produce t", tmp_path / "lines")
    with chronik_cluster.intercept(api="Produce", delay=0.6), terminal(command) as screen:
        assert "####] 100% 2 records" in screen.read_until("wrote 2 records")


SHELLS = {
    "bash": ("--norc", 'eval "$(chronik completion bash)"'),
    "zsh": ("-f", 'autoload compinit; compinit -D -u; eval "$(chronik completion zsh)"'),
    "fish": ("--no-config", "set fish_autosuggestion_enabled 0; chronik completion fish | source"),
}
OTHER_SHELL = pytest.mark.extended(reason="needs a shell other than bash")


@pytest.mark.parametrize("shell", [pytest.param(name, marks=() if name == "bash" else OTHER_SHELL) for name in SHELLS])
def test_tab_completes_commands_options_names_and_files(chronik_cluster, tmp_path, shell):
    if shutil.which(shell) is None:
        pytest.skip(f"no {shell}")
    (tmp_path / "input.txt").write_text("a\n")
    chronik_cluster.create_topic("orders")
    run(chronik_cluster, "groups reset --topic orders --to end", "app:a b;c")
    flag, setup = SHELLS[shell]
    variables = {"CHRONIK_BOOTSTRAP_SERVER": chronik_cluster.bootstrap_servers, "HOME": str(tmp_path), "TERM": "dumb"}
    with terminal([shell, flag], 200, **variables) as screen:
        for line, expected in (
            (f"cd; {setup}; printf 'set%s' up", "setup"),
            ("chronik prod\tord\tinp\t", "wrote 1 record to orders"),
            ("chronik consume orders --verb\t--from=yest\t--at ra\t", "value   a"),
            ("chronik groups describe app:\t", "group app:a b;c (classic)"),
        ):
            screen.type(f"{line}\n")
            screen.read_until(expected)
