"""Groups of KIP-848: heartbeats, good and bad, and what such a group does with the older requests."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest

from ..broker import Broker
from ..groups import commit, committed, heartbeat, join, joined, leave, sync
from ..members import LEAVES, LEAVES_FOR_NOW, Member, beat
from ..messages import ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest
from ..normalize import normalize, reply
from ..transactions import Transaction

JOINS: dict[str, Any] = {"rebalance_timeout_ms": 30_000, "subscribed_topic_names": ["none"], "topic_partitions": []}

# What is told to a member that nothing is wrong with.
HIDDEN = ("member_id", "member_epoch", "heartbeat_interval_ms", "assignment")


def joining(broker: Broker) -> Any:
    """Alone in its group, of a topic with two partitions."""
    topic, group = broker.topic(partitions=2), broker.name()
    member = Member(broker, group)
    first = normalize(member.join(topic), "assignment", "member_epoch")
    member.owns(2)
    return {"first": first, "partitions": list(member.partitions.values())}


def patterns(broker: Broker) -> Any:
    stem, group = broker.name(), broker.name()
    broker.topic(name=f"{stem}-a")
    member = Member(broker, group)
    first = normalize(member.join(subscribed_topic_names=None, subscribed_topic_regex=f"{stem}.*"), "assignment")
    member.owns(1)
    return {"first": first, "partitions": list(member.partitions.values())}


def wrong_joins(broker: Broker) -> Any:
    changes: dict[str, dict[str, Any]] = {
        "good": {},
        "no_topics": {"subscribed_topic_names": []},
        "topics_left_out": {"subscribed_topic_names": None},
        "no_rebalance_timeout": {"rebalance_timeout_ms": -1},
        "rebalance_timeout_0": {"rebalance_timeout_ms": 0},
        "partitions_left_out": {"topic_partitions": None},
        "owns_already": {"topic_partitions": [{"topic_id": broker.topic_id(broker.topic()), "partitions": [0]}]},
        "unknown_assignor": {"server_assignor": "sticky"},
        "uniform": {"server_assignor": "uniform"},
        "empty_assignor": {"server_assignor": ""},
        "empty_instance": {"instance_id": ""},
        "empty_rack": {"rack_id": ""},
        "pattern": {"subscribed_topic_names": None, "subscribed_topic_regex": "none.*"},
        "empty_pattern": {"subscribed_topic_names": None, "subscribed_topic_regex": ""},
        "broken_pattern": {"subscribed_topic_names": None, "subscribed_topic_regex": "(par"},
        "long_pattern": {"subscribed_topic_names": None, "subscribed_topic_regex": "x" * 2000},
        "bad_topic": {"subscribed_topic_names": ["a b"]},
        "topic_twice": {"subscribed_topic_names": ["none", "none"]},
    }
    return {
        name: normalize(beat(broker, broker.name(), "m", 0, **JOINS | change)) for name, change in changes.items()
    } | {
        "no_group": normalize(beat(broker, "", "m", 0, **JOINS)),
        "blank_group": normalize(beat(broker, " ", "m", 0, **JOINS)),
        "no_member": normalize(beat(broker, broker.name(), "", 0, **JOINS)),
        "no_member_in_version_0": reply(
            broker, ConsumerGroupHeartbeatRequest, 0, group_id=broker.name(), member_id="", member_epoch=0, **JOINS
        ),
        "a_classic_group": _in_a_classic_group(broker),
    }


def wrong_beats(broker: Broker) -> Any:
    """Of a member whose epoch has risen since it came."""
    topic, group = broker.topic(), broker.name()
    member = Member(broker, group)
    member.join(topic)
    member.owns(1)
    for count in (2, 3):
        member.beat(subscribed_topic_names=[topic, *(broker.topic() for _ in range(count - 1))])
        member.owns(count)
    return {
        "good": normalize(beat(broker, group, member.id, member.epoch)),
        "old_epoch": normalize(beat(broker, group, member.id, 1)),
        "the_epoch_before": normalize(beat(broker, group, member.id, member.before)),
        "the_epoch_before_and_its_partitions": normalize(
            beat(broker, group, member.id, member.before, topic_partitions=member.owned()), "assignment"
        ),
        "epoch_to_come": normalize(beat(broker, group, member.id, member.epoch + 1)),
        "unknown_member": normalize(beat(broker, group, "nobody", member.epoch)),
        "unknown_group": normalize(beat(broker, broker.name(), member.id, member.epoch)),
        "epoch_minus_3": normalize(beat(broker, group, member.id, -3)),
        "leaves_for_now_without_an_instance": normalize(beat(broker, group, member.id, LEAVES_FOR_NOW)),
        "unknown_member_leaves": normalize(beat(broker, group, "nobody", LEAVES)),
        "joins_again": normalize(beat(broker, group, member.id, 0, **JOINS | {"subscribed_topic_names": [topic]})),
        "leaves": normalize(beat(broker, group, member.id, LEAVES)),
        "leaves_again": normalize(beat(broker, group, member.id, LEAVES)),
    }


def static_members(broker: Broker) -> Any:
    group, of = broker.name(), {"instance_id": "one", **JOINS}
    return {
        "first": normalize(beat(broker, group, "a", 0, **of)),
        "another": normalize(beat(broker, group, "b", 0, **of)),
        "leaves_for_now": normalize(beat(broker, group, "a", LEAVES_FOR_NOW, instance_id="one")),
        "comes_back": normalize(beat(broker, group, "b", 0, **of)),
        "the_old_id": normalize(beat(broker, group, "a", 1, instance_id="one")),
        "leaves": normalize(beat(broker, group, "b", LEAVES, instance_id="one")),
    }


def two_members(broker: Broker) -> Any:
    """The first gives one of two partitions to the second; then it commits with the epoch before."""
    topic, group = broker.topic(partitions=2), broker.name()
    first, second = Member(broker, group), Member(broker, group)
    first.join(topic)
    first.owns(2)
    before = first.epoch
    second.join(topic)
    first.owns(1)
    second.owns(1)
    (kept,), (lost,) = *first.partitions.values(), *second.partitions.values()
    of = {"member_id": first.id, "generation_id_or_member_epoch": before}
    one = Transaction(broker)
    one.add_offsets(group)
    of_transaction = {"member_id": first.id, "generation_id": before}
    return {
        "kept": commit(broker, group, topic, partition=kept, **of),
        "lost": commit(broker, group, topic, partition=lost, **of),
        "kept_in_a_transaction": one.commit_offset(group, topic, partition=kept, **of_transaction),
        "lost_in_a_transaction": one.commit_offset(group, topic, partition=lost, **of_transaction),
        "has_a_new_epoch": first.epoch > before,
    }


def many_members(broker: Broker) -> Any:
    """There is no limit, unless one is set."""
    group = broker.name()
    return sorted({normalize(beat(broker, group, str(number), 0, **JOINS), *HIDDEN) for number in range(1001)})


def offsets(broker: Broker) -> Any:
    topic, group = broker.topic(), broker.name()
    member = Member(broker, group)
    member.join(topic)
    member.owns(1)
    of = {"member_id": member.id, "generation_id_or_member_epoch": member.epoch}
    return {
        "good": commit(broker, group, topic, 1, **of),
        "epoch_to_come": commit(broker, group, topic, 2, **of | {"generation_id_or_member_epoch": member.epoch + 1}),
        "epoch_0": commit(broker, group, topic, 3, **of | {"generation_id_or_member_epoch": 0}),
        "unknown_member": commit(broker, group, topic, 4, **of | {"member_id": "nobody"}),
        "without_a_member": commit(broker, group, topic, 5),
        "not_assigned": commit(broker, group, broker.topic(), 6, **of),
        "read": normalize(committed(broker, group, topic, member_id=member.id, member_epoch=member.epoch)),
        "read_in_an_epoch_to_come": normalize(committed(broker, group, topic, member_id=member.id, member_epoch=99)),
        "read_by_nobody": normalize(committed(broker, group, topic, member_id="nobody", member_epoch=1)),
    }


def descriptions(broker: Broker) -> Any:
    topic, group, classic = broker.topic(), broker.name(), broker.name("classic")
    member = Member(broker, group)
    member.join(topic, rack_id="here")
    member.owns(1)
    joined(broker, classic)
    group_ids = {"stable": group, "unknown": broker.name("unknown"), "empty": "", "classic": classic}
    listed = next(one for one in broker.ask(ListGroupsRequest).groups if one.group_id == group)
    return {
        name: reply(broker, ConsumerGroupDescribeRequest, 1, group_ids=[one], include_authorized_operations=True)
        for name, one in group_ids.items()
    } | {
        "listed": normalize(listed),
        "by_the_older_request": reply(broker, DescribeGroupsRequest, groups=[group]),
        "deleted": reply(broker, DeleteGroupsRequest, groups_names=[group]),
    }


def classic_requests(broker: Broker) -> Any:
    """By clients that do not know of KIP-848, to a group that has a member of it."""
    topic, group = broker.topic(), broker.name()
    member = Member(broker, group)
    member.join(topic)
    member.owns(1)
    return {
        "join": normalize(join(broker, group)),
        "join_with_another_type": normalize(join(broker, group, protocol_type="connect")),
        "sync": normalize(sync(broker, group, member.epoch, member.id)),
        "heartbeat": heartbeat(broker, group, member.epoch, member.id),
        "leave": normalize(leave(broker, group, (member.id, None))),
    }


def _in_a_classic_group(broker: Broker) -> Any:
    """Its member speaks a protocol that is none of Kafka's consumers."""
    group = broker.name()
    joined(broker, group, protocol_type="connect")
    return normalize(beat(broker, group, "m", 0, **JOINS))
