"""`node.stop()` shuts a node down as SIGTERM does."""

import asyncio

import pytest

import chronik
from chronik.testing import fetch_at, wait_for
from tests.support.applications import LIBRARIES, SECONDS, member, produce
from tests.support.group_requests import faults


@pytest.mark.parametrize("library", LIBRARIES)
def test_clients_lose_nothing_in_a_rolling_restart(library):
    batches = [[(None, b"%d-%d" % (node, number)) for number in range(5)] for node in range(3)]
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders")
        with member(library, cluster.bootstrap_servers, "billing", "orders") as consumer:
            wait_for(lambda: consumer.events, SECONDS)
            for node, records in zip(cluster.nodes, batches, strict=True):
                node.stop()
                assert not node.is_running
                running = ",".join(other.bootstrap_servers for other in cluster.nodes if other.is_running)
                produce(library, running, "orders", records)
                node.restart()
            wait_for(lambda: set(consumer.records) == {record for records in batches for record in records}, SECONDS)
        assert faults(cluster)[:2] == ["orderly stop of node 1", "restart of node 1"]


def test_the_node_transfers_its_leaderships_before_it_stops():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders", replication_factor=2)
        leader, [follower] = cluster.leader("orders"), cluster.followers("orders")
        before = follower.stats()["elections_won"]
        leader.stop()
        # With two replicas, the follower can win an election only while the old leader still runs and votes for it.
        wait_for(lambda: follower.stats()["elections_won"] > before, SECONDS)


def test_the_node_writes_its_index_files_and_keeps_its_records(tmp_path):
    # Small segments get no index file.
    value = b"v" * 100_000
    with chronik.Cluster(1, data_dir=tmp_path, durability="os") as cluster:
        cluster.create_topic("orders")
        produce("confluent-kafka", cluster.bootstrap_servers, "orders", [(None, value)])
        [node] = cluster.nodes
        node.stop()
        assert list(tmp_path.rglob("*.index"))
        node.restart()
        assert fetch_at(cluster.leader("orders"), "orders").values == [value]


def test_a_node_that_is_down_or_frozen_cannot_be_stopped():
    async def main():
        async with chronik.AsyncCluster(1) as cluster:
            [node] = cluster.nodes
            await node.freeze()
            with pytest.raises(chronik.ClusterStateError, match="frozen"):
                await node.stop()
            await node.thaw()
            await node.stop()
            with pytest.raises(chronik.ClusterStateError, match="not running"):
                await node.stop()

    asyncio.run(main())
