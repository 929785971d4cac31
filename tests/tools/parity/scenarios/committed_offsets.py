"""Committed offsets: which commits are accepted, what is stored, and how offsets are fetched and deleted."""

import uuid
from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest
from kafka.protocol.consumer import OffsetCommitRequest, OffsetDeleteRequest, OffsetFetchRequest

from ..broker import Broker
from ..groups import commit, encode_subscription, fetch_offsets, join_and_sync, leave
from ..normalize import ask_normalized, normalize


def commits_without_members(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    cases: dict[str, dict[str, Any]] = {
        "good": {},
        "beyond_the_end": {"offset": 1 << 40},
        "negative": {"offset": -5},
        "no_metadata": {"metadata": None},
        "4096_characters": {"metadata": "x" * 4096},
        "4097_characters": {"metadata": "x" * 4097},
        "partition_9": {"partition": 9},
        "partition_negative": {"partition": -1},
        "generation_without_a_member": {"generation_id_or_member_epoch": 1},
        "member_without_a_generation": {"member_id": "nobody"},
        "unknown_member": {"member_id": "nobody", "generation_id_or_member_epoch": 1},
    }
    results = {name: commit(broker, group, topic, **fields) for name, fields in cases.items()}
    return results | {
        "unknown_topic": commit(broker, group, broker.unique_name()),
        "topic_without_a_name": commit(broker, group, ""),
        "no_group": commit(broker, "", topic),
        "left": normalize(fetch_offsets(broker, group, topic)),
    }


def commits_of_members(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    member = join_and_sync(broker, group).member_id
    member_fields = {"member_id": member, "generation_id_or_member_epoch": 1}
    results = {
        "good": commit(broker, group, topic, 1, **member_fields),
        "old_generation": commit(broker, group, topic, 2, **member_fields | {"generation_id_or_member_epoch": 0}),
        "generation_to_come": commit(broker, group, topic, 3, **member_fields | {"generation_id_or_member_epoch": 2}),
        "unknown_member": commit(broker, group, topic, 4, **member_fields | {"member_id": "nobody"}),
        "without_a_member": commit(broker, group, topic, 5),
        "unknown_instance": commit(broker, group, topic, 6, **member_fields, group_instance_id="nobody"),
    }
    leave(broker, group, (member, None))
    return results | {
        "after_it_left": commit(broker, group, topic, 7, **member_fields),
        "by_itself_after_it_left": commit(broker, group, topic, 8),
        "left": normalize(fetch_offsets(broker, group, topic)),
    }


def reading(broker: Broker) -> Any:
    """OffsetFetch. Version 8 adds multiple groups, version 9 member ids, and version 10 topic ids."""
    topic, other, group = (
        broker.create_topic(),
        broker.create_topic(name=broker.unique_name("other")),
        broker.unique_name(),
    )
    commit(broker, group, topic, metadata="mine")
    partition_9 = [{"name": topic, "partition_indexes": [9, 0, 0]}]
    return {
        "one": normalize(fetch_offsets(broker, group, topic)),
        "all": normalize(fetch_offsets(broker, group)),
        "none_there": normalize(fetch_offsets(broker, group, other)),
        "unknown_topic": normalize(fetch_offsets(broker, group, broker.unique_name("unknown"))),
        "unknown_partition_and_one_twice": normalize(fetch_offsets(broker, group, topics=partition_9)),
        "unknown_group": normalize(fetch_offsets(broker, broker.unique_name(), topic)),
        "all_of_an_unknown_group": normalize(fetch_offsets(broker, broker.unique_name())),
        "no_group": normalize(fetch_offsets(broker, "", topic)),
        "unknown_member": normalize(fetch_offsets(broker, group, topic, member_id="nobody", member_epoch=1)),
        "version_7": ask_normalized(broker, OffsetFetchRequest, 7, group_id=group, topics=None, require_stable=True),
        "version_1": ask_normalized(
            broker, OffsetFetchRequest, 1, group_id=group, topics=[{"name": topic, "partition_indexes": [0, 9]}]
        ),
        "no_groups": ask_normalized(broker, OffsetFetchRequest, 9, groups=[], require_stable=False),
    }


def by_id(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()

    def commit_and_fetch(topic_id: uuid.UUID) -> Any:
        partition_entry = {"partition_index": 0, "committed_offset": 5, "committed_metadata": ""}
        topics = [{"topic_id": topic_id, "partitions": [partition_entry]}]
        fields = {"group_id": group, "generation_id_or_member_epoch": -1, "member_id": ""}
        groups = [{"group_id": group, "topics": [{"topic_id": topic_id, "partition_indexes": [0]}]}]
        return {
            "committed": ask_normalized(broker, OffsetCommitRequest, 10, topics=topics, **fields),
            "read": ask_normalized(broker, OffsetFetchRequest, 10, groups=groups, require_stable=False),
        }

    return {
        "good": commit_and_fetch(broker.topic_id(topic)),
        "unknown": commit_and_fetch(uuid.UUID(int=77)),
        "zeros": commit_and_fetch(uuid.UUID(int=0)),
    }


def deletion(broker: Broker) -> Any:
    """OffsetDelete, which is rejected for a topic that a member subscribes to."""
    topic, subscribed, group = (
        broker.create_topic(),
        broker.create_topic(name=broker.unique_name("read")),
        broker.unique_name(),
    )
    join_and_sync(broker, group, protocols=[("range", encode_subscription(subscribed))])
    no_member = {"member_id": "", "generation_id_or_member_epoch": -1}
    empty = broker.unique_name()
    commit(broker, empty, topic, **no_member)

    def delete(name: str, group_id: str, partition: int = 0) -> Any:
        topics = [{"name": name, "partitions": [{"partition_index": partition}]}]
        return ask_normalized(broker, OffsetDeleteRequest, group_id=group_id, topics=topics)

    return {
        "read": delete(subscribed, group),
        "not_read": delete(topic, group),
        "good": delete(topic, empty),
        "group_is_left": ask_normalized(broker, DeleteGroupsRequest, groups_names=[empty]),
        "again": delete(topic, empty),
        "unknown_partition": delete(topic, group, 9),
        "unknown_topic": delete(broker.unique_name(), group),
        "unknown_group": delete(topic, broker.unique_name()),
        "no_group": delete(topic, ""),
    }
