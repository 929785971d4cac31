"""`Cluster.application`: restarts, output, the eviction of members, and that no process is left behind."""

import asyncio
import subprocess
import sys
import threading

import pytest

import chronik
from chronik._cluster import supervisor
from chronik._cluster.members import groups_with_members
from chronik.testing import wait_for
from tests.support.platforms import is_alive, needs_signals, needs_socket_owners

SECONDS = 60
IDLE = "import time; time.sleep(600)"
WITH_CHILD = f"""
import subprocess, sys
child = subprocess.Popen([sys.executable, "-S", "-c", {IDLE!r}])
print("child", child.pid)
child.wait()
"""
CONSUMER = """
import os, sys
from confluent_kafka import Consumer
settings = {"group.id": "billing", "group.protocol": sys.argv[1]}
settings |= {"heartbeat.interval.ms": 100} if sys.argv[1] == "classic" else {}
consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], **settings})
consumer.subscribe(["orders"])
while True:
    consumer.poll(0.1)
"""
pytestmark = pytest.mark.chronik(nodes=1, topics={"orders": 2})


def python(code, *arguments):
    return [sys.executable, "-S", "-c", code, *arguments]


def child_of(application):
    wait_for(lambda: application.output.endswith("\n"), SECONDS)
    return int(application.output.split()[1])


def test_the_process_gets_the_address_its_variables_and_its_directory(chronik_cluster, tmp_path):
    code = "import os; print(os.environ['KAFKA_BOOTSTRAP_SERVERS'], os.environ['MODE'], *os.listdir())"
    (tmp_path / "here").touch()
    application = chronik_cluster.application(python(code), env={"MODE": "a;b"}, cwd=tmp_path)
    assert application.wait(SECONDS) == 0
    assert application.output.split() == [chronik_cluster.bootstrap_servers, "a;b", "here"]
    assert (application.restarts, application.is_running) == (0, False)
    with pytest.raises(chronik.ClusterStateError, match="has ended, so it cannot be killed"):
        application.kill()


@pytest.mark.parametrize(("restart", "starts"), [(True, 3), (False, 1)])
def test_a_process_that_fails_is_restarted_up_to_a_limit(chronik_cluster, monkeypatch, restart, starts):
    monkeypatch.setattr(supervisor, "ERROR_EXITS_MAX", 3)
    application = chronik_cluster.application(python("print('starting'); raise SystemExit(7)"), restart=restart)
    assert application.wait(SECONDS) == 7
    assert application.output.splitlines() == ["starting", "[chronik: exited with status 7]"] * starts


def test_the_output_is_bounded(chronik_cluster):
    application = chronik_cluster.application(python("print('x' * 3_000_000, end='end')"))
    application.wait(SECONDS)
    assert (len(application.output), application.output[-4:]) == (supervisor.OUTPUT_BYTES_MAX, "xend")


def test_kill_ends_the_descendants_and_starts_a_new_process(chronik_cluster):
    with chronik_cluster.application(python(WITH_CHILD)) as application:
        pid, child = application.pid, child_of(application)
        application.kill()
        assert (application.restarts, application.is_running) == (1, True)
        assert application.pid != pid
        wait_for(lambda: not is_alive(child), SECONDS)
    assert not is_alive(application.pid)


@needs_socket_owners
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_only_the_members_of_the_killed_process_are_evicted(chronik_cluster, protocol):
    def members():
        return {member.member_id for group in groups_with_members(chronik_cluster) for member in group.members}

    argv = [sys.executable, "-c", CONSUMER, protocol]
    chronik_cluster.application(argv)
    wait_for(members, SECONDS)
    survivors = members()
    killed = chronik_cluster.application(argv, restart=False)
    chronik_cluster.wait_for_members("billing", 2, timeout=SECONDS)
    killed.kill()
    assert members() == survivors


@needs_signals
def test_a_process_that_ignores_sigterm_is_killed(chronik_cluster, monkeypatch):
    monkeypatch.setattr(supervisor, "STOP_SECONDS", 0.01)
    code = f"import signal; signal.signal(signal.SIGTERM, signal.SIG_IGN); print('ready'); {IDLE}"
    with chronik_cluster.application(python(code)) as application:
        wait_for(lambda: application.output, SECONDS)
    assert application.wait(0) == -9


def test_an_application_ends_with_its_scope_and_with_its_cluster():
    with chronik.Cluster(1) as cluster:
        outer = cluster.application(python(IDLE))
        with cluster.scope() as scoped:
            inner = scoped.application(python(IDLE))
        assert (outer.is_running, inner.is_running) == (True, False)
    assert not is_alive(outer.pid)


def test_an_application_ends_when_its_owner_is_killed():
    owner = f"""
import chronik, sys, time
application = chronik.Cluster(1).start().application([sys.executable, "-S", "-c", {IDLE!r}])
print(application.pid, flush=True)
time.sleep(600)
"""
    with subprocess.Popen([sys.executable, "-c", owner], stdout=subprocess.PIPE) as process:
        pid = int(process.stdout.readline())
        assert is_alive(pid)
        process.kill()
    wait_for(lambda: not is_alive(pid), SECONDS)


def test_the_async_cluster_has_applications_too(chronik_cluster):
    async def main():
        async with await chronik_cluster.as_async().application(python(IDLE)) as application:
            await application.kill()
        return application.restarts, application.is_running

    assert asyncio.run(main()) == (1, False)


@pytest.mark.parametrize(
    ("arguments", "error", "message"),
    [
        ({"argv": "python app.py"}, chronik.InvalidTypeError, "is not a list"),
        ({"argv": []}, chronik.InvalidValueError, "argv is empty"),
        ({"argv": ["python", 3]}, chronik.InvalidTypeError, r"argv\[1\] must be a str or a path, not int"),
        ({"argv": ["a\0"]}, chronik.InvalidValueError, "NUL"),
        ({"argv": ["python"], "env": {"PORT": 1}}, chronik.InvalidTypeError, r"env\['PORT'\] must be a str"),
        ({"argv": ["no-such-program"]}, chronik.SystemRefusedError, "cannot start 'no-such-program'"),
    ],
)
def test_bad_arguments_are_rejected(chronik_cluster, arguments, error, message):
    with pytest.raises(error, match=message):
        chronik_cluster.application(**arguments)


@pytest.mark.parametrize("call", ["kill", "stop"])
def test_a_call_that_does_not_complete_raises(chronik_cluster, monkeypatch, call):
    released = threading.Event()
    with chronik_cluster.application(python(IDLE)) as application, monkeypatch.context() as patch:
        patch.setattr(supervisor.ProcessMembers, "evict", lambda _: released.wait(SECONDS))
        patch.setattr(supervisor, "STOP_SECONDS", 0)
        patch.setattr(supervisor, "_EXIT_SECONDS_MAX", 0)
        with pytest.raises(chronik.ClusterTimeoutError, match=rf"{call}\(\) of .* has not completed"):
            getattr(application, call)()
        released.set()
