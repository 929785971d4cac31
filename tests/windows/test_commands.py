"""The commands on Windows: batch files, console events, job objects, the console and text encodings."""

import subprocess
import sys

import pytest

from tests.support.cli import CHRONIK, ENVIRONMENT, command_arguments, run, run_in_background, wait_for_text
from tests.support.platforms import OWN_CONSOLE, interrupt

pytestmark = pytest.mark.chronik(nodes=1)

RUN = ["run", "--quiet", "--port", "auto", "--"]
CLEAN_UP_AFTER_CTRL_C = """
import os, sys
from chronik.testing import Connection, wait_for
try:
    print("ready", flush=True)
    wait_for(lambda: False, 120)
except KeyboardInterrupt:
    with Connection(os.environ["KAFKA_BOOTSTRAP_SERVERS"]) as connection:
        assert connection.metadata().brokers
    sys.exit(7)
"""
# Types its first argument into the console and runs the command there. Prints the console's output mode.
IN_CONSOLE = """
import ctypes, msvcrt, struct, sys
from chronik import cli
kernel32, result = ctypes.windll.kernel32, ctypes.c_ulong()
sys.stdin, sys.stderr = open("CONIN$"), open("CONOUT$", "w")
keyboard, screen = (msvcrt.get_osfhandle(stream.fileno()) for stream in (sys.stdin, sys.stderr))
for key in sys.argv[1]:
    event = struct.pack("HiHHHHI", 1, True, 1, 13 if ord(key) == 13 else 0, 0, ord(key), 0)
    assert kernel32.WriteConsoleInputW(keyboard, event, 1, ctypes.byref(result))
assert cli.main(sys.argv[2:]) == 0
kernel32.GetConsoleMode(screen, ctypes.byref(result))
print(result.value)
"""
ENABLE_VIRTUAL_TERMINAL_PROCESSING = 4


@pytest.mark.parametrize("name", ["check", "./tools/check"])
def test_run_finds_a_batch_file_and_returns_its_status(tmp_path, name):
    tools = tmp_path / "tools"
    tools.mkdir()
    (tools / "check.cmd").write_text("@echo %~1 %KAFKA_BOOTSTRAP_SERVERS%\n@exit 5\n")
    # npm and Gradle install a shell script next to the batch file.
    (tools / "check").write_text("#!/bin/sh\n")
    environment = ENVIRONMENT | {"PATH": f"{tools};{ENVIRONMENT['PATH']}"}
    done = subprocess.run(
        [*CHRONIK, *RUN, name, "two words"], env=environment, cwd=tmp_path, capture_output=True, check=False
    )
    assert done.returncode == 5, done.stderr
    assert done.stdout.startswith(b"two words 127.0.0.1:")


def test_run_returns_the_status_of_a_crash():
    crash = "import ctypes; ctypes.windll.kernel32.ExitProcess(0xC0000005)"
    assert subprocess.call([*CHRONIK, *RUN, sys.executable, "-c", crash]) == 0xC0000005


def test_run_keeps_the_cluster_while_the_command_handles_ctrl_c(tmp_path):
    output = tmp_path / "output"
    with run_in_background([*RUN, sys.executable, "-c", CLEAN_UP_AFTER_CTRL_C], output) as process:
        wait_for_text(output, "ready")
        interrupt(process)
        assert process.wait(60) == 7, output.read_text()


def test_terminating_run_terminates_the_command():
    command = [*CHRONIK, *RUN, sys.executable, "-c", CLEAN_UP_AFTER_CTRL_C]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert process.stdout.readline() == "ready\n"
        process.terminate()
        # A command that survived would eventually print its timeout error.
        assert process.stdout.read() == ""


def test_ctrl_c_stops_produce_while_its_pipe_is_idle(chronik_cluster, tmp_path):
    with run_in_background(command_arguments(chronik_cluster, "produce orders"), tmp_path / "output") as process:
        process.stdin.write(b"one\n")
        chronik_cluster.wait_for_records("orders", timeout=60)
        interrupt(process)
        assert process.wait(60) == 130


def test_console_input_is_utf8_and_escape_codes_are_enabled(chronik_cluster):
    command = [sys.executable, "-c", IN_CONSOLE, "Zoë\r\x1a\r", *command_arguments(chronik_cluster, "produce orders")]
    mode = subprocess.check_output(command, env=ENVIRONMENT, creationflags=OWN_CONSOLE, timeout=60)
    assert int(mode) & ENABLE_VIRTUAL_TERMINAL_PROCESSING
    assert run(chronik_cluster, "consume orders").output == "Zoë\n".encode()


def test_pipes_carry_exact_bytes_and_utf8_text(chronik_cluster):
    def pipe(line: str, data: bytes = b"") -> bytes:
        return subprocess.check_output(CHRONIK + command_arguments(chronik_cluster, line), input=data, env=ENVIRONMENT)

    pipe("produce orders --format raw --key 東京", b"a\r\n\x1a\xff")
    assert pipe("consume orders") == b"a\r\n\x1a\xff\n"
    assert "東京\n".encode() in pipe("consume orders --verbose")


def test_nul_is_not_treated_as_a_console(chronik_cluster):
    chronik_cluster.create_topic("orders")
    command = CHRONIK + command_arguments(chronik_cluster, "topics")
    assert subprocess.call(command, stdout=subprocess.DEVNULL, env=ENVIRONMENT) == 0
