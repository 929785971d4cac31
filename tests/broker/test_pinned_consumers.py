"""A consumer at a pinned address reads the whole topic, including the partitions that its node lacks."""

import asyncio
import itertools
import time

from aiokafka import AIOKafkaConsumer
from confluent_kafka import AcknowledgeType, ShareConsumer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from kafka import KafkaConsumer, TopicPartition

import chronik
from chronik.testing import Connection
from tests.support.tiers import slow

TOPIC_AUTHORIZATION_FAILED = 29


def test_a_pinned_consumer_reads_six_partitions_on_five_nodes(chronik_cluster_factory, tmp_path):
    cluster = chronik_cluster_factory(5, data_dir=tmp_path, topics={"orders": 6})
    node = node_without_orders(cluster)
    written = cluster.produce_many("orders", range(60))

    settings = node.client_config(client="kafka-python")
    with KafkaConsumer("orders", auto_offset_reset="earliest", consumer_timeout_ms=30_000, **settings) as consumer:
        consumed = [(record.partition, record.offset, record.value) for record in itertools.islice(consumer, 60)]
        assert sorted(consumed) == sorted((record.partition, record.offset, record.value) for record in written)
        partitions = [TopicPartition("orders", number) for number in range(6)]
        assert consumer.end_offsets(partitions) == dict.fromkeys(partitions, 10)


def node_without_orders(cluster):
    return next(node for node in cluster.nodes if node not in (cluster.leader("orders"), *cluster.followers("orders")))


def test_a_forwarded_read_needs_the_clients_acl(chronik_cluster_factory):
    acls = [chronik.Acl("ANONYMOUS", "describe", topic="orders"), chronik.Acl("ANONYMOUS", "read", topic="orders")]
    cluster = chronik_cluster_factory(4, topics=["orders"], acls=acls)
    cluster.produce("orders", "secret")
    with Connection(node_without_orders(cluster).pinned_bootstrap_servers) as connection:
        assert [record.value for record in connection.fetch("orders", 0).records] == [b"secret"]
        cluster.remove_acls(acls[1:])
        assert connection.fetch("orders", 0).error_code == TOPIC_AUTHORIZATION_FAILED


def test_a_forwarded_read_counts_toward_the_clients_quota(chronik_cluster_factory):
    cluster = chronik_cluster_factory(4, topics=["orders"])
    cluster.produce("orders", b"x" * 200_000)
    cluster.set_quota(client_id="reports", consumer_byte_rate=10_000)
    node = node_without_orders(cluster)
    topics = [{"topic": "orders", "partitions": [{"partition": 0, "partition_max_bytes": 1 << 20}]}]
    with Connection(node.pinned_bootstrap_servers, client_id="reports") as connection:
        assert connection.ask("Fetch", 11, topics=topics)["throttle_time_ms"] > 0
    assert (node.stats()["fetches_forwarded"], cluster.stats()["fetches_served_as_leader"]) == (1, 0)


@slow("waits until the link counts as cut")
def test_a_new_aiokafka_consumer_reads_all_partitions_across_a_cut_link(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, topics={"orders": 3})
    follower = cluster.followers("orders")[0]
    cluster.cut(cluster.leader("orders"), follower)
    written = cluster.produce_many("orders", range(9))

    async def consume():
        address = follower.pinned_bootstrap_servers
        async with AIOKafkaConsumer("orders", bootstrap_servers=address, auto_offset_reset="earliest") as consumer:
            return {(await asyncio.wait_for(consumer.getone(), 30)).value for _ in written}

    assert asyncio.run(consume()) == {record.value for record in written}


@slow("waits for the assignment of a share group")
def test_a_pinned_share_consumer_accepts_the_records_of_all_leaders(chronik_cluster_factory):
    cluster = chronik_cluster_factory(3, topics={"orders": 6})
    written = cluster.produce_many("orders", range(60))
    settings = {"bootstrap.servers": cluster.nodes[0].pinned_bootstrap_servers}
    earliest = ConfigEntry("share.auto.offset.reset", "earliest", incremental_operation=AlterConfigOpType.SET)
    group = ConfigResource(ResourceType.GROUP, "workers", incremental_configs=[earliest])
    admin = AdminClient(settings)
    admin.incremental_alter_configs([group])[group].result(timeout=30)

    consumer = ShareConsumer(settings | {"group.id": "workers", "share.acknowledgement.mode": "explicit"})
    consumed, deadline = [], time.monotonic() + 30
    try:
        consumer.subscribe(["orders"])
        while len(consumed) < len(written) and time.monotonic() < deadline:
            for message in consumer.poll(timeout=1):
                consumed.append((message.value(), message.delivery_count()))
                consumer.acknowledge(message, AcknowledgeType.ACCEPT)
            assert not any(consumer.commit_sync(timeout=30).values())
    finally:
        consumer.close()
    assert sorted(consumed) == sorted((record.value, 1) for record in written)
