"""`chronik run --explore`, `--replay` and `--application`."""

import re
import shlex
import subprocess
import sys

import pytest

from tests.support.cli import CHRONIK, ENVIRONMENT
from tests.support.platforms import IS_WINDOWS
from tests.support.tiers import slow

# Writes a bill, and then that it is done. A kill in between makes it write the bill again.
APPLICATION = """
import os, time
from chronik.testing import Connection
with Connection(os.environ["KAFKA_BOOTSTRAP_SERVERS"]) as connection:
    print("writing")
    connection.produce("bills", [b"a"])
    connection.produce("done", [b"a"])
time.sleep(600)
"""
CHECK = """
import os
from chronik.testing import Connection, wait_for
with Connection(os.environ["KAFKA_BOOTSTRAP_SERVERS"], client_id="check") as connection:
    wait_for(lambda: connection.fetch("done").records, 60)
    assert len(connection.fetch("bills").records) == 1, "billed twice"
"""
CLUSTER = ["--port", "auto", "--topic", "bills", "--topic", "done"]


@pytest.fixture
def chronik_run(tmp_path):
    (tmp_path / "app.py").write_text(APPLICATION)
    (tmp_path / "check.py").write_text(CHECK)

    def run(*arguments, code):
        command = [*CHRONIK, "run", *arguments]
        environment = ENVIRONMENT | {"TMPDIR": str(tmp_path)}
        result = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=False)
        assert result.returncode == code, result.stdout + result.stderr
        return result.stdout + result.stderr

    return run


def with_application(*options):
    return [
        *CLUSTER,
        "--application",
        shlex.join([sys.executable, "app.py"]),
        *options,
        "--",
        sys.executable,
        "check.py",
    ]


@slow("starts two interpreters for each of nine runs")
def test_a_kill_of_the_application_is_found_and_its_replay_command_works(chronik_run):
    # The check reads each topic once, so it would also fail under `lag`.
    without = ("--explore-without=lose_response", "--explore-without=lag")
    output = chronik_run(*with_application("--explore", *without, "--explore-runs=2", "--explore-jobs=2"), code=1)
    assert "Duplicates: 'bills' has 2 records; without the fault it has 1." in output
    assert "Accept: --explore-accept duplicates@kill" in output
    assert "AssertionError: billed twice" in output
    assert "writing\n[chronik: killed]\nwriting\n" in output
    replay = shlex.split(re.search("Replay: chronik run (.*)", output)[1])
    assert "chronik: The application was killed just" in chronik_run(*replay, code=1)


@slow("starts two interpreters for each of three runs")
def test_the_token_of_a_baseline_is_tried_first_and_its_finding_is_accepted(chronik_run, tmp_path):
    entry = f"{shlex.join([sys.executable, 'check.py'])}  duplicates@kill  kill_after@Produce:bills/0#1"
    (tmp_path / "known").write_text(entry)
    options = ("--explore", "--explore-runs=1", "--baseline=known", "--explore-time=600")
    output = chronik_run(*with_application(*options), code=0)
    assert "but duplicates@kill is in the baseline" in output
    assert re.search(r"\d+ left for lack of time", output)


@slow("starts two interpreters for each of nine runs")
@pytest.mark.skipif(IS_WINDOWS, reason="Windows has no signals")
def test_a_command_that_a_signal_kills_is_not_accepted_as_duplicates(chronik_run, tmp_path):
    (tmp_path / "check.py").write_text(CHECK.replace('"billed twice"', "os.kill(os.getpid(), 9)"))
    without = ("--explore-without=lose_response", "--explore-without=lag")
    options = ("--explore", *without, "--explore-runs=2", "--explore-accept=duplicates@kill")
    output = chronik_run(*with_application(*options), code=1)
    assert "Crash: the command was killed by signal 9" in output


@pytest.mark.parametrize(
    ("token", "code", "text"),
    [
        ("kill_before@Produce:bills/0#1", 0, "killed just before the write of record 1 to bills/0 reached"),
        ("kill_after@Produce:bills/0#1", 1, "billed twice"),
        (
            "kill_after@Produce:bills/0#2",
            1,
            "point not reached: kill_after@Produce:bills/0#2; the run ended after #1",
        ),
    ],
)
def test_replay_kills_the_application(chronik_run, token, code, text):
    assert text in chronik_run(*with_application("--replay", token), code=code)


@pytest.mark.parametrize(
    ("arguments", "code", "text"),
    [
        (["--explore", "--", sys.executable, "-S", "-c", ""], 1, "no Kafka client sent a request"),
        (["--explore", "--", sys.executable, "-S", "-c", "1 / 0"], 1, "ZeroDivisionError"),
        (["--explore", "--", "no-such-program"], 127, "command not found"),
        (["--replay", "evict", "--", "true"], 2, "--replay: 'evict' is not a fault"),
        (["--explore", "--explore-also", "markers", "--", "true"], 2, "did you mean 'marker'"),
        (["--explore", "--explore-jobs=2", "--port=9", "--", "true"], 2, "cannot share fixed ports"),
        (["--explore-duplicates", "--", "true"], 2, "has no effect without --explore"),
        (["--baseline-update", "--", "true"], 2, "--baseline-update has no effect without --explore"),
        (["--explore", "--baseline=known", "--", "true"], 2, "cannot read the baseline known"),
        (["--application", "java '", "--", "true"], 2, "no closing quotation"),
    ],
)
def test_bad_input_gets_a_clear_error_and_leaves_no_files(chronik_run, tmp_path, arguments, code, text):
    assert text in chronik_run("--port", "auto", *arguments, code=code)
    assert list(tmp_path.glob("chronik-*")) == []
