"""Ctrl-C interrupts every blocking call promptly, and leaves the cluster either usable or fully stopped."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.platforms import IS_WINDOWS, signal_this_process
from tests.support.ports import free_ports, is_free
from tests.support.resources import os_thread_count
from tests.support.tiers import with_slow

HOUR = 3600


@pytest.fixture(autouse=True)
def ctrl_c_raises() -> Iterator[None]:
    """Installs Python's SIGINT handler, because a shell starts background jobs with SIGINT ignored."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


def call_and_interrupt(call: Callable[[], object], after: float) -> None:
    """Sends SIGINT after `after` seconds, and expects KeyboardInterrupt during or after the call."""
    timer = threading.Timer(after, signal_this_process, [signal.SIGINT])
    with pytest.raises(KeyboardInterrupt):
        timer.start()
        call()
        timer.join()


# None of these calls can complete while two of three nodes are frozen. The calls in `CHANGES` have built-in timeouts.
CHANGES: dict[str, Callable[[chronik.Cluster], object]] = {
    "create_topic": lambda cluster: cluster.create_topic("never"),
    "delete_topic": lambda cluster: cluster.delete_topic("orders"),
    "add_node": lambda cluster: cluster.add_node(),
    "remove_node": lambda cluster: cluster.remove_node(3),
    "transfer_leader": lambda cluster: cluster.transfer_leader("orders", 0, 1),
    "produce": lambda cluster: cluster.produce("orders"),
}
SLOW_CHANGES = {"delete_topic", "add_node", "remove_node", "transfer_leader"}
WAITS: dict[str, Callable[[chronik.Cluster], object]] = {
    "wait_for": lambda cluster: cluster.wait_for(lambda: False, HOUR),
    "wait_for_group": lambda cluster: cluster.wait_for_group("nobody", timeout=HOUR),
    "wait_for_members": lambda cluster: cluster.wait_for_members("nobody", timeout=HOUR),
    "wait_for_records": lambda cluster: cluster.wait_for_records("orders", timeout=HOUR),
    "interception": lambda cluster: cluster.intercept(api="Produce").wait(timeout=HOUR),
}


def assert_interrupted_before_it_fails(call: Callable[[], object]) -> None:
    """A call that ignored signals would raise its timeout error first, which becomes the context of the interrupt."""
    timer = threading.Timer(0.1, signal_this_process, [signal.SIGINT])
    with pytest.raises(KeyboardInterrupt) as caught:
        timer.start()
        try:
            call()
        finally:
            timer.join()
    assert caught.value.__context__ is None


@pytest.mark.parametrize(
    "name", with_slow(CHANGES | WAITS, SLOW_CHANGES, "the next call waits 2 s for the interrupted one")
)
def test_ctrl_c_interrupts_a_blocking_call_and_leaves_the_cluster_usable(name: str):
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders")
        cluster.transfer_leader("orders", 0, 2)
        for node in (2, 3):
            cluster.node(node).freeze()
        if name in CHANGES:
            assert_interrupted_before_it_fails(lambda: CHANGES[name](cluster))
        else:
            call_and_interrupt(lambda: WAITS[name](cluster), after=0.1)
        for stopped in cluster.nodes[1:3]:
            # The interrupted operation continues in the background, so `remove_node` may have removed this node.
            with suppress(chronik.NotFoundError):
                stopped.thaw()
        cluster.wait_for(lambda: cluster.create_topic("after") is None, 30)
    # Stopping raises an error if a thread of the cluster does not end.
    assert not cluster.is_running


def test_ctrl_c_at_any_moment_of_a_start_or_stop_leaves_no_cluster(tmp_path: Path):
    """The next cluster can immediately use the same ports and data directory."""
    ports, threads = free_ports(2), os_thread_count()
    for step in range(24):
        cluster = chronik.Cluster(2, ports=ports, data_dir=tmp_path, transport="tcp")

        def start_and_stop(cluster: chronik.Cluster = cluster) -> None:
            with cluster:
                pass

        call_and_interrupt(start_and_stop, after=0.005 * step)
        assert not cluster.is_running
        if IS_WINDOWS:
            # A start waits only briefly for interrupted ones, which would pile up under Wine.
            start_and_stop(chronik.Cluster(2, ports=ports, data_dir=tmp_path, transport="tcp"))
    with chronik.Cluster(2, ports=ports, data_dir=tmp_path) as cluster:
        cluster.create_topic("t")
    assert all(is_free(port) for port in ports)
    wait_for(lambda: os_thread_count() <= threads)


def test_interrupted_node_operation_is_never_left_half_done():
    with chronik.Cluster(3) as cluster:
        for step in range(8):
            node = cluster.node(1)
            call_and_interrupt(node.kill if node.is_running else node.restart, after=0.002 * step)
            # The interrupted operation has either not started or completed.
            if not node.is_running:
                node.restart()
            assert node.is_running
        call_and_interrupt(cluster.add_node, after=0.01)
        wait_for(lambda: broker_ids(cluster) == {node.id for node in cluster.nodes}, 15)
        cluster.create_topic("t")


def broker_ids(cluster: chronik.Cluster) -> set[int]:
    """Returns the broker ids in a Metadata response."""
    with Connection(cluster.bootstrap_servers) as client:
        return {broker.node_id for broker in client.metadata().brokers}


def test_interrupted_remove_node_completes_and_updates_the_node_list():
    with chronik.Cluster(4) as cluster:
        cluster.create_topic("t", partitions=8, replication_factor=3)
        frozen = cluster.node(3)
        frozen.freeze()
        # The replicas of node 4 cannot all be reassigned while node 3 is frozen.
        call_and_interrupt(lambda: cluster.remove_node(4), after=0.1)
        assert cluster.stats()
        frozen.thaw()
        wait_for(lambda: {node.id for node in cluster.nodes} == {1, 2, 3}, 30)
        assert cluster.stats()
        assert set(cluster.logs()) == {1, 2, 3}


def test_a_signal_handler_may_stop_the_cluster_that_is_starting():
    cluster = chronik.Cluster(3)

    def stop_and_exit(*_: object) -> None:
        cluster.stop()
        raise SystemExit(0)

    before = signal.signal(signal.SIGTERM, stop_and_exit)
    try:
        threading.Timer(0.02, signal_this_process, [signal.SIGTERM]).start()
        with pytest.raises(SystemExit), cluster:
            wait_for(lambda: False, 60)
    finally:
        signal.signal(signal.SIGTERM, before)
    assert not cluster.is_running
