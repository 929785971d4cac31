"""Faults between clients and brokers, as kafka-python, confluent-kafka and aiokafka experience them."""

import asyncio
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import aiokafka
import confluent_kafka
import kafka
import pytest

import chronik
from chronik.testing import Connection, wait_for
from tests.support.readers import stop_aiokafka_consumer

TIMEOUT_SECONDS = 60


class KafkaPython:
    """A producer and an optional consumer of the topic "orders". The other client classes have the same methods."""

    def __init__(self, cluster, client_id, *, idempotence=False):
        self.options = {"bootstrap_servers": cluster.bootstrap_servers, "client_id": client_id, "retry_backoff_ms": 10}
        self.producer = kafka.KafkaProducer(enable_idempotence=idempotence, retries=1000, **self.options)
        self.consumer = None

    def send(self, value, partition=0):
        self.producer.send("orders", value, partition=partition).get(timeout=TIMEOUT_SECONDS)

    def subscribe(self, group):
        self.consumer = kafka.KafkaConsumer(
            "orders", group_id=group, auto_offset_reset="earliest", enable_auto_commit=False, **self.options
        )

    def poll(self):
        return [record.value for records in self.consumer.poll(timeout_ms=500).values() for record in records]

    def commit(self):
        self.consumer.commit()

    def close(self):
        self.producer.close()
        if self.consumer is not None:
            self.consumer.close()


class ConfluentKafka:
    def __init__(self, cluster, client_id, *, idempotence=False):
        self.options = {"bootstrap.servers": cluster.bootstrap_servers, "client.id": client_id, "log_level": 0}
        self.options |= {"retry.backoff.ms": 10, "reconnect.backoff.ms": 10, "reconnect.backoff.max.ms": 100}
        self.producer = confluent_kafka.Producer({"enable.idempotence": idempotence, **self.options})
        self.consumer = None

    def send(self, value, partition=0):
        errors = []
        self.producer.produce("orders", value, partition=partition, on_delivery=lambda error, _: errors.append(error))
        self.producer.flush(TIMEOUT_SECONDS)
        (error,) = errors
        if error is not None:
            raise confluent_kafka.KafkaException(error)

    def subscribe(self, group):
        options = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
        self.consumer = confluent_kafka.Consumer({"fetch.error.backoff.ms": 10, **options, **self.options})
        self.consumer.subscribe(["orders"])

    def poll(self):
        message = self.consumer.poll(0.5)
        return [] if message is None or message.error() else [message.value()]

    def commit(self):
        self.consumer.commit(asynchronous=False)

    def close(self):
        self.producer.close()
        if self.consumer is not None:
            self.consumer.close()


class Aiokafka:
    def __init__(self, cluster, client_id, *, idempotence=False):
        self.options = {"bootstrap_servers": cluster.bootstrap_servers, "client_id": client_id, "retry_backoff_ms": 10}
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()
        self.producer = self.run(self.start_client(aiokafka.AIOKafkaProducer, enable_idempotence=idempotence))
        self.consumer = None

    def run(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(TIMEOUT_SECONDS)

    async def start_client(self, client_class, *topics, **options):
        client = client_class(*topics, **options, **self.options)
        await client.start()
        return client

    def send(self, value, partition=0):
        self.run(self.producer.send_and_wait("orders", value, partition=partition))

    def subscribe(self, group):
        options = {"group_id": group, "auto_offset_reset": "earliest", "enable_auto_commit": False}
        self.consumer = self.run(self.start_client(aiokafka.AIOKafkaConsumer, "orders", **options))

    def poll(self):
        batches = self.run(self.consumer.getmany(timeout_ms=500))
        return [record.value for records in batches.values() for record in records]

    def commit(self):
        self.run(self.consumer.commit())

    def close(self):
        self.run(self.producer.stop())
        if self.consumer is not None:
            self.run(stop_aiokafka_consumer(self.consumer))
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()


@pytest.fixture(params=[KafkaPython, ConfluentKafka, Aiokafka])
def client(request):
    return request.param


@pytest.fixture
def cluster():
    with chronik.Cluster(1, topics={"orders": 2}) as cluster:
        yield cluster


def stored_values(cluster):
    return [record.value for record in cluster.records("orders")]


def receive(app, count):
    received = []
    wait_for(lambda: received.extend(app.poll()) or len(received) >= count, TIMEOUT_SECONDS)
    return received


@pytest.mark.parametrize(("idempotence", "copies"), [(False, 2), (True, 1)])
def test_lost_or_failed_response_duplicates_a_record_unless_producer_is_idempotent(
    cluster, client, idempotence, copies
):
    with closing(client(cluster, "shop", idempotence=idempotence)) as app:
        with cluster.intercept(api="Produce", drop_response=True, times=1) as lost:
            app.send(b"lost")
        with cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS_AFTER_APPEND", after=True, times=1) as failed:
            app.send(b"failed")
        with cluster.intercept(api="Produce", error="NOT_ENOUGH_REPLICAS", times=1) as rejected:
            app.send(b"rejected")
    assert (lost.count, failed.count, rejected.count) == (1, 1, 1)
    assert stored_values(cluster) == [b"lost"] * copies + [b"failed"] * copies + [b"rejected"]


def test_only_the_selected_client_and_partition_fail(cluster, client):
    with (
        closing(client(cluster, "shop")) as shop,
        closing(client(cluster, "audit")) as audit,
        cluster.intercept(client_id="shop", topic="orders", partition=1, error="INVALID_TIMESTAMP", skip=1) as failed,
    ):
        shop.send(b"skipped", partition=1)
        shop.send(b"other partition", partition=0)
        audit.send(b"other client", partition=1)
        with pytest.raises(Exception, match=r"(?i)invalid_?timestamp"):
            shop.send(b"rejected", partition=1)
    assert [(request.api, request.client_id, request.topics) for request in failed.requests] == [
        ("Produce", "shop", ["orders"])
    ]
    assert stored_values(cluster) == [b"other partition", b"skipped", b"other client"]


def test_a_consumer_reads_each_record_once_despite_lost_and_failed_responses(cluster, client):
    cluster.produce("orders", b"a", partition=0)
    with (
        cluster.intercept(api="Fetch", client_id="billing", drop_response=True, times=1) as lost,
        cluster.intercept(api="Fetch", error="NOT_LEADER_OR_FOLLOWER", after=True, skip=1, times=1) as failed,
        cluster.intercept(group="other", error="GROUP_AUTHORIZATION_FAILED") as other_group,
        closing(client(cluster, "billing")) as app,
    ):
        app.subscribe("bills")
        assert receive(app, 1) == [b"a"]
        with (
            cluster.intercept(api="OffsetCommit", group="bills", error="INVALID_COMMIT_OFFSET_SIZE", after=True),
            pytest.raises(Exception, match=r"(?i)invalid_?commit_?offset_?size"),
        ):
            app.commit()
        assert (lost.count, failed.count, other_group.count) == (1, 1, 0)
    assert cluster.committed("bills")["orders", 0] == 1


def test_a_producer_delivers_after_an_outage_while_other_clients_continue(cluster, client):
    with (
        closing(client(cluster, "shop", idempotence=True)) as shop,
        closing(client(cluster, "audit")) as audit,
        ThreadPoolExecutor(1) as background,
    ):
        shop.send(b"before")
        with cluster.unreachable("shop") as outage:
            delivery = background.submit(shop.send, b"delayed")
            outage.wait(2, timeout=TIMEOUT_SECONDS)
            audit.send(b"meanwhile")
            assert not delivery.done()
            assert stored_values(cluster) == [b"before", b"meanwhile"]
        delivery.result()
    assert stored_values(cluster) == [b"before", b"meanwhile", b"delayed"]


def test_clients_reconnect_after_a_disconnect(cluster, client):
    with closing(client(cluster, "shop", idempotence=True)) as app:
        app.send(b"a")
        app.subscribe("bills")
        assert receive(app, 1) == [b"a"]
        app.commit()
        accepted = cluster.stats()["connections_accepted"]
        assert cluster.disconnect("shop") >= 2
        app.send(b"b")
        assert receive(app, 1) == [b"b"]
        assert cluster.stats()["connections_accepted"] >= accepted + 2


def test_a_transactional_producer_leaves_its_only_node_when_that_is_cut_off():
    """librdkafka opens one connection, and sends every FindCoordinator request on it."""
    with chronik.Cluster(3) as cluster:
        options = {"bootstrap.servers": cluster.bootstrap_servers, "transactional.id": "billing", "log_level": 0}
        confluent_kafka.Producer(options).init_transactions(TIMEOUT_SECONDS)
        producer = confluent_kafka.Producer(options)
        wait_for(lambda: producer.list_topics(timeout=TIMEOUT_SECONDS).orig_broker_id > 0)
        node = cluster.node(producer.list_topics(timeout=TIMEOUT_SECONDS).orig_broker_id)
        with cluster.isolate(node), Connection(node.bootstrap_servers) as probe:
            wait_for(lambda: probe.ask("FindCoordinator", 1, key="billing", key_type=1)["error_code"] != 0)
            producer.init_transactions(30)
