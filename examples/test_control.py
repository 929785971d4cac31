"""A pytest module to copy: injected errors and the broker clock.

Run it with ``pytest examples/test_control.py``; the fixtures come with the package.
"""

import pytest
from confluent_kafka import Consumer, KafkaException, Producer

SESSION_SECONDS = 30


@pytest.fixture
def cluster(chronik_cluster):
    """A cluster that already has one record."""
    chronik_cluster.produce("orders", b"first")
    return chronik_cluster


def produce(cluster, value):
    failures = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
    producer.produce("orders", value, on_delivery=lambda error, _: failures.append(error))
    producer.flush(30)
    assert failures == [None]


def member(cluster):
    consumer = Consumer(
        {
            "bootstrap.servers": cluster.bootstrap_servers,
            "group.id": "billing",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": False,
            "session.timeout.ms": SESSION_SECONDS * 1000,
        }
    )
    consumer.subscribe(["orders"])
    return consumer


def read(consumer):
    message = consumer.poll(30)
    assert message is not None
    assert message.error() is None
    return message.value()


def test_a_producer_retries_after_a_retriable_error(cluster):
    with cluster.intercept(api="Produce", topic="orders", error="NOT_LEADER_OR_FOLLOWER", times=3) as rejected:
        produce(cluster, b"second")
    assert rejected.count == 3


def test_a_failed_commit_raises(cluster):
    consumer = member(cluster)
    assert read(consumer) == b"first"
    with (
        cluster.intercept(api="OffsetCommit", error="UNKNOWN_MEMBER_ID") as rejected,
        pytest.raises(KafkaException, match="UNKNOWN_MEMBER_ID"),
    ):
        consumer.commit(asynchronous=False)
    assert rejected.count == 1
    consumer.close()


def test_advancing_the_clock_expires_a_session(cluster):
    consumer = member(cluster)
    assert read(consumer) == b"first"
    cluster.advance(SESSION_SECONDS + 1)
    with pytest.raises(KafkaException):
        consumer.commit(asynchronous=False)
    consumer.close()
