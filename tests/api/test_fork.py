"""Child processes of a process that runs a cluster.

A child keeps none of the cluster's ports or files open. It can read the cluster's addresses but cannot control it.
"""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.interpreter import run_python
from tests.support.platforms import needs_fork
from tests.support.ports import free_ports, is_free
from tests.support.tiers import slow

pytestmark = needs_fork

# Starts a cluster with every kind of descriptor that a child could inherit: listeners, the reserved port of a stopped
# node, connections and files.
PARENT_SCRIPT = """
import os, signal, sys, warnings
warnings.simplefilter("ignore", DeprecationWarning)
import chronik
from chronik.testing import Connection

ports, folder = [int(port) for port in sys.argv[1].split(",")], sys.argv[2]

def start():
    return chronik.Cluster(3, ports=ports, data_dir=folder, transport="tcp").start()

cluster = start()
cluster.create_topic("t")
client = Connection(cluster.bootstrap_servers)
client.metadata()
cluster.node(3).kill()
"""


def parent_command(code: str, ports: list[int], folder: Path) -> list[str]:
    return [sys.executable, "-c", PARENT_SCRIPT + code, ",".join(map(str, ports)), str(folder)]


def test_cluster_restarts_on_the_same_ports_and_files_while_a_child_is_alive(tmp_path: Path):
    code = """
reader, writer = os.pipe()
child = os.fork()
if child == 0:
    os.close(writer)
    os.read(reader, 1)  # until the parent ends
    os._exit(0)
os.close(reader)
cluster.stop()
cluster = start()
cluster.create_topic("after")
assert os.waitpid(child, os.WNOHANG) == (0, 0)
cluster.stop()
"""
    command = parent_command(code, free_ports(3), tmp_path)
    done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    assert done.stderr == ""


@pytest.mark.parametrize("fork_method", ["os.fork", "multiprocessing"])
def test_a_child_that_outlives_its_parent_keeps_neither_ports_nor_files(fork_method: str, tmp_path: Path):
    fork = {
        "os.fork": """
child = os.fork()
if child == 0:
    signal.pause()
""",
        "multiprocessing": """
import multiprocessing
process = multiprocessing.get_context("fork").Process(target=signal.pause)
process.start()
child = process.pid
""",
    }[fork_method]
    ports = free_ports(3)
    command = parent_command(fork + "print(child, flush=True)\nsignal.pause()\n", ports, tmp_path)
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as parent:
        assert parent.stdout
        child = int(parent.stdout.readline())
        parent.kill()
        parent.wait()
        try:
            wait_for(lambda: all(is_free(port) for port in ports))
            with chronik.Cluster(3, ports=ports, data_dir=tmp_path) as cluster:
                cluster.leader("t")
            os.kill(child, 0)
        finally:
            os.kill(child, signal.SIGKILL)


def test_child_can_read_addresses_but_control_calls_raise_fork_error():
    """The fork happens while another thread of the parent is inside a cluster call."""
    done = run_python(
        """
        import os, threading, warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        import chronik
        from chronik.testing import Connection

        with chronik.Cluster(3) as cluster:
            cluster.create_topic("t")
            history = cluster.history("t")
            produced = cluster.intercept(api="Produce")
            for node in (2, 3):
                cluster.node(node).freeze()
            waiting = threading.Thread(target=cluster.create_topic, args=("slow",))
            waiting.start()
            child = os.fork()
            if child == 0:
                node = cluster.node(1)
                state = [cluster.bootstrap_servers, cluster.nodes, cluster.is_running, node.port, node.rack, repr(node)]
                assert all(state) and "127.0.0.1" in repr(cluster) + str(state)
                assert produced.count == 0
                rejected = [
                    cluster.start, cluster.stop, cluster.stats, cluster.controller, cluster.snapshot, cluster.reset,
                    cluster.recover, cluster.add_node, node.restart, node.thaw, node.stats, node.logs, produced.wait,
                    lambda: cluster.create_topic("x"), lambda: cluster.leader("t"), lambda: cluster.advance(1),
                    lambda: cluster.remove_node(1), lambda: cluster.intercept(api="Fetch"), lambda: node.is_running,
                    lambda: cluster.history("t"), history.start,
                ]
                for call in rejected:
                    try:
                        call()
                    except chronik.ForkError as error:
                        assert "start a cluster in the child" in str(error)
                    else:
                        raise AssertionError(call)
                produced.remove()
                del cluster, node, produced, history
                raise SystemExit(7)
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
            assert waiting.is_alive(), "the child must not wait for the call that is in flight in the parent"
            for node in (2, 3):
                cluster.node(node).thaw()
            waiting.join()
            assert produced.is_active
            cluster.create_topic("after")
        """
    )
    assert done.returncode == 0, done.stderr
    assert done.stderr == ""


@slow("forks 30 times under load")
def test_child_can_start_a_cluster_while_parent_threads_start_and_stop_others():
    """Forks repeatedly under load. A lock that another thread held during the fork would deadlock the child."""
    done = run_python(
        """
        import os, threading, warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        import chronik

        # Finish all lazy imports first: a fork during an import leaves a partly initialized module in the child.
        chronik.Cluster(1).start().stop()
        ended = threading.Event()

        def work():
            while not ended.is_set():
                with chronik.Cluster(1):
                    pass

        busy = [threading.Thread(target=work, daemon=True) for _ in range(3)]
        for thread in busy:
            thread.start()
        for _ in range(30):
            child = os.fork()
            if child == 0:
                with chronik.Cluster(1) as own:
                    own.create_topic("t")
                os._exit(7)
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
        ended.set()
        """
    )
    assert done.returncode == 0, done.stderr
    assert done.stderr == ""


@pytest.mark.skipif(not Path("/proc/self/fd").is_dir(), reason="lists descriptors in /proc")
def test_subprocess_inherits_no_file_descriptor_of_the_cluster(tmp_path: Path):
    list_descriptors = [sys.executable, "-c", "import os; print(*os.listdir('/proc/self/fd'))"]

    def inherited() -> list[str]:
        return subprocess.run(
            list_descriptors, close_fds=False, capture_output=True, text=True, check=True
        ).stdout.split()

    before = inherited()
    with chronik.Cluster(3, data_dir=tmp_path, transport="tcp") as cluster:
        cluster.create_topic("t")
        with Connection(cluster.bootstrap_servers) as client:
            client.metadata()
            cluster.node(3).kill()
            assert len(inherited()) == len(before)


def test_cluster_fixture_works_in_a_forked_test(pytester: pytest.Pytester):
    """Forks as pytest-forked does, in the middle of a run that has already started clusters."""
    pytester.makepyfile(
        """
        import os

        def test_in_the_parent(chronik_cluster):
            chronik_cluster.create_topic("t")

        def test_in_a_child(request):
            child = os.fork()
            if child == 0:
                try:
                    request.getfixturevalue("chronik_cluster").create_topic("t")
                    os._exit(7)
                finally:
                    os._exit(1)
            assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7

        def test_in_the_parent_again(chronik_cluster):
            chronik_cluster.create_topic("t")
        """
    )
    done = pytester.runpytest_subprocess("-p", "no:cacheprovider", "-W", "ignore::DeprecationWarning")
    done.assert_outcomes(passed=3)
