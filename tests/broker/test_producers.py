"""Idempotent and transactional producers that outlive their topic, as a session-scoped test fixture does."""

import contextlib
from collections.abc import Callable

import pytest
from confluent_kafka import Producer

import chronik
from tests.support.readers import read_all_values, read_with_kafka_python

TOPIC_INCARNATIONS = 3


def create_producer(cluster: chronik.Cluster, **options: str) -> Producer:
    return Producer({"bootstrap.servers": cluster.bootstrap_servers, "log_level": 0, **options})


def send(producer: Producer, value: bytes) -> None:
    failed: list[object] = []
    producer.produce("t", value, partition=0, on_delivery=lambda error, _: failed.append(error) if error else None)
    assert producer.flush(20) == 0
    assert failed == []


@pytest.fixture
def cluster(chronik_cluster_factory: Callable[..., chronik.Cluster]) -> chronik.Cluster:
    return chronik_cluster_factory(3)


def test_idempotent_producer_keeps_working_after_its_topic_is_recreated(cluster: chronik.Cluster) -> None:
    long_lived = create_producer(cluster, **{"enable.idempotence": "true"})
    for incarnation in range(TOPIC_INCARNATIONS):
        cluster.create_topic("t")
        for value in (b"a", b"b"):
            send(long_lived, value)
        assert read_all_values(cluster.leader("t").pinned_bootstrap_servers, "t") == [b"a", b"b"], incarnation
        cluster.delete_topic("t")


def test_transactional_producer_keeps_working_after_its_topic_is_recreated(cluster: chronik.Cluster) -> None:
    long_lived = create_producer(cluster, **{"transactional.id": "session"})
    long_lived.init_transactions(20)
    for incarnation in range(TOPIC_INCARNATIONS):
        cluster.create_topic("t")
        values = [b"a%d" % incarnation, b"b%d" % incarnation]
        long_lived.begin_transaction()
        for value in values:
            send(long_lived, value)
        long_lived.commit_transaction(20)
        # The records become visible to this reader only when the commit marker reaches the new topic.
        address = cluster.leader("t").pinned_bootstrap_servers
        assert read_with_kafka_python(address, "t", len(values), isolation_level="read_committed") == values
        cluster.delete_topic("t")


@pytest.mark.parametrize("rollback", ["reset", "restore"])
def test_producer_ids_are_not_reused_after_reset_or_restore(cluster: chronik.Cluster, rollback: str) -> None:
    """If both producers had the same id, the broker would drop a batch of one as a duplicate of the other's."""
    empty_snapshot = cluster.snapshot()
    cluster.create_topic("t")
    old = create_producer(cluster, **{"enable.idempotence": "true"})
    send(old, b"before")
    cluster.reset() if rollback == "reset" else cluster.restore(empty_snapshot)
    # The old producer's metadata request may have created the topic again already.
    with contextlib.suppress(chronik.TopicExistsError):
        cluster.create_topic("t")
    new = create_producer(cluster, **{"enable.idempotence": "true"})
    for sender, value in ((new, b"a"), (old, b"b"), (new, b"c"), (old, b"d")):
        send(sender, value)
    assert read_all_values(cluster.leader("t").pinned_bootstrap_servers, "t") == [b"a", b"b", b"c", b"d"]
