"""Starting and stopping clusters: leaks of threads, ports, descriptors and memory, forks, and interpreter exit."""

import copy
import gc
import os
import socket
import textwrap
import threading
import weakref
from contextlib import suppress
from pathlib import Path

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.interpreter import run_python
from tests.support.platforms import needs_fork, needs_proc
from tests.support.tiers import slow


@needs_proc
@pytest.mark.parametrize("clusters", [5, pytest.param(180, marks=slow("starts 200 clusters"))])
def test_stopped_clusters_leak_no_threads_descriptors_or_memory(clusters: int):
    """Runs in a separate process, because the counts cover the whole process."""
    done = run_python(
        f"""
        import gc
        import chronik
        from chronik.testing import wait_for
        from tests.support.resources import open_descriptors, os_thread_count, resident_kib

        def once():
            with chronik.Cluster(3) as cluster:
                cluster.create_topic("t")

        def usage_after(count):
            for _ in range(count):
                once()
            gc.collect()
            # The kernel can still list a thread that has been joined.
            wait_for(lambda: os_thread_count() == 1, 30, "the end of all other threads")
            return open_descriptors(), resident_kib()

        before, after = usage_after(20), usage_after({clusters})
        assert after[0] == before[0], (before, after)
        assert after[1] - before[1] < 16 * 1024, (before, after)
        """,
        timeout=150,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@needs_proc
def test_stopped_cluster_returns_the_memory_of_its_records(monkeypatch):
    # By itself, glibc returns only the end of a heap. With a single heap, the program's own objects pin that end.
    monkeypatch.setenv("MALLOC_ARENA_MAX", "1")
    done = run_python(
        """
        import chronik
        from tests.support.resources import resident_kib

        with chronik.Cluster(3) as cluster:
            cluster.create_topic("t")
            before, objects = resident_kib(), []
            for _ in range(100):
                cluster.produce_many("t", [bytes(50_000)] * 30)
                objects.append(bytes(60_000))
            held = resident_kib() - before
        kept = resident_kib() - before
        assert kept < held / 4, (kept, held)
        """,
        timeout=150,
    )
    assert done.returncode == 0, done.stdout + done.stderr


@needs_proc
def test_stopped_cluster_has_no_open_files_in_its_data_directory(tmp_path: Path):
    def open_data_files() -> list[Path]:
        targets = (Path(os.path.realpath(link)) for link in Path("/proc/self/fd").iterdir())
        return [target for target in targets if target.is_relative_to(tmp_path)]

    with chronik.Cluster(3, data_dir=tmp_path) as cluster:
        cluster.create_topic("t")
        assert open_data_files()
    assert open_data_files() == []


@needs_proc
def test_import_starts_no_native_threads_and_opens_no_files():
    done = run_python(
        """
        import os
        threads, descriptors = len(os.listdir("/proc/self/task")), len(os.listdir("/proc/self/fd"))
        import chronik
        assert len(os.listdir("/proc/self/task")) == threads
        assert len(os.listdir("/proc/self/fd")) == descriptors
        """
    )
    assert done.returncode == 0, done.stderr


def test_import_starts_no_python_threads_and_loads_no_heavy_modules():
    done = run_python(
        """
        import sys, threading
        import chronik
        assert threading.active_count() == 1
        assert not {"asyncio", "dataclasses", "inspect", "kafka", "logging", "socket"} & set(sys.modules)
        """
    )
    assert done.returncode == 0, done.stderr


def test_a_cluster_runs_without_a_reference_and_is_freed_as_soon_as_it_stops():
    # The pytest plugin would keep a cluster that has a timeline alive.
    reference = weakref.ref(chronik.Cluster(1, timeline=False).start())
    gc.collect()
    assert reference().nodes[0].client_config()
    reference().stop()
    assert reference() is None


def test_a_copy_of_a_cluster_that_has_not_started_is_independent():
    original = chronik.Cluster(1, topics=["orders"])
    with copy.copy(original) as clone:
        assert clone.topics() == ["orders"]
        assert not original.is_running


def test_stop_frees_the_ports_and_is_idempotent():
    cluster = chronik.Cluster(3).start()
    addresses = [node.bootstrap_servers for node in cluster.nodes]
    addresses += [node.pinned_bootstrap_servers for node in cluster.nodes]
    cluster.stop()
    cluster.stop()
    assert not cluster.is_running
    for address in addresses:
        host, _, port = address.rpartition(":")
        with pytest.raises(OSError):
            socket.create_connection((host, int(port)), timeout=1)
        with socket.socket() as listener:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            listener.bind((host, int(port)))


def test_requested_ports_are_used_and_the_error_names_a_busy_port():
    ports = free_ports(3)
    with chronik.Cluster(3, ports=ports) as cluster:
        assert [node.port for node in cluster.nodes] == ports
        with pytest.raises(chronik.AddressError, match=str(ports[0])) as caught:
            chronik.Cluster(3, ports=ports).start()
        assert isinstance(caught.value, OSError)
        assert "ports=None" in str(caught.value)


@pytest.mark.parametrize("held", ["0.0.0.0", "127.0.0.1"])
def test_port_that_another_program_holds_is_reported_as_in_use(held):
    with socket.create_server((held, 0)) as other, pytest.raises(chronik.AddressError, match="in use"):
        chronik.Cluster(1, ports=[other.getsockname()[1]]).start()


def test_ports_of_a_killed_node_fail_connections_until_it_restarts():
    with chronik.Cluster(3) as cluster:
        node = cluster.nodes[0]
        for address in (node.bootstrap_servers, node.pinned_bootstrap_servers):
            node.kill()
            host, _, port = address.rpartition(":")
            # A port that does not respond causes a TimeoutError, which fails the test.
            with suppress(ConnectionError), socket.create_connection((host, int(port)), timeout=30) as client:
                assert client.recv(1) == b""
            node.restart()
            with Connection(address) as connection:
                assert connection.metadata().brokers


def free_ports(count: int) -> list[int]:
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [listener.getsockname()[1] for listener in listeners]
    for listener in listeners:
        listener.close()
    return ports


def test_two_clusters_in_one_process_share_nothing():
    with chronik.Cluster(3, name="a") as a, chronik.Cluster(3, name="b") as b:
        a.create_topic("same", partitions=2)
        b.create_topic("same", partitions=1)
        with Connection(a.leader("same").bootstrap_servers) as connection:
            assert connection.produce("same", [b"a"]).error_code == 0
            ids = {connection.metadata().cluster_id}
        with Connection(b.leader("same").bootstrap_servers) as connection:
            assert connection.fetch("same", max_wait_ms=0).values == []
            metadata = connection.metadata()
        assert len(metadata.topics[0].partitions) == 1
        assert metadata.cluster_id not in ids
        assert {broker.port for broker in metadata.brokers} == {node.port for node in b.nodes}
        a.nodes[0].kill()
        assert b.nodes[0].is_running
        with pytest.raises(chronik.InvalidValueError, match="another cluster"):
            b.isolate(a.nodes[0])


def test_a_stopped_cluster_can_be_started_again():
    cluster = chronik.Cluster(1)
    for _ in range(2):
        with cluster:
            cluster.create_topic("t", replication_factor=1)
            assert cluster.leader("t").id == 1


def test_starting_a_running_cluster_or_using_a_stopped_cluster_raises():
    cluster = chronik.Cluster(1)
    for use in (lambda: cluster.bootstrap_servers, lambda: cluster.nodes, cluster.stats):
        with pytest.raises(chronik.ClusterStateError, match="not running"):
            use()
    with cluster, pytest.raises(chronik.ClusterStateError, match="already running"):
        cluster.start()
    with pytest.raises(chronik.ClusterStateError, match="not running"):
        cluster.create_topic("t")


def test_a_with_block_stops_a_cluster_that_was_started_before_it():
    cluster = chronik.Cluster(1)
    for _ in range(2):
        with cluster.start() as entered:
            assert (entered, entered.topics()) == (cluster, [])
        assert not cluster.is_running


def test_a_nested_with_block_fails_without_stopping_the_cluster():
    with chronik.Cluster(1) as cluster:
        with pytest.raises(chronik.ClusterStateError, match="already running"), cluster:
            pass
        assert cluster.is_running


def test_repr_shows_node_zero_as_a_leader():
    with chronik.Cluster(1, first_node_id=0) as cluster:
        cluster.create_topic("t")
        assert "t/0->0" in repr(cluster)


def test_the_other_threads_run_while_a_call_waits(chronik_cluster: chronik.Cluster, chronik_topic: str):
    """Cluster calls release the GIL, so this thread can count while another thread waits for a leader."""
    chronik_cluster.create_topic(chronik_topic)
    for node in chronik_cluster.nodes[:2]:
        node.freeze()
    errors: list[BaseException] = []

    def create_topic_without_majority() -> None:
        try:
            chronik_cluster.create_topic("never")
        except chronik.ChronikError as error:
            errors.append(error)

    waiting = threading.Thread(target=create_topic_without_majority)
    waiting.start()
    counted = 0
    while waiting.is_alive() and counted < 1_000_000:
        counted += 1
    # If the call held the interpreter lock, it would have timed out before this thread could finish counting.
    assert waiting.is_alive()
    for node in chronik_cluster.nodes[:2]:
        node.thaw()
    waiting.join(30)
    assert not waiting.is_alive()


@needs_fork
def test_use_after_fork_raises_in_the_child_and_does_not_affect_the_parent():
    done = run_python(
        """
        import os, warnings
        warnings.simplefilter("ignore", DeprecationWarning)
        import chronik
        from chronik.testing import Connection

        cluster = chronik.Cluster(3).start()
        servers = cluster.bootstrap_servers
        child = os.fork()
        if child == 0:
            for use in (cluster.stats, lambda: cluster.create_topic("t"), cluster.stop):
                try:
                    use()
                except chronik.ForkError as error:
                    assert isinstance(error, chronik.ChronikError) and "fork()" in str(error)
                else:
                    os._exit(1)
            repr(cluster)
            # A client in the child needs only the addresses.
            assert cluster.bootstrap_servers == servers
            assert [node.bootstrap_servers for node in cluster.nodes] == servers.split(",")
            with Connection(servers) as connection:
                assert len(connection.metadata().brokers) == 3
            with chronik.Cluster(1) as own:
                own.create_topic("t")
            raise SystemExit(7)  # an ordinary exit: finalisers and exit handlers run
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == 7
        cluster.create_topic("t")
        cluster.stop()
        """
    )
    assert (done.returncode, done.stderr) == (0, "")


# Code that runs just before the interpreter exits, with the expected exit code. The calls on daemon threads are still
# running at that point.
EXIT_SCENARIOS = {
    "exit": ("raise SystemExit(3)", 3),
    "daemon threads": (
        """
        for call in (cluster.stats, lambda: cluster.leader("t"), lambda: cluster.node(1).is_running):
            threading.Thread(target=lambda call=call: [call() for _ in iter(int, 1)], daemon=True).start()
        cluster.node(1).freeze()
        cluster.node(2).freeze()
        threading.Thread(target=cluster.create_topic, args=("never",), daemon=True).start()
        threading.Thread(target=cluster.wait_for_group, args=("nobody",), kwargs={"timeout": 3600}, daemon=True).start()
        threading.Thread(target=chronik.Cluster(3).start, daemon=True).start()
        """,
        0,
    ),
    "a client": (
        """
        from confluent_kafka import Producer
        producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
        producer.produce("t", b"v")
        producer.flush()
        """,
        0,
    ),
    "a history": ("history = cluster.history('t'); history.start(); history.wait_for_writes(1)", 0),
    "asyncio": (
        """
        import asyncio

        async def main():
            # Development mode would otherwise log slow steps on a busy machine.
            asyncio.get_running_loop().slow_callback_duration = 3600
            own = await chronik.AsyncCluster(1).start()
            waiting = asyncio.create_task(own.wait_for_group("nobody", timeout=3600))
            await own.stats()
            raise SystemExit(4)

        asyncio.run(main())
        """,
        4,
    ),
}


@pytest.mark.parametrize("scenario", EXIT_SCENARIOS)
def test_process_exits_promptly_and_silently_with_a_running_cluster(scenario: str):
    code, exit_code = EXIT_SCENARIOS[scenario]
    setup = """
        import atexit, socket, threading
        import chronik

        # Registered first, so it runs after chronik's own exit handler, which must not spend time stopping the cluster.
        @atexit.register
        def check_that_the_cluster_still_runs():
            socket.create_connection(address).close()
            print("still running")

        cluster = chronik.Cluster(3).start()
        cluster.create_topic("t")
        address = cluster.node(3).host, cluster.node(3).port
        """
    done = run_python(textwrap.dedent(setup) + textwrap.dedent(code))
    assert (done.returncode, done.stdout, done.stderr) == (exit_code, "still running\n", "")


def test_an_error_inside_the_block_stops_the_cluster():
    with pytest.raises(ZeroDivisionError), chronik.Cluster(1) as cluster:
        raise ZeroDivisionError
    assert not cluster.is_running


def test_node_logs_reach_logging_and_the_thread_ends_with_the_last_cluster():
    done = run_python(
        """
        import logging, threading
        import chronik.testing

        records = []

        class Keep(logging.Handler):
            def emit(self, record):
                records.append(record)

        logging.getLogger("chronik").addHandler(Keep())
        logging.getLogger("chronik").setLevel(logging.INFO)
        with chronik.Cluster(3, name="logged") as cluster:
            assert any(thread.name == "chronik-logs" for thread in threading.enumerate())
            cluster.node(1).kill()
            chronik.testing.wait_for(lambda: {"chronik.node.2", "chronik.node.3"} <= {r.name for r in records})
            node = cluster.node(2)
            assert any("peer" in line.text for line in node.logs())
        assert threading.active_count() == 1
        assert {record.chronik_cluster for record in records} == {"logged"}
        assert all(record.levelno <= logging.INFO for record in records), [r.getMessage() for r in records]
        assert any("peer" in str(line) for line in node.logs())
        """
    )
    assert (done.returncode, done.stderr) == (0, "")


def test_a_clean_start_and_stop_logs_no_warning(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3)
    cluster.create_topic("t", partitions=3)
    cluster.stop()
    lines = [line for lines in cluster.logs().values() for line in lines]
    assert [str(line) for line in lines if line.level in ("ERROR", "WARN")] == []


def test_ctrl_c_interrupts_a_script_that_is_blocked_in_wait_for():
    code = """
    import chronik, signal, threading
    # A shell starts background jobs with SIGINT ignored.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    with chronik.Cluster(3) as cluster:
        threading.Timer(0.2, signal.raise_signal, [signal.SIGINT]).start()
        cluster.wait_for(lambda: False, 3600)
    """
    done = run_python(code)
    assert "KeyboardInterrupt" in done.stderr


def test_repr_shows_addresses_and_leaders(chronik_cluster: chronik.Cluster, topic: str):
    shown = repr(chronik_cluster)
    for node in chronik_cluster.nodes:
        assert node.bootstrap_servers in shown
        assert node.bootstrap_servers in repr(node)
        assert node.pinned_bootstrap_servers in repr(node)
    wait_for(lambda: f"{topic}/0->{chronik_cluster.leader(topic).id}" in repr(chronik_cluster))
    assert "not running" in repr(chronik.Cluster(3))


def test_stats_contain_the_documented_counters(chronik_cluster: chronik.Cluster, topic: str):
    documented = {
        "fetches_served_as_leader",
        "fetches_served_as_follower",
        "read_gate_rounds",
        "read_gate_waits",
        "read_gate_timeouts",
        "preferred_replica_hints",
        "bytes_in",
        "bytes_out",
    }
    with Connection(chronik_cluster.node(1).bootstrap_servers) as connection:
        connection.metadata()
    stats = chronik_cluster.node(1).stats()
    assert documented <= set(stats)
    assert all(isinstance(count, int) and count >= 0 for count in stats.values())
    assert chronik_cluster.stats()["bytes_in"] >= stats["bytes_in"] > 0
