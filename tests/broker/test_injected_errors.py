"""An injected error never makes an idempotent producer lose or reorder the batches that it has in flight.

The producers are new to the partition, which is the hard case: the broker has no sequence number to compare with.
"""

import contextlib
from typing import get_args

import pytest
from confluent_kafka import KafkaException, Producer

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.tiers import with_slow

VALUES = [b"0", b"1", b"2", b"3"]
ERRORS = list(get_args(chronik.ErrorName))
# With this error, a broker states that it has stored the batch already. Injecting it is a loss by definition.
CLAIMS_SUCCESS = "DUPLICATE_SEQUENCE_NUMBER"
RETRIED_BY_LIBRDKAFKA = [
    "NOT_LEADER_OR_FOLLOWER",
    "NOT_ENOUGH_REPLICAS",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "REQUEST_TIMED_OUT",
    "UNKNOWN_TOPIC_OR_PARTITION",
    "KAFKA_STORAGE_ERROR",
]


@pytest.fixture(scope="module")
def cluster():
    with chronik.Cluster(1) as cluster:
        yield cluster


def publish(cluster: chronik.Cluster, topic: str, **fault: object) -> list[bytes]:
    """Sends one batch per value, all in flight when the first meets the fault. Returns the acknowledged values."""
    cluster.create_topic(topic)
    settings = {"enable.idempotence": True, "batch.num.messages": 1, "linger.ms": 0, "retry.backoff.ms": 10}
    producer = Producer({**cluster.client_config(), **settings, "log_level": 0})
    acknowledged: list[bytes] = []
    # librdkafka sends the next batch without waiting for a response, so a short delay lets them all leave.
    with cluster.intercept(api="Produce", topic=topic, times=1, delay=0.1, **fault) as injected:
        # A fatal error is raised from any call, but from `flush` only after its timeout.
        with contextlib.suppress(KafkaException, SystemError):
            for value in VALUES:
                producer.produce(topic, value, on_delivery=lambda error, one: error or acknowledged.append(one.value()))
            wait_for(lambda: producer.flush(0.1) == 0, 60)
        assert injected.count == 1
    return acknowledged


@pytest.mark.parametrize("after", [False, True])
@pytest.mark.parametrize("error", with_slow(RETRIED_BY_LIBRDKAFKA, RETRIED_BY_LIBRDKAFKA[2:], "waits for a retry"))
def test_a_retriable_error_costs_no_record(cluster, chronik_topic, error, after):
    assert publish(cluster, chronik_topic, error=error, after=after) == VALUES
    assert [record.value for record in cluster.records(chronik_topic)] == VALUES


@pytest.mark.extended(reason="starts a producer for each of Kafka's errors", slow=True)
@pytest.mark.parametrize("error", [error for error in ERRORS if error != CLAIMS_SUCCESS])
def test_every_acknowledged_record_is_stored_in_order_after_any_error(cluster, chronik_topic, error):
    acknowledged = publish(cluster, chronik_topic, error=error)
    stored = [record.value for record in cluster.records(chronik_topic)]
    assert stored == sorted(set(stored))
    assert set(acknowledged) <= set(stored)


def test_a_batch_does_not_overtake_one_that_was_corrupted_in_transit(cluster, chronik_topic):
    cluster.create_topic(chronik_topic)
    first, second = (encode_batch([b"v"], producer_id=7, producer_epoch=0, base_sequence=number) for number in (0, 1))
    with Connection(cluster.bootstrap_servers) as connection:
        results = [
            connection.produce(chronik_topic, batch=batch) for batch in (first[:-1] + b"!", second, first, second)
        ]
    assert [result.base_offset for result in results] == [-1, -1, 0, 1]
