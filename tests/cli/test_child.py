"""`chronik cluster start --child` prints one line of JSON, and runs until its standard input ends."""

import contextlib
import json
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import chronik
from chronik.testing import wait_for
from tests.support.cli import CHRONIK, ENVIRONMENT, run
from tests.support.control import Control
from tests.support.platforms import OWN_CONSOLE, request_stop
from tests.support.ports import is_listening

CHILD = [*CHRONIK, "cluster", "start", "--child"]
# Starts the command in its arguments, and passes its first line on.
PARENT = """import subprocess, sys
child = subprocess.Popen(sys.argv[1:], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
print(child.stdout.readline(), flush=True)
sys.stdin.read()"""


@contextlib.contextmanager
def started(*command: str) -> Iterator[tuple[subprocess.Popen[bytes], Any]]:
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen(command, env=ENVIRONMENT, creationflags=OWN_CONSOLE, **pipes) as process:
        try:
            yield process, json.loads(process.stdout.readline())
        finally:
            process.kill()


def test_child_prints_only_its_addresses_and_stops_when_its_input_ends():
    with started(*CHILD) as (process, ready):
        assert list(ready) == ["bootstrap_servers", "control_url", "schema_registry_url", "version"]
        assert (ready["schema_registry_url"], ready["version"]) == (None, chronik.__version__)
        process.stdin.write(b"ignored\n" * 20_000)
        process.stdin.flush()
        run(ready["bootstrap_servers"], "topics create orders")
        control = Control(ready["control_url"])
        assert (control("nodes"), control("topics")) == ([1, 2, 3], ["orders"])
        # A warning goes only to the response, because it would block the call if the pipe were full.
        assert control.post("remove_node", '{"node": 3}')[1]["warnings"]
        control("nodes/2/freeze")
        assert process.communicate(timeout=60) == (b"", b"")
        assert process.returncode == 0


def test_child_reports_optional_services_and_stops_at_a_signal():
    with started(*CHILD, "--nodes", "1", "--schema-registry", "--http") as (process, ready):
        assert ready["schema_registry_url"].startswith("http://")
        assert ready["http_url"].startswith("http://")
        request_stop(process)
        assert process.wait(60) == 0


def test_child_stops_when_its_parent_is_killed():
    with started(sys.executable, "-c", PARENT, *CHILD, "--nodes", "1") as (parent, ready):
        port = int(ready["bootstrap_servers"].rpartition(":")[2])
        assert is_listening(port)
        parent.kill()
        wait_for(lambda: not is_listening(port), 60)
