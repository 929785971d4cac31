"""Limits from the broker configuration: on connections, request and response sizes, group sizes and offset metadata."""

import struct
from contextlib import ExitStack
from typing import Any

from kafka.protocol.metadata import MetadataRequest

from ..batches import batch
from ..broker import Broker, error_name
from ..groups import commit, join, join_and_sync
from ..members import Member
from ..normalize import normalize
from ..partition import fetch, now_ms, produce

SETTINGS = {
    "connections.max.idle.ms": "1000",
    "fetch.max.bytes": "100000",
    "group.consumer.max.size": "1",
    "group.max.size": "1",
    "max.connections.per.ip": "12",
    "message.max.bytes": "50000",
    "offset.metadata.max.bytes": "10",
    "socket.request.max.bytes": "200000",
}
# The scenarios run one at a time, because `max.connections.per.ip` counts all of their connections.
CONCURRENCY = 1


def idle_connections(broker: Broker) -> Any:
    broker.ask(MetadataRequest, topics=[])
    return {"closed": broker.is_dropped_within(4)}


def sizes_of_requests(broker: Broker) -> Any:
    """Incomplete frames: the broker waits for the rest below the size limit, and closes the connection above it."""
    return {length: _is_closed_after_length(broker, length) for length in (190_000, 200_001)}


def sizes_of_records_and_answers(broker: Broker) -> Any:
    topic = broker.create_topic()
    sent = {
        size: error_name(produce(broker, topic, batch([(b"k", b"x" * size, now_ms())]))) for size in (40_000, 60_000)
    }
    for _ in range(3):
        produce(broker, topic, batch([(b"k", b"x" * 40_000, now_ms())]))
    return {"sent": sent, "fetched": normalize(fetch(broker, topic))}


def sizes_of_groups(broker: Broker) -> Any:
    topic, classic, group = broker.create_topic(), broker.unique_name(), broker.unique_name()
    join_and_sync(broker, classic)
    second = join(broker, classic)
    Member(broker, group).join(topic)
    return {
        "second_without_an_id": normalize(second),
        "second": normalize(join(broker, classic, second.member_id)),
        "second_consumer": normalize(Member(broker, group).join(topic)),
    }


def sizes_of_metadata(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    return {length: commit(broker, group, topic, metadata="x" * length) for length in (10, 11)}


def many_connections(broker: Broker) -> Any:
    """This scenario must be last, because a broker may still count connections briefly after they are closed."""
    with ExitStack() as connections:
        return {"all_served": all(_is_served(connections.enter_context(Broker(broker.address))) for _ in range(20))}


def _is_served(broker: Broker) -> bool:
    try:
        broker.ask(MetadataRequest, topics=[])
    except ConnectionError:
        return False
    return True


def _is_closed_after_length(broker: Broker, length: int) -> bool:
    """Sends only the length prefix of a frame, and returns whether the broker closes the connection."""
    broker.ask(MetadataRequest, topics=[])
    broker.send(struct.pack(">i", length))
    return broker.is_dropped_within(0.5)
