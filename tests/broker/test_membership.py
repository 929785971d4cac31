"""Adding and removing nodes while clients run, and readmitting a node that lost its disk."""

from concurrent.futures import ThreadPoolExecutor

import pytest

import chronik
from chronik.testing import Connection
from tests.support.cli import run_json
from tests.support.idempotent import BackgroundProducer
from tests.support.readers import read_with_kafka_python
from tests.support.tiers import slow
from tests.support.web import WebClient

TOPIC = "t"


def test_adding_and_removing_nodes_causes_no_producer_errors():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic(TOPIC, partitions=1, replication_factor=3)
        # The first node is never removed, so the producer can always bootstrap from it.
        first = cluster.nodes[0]
        with BackgroundProducer(first.bootstrap_servers, TOPIC) as sends:
            cluster.wait_for(lambda: len(sends.acknowledged()) >= 50, 30)
            joined = cluster.add_node(rack="elsewhere")
            assert joined in cluster.nodes
            assert (joined.rack, joined.has_vote) == ("elsewhere", True)
            removed = next(node for node in (cluster.leader(TOPIC), *cluster.followers(TOPIC)) if node != first)
            cluster.remove_node(removed)
            assert removed not in cluster.nodes
            goal = len(sends.acknowledged()) + 50
            cluster.wait_for(lambda: len(sends.acknowledged()) >= goal, 30)
            values = sends.finish()
        assert joined in [cluster.leader(TOPIC), *cluster.followers(TOPIC)]
        for node in cluster.nodes:
            assert read_with_kafka_python(node.pinned_bootstrap_servers, TOPIC, len(values)) == values


def test_readmitted_wiped_node_counts_toward_the_majority():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic(TOPIC, partitions=1, replication_factor=3)
        wiped, other = cluster.followers(TOPIC)
        wiped.wipe()
        wiped.restart()
        assert not wiped.has_vote
        wiped.readmit()
        assert wiped.has_vote
        other.kill()
        with Connection(cluster.leader(TOPIC).bootstrap_servers, timeout=20) as connection:
            assert connection.produce(TOPIC, [b"held by two of three"]).error_code == 0
        assert read_with_kafka_python(wiped.pinned_bootstrap_servers, TOPIC, 1) == [b"held by two of three"]


def test_removal_that_would_leave_no_live_majority_is_rejected():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic(TOPIC)
        cluster.node(3).kill()
        with pytest.raises(chronik.KafkaError, match="partition t-0 without a live majority, because node 3 is down"):
            cluster.remove_node(2)
        with pytest.raises(chronik.KafkaError, match="not being removed"):
            cluster.cancel_removal(2)
        cluster.produce(TOPIC, b"still writable")


def test_partitions_are_under_replicated_until_a_removed_node_is_replaced():
    with chronik.Cluster(3, http=True, config={"offsets.topic.num.partitions": 1}) as cluster:
        cluster.create_topic(TOPIC)
        with Connection(cluster.bootstrap_servers, timeout=30) as connection:
            assert connection.ask("FindCoordinator", 1, key="group")["error_code"] == 0

        def under_replicated_counts() -> tuple[int, int]:
            rows = run_json(cluster, "topics list --internal")
            in_web_ui = WebClient(cluster.http_url).api("cluster")["under_replicated_partitions"]
            return sum(row["under_replicated"] for row in rows), in_web_ui

        cluster.node(3).kill()
        with pytest.warns(chronik.ChronikWarning, match="no other node can take the replicas of 2 partitions"):
            cluster.remove_node(3)
        cluster.wait_for(lambda: under_replicated_counts() == (2, 2), 30)
        cluster.add_node()
        cluster.wait_for(lambda: under_replicated_counts() == (0, 0), 30)
        cluster.node(2).kill()
        cluster.produce(TOPIC, b"held by nodes 1 and 4")


@slow("waits 10 s for the warning")
def test_a_removal_that_waits_for_a_dead_node_is_logged_and_can_be_cancelled():
    with chronik.Cluster(3) as cluster, ThreadPoolExecutor(1) as pool:
        cluster.create_topic(TOPIC)
        cluster.add_node().kill()
        removal = pool.submit(cluster.remove_node, 3)
        cluster.wait_for(lambda: "reassignments are waiting for node 4" in str(cluster.logs()), 30)
        cluster.cancel_removal(3)
        with pytest.raises(chronik.KafkaError, match="was cancelled"):
            removal.result()
        cluster.wait_for(
            lambda: sorted(run_json(cluster, "topics describe t")["partitions"][0]["replicas"]) == [1, 2, 3], 30
        )


def test_readmission_reports_partitions_that_were_lost_with_the_disk():
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("single", replication_factor=1)
        wiped = cluster.leader("single")
        wiped.wipe()
        wiped.restart()
        with pytest.warns(chronik.ChronikWarning, match="partition single-0 cannot recover"):
            wiped.readmit()
        assert wiped.has_vote
        cluster.delete_topic("single")
        cluster.create_topic("single", partitions=3, replication_factor=1)
