"""`pytest --chronik-explore`, `--chronik-replay` and the marker's `faults=`, in nested runs of pytest."""

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple
from xml.etree import ElementTree

import pytest
from coverage import CoverageData

from chronik.testing import wait_for
from tests.support.environments import (
    NESTED_PYTEST,
    QUICK_START,
    framework_environment,
    link_application_environments,
    link_chronik,
)
from tests.support.markdown import anchor, code_blocks, framework_blocks
from tests.support.paths import DOCS, ROOT
from tests.support.platforms import OWN_CONSOLE, interrupt, is_alive, needs_fork
from tests.support.ports import free_ports
from tests.support.tiers import slow

# A producer that retries without idempotence. It needs no client library, which would take longer to import than a
# run takes.
PRODUCER = """
import os, pathlib, sys, threading, time
import pytest
import chronik
from chronik.testing import Connection

def send(servers, topic, value):
    while True:
        try:
            with Connection(servers, client_id="shop") as connection:
                if connection.produce(topic, [value]).error_code == 0:
                    return
        except chronik.ChronikError:
            pass

def publish(cluster, topic="orders"):
    send(cluster.bootstrap_servers, topic, b"a")
    return [record.text for record in cluster.records(topic)]

pytestmark = [
    pytest.mark.chronik(nodes=1, topics=["orders"]),
    pytest.mark.chronik_explore(without=["slow", "error", "outage"]),
]
"""
TABLE = """
@pytest.fixture(scope="session")
def table():
    pathlib.Path("table").touch(exist_ok=False)
    yield
    assert os.name == "nt" or threading.current_thread() is threading.main_thread()
    os.remove("table")
"""
LOST = "lose_response@Produce:orders/0#1"


def run(pytester, tests, *arguments):
    pytester.makepyfile(test_shop=PRODUCER + TABLE + tests)
    return pytester.runpytest_subprocess("--tb=short", *arguments)


def fail_earlier(folder, tokens):
    """Makes the next exploration try these tokens of each test first."""
    cache = folder / ".pytest_cache/v/chronik/explore"
    cache.parent.mkdir(parents=True)
    cache.write_text(json.dumps(tokens))


def summary(result):
    """Returns the line of each test in the section `chronik explore`."""
    return dict(re.findall(r"^test_shop\.py::(\S+): (.*)", result.stdout.str(), re.MULTILINE))


def test_a_finding_is_explained_has_one_junit_entry_and_replays(pytester):
    tests = """
def test_once(chronik_cluster, chronik_topic):
    chronik_cluster.create_topic(chronik_topic)
    assert publish(chronik_cluster, chronik_topic) == ["a"]

@pytest.mark.chronik_explore(duplicates=True)
def test_accepted(chronik_cluster):
    assert publish(chronik_cluster) == ["a"]
"""
    options = ["--junitxml=junit.xml", "--chronik-explore-report=report.jsonl", "--chronik-timeline-dir=timelines"]
    result = run(pytester, tests, "--chronik-explore", "test_shop.py", "--chronik-explore-jobs=2", *options)
    result.assert_outcomes(failed=1, passed=1)
    result.stdout.fnmatch_lines(
        [
            "exploring test_shop.py::test_once: faults *, confirming FF...",
            "FAILED test_shop.py::test_once under 1 fault (run ?; failed 3 of 3 times; passes without it)",
            "  The broker * the write of record 1 to test_once-*/0, but *",
            "  Duplicates: 'test_once-*' has 2 records; without the fault it has 1.",
            '  Accept: @pytest.mark.chronik_explore(accept=[[]"duplicates@Produce/more-??????"])',
            "E   *assert [[]'a', 'a'] == [[]'a']",
        ]
    )
    assert summary(result)["test_accepted"] == (
        "2 schedules passed, 2 failed in an accepted way; not tried: kills (no application process), "
        "leader changes (no replicas), slow, error, outage, pairs"
    )
    (timeline,) = (pytester.path / "timelines").glob("*-finding-*")
    assert f"Timeline: {timeline.as_uri()}" in result.stdout.str()
    cases = ElementTree.parse(pytester.path / "junit.xml").findall(".//testcase")
    assert [[child.tag for child in case if child.tag == "failure"] for case in cases] == [["failure"], []]
    properties = [{each.get("name"): each.get("value") for each in case.iter("property")} for case in cases]
    assert properties[0]["chronik_faults"].endswith("@Produce:$1/0#1")
    assert "but duplicates are accepted" in properties[1]["chronik_not_counted"]
    assert f"  not counted: {properties[1]['chronik_not_counted']}" in result.outlines
    first, _ = map(json.loads, (pytester.path / "report.jsonl").read_text().splitlines())
    assert first["findings"][0]["token"].endswith("@Produce:$1/0#1")
    cached = json.loads((pytester.path / ".pytest_cache/v/chronik/explore").read_text())
    assert cached == {"test_shop.py::test_once": [first["findings"][0]["token"]], "test_shop.py::test_accepted": []}

    command = re.search(r"Replay: .* -m pytest (.*)", result.stdout.str())[1]
    replay = pytester.runpytest_subprocess(*shlex.split(command))
    replay.assert_outcomes(failed=1)
    replay.stdout.fnmatch_lines(["E * assert [[]'a', 'a'] == [[]'a']", "*chronik faults*", "The broker *"])


def test_the_marker_replays_faults_and_fails_if_a_point_is_not_reached(pytester):
    tests = f"""
def test_before(chronik_cluster):
    assert publish(chronik_cluster) == ["a"]

@pytest.mark.chronik(faults="{LOST}")
def test_regression(chronik_cluster):
    assert (publish(chronik_cluster), len(chronik_cluster.nodes)) == (["a", "a"], 1)

@pytest.mark.chronik(faults="lose_response@Produce:orders/0#2")
def test_late(chronik_cluster):
    publish(chronik_cluster)

@pytest.mark.chronik(faults="{LOST}")
def test_without_traffic():
    pass

@pytest.mark.xfail
@pytest.mark.chronik(faults="{LOST}")
def test_expected_to_fail_under_its_fault():
    assert False

def test_after(chronik_cluster):
    assert publish(chronik_cluster) == ["a"]
"""
    result = run(pytester, tests, "-W", "error::chronik.ChronikWarning")
    result.assert_outcomes(passed=3, failed=3)
    result.stdout.fnmatch_lines(
        [
            "point not reached: lose_response@Produce:orders/0#2; the run ended after #1; explore the test again*",
            f"point not reached: {LOST}; no Kafka client sent a request*",
        ]
    )


def test_each_test_that_is_not_explored_has_its_reason(pytester):
    tests = f"""
def test_without_traffic(chronik_cluster):
    chronik_cluster.produce("orders", "a")

def test_failing(chronik_cluster):
    assert publish(chronik_cluster) == []

def test_skipped():
    pytest.skip("not today")

@pytest.mark.xfail
def test_expected_failure():
    assert False

def test_with_a_fault(chronik_cluster):
    chronik_cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS", times=1)
    publish(chronik_cluster)

@pytest.mark.chronik(faults="{LOST}")
def test_with_a_token(chronik_cluster):
    publish(chronik_cluster)

def test_with_state(chronik_cluster):
    publish(chronik_cluster)
    pathlib.Path("database").touch(exist_ok=False)

def test_dying(chronik_cluster):
    os._exit(3)
"""
    result = run(pytester, tests, "--chronik-explore", "-rs")
    result.assert_outcomes(passed=4, failed=2, skipped=1, xfailed=1)
    assert "has explored no test" in result.stdout.str()
    assert {name: line.removeprefix("not explored: ")[:32] for name, line in summary(result).items()} == {
        "test_without_traffic": "no Kafka client sent a request t",
        "test_failing": "it fails without faults",
        "test_skipped": "it is skipped",
        "test_expected_failure": "it is expected to fail",
        "test_with_a_fault": "it injects a fault itself (inter",
        "test_with_a_token": "it replays the faults of its mar",
        "test_with_state": "its second run without faults fa",
        "test_dying": "it fails without faults",
    }
    result.stdout.fnmatch_lines(["E * assert [[]'a'] == [[]]", "the test's process exited with status 3", "*not today"])


def test_the_exception_of_a_thread_is_a_crash_even_among_many_warnings(pytester):
    tests = """
import threading, warnings

STREAM_AT_IMPORT = sys.stderr

def test_thread(chronik_cluster):
    print("logged", file=STREAM_AT_IMPORT, flush=True)
    for number in range(200):
        warnings.warn(f"deprecated {number}")
    sent = []
    connection = Connection(chronik_cluster.bootstrap_servers)
    thread = threading.Thread(target=lambda: sent.append(connection.produce("orders", [b"a"])))
    thread.start()
    thread.join()
"""
    result = run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1", "--disable-warnings")
    result.stdout.fnmatch_lines(
        ["  Crash: a thread ended with AddressError: *", "*chronik exception in a thread*", "logged"]
    )
    run(pytester, tests, "--chronik-replay", LOST).assert_outcomes(failed=1)


HIDDEN_FAILURES = """
import asyncio

def test_subtest(chronik_cluster, subtests):
    with subtests.test("before the write"):
        pass
    with subtests.test("the write"):
        assert publish(chronik_cluster) == ["a"]

def test_plugin(chronik_cluster, request):
    request.node.is_wrong = publish(chronik_cluster) != ["a"]

def test_thread(chronik_cluster):
    thread = threading.Thread(target=lambda: 1 / (publish(chronik_cluster) == ["a"]))
    thread.start()
    thread.join()

@pytest.mark.parametrize("end", ["kept", "cancelled", "handled"])
def test_task(chronik_cluster, end, request):
    async def serve():
        assert publish(chronik_cluster) == ["a"]

    async def main():
        request.node.task = task = asyncio.create_task(serve())
        await asyncio.wait([task])
        if end == "cancelled":
            task.cancel()
        if end != "kept":
            await asyncio.gather(task, return_exceptions=True)

    asyncio.run(main())
"""
FAILING_PLUGIN = """
import pytest

@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if call.when == "call" and getattr(item, "is_wrong", False):
        report.outcome, report.longrepr = "failed", "a soft assertion failed"
    return report
"""


@pytest.mark.parametrize("way", [pytest.param("search", marks=slow("has forty runs")), "replay", "marker"])
def test_subtests_plugins_threads_and_tasks_fail_a_run(pytester, way):
    pytester.makeconftest(FAILING_PLUGIN)
    marker = f"pytestmark.append(pytest.mark.chronik(faults='{LOST}'))" if way == "marker" else ""
    options = {"search": ["--chronik-explore", "--chronik-explore-runs=1"], "replay": ["--chronik-replay", LOST]}
    output = run(pytester, HIDDEN_FAILURES + marker, "-rfp", *options.get(way, [])).stdout.str()
    assert re.findall(r"^PASSED test_shop.py::(\S+)", output, re.MULTILINE) == ["test_task[handled]"]
    assert len(set(re.findall(r"^FAILED test_shop.py::(\S+)", output, re.MULTILINE))) == 5
    assert "point not reached" not in output


@slow("has twenty runs")
def test_an_accepted_failure_does_not_hide_a_later_one(pytester):
    tests = """
pytestmark[1] = pytest.mark.chronik_explore(**pytestmark[1].kwargs, accept=["duplicates@Produce:orders"])

@pytest.fixture
def values():
    yield (values := [])
    1 / (values == ["a"])

def test_teardown(chronik_cluster, values):
    values += publish(chronik_cluster)
    assert values == ["a"]

def test_subtests(chronik_cluster, subtests):
    values = publish(chronik_cluster)
    with subtests.test("known"):
        assert values == ["a"]
    if values != ["a"]:
        # This is how an event loop reports a future that was not awaited.
        raise type("Group", (Exception,), {"exceptions": (ValueError("lost"),)})
"""
    output = run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1").stdout.str()
    accepted = re.findall(r'Accept: .*accept=\["(.*)"\]', output)
    assert accepted == ["ZeroDivisionError@test_shop.py:values", "ValueError@future"]


@slow("waits for a write that never arrives")
def test_a_write_that_was_held_back_is_lost_only_if_it_does_not_arrive_after_the_test(pytester):
    tests = """
from confluent_kafka import Producer
from chronik._explore import limits

pytestmark = pytestmark[:1]

@pytest.mark.parametrize("is_dropped", [True, False])
def test_write(chronik_cluster, is_dropped, request, monkeypatch):
    monkeypatch.setattr(limits, "LATE_WRITE_SECONDS", 0.5 if is_dropped else 60)
    trace = request.config.pluginmanager.getplugin("chronik-replay").run.trace
    producer = Producer({"bootstrap.servers": chronik_cluster.bootstrap_servers})
    producer.produce("orders", "a")
    # The test gives up at the first error, as if a timeout had expired during the outage.
    while producer.flush(0.01) and not any(step.error for step in trace.steps):
        pass
    trace.is_held_back = bool(trace.fired)
    if is_dropped:
        del producer
    assert chronik_cluster.records("orders")
"""
    outage = ["outage.NOT_ENOUGH_REPLICAS@Produce:orders/0#1"]
    fail_earlier(pytester.path, {f"test_shop.py::test_write[{each}]": outage for each in (True, False)})
    lines = summary(run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1"))
    assert "1 failed;" in lines["test_write[True]"]
    assert "1 failed in an accepted way" in lines["test_write[False]"]


def test_tests_without_kafka_share_their_session_and_fail_the_exploration(pytester):
    tests = """
@pytest.fixture(scope="session", autouse=True)
def database():
    pathlib.Path("database").touch(exist_ok=False)

@pytest.mark.parametrize("number", range(20))
def test_arithmetic(number):
    pass
"""
    result = run(pytester, tests, "--chronik-explore")
    result.assert_outcomes(passed=20)
    assert result.ret == pytest.ExitCode.TESTS_FAILED
    result.stdout.fnmatch_lines(["20 tests: not explored: no Kafka client*"])


def test_one_crash_is_one_finding_across_tests_and_a_suite_can_accept_it(pytester):
    tests = """
@pytest.mark.parametrize("value", "ab")
def test_write(chronik_cluster, value):
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        connection.produce("orders", [value.encode()])
"""
    options = ["--chronik-explore", "--chronik-explore-runs=1"]
    result = run(pytester, tests, *options)
    result.assert_outcomes(failed=2)
    assert result.stdout.str().count("  Crash: ") == 1
    (name,) = re.findall(r"^finding (\S+) in \S+ and 1 more test$", result.stdout.str(), re.MULTILINE)
    result = run(pytester, tests, *options, "-o", f"chronik_explore_accept={name} {name}x")
    assert result.ret == pytest.ExitCode.OK
    (hint,) = (line for line in result.outlines if "did not occur" in line)
    assert hint.startswith(f"the accepted finding {name}x did not occur; did you mean '{name}'")


def test_a_baseline_is_updated_for_the_explored_tests_and_then_accepts_their_findings(pytester):
    tests = """
def test_once(chronik_cluster):
    assert publish(chronik_cluster) == ["a"]

def test_deselected():
    pass
"""
    names = ("test_deleted.py::test_it", "test_shop.py::test_renamed", "test_shop.py::test_deselected")
    path = pytester.makefile(".txt", known="".join(f"{name}  loss@Produce  {LOST}\n" for name in names))
    options = ["--chronik-explore", "--chronik-explore-runs=1", "-k", "once"]
    result = run(pytester, tests, *options, "--chronik-baseline", "known.txt", "--chronik-baseline-update")
    assert (result.ret, result.stdout.str().count("no longer occurs; it was removed")) == (pytest.ExitCode.OK, 2)
    kept, added = path.read_text().splitlines()[1:]
    assert kept == f"test_shop.py::test_deselected  loss@Produce  {LOST}"
    assert re.fullmatch(rf"test_shop.py::test_once  duplicates@Produce:orders/more-\w{{6}}  {LOST}", added)
    assert run(pytester, tests, *options, "-o", "chronik_baseline=known.txt").ret == pytest.ExitCode.OK


def test_explorations_with_a_time_budget_take_turns(pytester):
    tests = """
import itertools, types
from chronik._explore import search
from chronik._plugin.explore import session

# The budget has ended whenever the search reads the clock.
search.clock = session.clock = types.SimpleNamespace(monotonic=itertools.count(0, 10).__next__)

@pytest.mark.parametrize("name", "ab")
def test_write(chronik_cluster, name):
    publish(chronik_cluster)
"""
    options = ["--chronik-explore", "-o", "chronik_explore_time=1"]
    for explored, waiting in ("ab", "ba"):
        lines = summary(run(pytester, tests, *options))
        assert lines[f"test_write[{explored}]"].startswith("1 schedule passed, 3 left for lack of time;")
        assert lines[f"test_write[{waiting}]"].startswith("not explored: the time budget ended")


def test_runs_are_concurrent_unless_they_share_a_file_or_an_address(pytester):
    tests = """
import contextlib, socket, sqlite3

@pytest.mark.parametrize("state", ["own", "file", "database", "address"])
def test_write(chronik_cluster, tmp_path, state):
    (pathlib.Path() if state == "file" else tmp_path).joinpath("ledger").write_text("")
    sqlite3.connect("shop.db" if state == "database" else tmp_path / "shop.db").close()
    with socket.socket() as server:
        server.bind(("127.0.0.1", PORT if state == "address" else 0))
        publish(chronik_cluster)
"""
    (port,) = free_ports(1)
    output = run(
        pytester, tests.replace("PORT", str(port)), "--chronik-explore", "--chronik-explore-runs=1"
    ).stdout.str()
    assert re.findall(r"\[(\w+)\]: 1 schedule passed.*\n  one run at a time, because each run uses (.*);", output) == [
        ("file", f"the file {pytester.path / 'ledger'}"),
        ("database", f"the file {pytester.path / 'shop.db'}"),
        ("address", f"the address 127.0.0.1:{port}"),
    ]
    assert output.count("one run at a time") == 3


def test_what_a_fixture_does_and_a_lagging_follower_only_arrange_a_test(pytester):
    tests = """
pytestmark[0] = pytest.mark.chronik(topics=["orders"])

@pytest.fixture
def cluster(chronik_cluster):
    chronik_cluster.followers("orders")[0].restart()
    return chronik_cluster

def test_follower(cluster):
    send(cluster.lagging_follower("orders", 1).pinned_bootstrap_servers, "orders", b"a")
"""
    lines = summary(run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1", "--chronik-explore-jobs=1"))
    assert lines["test_follower"].startswith("1 schedule passed")


@slow("runs a consumer seven times")
def test_a_skipped_record_is_a_loss_that_does_not_wait_for_the_timeout_of_the_test(pytester):
    tests = """
from confluent_kafka import Consumer

def test_latest(chronik_cluster):
    consumer = Consumer(chronik_cluster.client_config() | {"group.id": "alerts", "heartbeat.interval.ms": 100})
    consumer.subscribe(["orders"])
    with chronik_cluster.intercept(api="Fetch") as fetches:
        chronik_cluster.wait_for(lambda: consumer.poll(0.01) or fetches.count, 60)
    chronik_cluster.produce("orders", "fire")
    chronik_cluster.wait_for(lambda: consumer.poll(0.01), 3000)
"""
    fail_earlier(pytester.path, {"test_shop.py::test_latest": ["evict@Fetch:orders/0#1"]})
    result = run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1")
    result.stdout.fnmatch_lines(
        ["  Failure: ClusterTimeoutError: *", "  Loss: a consumer has moved past a record of *"]
    )


@slow("has five runs that wait for their clients to be idle")
def test_a_run_ends_when_a_thread_has_crashed(pytester):
    tests = """
def test_thread(chronik_cluster):
    done = threading.Event()
    threading.Thread(target=lambda: 1 / (publish(chronik_cluster) == ["a"]) and done.set()).start()
    done.wait()
"""
    output = run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1").stdout.str()
    assert "  Crash: a thread ended with ZeroDivisionError" in output
    assert "chronik threads and tasks" not in output


def test_a_refused_write_is_a_finding_only_if_the_writer_ignores_it(pytester):
    tests = """
@pytest.mark.chronik_explore(without=["lose_response", "too_few_replicas", "slow", "timeout_after_append"])
@pytest.mark.parametrize("checks", [True, False])
def test_write(chronik_cluster, checks):
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        assert connection.produce("orders", [b"a"]).error_code == 0 or not checks
    assert chronik_cluster.records("orders")
"""
    lines = summary(run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1"))
    assert "1 failed in an accepted way;" in lines["test_write[True]"]
    assert "1 failed;" in lines["test_write[False]"]


@needs_fork
@pytest.mark.parametrize("jobs", [1, 2])
def test_runs_are_forked_with_chronik_env_and_the_replay_keeps_that_option(pytester, jobs):
    tests = """
SERVERS = os.environ["BROKERS"]
with open("imports", "a") as file:
    file.write("x")
send(SERVERS, "orders", b"imported")
(CLUSTER,) = chronik._common.hooks.started
CLUSTER.wait_for(lambda: not CLUSTER.stats()["connections_open"], 60)

def test_write(chronik_session_cluster):
    send(SERVERS, "orders", b"a")
    assert [record.text for record in chronik_session_cluster.records("orders")] == ["imported", "a"]
"""
    options = [
        "--chronik-env",
        "BROKERS",
        "--chronik-listen=auto",
        "--chronik-topic=orders",
        "--chronik-explore-jobs",
        str(jobs),
    ]
    output = run(pytester, tests, "--chronik-explore", "-x", *options).stdout.str()
    assert len((pytester.path / "imports").read_text()) == jobs, output
    replay = pytester.runpytest_subprocess(*shlex.split(re.search(r"Replay: .* -m pytest (.*)", output)[1]))
    assert "assert ['imported', 'a', 'a'] ==" in replay.stdout.str()


@pytest.mark.parametrize("forks", [pytest.param(True, marks=needs_fork), pytest.param(False, marks=slow("spawns"))])
def test_the_coverage_of_the_ordinary_run_is_appended(pytester, forks):
    thread = "" if forks else "threading.Thread(target=threading.Event().wait, daemon=True).start()\n"
    pytester.makepyfile(test_shop=PRODUCER + thread + "def test_write(chronik_cluster):\n    publish(chronik_cluster)")
    earlier = CoverageData(str(pytester.path / ".coverage"))
    earlier.add_lines({str(pytester.makepyfile(earlier="tested = True")): [1]})
    earlier.close()
    coverage = [sys.executable, "-m", "coverage"]
    options = ["--chronik-explore", "--chronik-explore-runs=1"]
    assert pytester.run(*coverage, "run", "--append", "--source=.", *NESTED_PYTEST, *QUICK_START, *options).ret == 0
    pytester.run(*coverage, "report").stdout.re_match_lines([r"earlier.py .* 100%", r"test_shop.py .* [89]\d%"])


@needs_fork
@pytest.mark.parametrize("seed", ["random.seed(7)", "random.random()"])
def test_runs_keep_a_seed_but_not_the_fault_of_an_earlier_test(pytester, seed):
    pytester.makeconftest(f"import random\n{seed}")
    tests = """
import random

@pytest.fixture(scope="module")
def cluster():
    with open("numbers", "a") as file:
        print(random.random(), file=file)
    with chronik.Cluster(1) as cluster:
        cluster.create_topic("orders")
        yield cluster

def test_with_a_fault(cluster):
    with cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS", times=1):
        publish(cluster)

def test_later(cluster):
    publish(cluster)
"""
    lines = summary(run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1"))
    assert "injects a fault itself" in lines["test_with_a_fault"]
    assert lines["test_later"].startswith("1 schedule passed")
    assert len(set((pytester.path / "numbers").read_text().split())) == (1 if "seed" in seed else 4)


def test_a_replay_that_hangs_shows_its_stacks_and_continues(pytester):
    tests = """
def test_hanging(chronik_cluster):
    publish(chronik_cluster)
    chronik._explore.limits.HANG_SECONDS_BASE = 0
    chronik_cluster.wait_for(pathlib.Path("seen").exists, 60)
"""
    pytester.makepyfile(test_shop=PRODUCER + tests)
    command = [sys.executable, *NESTED_PYTEST, "--chronik-replay", LOST]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        assert any(line.endswith("in test_hanging\n") for line in process.stdout)
        (pytester.path / "seen").touch()
        process.communicate()
    assert process.returncode == pytest.ExitCode.OK


@needs_fork
def test_a_hang_shows_threads_and_tasks_and_leaves_no_process_or_fixture(pytester):
    tests = """
import asyncio, threading, types
from chronik._plugin.explore import child

# The time limit of a run is over when the test hangs, and not before.
hanging, has_deadline = threading.Event(), threading.Event()

def read_clock():
    now = 1e6 * (has_deadline.is_set() and hanging.is_set())
    has_deadline.set()
    return now

child.clock = types.SimpleNamespace(**vars(child.clock) | {"wait_time": read_clock})

async def wait_forever():
    asyncio.get_running_loop().call_soon(hanging.set)
    await asyncio.Event().wait()

def test_hanging(chronik_cluster, table):
    application = chronik_cluster.application([sys.executable, "-S", "-c", "import time; time.sleep(600)"])
    with open("pids", "a") as file:
        print(os.getpid(), application.pid, file=file)
    if publish(chronik_cluster) != ["a"]:
        asyncio.run(wait_forever())
"""
    result = run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1")
    result.stdout.fnmatch_lines(
        ["  Failure: the test hung at test_shop.py:*", "  Timeline: *", "Task *", "*in wait_forever"]
    )
    assert not (pytester.path / "table").exists()
    wait_for(lambda: not any(is_alive(int(pid)) for pid in (pytester.path / "pids").read_text().split()), 60)


@pytest.mark.parametrize("is_native", [False, pytest.param(True, marks=[needs_fork, slow("waits for four signals")])])
def test_ctrl_c_ends_the_run_and_its_application(pytester, is_native):
    tests = """
def test_waiting(chronik_cluster, table):
    application = chronik_cluster.application([sys.executable, "-S", "-c", "import time; time.sleep(600)"])
    if publish(chronik_cluster) != ["a"]:
        pathlib.Path("partial").write_text(f"{os.getpid()} {application.pid}")
        os.rename("partial", "pids")
        wait()
"""
    # The second call waits for a mutex that its own thread holds.
    deadlock = "list(map(ctypes.CDLL(None).pthread_mutex_lock, [ctypes.create_string_buffer(128)] * 2))"
    tests += f"import ctypes\nwait = lambda: {deadlock if is_native else 'time.sleep(600)'}"
    pytester.makepyfile(test_shop=PRODUCER + TABLE + tests)
    pytester.makeconftest("import signal\nsignal.signal(signal.SIGINT, signal.default_int_handler)")
    command, pids = [sys.executable, *NESTED_PYTEST, "--chronik-explore"], pytester.path / "pids"
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, creationflags=OWN_CONSOLE) as process:
        wait_for(pids.exists, 120)
        interrupt(process)
        output = process.communicate()[0]
    assert process.returncode == pytest.ExitCode.INTERRUPTED
    assert "test_shop.py::test_waiting: interrupted after 0 schedules" in output
    assert not (pytester.path / "table").exists()
    wait_for(lambda: not any(is_alive(int(pid)) for pid in pids.read_text().split()), 60)


@slow("starts pytest for each run")
def test_the_cluster_of_chronik_listen_is_explored_on_its_fixed_port(pytester):
    tests = """
pytestmark = pytest.mark.chronik_explore(without=["slow", "lose_response"])
SERVERS = os.environ["BROKERS"]

def announce_forever():
    while True:
        try:
            with Connection(SERVERS) as connection:
                connection.produce("processes", [b"%d" % os.getpid()])
        except chronik.ChronikError:
            pass
        time.sleep(0.01)

import threading
threading.Thread(target=announce_forever, daemon=True).start()

def test_scoped(chronik_scoped_cluster, chronik_session_cluster):
    send(SERVERS, "orders", b"a")
    chronik_scoped_cluster.wait_for_records("processes", 20, timeout=60)
    # The exploring process has imported this module too, but its client must not reach the run's cluster.
    writers = [int(record.text) for record in chronik_session_cluster.records("processes")]
    assert set(writers[writers.index(os.getpid()):]) == {os.getpid()}
    assert len(chronik_scoped_cluster.records("orders")) >= 1
"""
    options = [f"--chronik-listen={free_ports(1)[0]}", "--chronik-env=BROKERS", "--chronik-topic=orders"]
    options.append("--chronik-topic=processes")
    result = run(pytester, tests, "--chronik-explore", "--chronik-explore-runs=1", *options)
    result.assert_outcomes(passed=1)
    assert summary(result)["test_scoped"].startswith("1 schedule passed;")
    assert "each run starts a new pytest" in result.stdout.str()


def test_an_application_ends_with_its_test_and_its_output_is_reported(pytester):
    tests = """
pytestmark, started = [], []
ARGV = [sys.executable, "-S", "-c", "import time; print('hello \\\\x1b]0;title'); time.sleep(600)"]

@pytest.fixture(scope="module")
def shared(chronik_session_cluster):
    return chronik_session_cluster.application(ARGV)

def test_first(chronik_session_cluster, shared):
    started.append(chronik_session_cluster.application(ARGV))
    chronik_session_cluster.wait_for(lambda: started[0].output, 60)
    assert False

def test_second(shared):
    assert (shared.is_running, started[0].is_running) == (True, False)
"""
    result = run(pytester, tests)
    result.assert_outcomes(failed=1, passed=1)
    result.stdout.fnmatch_lines(["*chronik application *", "hello \\x1b]0;title"])


@pytest.mark.parametrize(
    ("marker", "arguments", "message"),
    [
        ("", ["--chronik-replay", "evict"], "--chronik-replay: 'evict' is not a fault"),
        ("chronik(faults='evict')", [], "test_it: @pytest.mark.chronik(faults=...): 'evict' is not a fault"),
        ("chronik_explore(without=['evcit'])", ["--chronik-explore"], "unknown fault 'evcit'; did you mean 'evict'"),
        ("chronik_explore(clients='shop')", ["--chronik-explore"], "'shop' must be a list of names"),
        ("chronik_explore(duplicate=True)", ["--chronik-explore=2"], "no option 'duplicate'; did you mean"),
        ("", ["--chronik-explore", "-o", "chronik_explore_accept=evict"], "'evict' is not the name of one finding"),
        ("", ["--chronik-explore", "-o", "chronik_explore_duplicates=ture"], "chronik_explore_duplicates: "),
        ("", ["--chronik-explore-runs=5"], "has no effect without --chronik-explore"),
        ("", ["--chronik-explore", "--chronik-explore-jobs=0"], "0 is out of range; expected 1 to 64"),
        ("", ["--chronik-baseline=known"], "--chronik-baseline has no effect without --chronik-explore"),
        ("", ["--chronik-explore", "--chronik-baseline-update"], "needs a file; add --chronik-baseline PATH"),
        ("", ["--chronik-explore", "-o", "chronik_baseline=known"], "cannot read the baseline"),
        ("", ["--chronik-explore", "--chronik-explore-time=0"], "--chronik-explore-time 0 is out of range"),
        ("", ["--chronik-explore", "-o", "chronik_explore_time=5m"], "chronik_explore_time = 5m is invalid"),
        ("", ["--chronik-explore", "-n2"], "add -n 0"),
    ],
)
def test_bad_options_are_usage_errors(pytester, marker, arguments, message):
    pytester.makepyfile(f"import pytest\n{marker and '@pytest.mark.' + marker}\ndef test_it(): pass")
    result = pytester.runpytest_inprocess(*arguments)
    assert result.ret == pytest.ExitCode.USAGE_ERROR
    assert message in result.stderr.str()


def explore(file: Path, folder: Path, *arguments: str, python: str | Path = sys.executable) -> str:
    command = [python, *NESTED_PYTEST, "--chronik-explore", *arguments]
    for source in (file, *(file.with_name(name) for name in ("support.py", "conftest.py"))):
        if source.exists():
            (folder / source.name).write_text(source.read_text())
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout


@slow("runs a consumer eleven times")
def test_the_example_prints_what_the_manual_shows(tmp_path):
    output = explore(
        ROOT / "examples/test_billing.py", tmp_path, "--chronik-explore-runs=1", "test_billing.py::test_total"
    )
    for page in (ROOT / "README.md", DOCS / "testing/explore.md"):
        (shown,) = (block.text for block in code_blocks(page) if "under 1 fault" in block.text)
        lines = [line for line in shown.splitlines() if line and not line.startswith(("exploring", "  Also under"))]
        assert [line for line in lines if line.removeprefix("  Replay: ") not in output] == [], output


class Corrected(NamedTuple):
    """A test of the manual that has no finding. It is in a file of `examples`, or in the block under a heading."""

    source: str
    test: str
    schedules_min: int


CORRECTED = [
    Corrected("test_billing.py", "test_total_after_the_fix", 30),
    Corrected("records.md#check-a-consumer-group", "test_lag_counts_the_uncommitted_records", 10),
    Corrected("recipes.md#json-headers-and-dead-letters", "test_a_poison_pill_is_a_dead_letter", 30),
]
# These take more than two minutes of CPU time together, so they need `--all-examples`.
MORE_CORRECTED = [
    Corrected("recipes.md#json-headers-and-dead-letters", "test_an_order_is_billed_with_its_trace_id", 30),
    Corrected("integrations.md#quix-streams", "test_an_order_gets_a_bill", 30),
    Corrected("integrations.md#fastapi", "test_an_empty_order_is_a_dead_letter", 30),
    Corrected("integrations.md#fastapi", "test_an_order_gets_a_bill", 30),
    Corrected("integrations.md#django", "test_an_order_is_published[apples]", 10),
]


def pytest_generate_tests(metafunc):
    if "corrected" in metafunc.fixturenames:
        examples = CORRECTED + (MORE_CORRECTED if metafunc.config.getoption("all_examples") else [])
        metafunc.parametrize("corrected", examples, ids=lambda example: f"{example.source}-{example.test}")


@slow("runs a client up to 100 times")
@pytest.mark.timeout(900)
def test_the_whole_search_of_a_corrected_example_has_no_finding(tmp_path, monkeypatch, corrected):
    page, _, heading = corrected.source.partition("#")
    file, python = ROOT / "examples" / page, sys.executable
    if heading:
        (block,) = (each for each in code_blocks(DOCS / "testing" / page) if anchor(each.heading) == heading)
        (file := tmp_path / "test_block.py").write_text(block.text)
        if block in framework_blocks():
            python = framework_environment()
            link_application_environments(block.text, tmp_path)
            monkeypatch.setenv("PYTHONPATH", str(link_chronik(tmp_path / "package")))
    output = explore(file, tmp_path, f"{file.name}::{corrected.test}", "--chronik-explore-jobs=10", python=python)
    assert re.search(r"^=+ 1 passed", output, re.MULTILINE), output
    assert int(re.search(r": (\d+) schedules passed", output)[1]) > corrected.schedules_min, output


@slow("explores an application in two versions")
@pytest.mark.parametrize(
    ("name", "kind"), [("resend_after_timeout", "Duplicates"), ("offsets_outside_transaction", "Duplicates")]
)
def test_an_application_of_the_benchmark_has_a_finding_only_before_its_fix(tmp_path, name, kind):
    file = ROOT / f"tests/tools/bench/applications/test_{name}.py"
    output = explore(file, tmp_path, "--chronik-explore-runs=1")
    assert set(re.findall(r"^FAILED \S+\[(\w+)\] under", output, re.MULTILINE)) == {"buggy"}, output
    assert f"  {kind}: " in output
    assert "[fixed]: 1 schedule passed;" in output
