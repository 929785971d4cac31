"""A pytest module to copy: a lagging follower returns every acknowledged write, and a write survives a leader crash.

Run it with ``pytest examples/test_read_your_writes.py``; the fixtures come with the package. No test sleeps or polls.
"""

from contextlib import closing

from kafka import KafkaConsumer, KafkaProducer, TopicPartition


def test_a_lagging_follower_returns_each_write(chronik_cluster):
    chronik_cluster.create_topic("orders")
    leader, follower = chronik_cluster.leader("orders"), chronik_cluster.followers("orders")[0]
    producer = KafkaProducer(bootstrap_servers=chronik_cluster.bootstrap_servers)

    with closing(producer), chronik_cluster.delay(leader, follower, ms=50):
        written = []
        for value in (b"apples", b"pears", b"plums"):
            producer.send("orders", value).get(timeout=10)
            written.append(value)
            assert [record.value for record in chronik_cluster.records("orders", node=follower)] == written


def test_a_client_of_a_lagging_follower_sees_the_end_of_the_log(chronik_cluster):
    chronik_cluster.create_topic("orders")
    leader, follower = chronik_cluster.leader("orders"), chronik_cluster.followers("orders")[0]
    partition = TopicPartition("orders", 0)

    # A node serves the reads that are made through its pinned address.
    with (
        chronik_cluster.delay(leader, follower, ms=50),
        closing(KafkaConsumer(bootstrap_servers=follower.pinned_bootstrap_servers)) as consumer,
        closing(KafkaProducer(bootstrap_servers=chronik_cluster.bootstrap_servers)) as producer,
    ):
        assert consumer.end_offsets([partition]) == {partition: 0}
        producer.send("orders", b"apples").get(timeout=10)
        assert consumer.end_offsets([partition]) == {partition: 1}


def test_a_write_survives_a_leader_crash(chronik_cluster):
    # As in Kafka, a write with acks=1 can be lost with its leader.
    with closing(KafkaProducer(bootstrap_servers=chronik_cluster.bootstrap_servers, acks="all")) as producer:
        producer.send("orders", b"apples").get(timeout=10)

    with chronik_cluster.leader("orders").crash():
        assert [record.value for record in chronik_cluster.records("orders")] == [b"apples"]
