"""A test arranges offsets, partitions, transactions and a lagging follower without a Kafka client."""

import asyncio
import contextlib
import select

import pytest
from confluent_kafka import Producer

import chronik
from chronik._cluster.base import runtime_of
from chronik.testing import Connection, encode_batch, fetch_at
from tests.support.applications import SECONDS, member
from tests.support.control import control_of

pytestmark = pytest.mark.chronik(topics={"orders": 1, "wide": 4})


def texts(records):
    return [record.text for record in records]


def test_a_consumer_starts_at_the_offset_that_the_test_has_committed(chronik_cluster):
    chronik_cluster.produce_many("orders", ["a", "b", "c"])
    chronik_cluster.commit("billing", {("orders", 0): 2})
    assert (chronik_cluster.committed("billing"), chronik_cluster.lag("billing")) == ({("orders", 0): 2}, 1)
    with member("confluent-kafka", chronik_cluster.bootstrap_servers, "billing", "orders") as consumer:
        chronik_cluster.wait_for(lambda: consumer.records, SECONDS)
        with pytest.raises(chronik.ClusterStateError, match="has members"):
            chronik_cluster.commit("billing", {("orders", 0): 0})
    assert consumer.records == [(None, b"c")]


@pytest.mark.parametrize(
    ("offsets", "error"),
    [
        ({}, chronik.InvalidTypeError),
        ({"orders": 2}, chronik.InvalidTypeError),
        ({("orders", 0): -1}, chronik.InvalidValueError),
        ({("orders", 1): 0}, chronik.NotFoundError),
        ({("ordres", 0): 0}, chronik.NotFoundError),
    ],
)
def test_invalid_offsets_are_rejected(chronik_cluster, offsets, error):
    with pytest.raises(error):
        chronik_cluster.commit("billing", offsets)


def test_added_partitions_take_records_immediately(chronik_cluster):
    chronik_cluster.produce("orders", "before")
    chronik_cluster.add_partitions("orders", 2)
    assert chronik_cluster.produce("orders", "after", partition=2).partition == 2
    assert chronik_cluster.end_offsets("orders") == {0: 1, 1: 0, 2: 1}


@pytest.mark.parametrize(("end", "visible"), [("committed", ["a", "b", "plain"]), ("aborted", ["plain"])])
def test_an_open_transaction_hides_later_records_until_it_ends(chronik_cluster, end, visible):
    for value in "ab":
        chronik_cluster.produce_many("orders", [value], transaction="open")
    chronik_cluster.produce("orders", "plain")
    assert fetch_at(chronik_cluster.leader("orders"), "orders", isolation=1, wait_ms=0).records == []
    chronik_cluster.produce_many("orders", [], transaction=end)
    assert texts(chronik_cluster.records("orders")) == visible
    with pytest.raises(chronik.InvalidValueError, match="no open transaction"):
        chronik_cluster.produce_many("orders", [], transaction="committed")


@pytest.mark.parametrize("values", [["new"], []])
def test_a_transaction_that_has_timed_out_is_not_continued(chronik_cluster, values):
    chronik_cluster.produce_many("orders", ["expired"], transaction="open")
    chronik_cluster.advance(16 * 60)
    with contextlib.nullcontext() if values else pytest.raises(chronik.InvalidValueError, match="no open transaction"):
        chronik_cluster.produce_many("orders", values, transaction="committed")
    chronik_cluster.produce("orders", "plain")
    assert texts(chronik_cluster.records("orders")) == [*values, "plain"]


def test_aborted_records_at_the_end_are_no_lag(chronik_cluster):
    chronik_cluster.produce("orders", "a")
    chronik_cluster.commit("billing", {("orders", 0): 1})
    chronik_cluster.produce_many("orders", [bytes(100_000)] * 2, transaction="open")
    assert chronik_cluster.lag("billing") == 2
    chronik_cluster.produce_many("orders", ["b"], transaction="aborted")
    assert chronik_cluster.lag("billing") == 0
    assert len(chronik_cluster.records("orders", isolation="read_uncommitted")) == 4


def test_a_lagging_follower_follows_all_partitions_and_is_not_needed_for_a_write(chronik_cluster):
    with chronik_cluster.scope() as scoped:
        follower = scoped.lagging_follower("wide", 600_000)
        assert all(follower in scoped.followers("wide", number) for number in range(4))
        appended = follower.stats()["records_appended"]
        scoped.produce_many("wide", list("abcd"))
        assert fetch_at(follower, "wide", wait_ms=0).records == []
        assert follower.stats()["records_appended"] == appended
        assert runtime_of(chronik_cluster).first_fault is None
    assert runtime_of(chronik_cluster).faults.texts() == []
    chronik_cluster.create_topic("pair", replication_factor=2)
    with pytest.raises(chronik.ClusterStateError, match="three replicas"):
        chronik_cluster.lagging_follower("pair")


def test_a_predicate_fails_only_the_partitions_with_a_matching_record(chronik_cluster):
    producer, errors = Producer(chronik_cluster.client_config() | {"compression.type": "lz4"}), {}
    with chronik_cluster.intercept(where=lambda record: record.json() == 1, error="MESSAGE_TOO_LARGE") as rejected:
        for number in range(4):
            producer.produce(
                "wide", str(number), partition=number, on_delivery=lambda e, m: errors.update({m.value(): e})
            )
        assert producer.flush(SECONDS) == 0
    assert ([value for value, error in errors.items() if error], rejected.count) == ([b"1"], 1)
    assert texts(chronik_cluster.records("wide")) == ["0", "2", "3"]


def test_the_exception_of_a_predicate_reaches_the_test(chronik_cluster):
    with Connection(chronik_cluster.leader("orders").bootstrap_servers) as connection:
        interception = chronik_cluster.intercept(where=lambda _: 1 / 0, error="MESSAGE_TOO_LARGE")
        assert connection.produce("orders", [b"a"]).error_code == 0
    with pytest.raises(ZeroDivisionError):
        interception.remove()
    with pytest.raises(chronik.InvalidValueError, match="not of Fetch"):
        chronik_cluster.intercept(api="Fetch", where=bool)


def test_pipelined_writes_are_stored_while_their_responses_are_delayed(chronik_cluster):
    with Connection(chronik_cluster.leader("orders").bootstrap_servers) as connection:
        with chronik_cluster.intercept(api="Produce", delay=600, after=True):
            pending = [connection.start_produce("orders", encode_batch([value])) for value in (b"a", b"b")]
            assert texts(chronik_cluster.wait_for_records("orders", 2, timeout=SECONDS)) == ["a", "b"]
            assert not select.select([connection.socket], [], [], 0)[0]
        assert [connection.finish_produce(each).error_code for each in pending] == [0, 0]


def test_the_async_cluster_arranges_the_same(chronik_cluster):
    async def main(cluster):
        await asyncio.gather(*(cluster.add_partitions("orders") for _ in range(4)))
        assert len(await cluster.end_offsets("orders")) == 5
        await cluster.produce_many("orders", ["a"], transaction="aborted")
        await cluster.commit("billing", {("orders", 1): 0})
        async with cluster.intercept(where=bool) as seen:
            assert seen.count == 0
        assert await cluster.lagging_follower("orders", 1) in await cluster.followers("orders", 1)

    asyncio.run(main(chronik_cluster.as_async()))
    assert (chronik_cluster.records("orders"), chronik_cluster.committed("billing")) == ([], {("orders", 1): 0})


def test_the_control_api_arranges_the_same(chronik_cluster):
    with control_of(chronik_cluster) as control:
        control("add_partitions", topic="orders")
        control("produce_many", topic="orders", values=["a"], transaction="aborted")
        control("commit", group="billing", offsets={"orders": {"1": 0}})
        assert control("committed", group="billing") == {"orders": {"1": 0}}
        assert control("lagging_follower", topic="orders", ms=1) in control("followers", topic="orders")
        control("intercept", where={"value": "bad"}, error="MESSAGE_TOO_LARGE")
        with Connection(chronik_cluster.leader("orders").bootstrap_servers) as connection:
            assert [connection.produce("orders", [value]).error_code for value in (b"bad", b"good")] == [10, 0]
        assert [record["value"] for record in control("records", topic="orders", where={"key": None})] == ["good"]


def test_the_error_for_a_wrong_argument_names_the_class_of_the_manual(chronik_cluster):
    with pytest.raises(TypeError, match=r"^Cluster\.transfer_leader\(\)"):
        chronik_cluster.transfer_leader("orders", leader=1)


def test_no_transaction_stays_open_after_a_rejected_record_a_restore_or_its_scope(chronik_cluster):
    def assert_none_is_open():
        written = chronik_cluster.produce("orders", "plain")
        assert chronik_cluster.records("orders")[-1].offset == written.offset

    chronik_cluster.produce_many("orders", ["a"], transaction="open")
    snapshot = chronik_cluster.snapshot()
    with pytest.raises(chronik.KafkaError):
        chronik_cluster.produce_many("orders", [bytes(3_000_000)], transaction="open")
    assert_none_is_open()
    chronik_cluster.restore(snapshot)
    chronik_cluster.produce_many("orders", [], transaction="aborted")
    assert_none_is_open()
    with chronik_cluster.scope() as scoped:
        scoped.produce_many("orders", ["a"], transaction="open")
    assert_none_is_open()
