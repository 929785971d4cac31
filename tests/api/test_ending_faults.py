"""Every fault is a `Fault`, and ends with its block, `remove()`, its scope or `recover()`, whatever overlaps it."""

import asyncio
import contextlib
import gc
import socket

import pytest
from confluent_kafka import Producer

import chronik
from chronik._cluster import fault_table
from chronik._cluster.base import runtime_of
from chronik.testing import Connection
from tests.support.applications import SECONDS

pytestmark = pytest.mark.chronik(topics=["orders"])


def unused(interception):
    """Reads the count, so that the interception may end without a request. An async cluster has no count yet."""
    getattr(interception, "count", None)
    return interception


FAULTS = {
    "cut": lambda cluster: cluster.cut(1, 2),
    "isolate": lambda cluster: cluster.isolate(2),
    "delay": lambda cluster: cluster.delay(1, 2, 60_000),
    "drop": lambda cluster: cluster.drop(1, 2, 1),
    "limit_bandwidth": lambda cluster: cluster.limit_bandwidth(1, 2, 1),
    "set_quota": lambda cluster: cluster.set_quota(producer_byte_rate=1),
    "intercept": lambda cluster: unused(cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS")),
    "unreachable": lambda cluster: unused(cluster.unreachable()),
    **{
        name: lambda cluster, name=name: getattr(cluster.nodes[1], name)()
        for name in ("freeze", "stop", "kill", "crash", "wipe", "stall_disk")
    },
}


def quotas(cluster):
    with Connection(cluster.nodes[0].bootstrap_servers) as connection:
        entries = connection.ask("DescribeClientQuotas", 1, components=[])["entries"]
    return {value["key"]: value["value"] for entry in entries for value in entry["values"]}


def assert_healthy(cluster):
    """Without node 3, a write needs both other nodes, their disks and their link."""
    assert runtime_of(cluster).steps.active_spans() == []
    assert all(node.has_vote for node in cluster.nodes)
    assert quotas(cluster) == {}
    with cluster.node(3).kill():
        cluster.produce("orders", b"x" * 10_000)
        with Connection(cluster.leader("orders").bootstrap_servers) as connection:
            assert connection.produce("orders", [b"from a client"]).error_code == 0


def can_commit(cluster, leader):
    with Connection(leader.bootstrap_servers) as connection:
        return connection.produce("orders", [b"x"], timeout_ms=100).error_code == 0


@pytest.mark.parametrize("name", FAULTS)
def test_a_fault_ends_in_each_of_the_four_ways(chronik_cluster, name):
    with pytest.raises(ZeroDivisionError), FAULTS[name](chronik_cluster) as fault:
        assert isinstance(fault, chronik.Fault)
        assert fault.is_active
        _ = 1 / 0
    assert not fault.is_active
    fault = FAULTS[name](chronik_cluster)
    fault.remove()
    fault.remove()
    assert not fault.is_active
    with chronik_cluster.scope() as scoped:
        fault = FAULTS[name](scoped)
    assert not fault.is_active
    fault = FAULTS[name](chronik_cluster)
    chronik_cluster.recover()
    assert not fault.is_active
    assert_healthy(chronik_cluster)


def test_a_scope_ends_its_other_faults_before_it_reports_one_that_never_fired(chronik_cluster):
    def run():
        with chronik_cluster.scope() as scoped:
            scoped.node(2).kill()
            scoped.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS")

    with pytest.raises(chronik.FalsePassError, match="never fired"):
        run()
    assert_healthy(chronik_cluster)


def test_async_faults_work_with_and_without_await_and_as_tasks(chronik_cluster):
    async def main(cluster):
        for inject in FAULTS.values():
            async with inject(cluster) as fault:
                assert unused(fault).is_active
            assert not fault.is_active
        async with await cluster.isolate(1), await cluster.nodes[0].kill():
            assert not cluster.nodes[0].is_running
        async with chronik_cluster.isolate(1):
            pass
        with pytest.raises(TypeError, match="write `async with`"), cluster.isolate(1):
            pass
        for fault in await asyncio.gather(cluster.cut(1, 2), asyncio.create_task(cluster.nodes[2].stop())):
            await fault.remove()

    asyncio.run(main(chronik_cluster.as_async()))
    assert_healthy(chronik_cluster)


def test_a_discarded_fault_continues_and_outlasts_the_overlapping_ones(chronik_cluster):
    leader, followers = chronik_cluster.leader("orders"), chronik_cluster.followers("orders")
    cuts = [chronik_cluster.cut(leader, follower) for follower in followers]
    chronik_cluster.isolate(leader)
    gc.collect()
    for cut in cuts:
        cut.remove()
    with chronik_cluster.isolate(followers[0]):
        pass
    assert not can_commit(chronik_cluster, leader)


def test_the_newest_value_applies_whichever_fault_ends_first(chronik_cluster):
    oldest, middle, newest = (chronik_cluster.set_quota(producer_byte_rate=rate) for rate in (1000, 2000, None))
    assert quotas(chronik_cluster) == {}
    middle.remove()
    assert quotas(chronik_cluster) == {}
    newest.remove()
    assert quotas(chronik_cluster) == {"producer_byte_rate": 1000}
    assert oldest.is_active


def test_a_node_is_frozen_again_after_a_kill_that_overlaps_its_freeze(chronik_cluster):
    node = chronik_cluster.node(2)
    with node.freeze():
        with node.kill():
            pass
        with pytest.raises(chronik.ClusterStateError, match="frozen"):
            node.stop()
    node.stop()


def test_an_ended_fault_does_not_end_a_later_one(chronik_cluster):
    node = chronik_cluster.node(2)
    with node.kill() as first:
        node.restart()
        assert not first.is_active
        second = node.kill()
    assert (second.is_active, node.is_running) == (True, False)
    chronik_cluster.stop()
    chronik_cluster.start().node(2).kill()
    second.remove()
    assert (second.is_active, chronik_cluster.node(2).is_running) == (False, False)


def test_recover_ends_faults_that_need_each_other_and_keeps_counting(chronik_cluster):
    counter = chronik_cluster.intercept(api="Produce")
    chronik_cluster.set_quota(producer_byte_rate=1)
    first, second, third = chronik_cluster.nodes
    second.kill()
    third.freeze()
    first.wipe()
    chronik_cluster.isolate(second)
    chronik_cluster.recover()
    assert counter.is_active
    assert_healthy(chronik_cluster)


def test_restart_stops_a_running_node_and_starts_it_again(chronik_cluster):
    node = chronik_cluster.node(1)
    node.kill()
    chronik_cluster.recover()
    host, _, port = node.bootstrap_servers.rpartition(":")
    with socket.create_connection((host, int(port)), timeout=60) as connection:
        node.restart()
        with contextlib.suppress(ConnectionResetError):
            assert connection.recv(1) == b""
    assert_healthy(chronik_cluster)
    with node.freeze(), pytest.raises(chronik.ClusterStateError, match="frozen"):
        node.restart()


@pytest.mark.parametrize("end", ["remove", "restart"])
def test_a_quota_that_ends_without_a_majority_is_removed_when_the_majority_returns(chronik_cluster, end):
    with chronik_cluster.set_quota(producer_byte_rate=1):
        chronik_cluster.node(3).kill()
        kill = chronik_cluster.node(2).kill()
    kill.remove() if end == "remove" else chronik_cluster.node(2).restart()
    assert quotas(chronik_cluster) == {}


@pytest.mark.parametrize("outer", ["kill", "isolate", "freeze", "stall_disk", "other node"])
def test_a_wiped_node_is_readmitted_when_the_faults_around_its_wipe_end(chronik_cluster, outer):
    inject = FAULTS.get(outer, lambda cluster: cluster.node(1).kill())
    with inject(chronik_cluster), chronik_cluster.node(2).wipe():
        pass
    assert_healthy(chronik_cluster)


def test_recover_starts_a_node_that_a_snapshot_has_stopped(chronik_cluster):
    with chronik_cluster.node(2).kill():
        snapshot = chronik_cluster.snapshot()
    chronik_cluster.restore(snapshot)
    chronik_cluster.recover()
    assert chronik_cluster.node(2).is_running


@pytest.mark.chronik(nodes=1, topics=["orders"])
def test_the_end_of_a_quota_ends_the_throttling_of_its_clients_only(chronik_cluster):
    servers = chronik_cluster.bootstrap_servers
    with Connection(servers, client_id="importer") as throttled, Connection(servers, client_id="shop") as other:
        other.metadata()
        with chronik_cluster.scope() as scoped:
            scoped.set_quota(producer_byte_rate=100)
            throttled.produce("orders", [b"x" * 100_000])
        with pytest.raises(chronik.AddressError):
            throttled.metadata()
        assert other.metadata().brokers
    throttles = []
    with chronik_cluster.set_quota(producer_byte_rate=1000):
        producer = Producer({"bootstrap.servers": servers, "client.id": "importer", "throttle_cb": throttles.append})
        producer.produce("orders", b"within the burst")
        assert producer.flush(SECONDS) == 0
    assert throttles == []


def test_faults_that_newer_ones_have_replaced_do_not_accumulate(chronik_cluster, monkeypatch):
    monkeypatch.setattr(fault_table, "FAULTS_MAX", 4)
    cut = chronik_cluster.cut(1, 3)
    delays = [chronik_cluster.delay(1, 2, ms) for ms in range(1, 10)]
    assert (cut.is_active, delays[0].is_active, delays[-1].is_active) == (True, False, True)
    shown = [span.text for span in runtime_of(chronik_cluster).steps.active_spans()]
    assert shown == ["cut between nodes 1 and 3", "delay of 9 ms between nodes 1 and 2"]


def test_reset_works_while_the_first_node_is_isolated(chronik_cluster):
    with chronik_cluster.isolate(1):
        chronik_cluster.reset()
    assert chronik_cluster.topics() == ["orders"]
