"""Topics: creating them, adding partitions, deleting them, and how Metadata describes them."""

import uuid
from typing import Any

from kafka.protocol.admin import CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest
from kafka.protocol.admin.topics import DescribeTopicPartitionsRequest
from kafka.protocol.metadata import MetadataRequest

from ..broker import Broker
from ..normalize import ask_normalized, normalize

UNAVAILABLE_NAMES = {
    "empty": "",
    "dot": ".",
    "dots": "..",
    "space": "a b",
    "slash": "a/b",
    "colon": "a:b",
    "umlaut": "ä",
    "zero_byte": "a\0b",
    "250_characters": "x" * 250,
    "group_offsets": "__consumer_offsets",
    "transactions": "__transaction_state",
    "cluster_metadata": "__cluster_metadata",
}


def creation(broker: Broker) -> Any:
    topic = broker.create_topic()
    cases: dict[str, dict[str, Any]] = {
        "plain": {"name": broker.unique_name()},
        "again": {"name": topic},
        "defaults": {"num_partitions": -1, "replication_factor": -1},
        "default_partitions": {"num_partitions": -1},
        "no_partitions": {"num_partitions": 0},
        "minus_2_partitions": {"num_partitions": -2},
        "no_replicas": {"replication_factor": 0},
        "minus_2_replicas": {"replication_factor": -2},
        "more_replicas_than_brokers": {"replication_factor": 9},
        "begins_with_two_underscores": {"name": broker.unique_name("__mine")},
        "249_characters": {"name": "x" * (249 - len(broker.unique_name())) + broker.unique_name()},
    }
    return {
        name: _creation_result(broker.try_create_topic(**{"name": broker.unique_name()} | fields))
        for name, fields in cases.items()
    }


def configuration_of_a_new_topic(broker: Broker) -> Any:
    return normalize(broker.try_create_topic(broker.unique_name(), {"retention.ms": "7000"}))["configs"]


def names_that_are_refused(broker: Broker) -> Any:
    return {name: _creation_result(broker.try_create_topic(topic)) for name, topic in UNAVAILABLE_NAMES.items()}


def names_that_collide(broker: Broker) -> Any:
    """Names that differ only in `.` and `_` collide, because metric names replace a dot with an underscore."""
    first = broker.create_topic(name=broker.unique_name("a.b_c"))
    return [
        _creation_result(broker.try_create_topic(first.replace(*swap)))
        for swap in ((".", "_"), ("_", "."), ("a.b_c", "a_b.c"))
    ]


def creation_with_assignments(broker: Broker) -> Any:
    node = broker.ask(MetadataRequest, topics=[]).brokers[0].node_id
    cases: dict[str, dict[int, list[int]]] = {
        "two_partitions": {0: [node], 1: [node]},
        "unknown_broker": {0: [node + 50]},
        "broker_twice": {0: [node, node]},
        "no_broker": {0: []},
        "not_from_0": {1: [node]},
        "gap": {0: [node], 2: [node]},
        "negative": {-1: [node]},
    }

    def create(replicas: dict[int, list[int]], **fields: Any) -> Any:
        assignments = [{"partition_index": number, "broker_ids": brokers} for number, brokers in replicas.items()]
        fields = {"num_partitions": -1, "replication_factor": -1} | fields
        return _creation_result(broker.try_create_topic(broker.unique_name(), assignments=assignments, **fields))

    single_partition = {0: [node]}
    return {name: create(replicas) for name, replicas in cases.items()} | {
        "with_a_count": create(single_partition, num_partitions=1),
        "with_a_factor": create(single_partition, replication_factor=1),
    }


def only_validated(broker: Broker) -> Any:
    topic, existing = broker.unique_name(), broker.create_topic()
    defaults = {"num_partitions": 2, "replication_factor": 1, "assignments": [], "configs": []}

    def create(name: str, **fields: Any) -> Any:
        topics = [{"name": name} | defaults | fields]
        response = broker.ask(CreateTopicsRequest, topics=topics, timeout_ms=5000, validate_only=True)
        return _creation_result(response.topics[0])

    return {
        "new": create(topic),
        "there": create(existing),
        "too_many_replicas": create(topic, replication_factor=9),
        "is_made": ask_normalized(broker, MetadataRequest, topics=[{"name": topic}], allow_auto_topic_creation=False)[
            "topics"
        ],
    }


def creation_of_several(broker: Broker) -> Any:
    """A name that appears twice in one request is rejected; the other topic is still created."""
    twice, once = broker.unique_name("twice"), broker.unique_name("once")
    topics = [
        {"name": name, "num_partitions": 1, "replication_factor": 1, "assignments": [], "configs": []}
        for name in (twice, once, twice)
    ]
    return {
        "twice": ask_normalized(broker, CreateTopicsRequest, 4, topics=topics, timeout_ms=5000),
        "without_waiting": ask_normalized(broker, CreateTopicsRequest, topics=topics[:1], timeout_ms=0),
        "nothing": ask_normalized(broker, CreateTopicsRequest, topics=[], timeout_ms=5000),
    }


def more_partitions(broker: Broker) -> Any:
    topic, node = broker.create_topic(partitions=2), broker.ask(MetadataRequest, topics=[]).brokers[0].node_id

    def grow(count: int, *replicas: list[int], name: str = topic, validate_only: bool = False) -> Any:
        assignments = [{"broker_ids": brokers} for brokers in replicas] or None
        topics = [{"name": name, "count": count, "assignments": assignments}]
        response = broker.ask(CreatePartitionsRequest, topics=topics, timeout_ms=5000, validate_only=validate_only)
        return normalize(response.results[0])

    return {
        "validated": grow(3, validate_only=True),
        "one_more": grow(3),
        "as_many": grow(3),
        "fewer": grow(1),
        "none": grow(0),
        "negative": grow(-1),
        "placed": grow(4, [node]),
        "placed_too_many": grow(5, [node], [node]),
        "placed_too_few": grow(7, [node]),
        "unknown_broker": grow(5, [node + 50]),
        "broker_twice": grow(5, [node, node]),
        "no_broker": grow(5, []),
        "unknown_topic": grow(5, name=broker.unique_name()),
        "topic_without_a_name": grow(5, name=""),
        "internal": grow(60, name="__consumer_offsets", validate_only=True),
    }


def deletion(broker: Broker) -> Any:
    by_name, by_id, twice = (broker.create_topic() for _ in range(3))
    topic_id = broker.topic_id(by_id)

    def delete(*topics: dict[str, Any]) -> Any:
        return ask_normalized(broker, DeleteTopicsRequest, topics=list(topics), timeout_ms=5000)

    return {
        "by_name": delete({"name": by_name}),
        "again": delete({"name": by_name}),
        "by_id": delete({"name": None, "topic_id": topic_id}),
        "id_again": delete({"name": None, "topic_id": topic_id}),
        "name_and_id": delete({"name": twice, "topic_id": broker.topic_id(twice)}),
        "twice": delete({"name": twice}, {"name": twice}),
        "neither": delete({"name": None}),
        "without_a_name": delete({"name": ""}),
        "cluster_metadata": delete({"name": "__cluster_metadata"}),
        "nothing": delete(),
    }


def deletion_in_old_versions(broker: Broker) -> Any:
    return {
        version: ask_normalized(
            broker, DeleteTopicsRequest, version, topic_names=[broker.create_topic(), "none"], timeout_ms=5000
        )
        for version in (1, 4, 5)
    }


def metadata(broker: Broker) -> Any:
    topic = broker.create_topic(partitions=2)
    cases = {
        "one": {"name": topic},
        "by_id": {"name": None, "topic_id": broker.topic_id(topic)},
        "unknown": {"name": broker.unique_name("unknown")},
        "unknown_id": {"name": None, "topic_id": uuid.UUID(int=77)},
        "name_and_unknown_id": {"name": topic, "topic_id": uuid.UUID(int=77)},
        "bad_name": {"name": "a b"},
        "empty_name": {"name": ""},
        "internal": {"name": "__transaction_state"},
    }
    fields = {"allow_auto_topic_creation": False, "include_topic_authorized_operations": True}
    responses = {name: broker.ask(MetadataRequest, topics=[entry], **fields) for name, entry in cases.items()}
    return {name: normalize(response.topics[0]) for name, response in responses.items() if name != "internal"} | {
        "internal": normalize(responses["internal"].topics[0], "partitions"),
        "all_of_one": normalize(responses["one"]),
    }


def internal_topics(broker: Broker) -> Any:
    """The internal topics in a Metadata response for all topics."""
    all_topics = broker.ask(MetadataRequest, topics=None, allow_auto_topic_creation=False).topics
    is_internal = {topic.name: topic.is_internal for topic in all_topics if topic.name.startswith("__")}
    return {name: is_internal[name] for name in sorted(is_internal) if not name.startswith("__mine")}


def metadata_makes_topics(broker: Broker) -> Any:
    names = [broker.unique_name("made"), "a b", ""]
    fields = {"topics": [{"name": name} for name in names], "allow_auto_topic_creation": True}
    return ask_normalized(broker, MetadataRequest, **fields)["topics"]


def metadata_in_old_versions(broker: Broker) -> Any:
    topic = broker.create_topic()
    return {
        version: ask_normalized(broker, MetadataRequest, version, topics=[{"name": topic}])
        for version in (0, 1, 5, 9, 12)
    }


def pages_of_partitions(broker: Broker) -> Any:
    first, second = (
        broker.create_topic(name=broker.unique_name("a"), partitions=3),
        broker.create_topic(name=broker.unique_name("b")),
    )

    def describe(*names: str, limit: int = 2000, cursor: tuple[str, int] | None = None) -> Any:
        cursor_entry = {"topic_name": cursor[0], "partition_index": cursor[1]} if cursor else None
        fields = {
            "topics": [{"name": name} for name in names],
            "response_partition_limit": limit,
            "cursor": cursor_entry,
        }
        return ask_normalized(broker, DescribeTopicPartitionsRequest, **fields)

    return {
        "all": describe(second, first),
        "two": describe(first, second, limit=2),
        "from_the_cursor": describe(first, second, cursor=(first, 2)),
        "beyond_the_topic": describe(first, second, cursor=(first, 9)),
        "none_allowed": describe(first, limit=0),
        "negative_cursor": describe(first, cursor=(first, -1)),
        "unknown": describe(broker.unique_name("unknown")),
        "bad_name": describe("a b"),
    }


def _creation_result(topic: Any) -> Any:
    """Normalizes a CreateTopics result without its configuration, which is the same for all topics."""
    return normalize(topic, "configs")
