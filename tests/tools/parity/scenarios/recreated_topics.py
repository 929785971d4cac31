"""A topic is deleted and recreated with the same name while producers and groups keep using it."""

from typing import Any

from kafka.protocol.admin import DeleteTopicsRequest
from kafka.protocol.consumer import FetchRequest, OffsetCommitRequest

from chronik.testing import wait_for

from ..batches import batch
from ..broker import READY_SECONDS, Broker, error_name
from ..groups import commit, fetch_offsets
from ..members import Member
from ..normalize import ask_normalized, normalize
from ..partition import fetch_entry, init_producer_id, list_offsets, now_ms, produce, valid_batch
from ..transactions import TransactionalProducer


def idempotent_producers(broker: Broker) -> Any:
    """A producer continues with its next sequence number in the new topic, and can then retry that batch."""
    topic, identity = broker.create_topic(), init_producer_id(broker)

    def send(sequence: int) -> str:
        fields = {"producer_id": identity.producer_id, "producer_epoch": 0, "base_sequence": sequence}
        return error_name(produce(broker, topic, batch([(b"k", b"v", now_ms())], **fields)))

    before = [send(sequence) for sequence in range(3)]
    _recreate_topic(broker, topic)
    return {"before": before, "goes_on": send(3), "repeats": send(3), "next": send(4), "skips": send(9)}


def transactional_producers(broker: Broker) -> Any:
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    producer.write(topic)
    ended = producer.end()
    producer.wait_for_marker(topic)
    _recreate_topic(broker, topic)
    return {
        "ended": ended,
        "adds": producer.add_partition(topic),
        "goes_on": producer.send(topic),
        "ends": producer.end(),
    }


def open_transaction(broker: Broker) -> Any:
    """The topic is recreated while the transaction is open."""
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    producer.write(topic)
    _recreate_topic(broker, topic)
    return {"ends": producer.end(), "adds": producer.add_partition(topic)}


def committed_offsets(broker: Broker) -> Any:
    """Offsets committed for the old topic must not make a group skip records of the new one."""
    topic, group = broker.create_topic(), broker.unique_name()
    commit(broker, group, topic)
    _recreate_topic(broker, topic)
    broker.wait_for_metadata()
    return {"read": normalize(fetch_offsets(broker, group, topic)), "committed": commit(broker, group, topic, 1)}


def consumers(broker: Broker) -> Any:
    """A member is assigned the partition of the new topic, which has a different id."""
    topic, group = broker.create_topic(), broker.unique_name()
    member = Member(broker, group)
    member.join(topic)
    member.wait_for_partitions(1)
    old_partitions = dict(member.partitions)
    _recreate_topic(broker, topic)

    def has_new_partition() -> bool:
        member.wait_for_partitions(1)
        return member.partitions and member.partitions != old_partitions

    wait_for(has_new_partition, READY_SECONDS, "the partition of the second topic")
    return list(member.partitions.values())


def stale_topic_id(broker: Broker) -> Any:
    """Requests that use the id of the deleted topic."""
    topic = broker.create_topic()
    produce(broker, topic, valid_batch())
    old_id = broker.topic_id(topic)
    _recreate_topic(broker, topic)
    topics = [{"topic_id": old_id, "partitions": fetch_entry(topic)["partitions"]}]
    commits = [{"topic_id": old_id, "partitions": [{"partition_index": 0, "committed_offset": 1}]}]
    member = {"group_id": broker.unique_name(), "generation_id_or_member_epoch": -1, "member_id": ""}
    return {
        "fetched": ask_normalized(broker, FetchRequest, 17, max_wait_ms=0, min_bytes=1, topics=topics),
        "committed": ask_normalized(broker, OffsetCommitRequest, 10, topics=commits, **member),
        "end": list_offsets(broker, topic, -1).offset,
    }


def _recreate_topic(broker: Broker, topic: str) -> None:
    """Deletes the topic, waits until the broker has applied the deletion, and creates a topic with the same name."""
    broker.ask(DeleteTopicsRequest, topics=[{"name": topic}], timeout_ms=5000)
    broker.wait_for_metadata()
    broker.create_topic(name=topic)
