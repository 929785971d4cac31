"""A pytest module to copy: a lagging follower serves every acknowledged write, and a write survives a leader crash.

Run it with ``pytest examples/test_read_your_writes.py``; the fixtures come with the package. No test sleeps or polls.
"""

from contextlib import closing

import pytest
from kafka import KafkaConsumer, KafkaProducer, TopicPartition

pytestmark = pytest.mark.chronik(topics=["orders"])
PARTITION = TopicPartition("orders", 0)


@pytest.fixture
def producer(chronik_cluster):
    # As in Kafka, a write with acks=1 can be lost with its leader.
    with closing(KafkaProducer(bootstrap_servers=chronik_cluster.bootstrap_servers, acks="all")) as producer:
        yield producer


def consumer_at(node):
    """Returns a consumer that reads from this node. With ``node.bootstrap_servers``, it would read from the leader."""
    consumer = KafkaConsumer(bootstrap_servers=node.pinned_bootstrap_servers, consumer_timeout_ms=30_000)
    consumer.assign([PARTITION])
    consumer.seek(PARTITION, 0)
    return consumer


def read_to_end(consumer):
    """Returns the values from the consumer's position to the end offset that its node reports."""
    unread = consumer.end_offsets([PARTITION])[PARTITION] - consumer.position(PARTITION)
    return [next(consumer).value for _ in range(unread)]


def test_a_lagging_follower_serves_each_write(chronik_cluster, producer):
    leader, follower = chronik_cluster.leader("orders"), chronik_cluster.followers("orders")[0]

    with closing(consumer_at(follower)) as consumer, chronik_cluster.delay(leader, follower, ms=100):
        for value in (b"apples", b"pears", b"plums"):
            producer.send("orders", value).get(timeout=10)
            assert read_to_end(consumer) == [value]

    assert follower.stats()["fetches_served_as_follower"] > 0
    assert chronik_cluster.stats()["fetches_served_as_leader"] == 0


def test_a_write_survives_a_leader_crash(chronik_cluster, producer):
    producer.send("orders", b"apples").get(timeout=10)

    with chronik_cluster.leader("orders").crash():
        assert [record.value for record in chronik_cluster.records("orders")] == [b"apples"]
