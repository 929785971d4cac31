"""`Cluster.lag`, the command line, the metrics and the web UI report the same lag."""

import pytest
from confluent_kafka import Consumer

import chronik
from chronik.testing import Connection, wait_for
from tests.support.cli import run_json
from tests.support.web import WebClient

pytestmark = pytest.mark.chronik(nodes=1, http=True, topics={"ship": 3})


def reported_lags(cluster):
    web = WebClient(cluster.http_url)
    scrape = web.scrape()
    return [
        run_json(cluster, "groups")[0]["lag"],
        run_json(cluster, "groups describe shipping")["lag"],
        web.api("groups")["groups"][0]["lag"],
        web.api("group", name="shipping")["lag"],
        *scrape.values("chronik_group_lag_records"),
        *scrape.values("kafka_consumergroup_lag_sum"),
    ]


def write(cluster, partition, count):
    with Connection(cluster.bootstrap_servers) as connection:
        assert connection.produce("ship", [b"v"] * count, partition=partition).error_code == 0


def test_a_partition_without_a_commit_counts_from_its_start(chronik_cluster):
    write(chronik_cluster, 0, 100)
    write(chronik_cluster, 1, 5000)
    chronik_cluster.commit("shipping", {("ship", 0): 100})
    assert [chronik_cluster.lag("shipping"), *reported_lags(chronik_cluster)] == [5000] * 7
    rows = WebClient(chronik_cluster.http_url).api("group", name="shipping")["offsets"]
    assert [(row["committed"], row["lag"]) for row in rows] == [(100, 0), (None, 5000), (None, 0)]


@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_member_that_has_never_committed_has_lag(chronik_cluster, protocol):
    write(chronik_cluster, 2, 2400)
    settings = {"group.id": "shipping", "group.protocol": protocol, "enable.auto.commit": False}
    with Consumer(chronik_cluster.client_config() | settings) as consumer:
        consumer.subscribe(["ship"])
        wait_for(lambda: consumer.poll(0.05) or consumer.assignment(), 30)
        assert [chronik_cluster.lag("shipping"), *reported_lags(chronik_cluster)] == [2400] * 7


def test_deleted_records_are_no_lag(chronik_cluster):
    write(chronik_cluster, 0, 1000)
    chronik_cluster.commit("shipping", {("ship", 0): 10})
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        topics = [{"name": "ship", "partitions": [{"partition_index": 0, "offset": 990}]}]
        connection.ask("DeleteRecords", 2, topics=topics, timeout_ms=30_000)
    assert [chronik_cluster.lag("shipping"), *reported_lags(chronik_cluster)] == [10] * 7


def test_a_commit_beyond_the_end_does_not_hide_the_lag_of_other_partitions(chronik_cluster):
    write(chronik_cluster, 1, 2000)
    chronik_cluster.commit("shipping", {("ship", 0): 400})
    assert reported_lags(chronik_cluster) == [2000] * 6
    with pytest.raises(chronik.errors.FalsePassError):
        chronik_cluster.lag("shipping")
