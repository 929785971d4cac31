"""Any state that the broker accepts can be replicated and reloaded after a restart.

docs/reference/limits.md lists the limits.
"""

import re

import pytest

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.group_requests import find_coordinator, join
from tests.support.paths import ROOT
from tests.support.web import WebClient

INVALID_COMMIT_OFFSET_SIZE = 28
POLICY_VIOLATION = 44
COORDINATOR_ERRORS = (14, 15, 16)


def commit(node, group, partitions, metadata):
    offsets = [{"partition_index": n, "committed_offset": 7, "committed_metadata": metadata} for n in range(partitions)]

    codes = []

    def try_commit():
        connection.ask("FindCoordinator", 2, key=group)
        response = connection.ask("OffsetCommit", 7, group_id=group, topics=[{"name": "t", "partitions": offsets}])
        codes.append(response["topics"][0]["partitions"][0]["error_code"])
        return codes[-1] not in COORDINATOR_ERRORS

    with Connection(node.bootstrap_servers, timeout=60) as connection:
        wait_for(try_commit, 60)
    return codes[-1]


def test_a_string_that_no_node_could_decode_is_rejected():
    with chronik.Cluster(1) as cluster, Connection(cluster.bootstrap_servers) as connection:
        topic = {"name": "x" * 40_000, "num_partitions": 1, "replication_factor": 1}
        assert connection.ask("CreateTopics", 5, topics=[topic])["topics"][0]["error_code"] == POLICY_VIOLATION
        cluster.create_topic("orders")


def test_reached_limits_are_counted_and_logged():
    with chronik.Cluster(1, http=True, config={"group.max.size": 1}) as cluster:
        with Connection(find_coordinator(cluster, "g").bootstrap_servers) as connection:
            join(connection, "classic", "g", "t")
            for _ in range(3):
                connection.ask("JoinGroup", 3, group_id="g", session_timeout_ms=45_000)
            connection.ask(
                "CreateTopics", 5, topics=[{"name": "x" * 40_000, "num_partitions": 1, "replication_factor": 1}]
            )
            with pytest.raises(chronik.ChronikError):
                connection.ask("DescribeGroups", 1, groups=[str(number) for number in range(10_001)])
        found = WebClient(cluster.http_url).scrape()
        for limit, count in {"groups": 3, "metadata": 1, "request_items": 1}.items():
            assert found.values("chronik_limit_reached_total", limit=limit) == [count]
            assert f"limit={limit}" in str(cluster.node(1).logs())
        page = (ROOT / "docs/reference/limits.md").read_text().partition("## Cluster")[0]
        documented = re.findall(r"^\| `(\w+)` \|", page, re.MULTILINE)[1:]
        assert documented
        assert all(found.values("chronik_limit_reached_total", limit=limit) for limit in documented)


def test_a_rejected_batch_is_not_overtaken_after_thousands_of_other_rejections():
    first, second = (encode_batch([b"v"], producer_id=7, producer_epoch=0, base_sequence=number) for number in (4, 5))
    with chronik.Cluster(1) as cluster, Connection(cluster.bootstrap_servers) as connection:
        others = [{"index": index, "records": first} for index in range(5_000)]
        connection.ask("Produce", 7, acks=1, topic_data=[{"name": "wide", "partition_data": others}])
        assert connection.produce("t", batch=first).error_code != 0
        cluster.create_topic("t")
        connection.produce("t", [b"earlier"])
        accepted = [connection.produce("t", batch=batch).error_code == 0 for batch in (second, first, second)]
        assert accepted == [False, True, True]


def test_a_follower_gets_a_snapshot_in_chunks_over_tcp():
    config = {"offsets.topic.num.partitions": 1, "offsets.topic.segment.bytes": 1 << 20}
    with chronik.Cluster(3, transport="tcp", config=config) as cluster:
        cluster.create_topic("t", partitions=10)
        with Connection(cluster.node(1).bootstrap_servers) as connection:
            wait_for(lambda: connection.ask("FindCoordinator", 2, key="first")["error_code"] == 0, 60)
        lagging = cluster.followers("__consumer_offsets")[0]
        lagging.stop()
        for number in range(20):
            assert commit(cluster.leader("__consumer_offsets"), f"group-{number}", 10, "m" * 4000) == 0
        cluster.compact("__consumer_offsets")
        lagging.restart()
        cluster.wait_for(lambda: lagging.stats()["snapshots_installed"] > 0, 60)
        assert cluster.stats()["snapshot_chunks_sent"] >= 3
        cluster.transfer_leader("__consumer_offsets", 0, lagging)
        assert len(cluster.committed("group-19")) == 10


@pytest.mark.extended(reason="commits 128 MiB of offsets")
def test_commits_beyond_the_state_limit_are_rejected_and_the_rest_survive_a_restart(tmp_path):
    config = {"offsets.topic.num.partitions": 1, "offsets.topic.segment.bytes": 125 << 20}
    with chronik.Cluster(1, data_dir=tmp_path, config=config) as cluster:
        cluster.create_topic("t", partitions=200)
        codes = [commit(cluster.node(1), f"group-{number}", 200, "m" * 4000) for number in range(170)]
        assert codes == [0] * 164 + [INVALID_COMMIT_OFFSET_SIZE] * 6
        assert cluster.stats()["state_limit_rejections"] == 6
    with chronik.Cluster(1, data_dir=tmp_path, config=config) as cluster:
        assert commit(cluster.node(1), "group-0", 200, "m" * 4000) == 0
        assert commit(cluster.node(1), "another", 200, "m" * 4000) == INVALID_COMMIT_OFFSET_SIZE
        assert len(cluster.committed("group-163")) == 200
