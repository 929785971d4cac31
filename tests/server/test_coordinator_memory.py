"""Coordinators charge their state to the node's memory budget, and reject new state when their share is used up."""

import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.group_requests import GROUP_TYPES, find_coordinator, join
from tests.support.ports import free_ports
from tests.support.servers import single_server
from tests.support.tiers import slow
from tests.support.web import WebClient

INVALID_COMMIT_OFFSET_SIZE, POLICY_VIOLATION = 28, 44
PARTITIONS, TIMEOUT = 20, 60
SETTINGS = {
    "offsets.topic.num.partitions": 2,
    "transaction.state.log.num.partitions": 1,
    "group.initial.rebalance.delay.ms": 0,
}


def commit(connection, group, **member):
    offsets = [{"partition_index": index, "committed_metadata": "m" * 4000} for index in range(PARTITIONS)]
    response = connection.ask(
        "OffsetCommit", 7, group_id=group, topics=[{"name": "t", "partitions": offsets}], **member
    )
    return response["topics"][0]["partitions"][0]["error_code"]


def used(web, **labels):
    return web.scrape().sum("chronik_memory_used_bytes", use="coordinators", **labels)


@pytest.mark.parametrize("group_type", GROUP_TYPES)
def test_every_replica_charges_a_group_and_the_leader_charges_both_copies(group_type):
    with chronik.Cluster(3, http=True) as cluster:
        web, leader = WebClient(cluster.http_url), find_coordinator(cluster, "g")
        with Connection(leader.bootstrap_servers) as connection:
            join(connection, group_type, "g", "t")
        follower = next(node for node in cluster.nodes if node.id != leader.id)
        wait_for(lambda: 0 < 2 * used(web, node_id=follower.id) <= used(web, node_id=leader.id), TIMEOUT)


@slow("restarts a server")
def test_a_full_share_rejects_only_new_state_even_after_a_restart_with_a_lower_limit(tmp_path):
    [http] = free_ports(1)
    web = WebClient(f"http://127.0.0.1:{http}")
    server = single_server(tmp_path / "data", f"--http={http}", "--durability=os", settings=SETTINGS)
    server.environment["CHRONIK_MEMORY_LIMIT"] = "72MiB"
    groups = [f"group-{number}" for number in range(160)]
    with server:
        with Connection(server.address) as connection:
            connection.create_topic("t", partitions=PARTITIONS)
            for key_type in (0, 1):
                wait_for(
                    lambda kind=key_type: (
                        not connection.ask("FindCoordinator", 2, key="live", key_type=kind)["error_code"]
                    ),
                    TIMEOUT,
                )
            join(connection, "classic", "live", "t")
            assert {commit(connection, group) for group in groups} == {0, INVALID_COMMIT_OFFSET_SIZE}
            assert used(web) == pytest.approx(web.scrape().sum("chronik_memory_share_bytes", use="coordinators"), 0.02)
            assert web.scrape().sum("chronik_limit_reached_total", limit="coordinator_memory") > 0
            server.wait_for_log("or raise --memory-limit")
            [member] = connection.ask("DescribeGroups", 1, groups=["live"])["groups"][0]["members"]
            assert commit(connection, "live", member_id=member["member_id"], generation_id_or_member_epoch=1) == 0
        assert server.terminate() == 0
        server.environment["CHRONIK_MEMORY_LIMIT"] = "32MiB"
        server.start()
        with Connection(server.address) as connection:
            wait_for(lambda: commit(connection, groups[0]) == commit(connection, groups[1]) == 0, TIMEOUT)
            join(connection, "consumer", groups[0], "t")
            with pytest.raises(AssertionError, match="raise --memory-limit"):
                join(connection, "consumer", "new", "t")
            new_id = {"transactional_id": "new", "transaction_timeout_ms": 1000}
            wait_for(lambda: connection.ask("InitProducerId", 2, **new_id)["error_code"] == POLICY_VIOLATION, TIMEOUT)
            connection.ask("DeleteGroups", 1, groups_names=groups)
            assert used(web) < 1 << 20
            assert commit(connection, "new") == 0
