"""A topic is deleted and made again under its name, while producers and groups go on."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import DeleteTopicsRequest
from kafka.protocol.consumer import FetchRequest, OffsetCommitRequest

from chronik.testing import wait_for

from ..batches import batch
from ..broker import READY_SECONDS, Broker, code
from ..groups import commit, committed
from ..members import Member
from ..normalize import normalize, reply
from ..partition import fetch_entry, list_offsets, now, plain, produce, producer_id
from ..transactions import Transaction


def idempotent_producers(broker: Broker) -> Any:
    """They go on with their next sequence number, and may then repeat what they sent."""
    topic, identity = broker.topic(), producer_id(broker)

    def send(sequence: int) -> str:
        fields = {"producer_id": identity.producer_id, "producer_epoch": 0, "base_sequence": sequence}
        return code(produce(broker, topic, batch([(b"k", b"v", now())], **fields)))

    before = [send(sequence) for sequence in range(3)]
    _again(broker, topic)
    return {"before": before, "goes_on": send(3), "repeats": send(3), "next": send(4), "skips": send(9)}


def transactional_producers(broker: Broker) -> Any:
    topic, one = broker.topic(), Transaction(broker)
    one.write(topic)
    ended = one.end()
    one.wait_for_the_end(topic)
    _again(broker, topic)
    return {"ended": ended, "adds": one.add_partition(topic), "goes_on": one.send(topic), "ends": one.end()}


def an_open_transaction(broker: Broker) -> Any:
    """Its topic goes while it is begun."""
    topic, one = broker.topic(), Transaction(broker)
    one.write(topic)
    _again(broker, topic)
    return {"ends": one.end(), "adds": one.add_partition(topic)}


def committed_offsets(broker: Broker) -> Any:
    """What a group had read of the first must not be skipped in the second."""
    topic, group = broker.topic(), broker.name()
    commit(broker, group, topic)
    _again(broker, topic)
    broker.settle()
    return {"read": normalize(committed(broker, group, topic)), "committed": commit(broker, group, topic, 1)}


def consumers(broker: Broker) -> Any:
    """A member is given the partition of the second, which has another id."""
    topic, group = broker.topic(), broker.name()
    member = Member(broker, group)
    member.join(topic)
    member.owns(1)
    first = dict(member.partitions)
    _again(broker, topic)

    def has_the_second() -> bool:
        member.owns(1)
        return member.partitions and member.partitions != first

    wait_for(has_the_second, READY_SECONDS, "the partition of the second topic")
    return list(member.partitions.values())


def ids_of_the_first(broker: Broker) -> Any:
    topic = broker.topic()
    produce(broker, topic, plain())
    gone = broker.topic_id(topic)
    _again(broker, topic)
    topics = [{"topic_id": gone, "partitions": fetch_entry(topic)["partitions"]}]
    commits = [{"topic_id": gone, "partitions": [{"partition_index": 0, "committed_offset": 1}]}]
    member = {"group_id": broker.name(), "generation_id_or_member_epoch": -1, "member_id": ""}
    return {
        "fetched": reply(broker, FetchRequest, 17, max_wait_ms=0, min_bytes=1, topics=topics),
        "committed": reply(broker, OffsetCommitRequest, 10, topics=commits, **member),
        "end": list_offsets(broker, topic, -1).offset,
    }


def _again(broker: Broker, topic: str) -> None:
    """Deletes the topic and makes another of its name, as soon as nobody takes the first one for it."""
    broker.ask(DeleteTopicsRequest, topics=[{"name": topic}], timeout_ms=5000)
    broker.settle()
    broker.topic(name=topic)
