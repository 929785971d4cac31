"""`rebalance`, `evict` and `coordinator`, and the first requests to the coordinators of a fresh cluster."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.applications import GROUP_CLIENTS, SECONDS, member
from tests.support.group_requests import GROUP_TYPES, UNKNOWN_MEMBER_ID, faults, find_coordinator, join

REBALANCE_IN_PROGRESS = 27
TRANSACTIONAL_ID_NOT_FOUND = 105


@pytest.fixture
def cluster():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders", partitions=2)
        yield cluster


def member_ids(cluster, library):
    """Returns the member id of each client id in the group "billing"."""
    api, version = ("ConsumerGroupDescribe", 0) if library.endswith("848") else ("DescribeGroups", 4)
    field = "group_ids" if library.endswith("848") else "groups"
    with Connection(cluster.coordinator("billing").bootstrap_servers) as connection:
        [group] = connection.ask(api, version, **{field: ["billing"]})["groups"]
    return {entry["client_id"]: entry["member_id"] for entry in group["members"]}


@pytest.mark.parametrize("library", GROUP_CLIENTS)
def test_partitions_are_revoked_on_rebalance_and_lost_on_evict(cluster, library):
    with member(library, cluster.bootstrap_servers, "billing", "orders", "worker") as worker:
        wait_for(lambda: worker.events == ["assigned"], SECONDS)
        before = member_ids(cluster, library)

        cluster.rebalance("billing")
        wait_for(lambda: len(worker.events) == 3, SECONDS)
        assert worker.events == ["assigned", "revoked", "assigned"]
        cluster.wait_for_members("billing", timeout=SECONDS)
        assert member_ids(cluster, library) == before

        cluster.evict("billing", "worker")
        wait_for(lambda: len(worker.events) == 5, SECONDS)
        # aiokafka has no callback for lost partitions.
        assert worker.events[3:] == ["revoked" if library == "aiokafka" else "lost", "assigned"]
    assert faults(cluster) == ["rebalance of group billing", "eviction of client worker from group billing"]


@pytest.mark.parametrize("library", ["confluent-kafka", "confluent-kafka-848"])
def test_evict_selects_by_client_id_and_rebalance_reaches_every_member(cluster, library):
    def start(client_id):
        return member(library, cluster.bootstrap_servers, "billing", "orders", client_id)

    def is_settled():
        return first.events[-1:] == second.events[-1:] == ["assigned"]

    with start("first") as first:
        wait_for(lambda: first.events, SECONDS)
        with start("second") as second:
            wait_for(lambda: second.events, SECONDS)
            cluster.wait_for_members("billing", 2, timeout=SECONDS)
            if library == "confluent-kafka":
                wait_for(is_settled, SECONDS)
            counts = [consumer.events.count("revoked") for consumer in (first, second)]
            cluster.rebalance("billing")
            wait_for(lambda: [consumer.events.count("revoked") - 1 for consumer in (first, second)] == counts, SECONDS)
            wait_for(is_settled, SECONDS)

            cluster.evict("billing", client_id="second")
            wait_for(lambda: "lost" in second.events and second.events[-1] == "assigned", SECONDS)
            assert "lost" not in first.events


@pytest.mark.parametrize("group_type", GROUP_TYPES)
def test_an_evicted_member_is_unknown_when_evict_returns(cluster, group_type):
    with Connection(find_coordinator(cluster, "billing").bootstrap_servers) as connection:
        heartbeat = join(connection, group_type, "billing", "orders")
        assert heartbeat() == 0
        if group_type in ("share", "streams"):
            with pytest.raises(chronik.InvalidValueError, match="supports only consumer groups; use evict"):
                cluster.rebalance("billing")
        cluster.evict("billing")
        assert heartbeat() == UNKNOWN_MEMBER_ID
    with pytest.raises(chronik.ClusterStateError, match='group "billing" has no members'):
        cluster.evict("billing")


def test_coordinator_follows_a_failover(cluster):
    first = find_coordinator(cluster, "billing")
    with Connection(first.bootstrap_servers) as connection:
        join(connection, "classic", "billing", "orders")
    assert cluster.coordinator("billing") == first
    assert faults(cluster) == []
    first.freeze()
    second = cluster.coordinator("billing")
    assert second != first
    cluster.rebalance("billing")
    second.kill()
    with pytest.raises(chronik.ClusterStateError, match='coordinator of group "billing" is unavailable'):
        cluster.evict("billing")


def test_unknown_names_get_a_suggestion(cluster):
    calls = [cluster.coordinator, cluster.rebalance, cluster.evict]
    for call in calls:
        with pytest.raises(chronik.NotFoundError, match='group "billing" does not exist; start a consumer'):
            call("billing")
    with Connection(find_coordinator(cluster, "billing").bootstrap_servers, client_id="worker") as connection:
        heartbeat = join(connection, "classic", "billing", "orders")
        for call in calls:
            with pytest.raises(chronik.NotFoundError, match='did you mean "billing"'):
                call("biling")
            with pytest.raises(chronik.InvalidTypeError, match="group=None"):
                call(None)
        with pytest.raises(chronik.NotFoundError, match=r'client_id="wroker"; did you mean "worker"\?'):
            cluster.evict("billing", "wroker")
        with pytest.raises(chronik.NotFoundError, match=r'include \["worker"\]'):
            cluster.evict("billing", "importer")
        assert heartbeat() == 0
    assert faults(cluster) == []


def test_the_async_cluster_controls_groups():
    async def main():
        async with chronik.AsyncCluster(1) as cluster:
            [node] = cluster.nodes
            with Connection(find_coordinator(cluster._blocking, "billing").bootstrap_servers) as connection:
                heartbeat = join(connection, "classic", "billing", "orders")
                assert await cluster.coordinator("billing") == node
                await cluster.rebalance("billing")
                assert heartbeat() == REBALANCE_IN_PROGRESS
                await cluster.evict("billing")
                assert heartbeat() == UNKNOWN_MEMBER_ID

    asyncio.run(main())


@pytest.mark.parametrize("key_type", [0, 1, 2], ids=["group", "transaction", "share"])
def test_the_first_requests_of_a_fresh_cluster_wait_for_the_coordinator(key_type):
    key = "billing:AAAAAAAAAAAAAAAAAAAAAQ:0" if key_type == 2 else "billing"

    def find_and_use_coordinator(node):
        with Connection(node.bootstrap_servers) as connection:
            [found] = connection.ask("FindCoordinator", 6, key_type=key_type, coordinator_keys=[key])["coordinators"]
        assert found["error_code"] == 0
        with Connection(f"{found['host']}:{found['port']}") as connection:
            if key_type == 0:
                assert connection.ask("Heartbeat", 2, group_id=key, member_id="m")["error_code"] == UNKNOWN_MEMBER_ID
            elif key_type == 1:
                [described] = connection.ask("DescribeTransactions", 0, transactional_ids=[key])["transaction_states"]
                assert described["error_code"] == TRANSACTIONAL_ID_NOT_FOUND

    with chronik.Cluster(3) as cluster, ThreadPoolExecutor(3) as threads:
        # Slow links widen the window between the creation of the internal topic and its first election.
        for a, b in [(1, 2), (1, 3), (2, 3)]:
            cluster.delay(a, b, 10)
        list(threads.map(find_and_use_coordinator, cluster.nodes))
