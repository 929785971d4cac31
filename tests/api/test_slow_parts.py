"""`slow_disk`, `stall_disk` and `limit_bandwidth` take effect immediately, and end with their block or `heal()`."""

import asyncio
import contextlib
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest

import chronik
from chronik._cluster.base import runtime_of
from chronik.testing import Connection
from tests.support.applications import SECONDS

REQUEST_TIMED_OUT = 7
QUICK_STALL = {"chronik.disk.stall.timeout.ms": 1000}


@pytest.fixture(params=["memory", "files", "tcp"])
def cluster(request, tmp_path):
    options = {"memory": {}, "files": {"data_dir": tmp_path}, "tcp": {"transport": "tcp"}}[request.param]
    with chronik.Cluster(3, topics=["orders"], config=QUICK_STALL, **options) as cluster:
        yield cluster


def write_times_out(cluster, size=1):
    """Returns whether the leader fails to commit a write within 200 ms. Only a fault guarantees that it does."""
    with Connection(cluster.leader("orders").bootstrap_servers) as connection:
        return connection.produce("orders", [b"x" * size], timeout_ms=200).error_code == REQUEST_TIMED_OUT


def limit_links_of(cluster, node, bytes_per_second):
    return [cluster.limit_bandwidth(node, other, bytes_per_second) for other in cluster.nodes if other != node]


def fault_events(cluster):
    return [span.text for span in runtime_of(cluster).steps.active_spans()]


def test_a_stalled_leader_hands_over_its_partition_and_catches_up_afterwards(cluster):
    stalled = cluster.leader("orders")
    with stalled.stall_disk() as fault:
        assert fault_events(cluster) == [f"stalled disk of node {stalled.id}"]
        cluster.produce("orders", "during")
        cluster.wait_for(lambda: cluster.leader("orders") != stalled, SECONDS)
        assert repr(fault) == f"<chronik.Fault: stalled disk of node {stalled.id}, active>"
    assert not fault.is_active
    assert fault_events(cluster) == []
    cluster.leader("orders").kill()
    cluster.produce("orders", "after")
    assert [record.text for record in cluster.records("orders")] == ["during", "after"]


def test_a_stalled_controller_completes_the_changes_that_it_has_received(cluster):
    with cluster.controller().stall_disk():
        cluster.create_topic("bills")
        cluster.produce("bills", "first")


def test_a_stalled_leader_hands_over_although_it_cannot_reach_one_follower(cluster):
    stalled, follower = cluster.leader("orders"), cluster.followers("orders")[0]
    cluster.produce("orders", "before")
    with stalled.stall_disk():
        cluster.cut(stalled, follower)
        cluster.produce("orders", "during")


def test_a_stalled_node_describes_topics_and_coordinators_that_it_cannot_learn_of(cluster):
    stalled = next(node for node in cluster.nodes if node != cluster.controller())
    with stalled.stall_disk(), Connection(stalled.bootstrap_servers) as connection:
        cluster.create_topic("bills", 2)
        assert len(connection.metadata(["bills"]).topics[0].partitions) == 2
        found = connection.ask("FindCoordinator", 0, key="billing")
        assert (found["error_code"], found["port"]) == (0, cluster.node(found["node_id"]).port)


def test_other_calls_skip_or_reject_a_stalled_node(cluster):
    cluster.create_topic("prices", config={"cleanup.policy": "compact"})
    stalled = cluster.followers("prices")[0]
    with stalled.stall_disk():
        cluster.produce_many("prices", [1, 2], key="tea")
        cluster.compact("prices")
        assert [record.text for record in cluster.records("prices")] == ["2"]
        with pytest.raises(chronik.ClusterStateError, match=f"disk of node {stalled.id} is stalled"):
            cluster.transfer_leader("prices", 0, stalled)


def test_a_write_waits_for_the_slow_disks_of_a_majority(cluster):
    first, second = cluster.followers("orders")
    with first.slow_disk(0.3), second.slow_disk(timedelta(milliseconds=300)):
        began = time.monotonic()
        cluster.produce("orders", "slow")
        assert time.monotonic() - began >= 0.3


def test_a_write_waits_for_limited_links(cluster):
    leader = cluster.leader("orders")
    limit_links_of(cluster, leader, 200_000)
    began = time.monotonic()
    cluster.produce("orders", b"x" * 100_000)
    cluster.produce("orders", b"x" * 100_000)
    assert time.monotonic() - began >= 0.4
    assert cluster.leader("orders") == leader


@pytest.mark.parametrize("end", ["remove", "heal"])
def test_the_end_of_a_stall_completes_the_pending_write(cluster, end):
    faults = [node.stall_disk() for node in cluster.nodes]
    with ThreadPoolExecutor() as threads:
        write = threads.submit(cluster.produce, "orders", "pending")
        assert write_times_out(cluster)
        assert not write.done()
        for fault in faults:
            fault.remove() if end == "remove" else cluster.heal()
        write.result(SECONDS)
    assert not any(fault.is_active for fault in faults)


def test_the_older_fault_of_a_disk_applies_again_when_the_newer_ends(chronik_cluster):
    chronik_cluster.create_topic("orders")
    followers = chronik_cluster.followers("orders")
    for node in followers:
        node.stall_disk()
    with followers[0].slow_disk(0.001):
        chronik_cluster.produce("orders", "through the newer fault")
    assert write_times_out(chronik_cluster)


def test_a_scope_ends_its_own_faults_and_keeps_the_limits_of_others(chronik_cluster):
    chronik_cluster.create_topic("orders")
    leader, followers = chronik_cluster.leader("orders"), chronik_cluster.followers("orders")
    limits = limit_links_of(chronik_cluster, leader, 1000)
    with chronik_cluster.scope() as scoped:
        stall = scoped.node(followers[0].id).stall_disk()
        scoped.cut(*followers)
    assert not stall.is_active
    assert any(write_times_out(chronik_cluster, 100_000) for _ in range(2))
    chronik_cluster.recover()
    assert not any(limit.is_active for limit in limits)
    chronik_cluster.produce("orders", b"x" * 100_000)


def test_reset_ends_the_faults(chronik_cluster):
    faults = [*(node.stall_disk() for node in chronik_cluster.nodes), chronik_cluster.limit_bandwidth(1, 2, 1)]
    chronik_cluster.reset()
    assert not any(fault.is_active for fault in faults)
    chronik_cluster.produce("orders", "after")


def test_a_stall_outlasts_a_restart_and_does_not_keep_the_cluster_from_stopping(cluster):
    followers = cluster.followers("orders")
    with contextlib.ExitStack() as blocks:
        faults = [blocks.enter_context(node.stall_disk()) for node in followers]
        followers[0].stop()
        followers[0].restart()
        assert write_times_out(cluster)
        cluster.stop()
        assert not any(fault.is_active for fault in faults)


def test_a_fault_of_a_removed_node_still_ends():
    with chronik.Cluster(4) as cluster:
        with cluster.node(4).slow_disk(0.001), cluster.limit_bandwidth(1, 4, 10**9):
            cluster.remove_node(4)
        assert fault_events(cluster) == []


def test_the_faults_are_async_context_managers(chronik_cluster):
    async def scenario(cluster):
        node = await cluster.node(1)
        faults = [await node.slow_disk(1), await node.stall_disk(), await cluster.limit_bandwidth(node, 2, 1000)]
        for fault in faults:
            async with fault:
                assert fault.is_active
            assert not fault.is_active

    asyncio.run(scenario(chronik_cluster.as_async()))


@pytest.mark.parametrize(
    ("inject", "message"),
    [
        (lambda cluster: cluster.node(1).slow_disk(0), "seconds=0 is out of range"),
        (lambda cluster: cluster.node(1).slow_disk("1s"), "is not a duration"),
        (lambda cluster: cluster.limit_bandwidth(1, 2, 0), "bytes_per_second=0"),
        (lambda cluster: cluster.limit_bandwidth(1, 1, 10), "node 1"),
        (lambda cluster: cluster.limit_bandwidth(1, 9, 10), "9"),
    ],
)
def test_an_invalid_fault_is_rejected_and_not_recorded(chronik_cluster, inject, message):
    with pytest.raises(chronik.ChronikError, match=message):
        inject(chronik_cluster)
    assert fault_events(chronik_cluster) == []


def test_a_disk_fault_that_could_have_no_effect_is_rejected():
    with chronik.Cluster(1, durability="os") as cluster, pytest.raises(chronik.InvalidValueError, match="fsync"):
        cluster.node(1).stall_disk()
