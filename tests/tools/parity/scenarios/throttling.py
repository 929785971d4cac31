"""Clients above their quota: they are told how long they have to be silent."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import AlterClientQuotasRequest
from kafka.protocol.producer import ProduceRequest

from ..batches import batch
from ..broker import Broker, code
from ..partition import fetch_entry, fetch_topics, now, plain, produce

LARGE = 50_000


def writing(broker: Broker) -> Any:
    """The first write is above the limit, and done."""
    with _limited(broker, "producer_byte_rate") as client:
        topic = broker.topic()
        data = {"name": topic, "partition_data": [{"index": 0, "records": _large()}]}
        response = client.ask(ProduceRequest, 12, acks=-1, timeout_ms=9000, transactional_id=None, topic_data=[data])
        return {"waits": response.throttle_time_ms > 0, "code": code(response.responses[0].partition_responses[0])}


def reading(broker: Broker) -> Any:
    """The first answer is above the limit; the second says how long to wait."""
    topic = broker.topic()
    produce(broker, topic, _large())
    with _limited(broker, "consumer_byte_rate") as client:
        responses = [fetch_topics(client, [fetch_entry(topic)]) for _ in range(2)]
    return [
        {
            "waits": response.throttle_time_ms > 0,
            "brings": [len(one.partitions[0].records or b"") > 0 for one in response.responses],
        }
        for response in responses
    ]


def below_the_limit(broker: Broker) -> Any:
    topic = broker.topic()
    with _limited(broker, "producer_byte_rate", 1e9) as client:
        return code(produce(client, topic, plain()))


def _limited(broker: Broker, key: str, rate: float = 5000.0) -> Broker:
    """A client with a quota of its own."""
    name = broker.name("client")
    entry = {"entity": [{"entity_type": "client-id", "entity_name": name}]}
    entry["ops"] = [{"key": key, "value": rate, "remove": False}]
    assert code(broker.ask(AlterClientQuotasRequest, entries=[entry], validate_only=False).entries[0]) == "NONE"
    broker.settle()
    return Broker(broker.address, name)


def _large() -> bytes:
    return batch([(b"k", b"x" * LARGE, now())])
