"""Reading: what is at an offset, how much of it comes, whom a partition refuses, and fetch sessions."""

from __future__ import annotations

import uuid
from typing import Any

from kafka.protocol.consumer import FetchRequest

from ..broker import Broker
from ..normalize import normalize, reply
from ..partition import (
    FETCH_VERSION,
    fetch,
    fetch_entry,
    fetch_topics,
    leader_epoch,
    now,
    plain,
    produce,
)
from ..transactions import Transaction


def offsets(broker: Broker) -> Any:
    """Two batches of three records: offsets in them, at the end and out of range."""
    topic = _filled(broker)
    return {offset: normalize(fetch(broker, topic, offset)) for offset in (-2, -1, 0, 1, 3, 5, 6, 7, 1 << 40)}


def limits_of_bytes(broker: Broker) -> Any:
    """The first batch comes whole, however small the limits are; negative ones too."""
    topic = _filled(broker)
    limits = {"negative": -1, "0": 0, "one_batch": len(plain(3)), "both": 2 * len(plain(3))}
    return {
        f"{name_of_all}_{name}": _first(
            fetch_topics(broker, [fetch_entry(topic, partition_max_bytes=limit)], max_bytes=of_all)
        )
        for name_of_all, of_all in limits.items()
        for name, limit in limits.items()
    }


def partitions_that_are_none(broker: Broker) -> Any:
    topic = broker.topic()
    return {
        "partition_9": normalize(fetch(broker, topic, partition=9)),
        "partition_negative": normalize(fetch(broker, topic, partition=-1)),
        "topic": normalize(fetch(broker, broker.name())),
        "topic_without_a_name": normalize(fetch(broker, "")),
        "id": _by_id(broker, uuid.uuid4()),
        "id_of_zeros": _by_id(broker, uuid.UUID(int=0)),
        "one_of_two": normalize(fetch_topics(broker, [fetch_entry(topic), fetch_entry(broker.name("unknown"))])),
        "partition_twice": normalize(fetch_topics(broker, [fetch_entry(topic), fetch_entry(topic, 5)])),
    }


def epochs(broker: Broker) -> Any:
    topic = _filled(broker)
    epoch = leader_epoch(broker, topic)
    return {
        "current": normalize(fetch(broker, topic, current_leader_epoch=epoch)),
        "to_come": normalize(fetch(broker, topic, current_leader_epoch=epoch + 1)),
        "last_fetched": normalize(fetch(broker, topic, 6, last_fetched_epoch=epoch)),
        "last_fetched_to_come": normalize(fetch(broker, topic, 6, last_fetched_epoch=epoch + 1)),
    }


def replicas_that_are_none(broker: Broker) -> Any:
    topic = _filled(broker)
    by_id = {"topic_id": broker.topic_id(topic), "partitions": fetch_entry(topic)["partitions"]}
    replica = {"replica_id": 99, "replica_epoch": -1}
    return {
        "unknown": reply(broker, FetchRequest, 17, **_request(topic) | {"topics": [by_id]}, replica_state=replica),
        "debugging": reply(broker, FetchRequest, FETCH_VERSION, **_request(topic), replica_id=-2),
        "negative": reply(broker, FetchRequest, FETCH_VERSION, **_request(topic), replica_id=-7),
    }


def waiting(broker: Broker) -> Any:
    """More is wanted than there is: the answer comes after the wait, with what there is."""
    topic = _filled(broker)
    begin = now()
    answer = _first(fetch_topics(broker, [fetch_entry(topic, 3)], min_bytes=1 << 20, max_wait_ms=300))
    return {"answer": answer, "waited": now() - begin >= 290}


def transactions(broker: Broker) -> Any:
    """An aborted transaction, then an open one, for both kinds of readers."""
    topic, transaction = broker.topic(), Transaction(broker)
    transaction.write(topic)
    transaction.end(committed=False)
    transaction.write(topic)
    return {
        f"{level}_from_{offset}": normalize(fetch(broker, topic, offset, isolation_level=number))
        for number, level in enumerate(("uncommitted", "committed", "level_2"))
        for offset in (0, 1, 2, 3)
    }


def sessions(broker: Broker) -> Any:
    topic, other = _filled(broker), broker.topic(name=broker.name("other"))
    whole = fetch_topics(broker, [fetch_entry(topic), fetch_entry(other)], session_epoch=0)
    session = whole.session_id
    produce(broker, other, plain())

    def fetch_in_session(
        epoch: int, topics: tuple[dict[str, Any], ...] = (), forgotten: tuple[str, ...] = (), **fields: Any
    ) -> Any:
        gone = [{"topic": name, "partitions": [0]} for name in forgotten]
        fields = {"session_id": session, "session_epoch": epoch, "forgotten_topics_data": gone} | fields
        return normalize(fetch_topics(broker, list(topics), **fields))

    return {
        "new": normalize(whole),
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


def _first(response: Any) -> Any:
    return normalize(response.responses[0].partitions[0])


def _filled(broker: Broker) -> str:
    topic = broker.topic()
    for _ in range(2):
        produce(broker, topic, plain(3))
    return topic


def _request(topic: str) -> dict[str, Any]:
    return {"max_wait_ms": 0, "min_bytes": 1, "topics": [fetch_entry(topic)]}


def _by_id(broker: Broker, topic_id: uuid.UUID) -> Any:
    partitions = fetch_entry("")["partitions"]
    return reply(
        broker, FetchRequest, 17, max_wait_ms=0, min_bytes=1, topics=[{"topic_id": topic_id, "partitions": partitions}]
    )
