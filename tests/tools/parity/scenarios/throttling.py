"""Clients that exceed their quota, and the throttle time in their responses."""

from typing import Any

from kafka.protocol.admin import AlterClientQuotasRequest
from kafka.protocol.producer import ProduceRequest

from ..batches import batch
from ..broker import Broker, error_name
from ..partition import fetch_entry, fetch_topics, now_ms, produce, valid_batch

LARGE_VALUE_BYTES = 50_000


def writing(broker: Broker) -> Any:
    """The first Produce exceeds the quota. It succeeds, and its response has a throttle time."""
    with _client_with_quota(broker, "producer_byte_rate") as client:
        topic = broker.create_topic()
        data = {"name": topic, "partition_data": [{"index": 0, "records": _large_batch()}]}
        response = client.ask(ProduceRequest, 12, acks=-1, timeout_ms=9000, transactional_id=None, topic_data=[data])
        return {
            "waits": response.throttle_time_ms > 0,
            "code": error_name(response.responses[0].partition_responses[0]),
        }


def reading(broker: Broker) -> Any:
    """The first Fetch exceeds the quota and gets a throttle time but no records. The second gets the records."""
    topic = broker.create_topic()
    produce(broker, topic, _large_batch())
    with _client_with_quota(broker, "consumer_byte_rate") as client:
        responses = [fetch_topics(client, [fetch_entry(topic)]) for _ in range(2)]
    return [
        {
            "waits": response.throttle_time_ms > 0,
            "brings": [len(result.partitions[0].records or b"") > 0 for result in response.responses],
        }
        for response in responses
    ]


def below_the_limit(broker: Broker) -> Any:
    topic = broker.create_topic()
    with _client_with_quota(broker, "producer_byte_rate", 1e9) as client:
        return error_name(produce(client, topic, valid_batch()))


def _client_with_quota(broker: Broker, key: str, rate: float = 5000.0) -> Broker:
    """Returns a connection with a new client id that has this quota."""
    name = broker.unique_name("client")
    entry = {"entity": [{"entity_type": "client-id", "entity_name": name}]}
    entry["ops"] = [{"key": key, "value": rate, "remove": False}]
    assert error_name(broker.ask(AlterClientQuotasRequest, entries=[entry], validate_only=False).entries[0]) == "NONE"
    broker.wait_for_metadata()
    return Broker(broker.address, name)


def _large_batch() -> bytes:
    return batch([(b"k", b"x" * LARGE_VALUE_BYTES, now_ms())])
