"""Reading at a chosen replica, with ``node=`` and with ``Node.client_config``."""

import asyncio
import itertools
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from kafka import KafkaConsumer

import chronik
from chronik._kafka.client.brokers import Brokers
from chronik._kafka.client.reader import TopicReader
from chronik._plugin.external import ExternalCluster
from chronik.testing import Connection, fetch_at
from tests.support.replicas import CounterDeltas

READS = ("records", "wait_for_records", "end_offsets")
LOCAL = {"chronik.read.consistency": "local"}
WITHOUT_ELECTIONS = {"chronik.raft.election.timeout.ms": 30_000, "chronik.node.timeout.ms": 60_000}


def texts(records: list[chronik.Record]) -> list[str | None]:
    return [record.text for record in records]


def isolate_follower_between_writes(cluster: chronik.Cluster, topic: str) -> chronik.Node:
    """Returns a follower that has the record "old", and lacks the committed record "new"."""
    follower = next(node for node in cluster.followers(topic) if node != cluster.controller())
    cluster.produce(topic, "old")
    cluster.wait_for_records(topic, node=follower)
    cluster.isolate(follower)
    cluster.produce(topic, "new")
    return follower


def test_a_lagging_follower_returns_each_acknowledged_write(chronik_cluster, topic):
    follower = chronik_cluster.followers(topic)[0]
    chronik_cluster.delay(chronik_cluster.leader(topic), follower, ms=30)
    first = chronik_cluster.produce(topic, "first")
    assert chronik_cluster.records(topic, node=follower) == [first]
    chronik_cluster.produce(topic, "second")
    assert chronik_cluster.end_offsets(topic, node=follower.id) == {0: 2}


@pytest.mark.chronik(config=WITHOUT_ELECTIONS)
def test_a_read_continues_past_a_high_watermark_that_lacks_an_acknowledged_write(chronik_cluster, topic):
    leader, followers = chronik_cluster.leader(topic), chronik_cluster.followers(topic)
    chronik_cluster.produce(topic, "committed")
    for follower in followers:
        chronik_cluster.delay(leader, follower, ms=50)
    with Connection(leader.bootstrap_servers) as connection:
        assert connection.produce(topic, [b"acknowledged"], acks=1).error_code == 0
        assert texts(chronik_cluster.records(topic, node=followers[0])) == ["committed", "acknowledged"]


def test_a_producer_that_writes_before_every_fetch_cannot_prolong_a_read(chronik_cluster, topic, monkeypatch):
    poll, polls = TopicReader.poll, itertools.count()

    def write_and_poll(reader: TopicReader) -> Any:
        assert next(polls) < 100
        chronik_cluster.produce(topic, "more")
        return poll(reader)

    monkeypatch.setattr(TopicReader, "poll", write_and_poll)
    assert chronik_cluster.records(topic, node=chronik_cluster.followers(topic)[0])


@pytest.mark.filterwarnings("ignore:chronik.test.gate=off")
@pytest.mark.parametrize("config", [LOCAL, {"chronik.test.gate": "off"}], ids=["local", "gate-off"])
def test_an_ungated_follower_returns_its_stale_log(chronik_cluster_factory, config):
    cluster = chronik_cluster_factory(3, topics=["orders"], config=config)
    follower = isolate_follower_between_writes(cluster, "orders")

    assert texts(cluster.records("orders", node=follower)) == ["old"]
    assert texts(cluster.records("orders")) == ["old", "new"]
    with pytest.raises(TimeoutError, match=f"2 records in topic 'orders' at node {follower.id}; 1 arrived"):
        cluster.wait_for_records("orders", 2, node=follower, timeout=0)

    with ThreadPoolExecutor() as pool:
        waiting = pool.submit(cluster.wait_for_records, "orders", 2, node=follower, timeout=60)
        cluster.recover()
        assert texts(waiting.result()) == ["old", "new"]


@pytest.mark.chronik(config=LOCAL)
def test_a_slow_metadata_request_does_not_hide_the_lag(chronik_cluster, topic, monkeypatch):
    follower, find_topic = isolate_follower_between_writes(chronik_cluster, topic), Brokers.find_topic

    def find_topic_after_catching_up(*arguments: Any, **keywords: Any) -> Any:
        chronik_cluster.recover()
        chronik_cluster.wait_for(lambda: fetch_at(follower, topic).high_watermark == 2, timeout=60)
        return find_topic(*arguments, **keywords)

    monkeypatch.setattr(Brokers, "find_topic", find_topic_after_catching_up)
    assert texts(chronik_cluster.records(topic, node=follower)) == ["old"]


@pytest.mark.chronik(config={"chronik.fetch.follower.max.wait.ms": 300})
@pytest.mark.parametrize("method", ["records", "end_offsets"])
def test_a_node_that_is_cut_off_fails_the_read(chronik_cluster, topic, monkeypatch, method):
    follower = isolate_follower_between_writes(chronik_cluster, topic)
    monkeypatch.setattr("chronik._cluster.records.CALL_SECONDS", 0.5)
    expected = f"in effect: isolation of node {follower.id}.* node {follower.id} is neither frozen nor cut off"
    with pytest.raises(chronik.ClusterTimeoutError, match=expected):
        getattr(chronik_cluster, method)(topic, node=follower)


def test_a_stopped_or_unknown_node_is_rejected(chronik_cluster, topic):
    follower = chronik_cluster.followers(topic)[0]
    follower.kill()
    for read in (getattr(chronik_cluster, method) for method in READS):
        with pytest.raises(chronik.ClusterStateError, match=f"node {follower.id} is not running"):
            read(topic, node=follower)
        with pytest.raises(chronik.InvalidValueError, match="node=9 is not a node of this cluster"):
            read(topic, node=9)
        with pytest.raises(chronik.InvalidTypeError, match="node='1' is not a Node"):
            read(topic, node="1")


def test_a_node_without_a_requested_partition_names_the_nodes_that_have_it(chronik_cluster):
    chronik_cluster.create_topic("orders", partitions=2, replication_factor=1)
    first, second = (chronik_cluster.leader("orders", partition) for partition in (0, 1))
    record = chronik_cluster.produce("orders", "a", partition=0)

    message = rf"node {first.id} has no replica of orders/1; read it at one of the nodes \[{second.id}\], .* \[0\]"
    for method, expected in zip(READS, ([record], [record], {0: 1}), strict=True):
        with pytest.raises(chronik.NotFoundError, match=message):
            getattr(chronik_cluster, method)("orders", node=first)
        assert getattr(chronik_cluster, method)("orders", node=first, partition=0) == expected
    assert chronik_cluster.records("absent", node=first, missing_ok=True) == []


def test_both_reads_take_the_same_filters(chronik_cluster):
    chronik_cluster.create_topic("orders", partitions=2)
    chronik_cluster.produce_many("orders", range(6))
    filters = {"partition": 1, "where": lambda record: record.json() > 1, "isolation": "read_uncommitted", "node": 2}

    assert texts(chronik_cluster.records("orders", **filters)) == ["3", "5"]
    assert texts(chronik_cluster.wait_for_records("orders", **filters)) == ["3", "5"]
    with pytest.raises(TimeoutError, match="in partition 1 of topic 'orders' at node 2; 3 arrived, 2 matched"):
        chronik_cluster.wait_for_records("orders", 3, timeout=0, **filters)
    with pytest.raises(chronik.NotFoundError, match="no partition 2"):
        chronik_cluster.wait_for_records("orders", partition=2)
    with pytest.raises(chronik.InvalidTypeError, match="where=1 is not callable"):
        chronik_cluster.records("orders", where=1)
    with pytest.raises(chronik.InvalidTypeError, match="awaitable"):
        chronik_cluster.records("orders", where=lambda _: asyncio.sleep(0))


def test_a_scope_reads_only_its_records_at_a_node_even_in_a_recreated_topic(chronik_cluster, topic):
    chronik_cluster.produce(topic, "earlier")
    with chronik_cluster.scope() as scoped:
        follower = scoped.followers(topic)[0]
        scoped.produce(topic, "later")
        assert texts(scoped.records(topic, node=follower)) == ["later"]
        assert follower.client_config()["bootstrap.servers"] == follower.pinned_bootstrap_servers

        scoped.delete_topic(topic)
        scoped.create_topic(topic)
        scoped.produce_many(topic, ["a", "b"])
        assert texts(scoped.records(topic, node=follower)) == ["a", "b"]


@pytest.mark.chronik(config=LOCAL)
def test_an_async_cluster_reads_at_its_nodes(chronik_cluster, topic):
    follower = isolate_follower_between_writes(chronik_cluster, topic)

    async def main() -> None:
        cluster = chronik_cluster.as_async()
        node = await cluster.node(follower.id)
        assert texts(await cluster.records(topic, node=node)) == ["old"]
        assert texts(await cluster.wait_for_records(topic, node=node, partition=0)) == ["old"]
        assert texts(await cluster.records(topic, where=lambda record: record.offset)) == ["new"]
        assert await cluster.end_offsets(topic, node=await cluster.leader(topic)) == {0: 2}
        assert await node.client_config() == follower.client_config()

    asyncio.run(main())


def test_an_external_cluster_skips_a_test_that_chooses_a_node(chronik_cluster, topic):
    with pytest.raises(pytest.skip.Exception, match="node= needs chronik's in-process cluster"):
        ExternalCluster(chronik_cluster.bootstrap_servers).records(topic, node=1)


@pytest.mark.chronik(security="SASL_SSL", users={"alice": "secret"})
def test_the_client_config_of_a_node_authenticates_at_its_pinned_address(chronik_cluster, topic):
    chronik_cluster.produce(topic, "a")
    follower = chronik_cluster.followers(topic)[0]
    pinned = {"bootstrap.servers": follower.pinned_bootstrap_servers}
    for client in ("confluent-kafka", "java"):
        assert follower.client_config("alice", client) == chronik_cluster.client_config("alice", client) | pinned

    deltas, settings = CounterDeltas([follower]), follower.client_config("alice", "kafka-python", mechanism="PLAIN")
    assert settings["sasl_mechanism"] == "PLAIN"
    with KafkaConsumer(topic, auto_offset_reset="earliest", consumer_timeout_ms=60_000, **settings) as consumer:
        assert next(consumer).value == b"a"
    assert deltas.of(follower, "fetches_served_as_follower") > 0
