"""`wait_for_members` waits until a group has its members, and `wait_for_group` until it has consumed all records."""

import asyncio
import threading
from collections.abc import Callable, Generator, Iterator
from contextlib import closing, contextmanager
from typing import Any

import pytest
from aiokafka import AIOKafkaConsumer
from confluent_kafka import Consumer as ConfluentConsumer
from confluent_kafka import Producer as ConfluentProducer
from kafka import KafkaConsumer, OffsetAndMetadata, TopicPartition

import chronik
from chronik import _chronik
from chronik._plugin.data_report import DataReport
from chronik._plugin.external import ExternalCluster
from chronik.testing import Connection
from tests.support.tiers import slow

PARTITIONS = 3


@pytest.fixture
def orders(chronik_cluster: chronik.Cluster) -> str:
    chronik_cluster.create_topic("orders", partitions=PARTITIONS)
    return "orders"


def produce(cluster: chronik.Cluster, topic: str, partition: int, *values: bytes) -> None:
    with Connection(cluster.leader(topic, partition).bootstrap_servers) as connection:
        assert connection.produce(topic, values, partition=partition).error_code == 0


def read_with_kafka_python(servers: str, is_stopping: threading.Event, seen: list[bytes]) -> None:
    consumer = KafkaConsumer(
        "orders",
        group_id="billing",
        bootstrap_servers=servers,
        auto_offset_reset="earliest",
        auto_commit_interval_ms=20,
        isolation_level="read_committed",
    )
    consumer.topics()  # kafka-python can lose its assignment if it joins the group before it has metadata
    while not is_stopping.is_set():
        seen += [record.value for records in consumer.poll(500).values() for record in records]
    consumer.close()


def read_with_confluent(servers: str, is_stopping: threading.Event, seen: list[bytes], **options: Any) -> None:
    settings = {"bootstrap.servers": servers, "group.id": "billing", "auto.commit.interval.ms": 20, **options}
    consumer = ConfluentConsumer(settings | {"auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    while not is_stopping.is_set():
        message = consumer.poll(0.02)
        if message is not None and message.error() is None:
            seen.append(message.value())
    consumer.close()


def read_with_kip_848(servers: str, is_stopping: threading.Event, seen: list[bytes]) -> None:
    read_with_confluent(servers, is_stopping, seen, **{"group.protocol": "consumer"})


def read_with_aiokafka(servers: str, is_stopping: threading.Event, seen: list[bytes]) -> None:
    async def read() -> None:
        consumer = AIOKafkaConsumer(
            "orders",
            group_id="billing",
            bootstrap_servers=servers,
            auto_offset_reset="earliest",
            auto_commit_interval_ms=20,
            isolation_level="read_committed",
        )
        await consumer.start()
        while not is_stopping.is_set():
            seen.extend(
                record.value for records in (await consumer.getmany(timeout_ms=20)).values() for record in records
            )
        await consumer.stop()

    asyncio.run(read())


Reader = Callable[[str, threading.Event, list[bytes]], None]
READERS = [read_with_kafka_python, read_with_confluent, read_with_kip_848, read_with_aiokafka]


@contextmanager
def background_consumer(read: Reader, servers: str) -> Iterator[list[bytes]]:
    """Runs a consumer on a thread until the block ends. Yields the list of the values that it has read."""
    is_stopping, seen = threading.Event(), []
    thread = threading.Thread(target=read, args=(servers, is_stopping, seen))
    thread.start()
    try:
        yield seen
    finally:
        is_stopping.set()
        thread.join(30)
    assert not thread.is_alive()


@pytest.mark.parametrize("read", READERS)
def test_waits_return_after_the_group_has_joined_and_consumed_all_records(
    chronik_cluster: chronik.Cluster, orders: str, read: Reader
):
    with background_consumer(read, chronik_cluster.bootstrap_servers) as seen:
        chronik_cluster.wait_for_members("billing")
        assert seen == []
        for partition in range(PARTITIONS - 1):
            produce(chronik_cluster, orders, partition, b"1", b"2")
        chronik_cluster.wait_for_group("billing")
        assert sorted(seen) == [b"1", b"1", b"2", b"2"]


@pytest.mark.parametrize("ending", ["commit_transaction", "abort_transaction"])
@pytest.mark.parametrize("read", READERS)
def test_transaction_markers_do_not_count_as_unread_records(
    chronik_cluster: chronik.Cluster, orders: str, read: Reader, ending: str
):
    # With sparse connections, `init_transactions` waits for a timer of half a second.
    settings = {"transactional.id": "t", "enable.sparse.connections": False}
    producer = ConfluentProducer({"bootstrap.servers": chronik_cluster.bootstrap_servers, **settings})
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(orders, b"1", partition=0)
    producer.flush()
    getattr(producer, ending)()
    with background_consumer(read, chronik_cluster.bootstrap_servers) as seen:
        chronik_cluster.wait_for_group("billing", orders)
        assert seen == ([b"1"] if ending == "commit_transaction" else [])


@pytest.fixture
def committer(chronik_cluster: chronik.Cluster, orders: str) -> Generator[KafkaConsumer]:
    """A consumer that never joins the group. Tests use it to commit chosen offsets."""
    consumer = KafkaConsumer(group_id="billing", bootstrap_servers=chronik_cluster.bootstrap_servers)
    yield consumer
    consumer.close()


def test_timeout_lists_the_committed_and_end_offsets_of_lagging_partitions(
    chronik_cluster: chronik.Cluster, orders: str, committer: KafkaConsumer
):
    for partition in (0, 1):
        produce(chronik_cluster, orders, partition, b"1", b"2", b"3")
    committer.commit({TopicPartition(orders, 0): OffsetAndMetadata(2, "", -1)})
    with pytest.raises(chronik.ClusterTimeoutError) as caught:
        chronik_cluster.wait_for_group("billing", timeout=0.05)
    assert str(caught.value) == (
        "group 'billing' has not read everything after 0.05 s: orders/0 committed 2, end 3; "
        "orders/1 committed nothing, end 3"
    )
    committer.commit({TopicPartition(orders, partition): OffsetAndMetadata(3, "", -1) for partition in (0, 1)})
    chronik_cluster.wait_for_group("billing", timeout=5)


def test_timeout_names_the_missing_members_topic_or_assignment(chronik_cluster: chronik.Cluster, orders: str):
    def timeout_reason(wait: Callable[..., None], *arguments: object, **options: object) -> str:
        with pytest.raises(chronik.ClusterTimeoutError) as caught:
            wait("billing", *arguments, timeout=0.05, **options)
        return str(caught.value).partition("0.05 s: ")[2]

    assert timeout_reason(chronik_cluster.wait_for_group) == "it has no members and has committed nothing"
    assert timeout_reason(chronik_cluster.wait_for_group, "invoices") == "topic 'invoices' does not exist"
    assert timeout_reason(chronik_cluster.wait_for_members).startswith("no consumer has joined it; check that")
    with background_consumer(read_with_confluent, chronik_cluster.bootstrap_servers):
        chronik_cluster.wait_for_members("billing", topic=orders)
        assert timeout_reason(chronik_cluster.wait_for_members, 2) == "it has 1 of 2 members"
        chronik_cluster.create_topic("invoices")
        unassigned = timeout_reason(chronik_cluster.wait_for_members, topic="invoices")
        assert unassigned == "invoices/0 is not assigned to any member"


def test_subscription_that_omits_fields_of_its_version_is_decoded():
    # Faust sends this subscription: version 4, one topic, no user data, and none of the fields added in versions 1 to
    # 3.
    subscription = b"\0\4" + b"\0\0\0\1" + b"\0\6orders" + b"\xff\xff\xff\xff"
    membership = _chronik.decode_membership(subscription, b"")
    assert (membership.subscription, membership.assignment) == (["orders"], [])


@slow("waits for librdkafka to recover from a failover")
def test_wait_for_group_survives_a_leader_failure(chronik_cluster: chronik.Cluster, orders: str):
    with background_consumer(read_with_confluent, chronik_cluster.bootstrap_servers) as seen:
        chronik_cluster.wait_for_members("billing")
        produce(chronik_cluster, orders, 0, b"1")
        chronik_cluster.node(1).kill()
        chronik_cluster.wait_for_group("billing")
        assert seen == [b"1"]


def test_async_cluster_has_the_same_group_waits():
    async def wait() -> None:
        async with chronik.AsyncCluster(1) as cluster:
            await cluster.create_topic("orders")
            consumer = AIOKafkaConsumer("orders", group_id="billing", bootstrap_servers=cluster.bootstrap_servers)
            await consumer.start()
            await cluster.wait_for_members("billing")
            await cluster.wait_for_group("billing")
            await consumer.stop()

    asyncio.run(wait())


@pytest.mark.parametrize(
    ("options", "text"),
    [({"group": ""}, "group="), ({"group": "g", "topic": 5}, "topic="), ({"group": "g", "timeout": -1}, "timeout=")],
)
def test_error_names_the_invalid_argument(chronik_cluster: chronik.Cluster, options: dict[str, Any], text: str):
    for wait in (chronik_cluster.wait_for_group, chronik_cluster.wait_for_members):
        with pytest.raises(chronik.ChronikError, match=text):
            wait(**options)


@contextmanager
def behind_in_refunds(cluster: chronik.Cluster, protocol: str = "classic") -> Iterator[ConfluentConsumer]:
    """Yields a consumer of two topics that has committed in one, and has not read the record of the other."""
    settings = {"group.id": "billing", "group.protocol": protocol, "auto.offset.reset": "earliest"}
    with closing(ConfluentConsumer(cluster.client_config() | settings | {"enable.auto.commit": False})) as consumer:
        consumer.subscribe(["orders", "refunds"])
        cluster.produce("orders", "read")
        consumer.commit(consumer.poll(60), asynchronous=False)
        cluster.produce("refunds", "never read")
        yield consumer


def assert_behind_in_refunds(cluster: Any) -> None:
    assert cluster.lag("billing") == 1
    assert DataReport(cluster).groups()[0].endswith("lag 1")
    with pytest.raises(TimeoutError, match="refunds/0 committed nothing"):
        cluster.wait_for_group("billing", timeout=0)


@pytest.mark.chronik(topics=["orders", "refunds"])
@pytest.mark.parametrize("protocol", ["classic", "consumer"])
def test_a_group_keeps_its_topics_during_a_rebalance_and_without_members(chronik_cluster, protocol):
    with behind_in_refunds(chronik_cluster, protocol):
        chronik_cluster.rebalance("billing")
        assert_behind_in_refunds(chronik_cluster)
    assert_behind_in_refunds(chronik_cluster)
    chronik_cluster.restore(chronik_cluster.snapshot())
    with chronik_cluster.coordinator("billing").kill():
        assert chronik_cluster.lag("billing") == 1
    chronik_cluster.delete_topic("refunds")
    chronik_cluster.wait_for_group("billing")


@pytest.mark.chronik(topics=["orders", "refunds"])
def test_a_new_subscription_replaces_the_remembered_one(chronik_cluster):
    with behind_in_refunds(chronik_cluster):
        pass
    with closing(ConfluentConsumer(chronik_cluster.client_config() | {"group.id": "billing"})) as consumer:
        consumer.subscribe(["orders"])
        chronik_cluster.wait_for(lambda: consumer.poll(0.01) or consumer.assignment(), 60)
    assert chronik_cluster.lag("billing") == 0


@pytest.mark.chronik(topics=["orders", "refunds"])
def test_a_wait_on_an_external_cluster_does_not_end_during_a_rebalance(chronik_cluster):
    with behind_in_refunds(chronik_cluster):
        chronik_cluster.rebalance("billing")
        with pytest.raises(TimeoutError, match="is rebalancing"):
            ExternalCluster(chronik_cluster.bootstrap_servers).wait_for_group("billing", timeout=0)
