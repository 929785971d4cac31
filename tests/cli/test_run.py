"""`chronik run` starts a cluster, runs a command against it, and exits with the command's status."""

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from chronik._cli import arguments
from chronik._cli.run_setup import cluster_options
from tests.support.cli import CHRONIK, ENVIRONMENT
from tests.support.platforms import needs_signals, skip_on_windows
from tests.support.ports import free_ports, is_listening
from tests.support.tiers import slow

UNITTEST_MODULE = """
import os, unittest
from confluent_kafka import Producer

# Like many suites, this one has a fixed address and reads variables at import time.
ADDRESS, URL = "127.0.0.1:{port}", os.environ["BROKER_URL"]

class Orders(unittest.TestCase):
    def test_produce(self):
        self.assertEqual(URL, "kafka://" + ADDRESS)
        producer = Producer({{"bootstrap.servers": ADDRESS}})
        producer.produce("orders", b"hello")
        self.assertEqual(producer.flush(60), 0)
        topics = producer.list_topics(timeout=60).topics
        self.assertEqual({{name: len(topics[name].partitions) for name in topics}}, {{"orders": 3, "bills": 2}})
"""
# A script that prints the signals that it receives, and exits with status 7 on SIGTERM.
SIGNAL_REPORTER = """
import signal, sys
numbers = {signal.SIGINT, signal.SIGHUP, signal.SIGTERM}
assert not signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
if sys.argv[1:]:
    import os; os.setpgid(0, 0)
print("ready", flush=True)
while (number := signal.sigwait(numbers)) != signal.SIGTERM:
    print(signal.Signals(number).name, flush=True)
sys.exit(7)
"""


def run(*words: object, cwd: Path | None = None) -> subprocess.CompletedProcess[str]:
    command = [*CHRONIK, "run", *map(str, words)]
    return subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, env=ENVIRONMENT, cwd=cwd)


def test_a_unittest_module_runs_without_edits(tmp_path):
    (port,) = free_ports(1)
    (tmp_path / "test_orders.py").write_text(UNITTEST_MODULE.format(port=port))
    options = ["--port", port, "--env", "BROKER_URL=kafka://{address}", "--topic", "bills:2"]
    options += ["--set", "KAFKA_NUM_PARTITIONS=3", "--set", "KAFKA_HEAP_OPTS=-Xmx1G"]
    done = run(*options, "--", sys.executable, "-m", "unittest", cwd=tmp_path)
    assert (done.returncode, "Ran 1 test" in done.stderr) == (0, True), done.stderr
    assert "chronik: warning: KAFKA_HEAP_OPTS has no effect" in done.stderr
    assert not is_listening(port)


@skip_on_windows("needs bash; tests/windows runs a batch file")
def test_a_shell_script_reaches_the_cluster_and_sets_the_exit_status():
    # Sends ApiVersions v0 with the correlation id "ping", which the response repeats.
    script = r"""
        exec 3<>"/dev/tcp/$HOST/$PORT"
        printf '\0\0\0\12\0\22\0\0ping\377\377' >&3
        head -c 8 <&3 | tail -c 4
        echo " $ALL $1"
        exit 5"""
    variables = ["--env", "HOST={host}", "--env", "PORT={port}", "--env", "ALL"]
    done = run("--quiet", "--nodes", 2, *variables, "--", "bash", "-c", script, "script", "--help")
    response, servers, argument = done.stdout.split()
    assert (done.returncode, done.stderr, response, servers.count(","), argument) == (5, "", "ping", 1, "--help")


@needs_signals
def test_command_killed_by_a_signal_gives_status_128_plus_the_signal_number():
    done = run("--port", "auto", "sh", "-c", 'test -n "$KAFKA_BOOTSTRAP_SERVERS" && kill -PIPE $$')
    assert done.returncode == 128 + signal.SIGPIPE


@needs_signals
def test_signals_are_forwarded():
    command = [*CHRONIK, "run", "-q", "--port", "auto", "--", sys.executable, "-c", SIGNAL_REPORTER]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, start_new_session=True) as process:
        try:
            assert process.stdout.readline() == "ready\n"
            for number in (signal.SIGINT, signal.SIGHUP):
                process.send_signal(number)
                assert process.stdout.readline() == f"{number.name}\n"
        finally:
            process.terminate()
    assert process.returncode == 7


@needs_signals
def test_ctrl_c_is_not_forwarded_because_the_terminal_sends_it_to_the_command():
    # The `SIGNAL_REPORTER` script leaves the terminal's foreground process group, so it receives only the signals that
    # `chronik run` forwards.
    command = [*CHRONIK, "run", "-q", "--port", "auto", "--", sys.executable, "-c", SIGNAL_REPORTER, "detach"]
    with_terminal = (
        "import fcntl, os, sys, termios; fcntl.ioctl(0, termios.TIOCSCTTY); os.execv(sys.argv[1], sys.argv[1:])"
    )
    keyboard, terminal = os.openpty()
    with (
        open(keyboard, "r+b", buffering=0) as typed,
        open(terminal, "rb") as stdin,
        subprocess.Popen(
            [sys.executable, "-c", with_terminal, *command], stdin=stdin, stdout=subprocess.PIPE, start_new_session=True
        ) as process,
    ):
        try:
            assert process.stdout.readline() == b"ready\n"
            typed.write(b"\x03")
            # The terminal echoes ^C after it has sent the signal.
            assert typed.read(1) == b"^"
        finally:
            process.terminate()
        assert process.stdout.read() == b""
    assert process.returncode == 7


@pytest.mark.parametrize(
    ("words", "status", "message"),
    [
        ("--port auto", 2, "no command to run"),
        ("--port auto -- no-such-command", 127, "command not found: 'no-such-command'"),
        ("--port auto -- ./invalid.exe", 126, "check that it is an executable file"),
        ("--port BUSY -- true", 1, "choose another address with --port"),
        ("--port many -- true", 2, "--port: 'many' is not a port"),
        ("--port auto,auto --nodes 3 -- true", 2, "2 ports for 3 nodes"),
        ("--port auto --set num.partitions -- true", 2, "expected NAME=VALUE"),
    ],
)
@slow("starts the command for each error")
def test_an_error_is_one_line(words, status, message, tmp_path):
    (tmp_path / "invalid.exe").write_text("not a program")
    with socket.create_server(("127.0.0.1", 0)) as busy:
        done = run("-q", *words.replace("BUSY", str(busy.getsockname()[1])).split(), cwd=tmp_path)
    (line,) = done.stderr.splitlines()
    assert (done.returncode, message in line) == (status, True), line


@pytest.mark.parametrize(
    ("words", "ports"), [("", [9092]), ("--nodes 2", [9092, 9093]), ("--env A", [0]), ("--port 5,7", [5, 7])]
)
def test_the_default_port_is_fixed_unless_the_command_reads_a_variable(words, ports):
    options = arguments.parse(arguments.build_parser(), ["run", *words.split(), "--", "true"])
    assert cluster_options(options)["ports"] == ports


@pytest.mark.parametrize(
    ("words", "port"),
    [("", False), ("--schema-registry", 8081), ("--schema-registry --env A", True), ("--schema-registry 7", 7)],
)
def test_the_registry_port_is_fixed_if_the_kafka_port_is(words, port):
    options = arguments.parse(arguments.build_parser(), ["run", *words.split(), "--", "true"])
    assert cluster_options(options)["schema_registry"] == port
