"""Fetch: offsets, size limits, unknown partitions and replicas, leader epochs, isolation levels and fetch sessions."""

import uuid
from typing import Any

from kafka.protocol.consumer import FetchRequest

from ..broker import Broker
from ..normalize import ask_normalized, normalize
from ..partition import (
    FETCH_VERSION,
    fetch,
    fetch_entry,
    fetch_topics,
    leader_epoch,
    now_ms,
    produce,
    valid_batch,
)
from ..transactions import TransactionalProducer


def offsets(broker: Broker) -> Any:
    """Fetches a log of two batches of three records at offsets inside it, at its end and out of range."""
    topic = _create_filled_topic(broker)
    return {offset: normalize(fetch(broker, topic, offset)) for offset in (-2, -1, 0, 1, 3, 5, 6, 7, 1 << 40)}


def limits_of_bytes(broker: Broker) -> Any:
    """Combinations of `max_bytes` and `partition_max_bytes`, including negative ones.

    A limit of 0 still returns the complete first batch.
    """
    topic = _create_filled_topic(broker)
    limits = {"negative": -1, "0": 0, "one_batch": len(valid_batch(3)), "both": 2 * len(valid_batch(3))}
    return {
        f"{total_name}_{name}": _first_partition(
            fetch_topics(broker, [fetch_entry(topic, partition_max_bytes=limit)], max_bytes=total_limit)
        )
        for total_name, total_limit in limits.items()
        for name, limit in limits.items()
    }


def partitions_that_are_none(broker: Broker) -> Any:
    """Fetches from topics and partitions that do not exist, and names one partition twice."""
    topic = broker.create_topic()
    return {
        "partition_9": normalize(fetch(broker, topic, partition=9)),
        "partition_negative": normalize(fetch(broker, topic, partition=-1)),
        "topic": normalize(fetch(broker, broker.unique_name())),
        "topic_without_a_name": normalize(fetch(broker, "")),
        "id": _fetch_by_id(broker, uuid.uuid4()),
        "id_of_zeros": _fetch_by_id(broker, uuid.UUID(int=0)),
        "one_of_two": normalize(fetch_topics(broker, [fetch_entry(topic), fetch_entry(broker.unique_name("unknown"))])),
        "partition_twice": normalize(fetch_topics(broker, [fetch_entry(topic), fetch_entry(topic, 5)])),
    }


def epochs(broker: Broker) -> Any:
    topic = _create_filled_topic(broker)
    epoch = leader_epoch(broker, topic)
    return {
        "current": normalize(fetch(broker, topic, current_leader_epoch=epoch)),
        "to_come": normalize(fetch(broker, topic, current_leader_epoch=epoch + 1)),
        "last_fetched": normalize(fetch(broker, topic, 6, last_fetched_epoch=epoch)),
        "last_fetched_to_come": normalize(fetch(broker, topic, 6, last_fetched_epoch=epoch + 1)),
    }


def replicas_that_are_none(broker: Broker) -> Any:
    """Fetches with replica ids that belong to no broker."""
    topic = _create_filled_topic(broker)
    by_id = {"topic_id": broker.topic_id(topic), "partitions": fetch_entry(topic)["partitions"]}
    replica = {"replica_id": 99, "replica_epoch": -1}
    return {
        "unknown": ask_normalized(
            broker, FetchRequest, 17, **_fetch_fields(topic) | {"topics": [by_id]}, replica_state=replica
        ),
        "debugging": ask_normalized(broker, FetchRequest, FETCH_VERSION, **_fetch_fields(topic), replica_id=-2),
        "negative": ask_normalized(broker, FetchRequest, FETCH_VERSION, **_fetch_fields(topic), replica_id=-7),
    }


def waiting(broker: Broker) -> Any:
    """`min_bytes` exceeds the available data, so the response arrives after `max_wait_ms` with what is available."""
    topic = _create_filled_topic(broker)
    start = now_ms()
    result = _first_partition(fetch_topics(broker, [fetch_entry(topic, 3)], min_bytes=1 << 20, max_wait_ms=300))
    return {"answer": result, "waited": now_ms() - start >= 290}


def transactions(broker: Broker) -> Any:
    """Fetches a log with an aborted and an open transaction at both isolation levels and at an invalid one."""
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    producer.write(topic)
    producer.end(committed=False)
    producer.write(topic)
    return {
        f"{level}_from_{offset}": normalize(fetch(broker, topic, offset, isolation_level=number))
        for number, level in enumerate(("uncommitted", "committed", "level_2"))
        for offset in (0, 1, 2, 3)
    }


def sessions(broker: Broker) -> Any:
    topic, other = _create_filled_topic(broker), broker.create_topic(name=broker.unique_name("other"))
    full_fetch = fetch_topics(broker, [fetch_entry(topic), fetch_entry(other)], session_epoch=0)
    session = full_fetch.session_id
    produce(broker, other, valid_batch())

    def fetch_in_session(
        epoch: int, topics: tuple[dict[str, Any], ...] = (), forgotten: tuple[str, ...] = (), **fields: Any
    ) -> Any:
        forgotten_entries = [{"topic": name, "partitions": [0]} for name in forgotten]
        fields = {"session_id": session, "session_epoch": epoch, "forgotten_topics_data": forgotten_entries} | fields
        return normalize(fetch_topics(broker, list(topics), **fields))

    return {
        "new": normalize(full_fetch),
        "what_is_new": fetch_in_session(1),
        "nothing_new": fetch_in_session(2, (fetch_entry(topic, 6), fetch_entry(other, 1))),
        "again": fetch_in_session(2),
        "far_ahead": fetch_in_session(9),
        "one_forgotten": fetch_in_session(3, (fetch_entry(other, 0),), (topic,)),
        "the_other_too": fetch_in_session(4, (), (other,)),
        "after_the_last": fetch_in_session(5),
        "unknown": fetch_in_session(1, session_id=123456),
        "without_an_id": fetch_in_session(1, session_id=0),
        "closed": fetch_in_session(-1),
        "after_the_end": fetch_in_session(5),
    }


def _first_partition(response: Any) -> Any:
    return normalize(response.responses[0].partitions[0])


def _create_filled_topic(broker: Broker) -> str:
    topic = broker.create_topic()
    for _ in range(2):
        produce(broker, topic, valid_batch(3))
    return topic


def _fetch_fields(topic: str) -> dict[str, Any]:
    return {"max_wait_ms": 0, "min_bytes": 1, "topics": [fetch_entry(topic)]}


def _fetch_by_id(broker: Broker, topic_id: uuid.UUID) -> Any:
    partitions = fetch_entry("")["partitions"]
    return ask_normalized(
        broker, FetchRequest, 17, max_wait_ms=0, min_bytes=1, topics=[{"topic_id": topic_id, "partitions": partitions}]
    )
