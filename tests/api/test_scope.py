"""`Cluster.scope()` shows only later records, and ends only the faults that were injected through it."""

import asyncio
from traceback import format_exception_only

import pytest
from confluent_kafka import Producer

import chronik
from chronik._cluster.base import runtime_of
from chronik._kafka.client import checkpoint
from chronik._plugin.external import ExternalCluster
from chronik.testing import Connection, fetch_at
from tests.support.applications import SECONDS, open_transaction


def texts(records: list[chronik.Record]) -> list[str | None]:
    return [record.text for record in records]


def link_faults(cluster: chronik.Cluster) -> list[str]:
    return [span.text for span in runtime_of(cluster).steps.active_spans()]


@pytest.fixture(params=["in-process", "external"])
def cluster(request: pytest.FixtureRequest, chronik_cluster: chronik.Cluster) -> object:
    return chronik_cluster if request.param == "in-process" else ExternalCluster(chronik_cluster.bootstrap_servers)


def test_a_scope_shows_only_later_records_while_offsets_keep_rising(cluster):
    cluster.create_topic("orders", 2)
    cluster.produce_many("orders", ["a", "b", "c"])
    with cluster.scope() as scoped:
        assert scoped.records("orders") == []
        assert cluster.produce("orders", "d", partition=0).offset == 2
        assert texts(scoped.records("orders")) == texts(scoped.wait_for_records("orders")) == ["d"]
        assert scoped.records("orders", partition=1) == []
        with scoped.scope() as inner:
            scoped.produce("orders", "e", partition=1)
            assert texts(inner.records("orders")) == ["e"]
        assert texts(scoped.records("orders")) == ["d", "e"]
        assert len(cluster.records("orders")) == 5


def test_a_scope_shows_all_records_of_topics_that_are_created_or_recreated_later(chronik_cluster):
    chronik_cluster.produce_many("orders", ["a", "b"])
    with chronik_cluster.scope() as scoped:
        scoped.delete_topic("orders")
        scoped.produce_many("orders", ["c", "d", "e"])
        scoped.produce("bills", "f")
        assert texts(scoped.records("orders")) == ["c", "d", "e"]
        assert texts(scoped.wait_for_records("bills")) == ["f"]


@pytest.mark.parametrize("rewind", ["restore", "reset"])
def test_a_scope_does_not_hide_records_that_reuse_offsets(chronik_cluster, rewind):
    chronik_cluster.produce("orders", "a")
    snapshot = chronik_cluster.snapshot()
    chronik_cluster.produce_many("orders", ["b", "c"])
    with chronik_cluster.scope() as scoped:
        chronik_cluster.restore(snapshot) if rewind == "restore" else chronik_cluster.reset()
        scoped.produce_many("orders", ["d", "e", "f", "g"])
        assert texts(scoped.records("orders")) == ["d", "e", "f", "g"]


def test_a_transaction_belongs_to_the_scope_in_which_it_commits(cluster):
    cluster.create_topic("orders")
    slow = open_transaction(cluster.bootstrap_servers, "slow", "orders", "committed later")
    cluster.produce("orders", "earlier")
    open_transaction(cluster.bootstrap_servers, "quick", "orders", "committed earlier").commit_transaction(SECONDS)
    cluster.wait_for(lambda: cluster.end_offsets("orders") == {0: 4}, SECONDS)
    with cluster.scope() as scoped:
        slow.commit_transaction(SECONDS)
        assert texts(scoped.wait_for_records("orders", timeout=SECONDS)) == ["committed later"]


def test_a_scope_reads_the_ends_only_of_topics_that_have_changed(chronik_cluster, monkeypatch):
    for topic in ("orders", "bills"):
        chronik_cluster.produce(topic, "earlier")
    requested, read_ends = [], checkpoint._read_ends
    monkeypatch.setattr(checkpoint, "_read_ends", lambda *args: requested.append(args[1]) or read_ends(*args))

    def skips_bills() -> bool:
        chronik_cluster.produce("orders", "between two scopes")
        with chronik_cluster.scope() as scoped:
            assert scoped.records("orders") == scoped.records("bills") == []
        return requested[-1] is not None and "bills" not in requested[-1]

    # The followers of a topic still change for a moment after its last write.
    chronik_cluster.wait_for(skips_bills, SECONDS)


@pytest.mark.parametrize("change", ["acks=1", "transaction", "recreation", "restart", "restore", "start"])
def test_a_scope_hides_what_was_written_since_the_previous_scope(change):
    with chronik.Cluster(3) as cluster:
        cluster.produce("orders", "first")
        snapshot, leader = cluster.snapshot(), cluster.leader("orders")
        cluster.produce_many("orders", ["second", "third"])
        pending = (
            open_transaction(cluster.bootstrap_servers, "slow", "orders", "x") if change == "transaction" else None
        )
        with cluster.scope():
            pass
        if change == "acks=1":
            with Connection(leader.bootstrap_servers) as connection:
                connection.produce("orders", [b"earlier"], acks=1)
        elif pending is not None:
            pending.commit_transaction(SECONDS)
            cluster.wait_for_records("orders", 4, timeout=SECONDS)
        else:
            {
                "recreation": lambda: cluster.delete_topic("orders"),
                "restart": cluster.power_cut,
                "restore": lambda: cluster.restore(snapshot),
                "start": lambda: (cluster.stop(), cluster.start()),
            }[change]()
            cluster.produce("orders", "earlier")
        with cluster.scope() as scoped:
            scoped.produce("orders", "later")
            assert texts(scoped.records("orders")) == ["later"]


def test_a_timeout_counts_only_the_records_of_the_scope(chronik_cluster):
    chronik_cluster.produce("bills", "earlier")
    chronik_cluster.produce_many("orders", ["a", "b"])
    with chronik_cluster.scope() as scoped:
        scoped.produce("orders", "later")
        with pytest.raises(TimeoutError, match=r"0 arrived since the scope began\nother topics .*: orders \(1\)$"):
            scoped.wait_for_records("bills", timeout=0)


def test_the_views_are_accepted_like_the_cluster_and_its_nodes(chronik_cluster):
    chronik_cluster.produce("orders", "a")
    with chronik_cluster.scope() as scoped:
        leader = scoped.leader("orders")
        assert isinstance(scoped, chronik.Cluster)
        assert isinstance(leader, chronik.Node)
        assert leader == chronik_cluster.leader("orders") == scoped.node(leader.id) == leader
        assert {leader} <= set(chronik_cluster.nodes)
        assert fetch_at(leader, "orders").high_watermark == 1
        chronik_cluster.transfer_leader("orders", 0, scoped.followers("orders")[0])
        assert repr(scoped).startswith("<scope of chronik.Cluster of 3 nodes")
        with pytest.raises(AttributeError, check=lambda error: "'.records'" in format_exception_only(error)[-1]):
            scoped.record("orders")


@pytest.mark.parametrize("fault", ["stop", "kill", "crash", "freeze", "wipe"])
def test_a_node_works_again_after_the_scope(chronik_cluster, fault):
    chronik_cluster.produce("orders", "a")
    with pytest.raises(ZeroDivisionError), chronik_cluster.scope() as scoped:
        getattr(scoped.nodes[1], fault)()
        _ = 1 / 0
    node = chronik_cluster.nodes[1]
    assert node.has_vote
    with Connection(node.bootstrap_servers) as connection:
        assert connection.metadata().brokers


def test_the_next_scope_works_after_one_that_stopped_every_node(chronik_cluster):
    chronik_cluster.produce("orders", "a")
    with chronik_cluster.scope() as scoped:
        first, second, third = scoped.nodes
        first.wipe()
        second.crash()
        third.freeze()
        third.kill()
    with chronik_cluster.scope() as scoped:
        scoped.produce("orders", "b")
        assert texts(scoped.records("orders")) == ["b"]
        assert all(node.has_vote for node in scoped.nodes)


def test_faults_from_outside_the_scope_remain(chronik_cluster):
    chronik_cluster.delay(1, 2, 1)
    outer = chronik_cluster.intercept(api="Produce")
    with chronik_cluster.scope() as scoped:
        inner = scoped.intercept(api="Produce")
        scoped.delay(1, 2, 2)
        scoped.isolate(3)
        chronik_cluster.cut(1, 3)
        chronik_cluster.node(3).kill()
    assert (outer.is_active, inner.is_active, chronik_cluster.node(3).is_running) == (True, False, False)
    assert link_faults(chronik_cluster) == ["cut between nodes 1 and 3", "delay of 1 ms between nodes 1 and 2"]


def test_links_work_again_after_the_scope_and_healed_faults_do_not_return(chronik_cluster):
    chronik_cluster.cut(1, 2)
    chronik_cluster.recover()
    with chronik_cluster.scope() as scoped:
        for node in scoped.nodes:
            scoped.isolate(node)
    assert link_faults(chronik_cluster) == []
    assert chronik_cluster.produce("orders", "a").offset == 0


def test_a_quota_returns_to_its_value_from_outside_the_scope(chronik_cluster):
    chronik_cluster.set_quota(client_id="importer", producer_byte_rate=1000)
    with chronik_cluster.scope() as scoped:
        scoped.set_quota(client_id="importer", producer_byte_rate=1, consumer_byte_rate=2)
    with Connection(chronik_cluster.bootstrap_servers) as connection:
        (entry,) = connection.ask("DescribeClientQuotas", 1, components=[])["entries"]
    assert [(value["key"], value["value"]) for value in entry["values"]] == [("producer_byte_rate", 1000)]


@pytest.mark.chronik(nodes=1, security="SSL", topics=["orders"])
def test_the_certificate_is_valid_again_after_the_scope(chronik_cluster):
    with chronik_cluster.scope() as scoped:
        scoped.use_certificate("expired")
    assert "orders" in Producer(chronik_cluster.client_config("alice")).list_topics(timeout=SECONDS).topics


def test_a_scope_may_stop_its_cluster():
    with chronik.Cluster(1) as cluster, cluster.scope() as scoped:
        scoped.node(1).kill()
        scoped.stop()
    assert not cluster.is_running


def test_async_views_share_the_scope(chronik_cluster):
    async def main() -> None:
        cluster = chronik_cluster.as_async()
        assert cluster.as_async() is cluster
        await cluster.produce("orders", "earlier")
        async with cluster.scope() as scoped:
            await (await scoped.leader("orders")).kill()
            await scoped.produce("orders", "later")
            assert texts(await scoped.records("orders")) == texts(await scoped.wait_for_records("orders")) == ["later"]
        assert all(node.is_running for node in cluster.nodes)
        async with await cluster.scope() as scoped:
            assert await scoped.records("orders") == []
        with chronik_cluster.scope() as blocking:
            assert await blocking.as_async().records("orders") == []

    asyncio.run(main())
