"""Consumer groups (KIP-848): valid and invalid heartbeats, offsets, and classic requests sent to such a group."""

from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..groups import commit, fetch_offsets, heartbeat, join, join_and_sync, leave, sync
from ..members import LEAVE_EPOCH, STATIC_LEAVE_EPOCH, Member, consumer_heartbeat
from ..messages import ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest
from ..normalize import ask_normalized, normalize
from ..transactions import TransactionalProducer

JOIN_FIELDS: dict[str, Any] = {
    "rebalance_timeout_ms": 30_000,
    "subscribed_topic_names": ["none"],
    "topic_partitions": [],
}

# The fields of a successful heartbeat response. Omitting them in `normalize` leaves only the error code.
SUCCESS_FIELDS = ("member_id", "member_epoch", "heartbeat_interval_ms", "assignment")


def wrong_joins(broker: Broker) -> Any:
    changes: dict[str, dict[str, Any]] = {
        "good": {},
        "no_topics": {"subscribed_topic_names": []},
        "topics_left_out": {"subscribed_topic_names": None},
        "no_rebalance_timeout": {"rebalance_timeout_ms": -1},
        "rebalance_timeout_0": {"rebalance_timeout_ms": 0},
        "partitions_left_out": {"topic_partitions": None},
        "owns_already": {"topic_partitions": [{"topic_id": broker.topic_id(broker.create_topic()), "partitions": [0]}]},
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
        name: normalize(consumer_heartbeat(broker, broker.unique_name(), "m", 0, **JOIN_FIELDS | change))
        for name, change in changes.items()
    } | {
        "no_group": normalize(consumer_heartbeat(broker, "", "m", 0, **JOIN_FIELDS)),
        "blank_group": normalize(consumer_heartbeat(broker, " ", "m", 0, **JOIN_FIELDS)),
        "no_member": normalize(consumer_heartbeat(broker, broker.unique_name(), "", 0, **JOIN_FIELDS)),
        "no_member_in_version_0": ask_normalized(
            broker,
            ConsumerGroupHeartbeatRequest,
            0,
            group_id=broker.unique_name(),
            member_id="",
            member_epoch=0,
            **JOIN_FIELDS,
        ),
        "a_classic_group": _join_connect_group(broker),
    }


def wrong_beats(broker: Broker) -> Any:
    """Invalid heartbeats from a member whose epoch has increased since it joined."""
    topic, group = broker.create_topic(), broker.unique_name()
    member = Member(broker, group)
    member.join(topic)
    member.wait_for_partitions(1)
    for count in (2, 3):
        member.heartbeat(subscribed_topic_names=[topic, *(broker.create_topic() for _ in range(count - 1))])
        member.wait_for_partitions(count)
    return {
        "good": normalize(consumer_heartbeat(broker, group, member.id, member.epoch)),
        "old_epoch": normalize(consumer_heartbeat(broker, group, member.id, 1)),
        "the_epoch_before": normalize(consumer_heartbeat(broker, group, member.id, member.previous_epoch)),
        "the_epoch_before_and_its_partitions": normalize(
            consumer_heartbeat(
                broker, group, member.id, member.previous_epoch, topic_partitions=member.owned_partitions()
            ),
            "assignment",
        ),
        "epoch_to_come": normalize(consumer_heartbeat(broker, group, member.id, member.epoch + 1)),
        "unknown_member": normalize(consumer_heartbeat(broker, group, "nobody", member.epoch)),
        "unknown_group": normalize(consumer_heartbeat(broker, broker.unique_name(), member.id, member.epoch)),
        "epoch_minus_3": normalize(consumer_heartbeat(broker, group, member.id, -3)),
        "leaves_for_now_without_an_instance": normalize(
            consumer_heartbeat(broker, group, member.id, STATIC_LEAVE_EPOCH)
        ),
        "unknown_member_leaves": normalize(consumer_heartbeat(broker, group, "nobody", LEAVE_EPOCH)),
        "joins_again": normalize(
            consumer_heartbeat(broker, group, member.id, 0, **JOIN_FIELDS | {"subscribed_topic_names": [topic]}),
            "member_epoch",  # depends on whether Kafka's assignment interval has passed
        ),
        "leaves": normalize(consumer_heartbeat(broker, group, member.id, LEAVE_EPOCH)),
        "leaves_again": normalize(consumer_heartbeat(broker, group, member.id, LEAVE_EPOCH)),
    }


def static_members(broker: Broker) -> Any:
    group, member_fields = broker.unique_name(), {"instance_id": "one", **JOIN_FIELDS}
    return {
        "first": normalize(consumer_heartbeat(broker, group, "a", 0, **member_fields)),
        "another": normalize(consumer_heartbeat(broker, group, "b", 0, **member_fields)),
        "leaves_for_now": normalize(consumer_heartbeat(broker, group, "a", STATIC_LEAVE_EPOCH, instance_id="one")),
        "comes_back": normalize(consumer_heartbeat(broker, group, "b", 0, **member_fields)),
        "the_old_id": normalize(consumer_heartbeat(broker, group, "a", 1, instance_id="one")),
        "leaves": normalize(consumer_heartbeat(broker, group, "b", LEAVE_EPOCH, instance_id="one")),
    }


def two_members(broker: Broker) -> Any:
    """The first member hands one of two partitions over to the second, then commits both with its previous epoch."""
    topic, group = broker.create_topic(partitions=2), broker.unique_name()
    first, second = Member(broker, group), Member(broker, group)
    first.join(topic)
    first.wait_for_partitions(2)
    old_epoch = first.epoch
    second.join(topic)
    first.wait_for_partitions(1)
    second.wait_for_partitions(1)
    (kept,), (lost,) = *first.partitions.values(), *second.partitions.values()
    member_fields = {"member_id": first.id, "generation_id_or_member_epoch": old_epoch}
    producer = TransactionalProducer(broker)
    producer.add_offsets(group)
    transaction_fields = {"member_id": first.id, "generation_id": old_epoch}
    return {
        "kept": commit(broker, group, topic, partition=kept, **member_fields),
        "lost": commit(broker, group, topic, partition=lost, **member_fields),
        "kept_in_a_transaction": producer.commit_offset(group, topic, partition=kept, **transaction_fields),
        "lost_in_a_transaction": producer.commit_offset(group, topic, partition=lost, **transaction_fields),
        "has_a_new_epoch": first.epoch > old_epoch,
    }


def pending_revocation(broker: Broker) -> Any:
    """A member has been told to release one of its two partitions, and has not confirmed it."""
    topic, group = broker.create_topic(partitions=2), broker.unique_name()
    first = Member(broker, group)
    first.join(topic)
    first.wait_for_partitions(2)
    Member(broker, group).join(topic)
    wait_for(lambda: first.heartbeat().assignment is not None, READY_SECONDS, f"a revocation in {group}")
    (described,) = broker.ask(ConsumerGroupDescribeRequest, group_ids=[group]).groups
    return {
        "first" if member.member_id == first.id else "second": [
            sorted(entry.partitions) for entry in member.assignment.topic_partitions
        ]
        for member in described.members
    }


def many_members(broker: Broker) -> Any:
    """Group size is unlimited by default."""
    group = broker.unique_name()
    return sorted(
        {
            normalize(consumer_heartbeat(broker, group, str(number), 0, **JOIN_FIELDS), *SUCCESS_FIELDS)
            for number in range(1001)
        }
    )


def offsets(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    member = Member(broker, group)
    member.join(topic)
    member.wait_for_partitions(1)
    member_fields = {"member_id": member.id, "generation_id_or_member_epoch": member.epoch}
    return {
        "good": commit(broker, group, topic, 1, **member_fields),
        "epoch_to_come": commit(
            broker, group, topic, 2, **member_fields | {"generation_id_or_member_epoch": member.epoch + 1}
        ),
        "epoch_0": commit(broker, group, topic, 3, **member_fields | {"generation_id_or_member_epoch": 0}),
        "unknown_member": commit(broker, group, topic, 4, **member_fields | {"member_id": "nobody"}),
        "without_a_member": commit(broker, group, topic, 5),
        "not_assigned": commit(broker, group, broker.create_topic(), 6, **member_fields),
        "read": normalize(fetch_offsets(broker, group, topic, member_id=member.id, member_epoch=member.epoch)),
        "read_in_an_epoch_to_come": normalize(
            fetch_offsets(broker, group, topic, member_id=member.id, member_epoch=99)
        ),
        "read_by_nobody": normalize(fetch_offsets(broker, group, topic, member_id="nobody", member_epoch=1)),
    }


def descriptions(broker: Broker) -> Any:
    topic, group, classic = broker.create_topic(), broker.unique_name(), broker.unique_name("classic")
    member = Member(broker, group)
    member.join(topic, rack_id="here")
    member.wait_for_partitions(1)
    join_and_sync(broker, classic)
    group_ids = {"stable": group, "unknown": broker.unique_name("unknown"), "empty": "", "classic": classic}
    listed = next(listing for listing in broker.ask(ListGroupsRequest).groups if listing.group_id == group)
    return {
        name: ask_normalized(
            broker, ConsumerGroupDescribeRequest, 1, group_ids=[group_id], include_authorized_operations=True
        )
        for name, group_id in group_ids.items()
    } | {
        "listed": normalize(listed),
        "by_the_older_request": ask_normalized(broker, DescribeGroupsRequest, groups=[group]),
        "deleted": ask_normalized(broker, DeleteGroupsRequest, groups_names=[group]),
    }


def classic_requests(broker: Broker) -> Any:
    """Requests of the classic protocol to a group that has a KIP-848 member."""
    topic, group = broker.create_topic(), broker.unique_name()
    member = Member(broker, group)
    member.join(topic)
    member.wait_for_partitions(1)
    return {
        "join": normalize(join(broker, group)),
        "join_with_another_type": normalize(join(broker, group, protocol_type="connect")),
        "sync": normalize(sync(broker, group, member.epoch, member.id)),
        "heartbeat": heartbeat(broker, group, member.epoch, member.id),
        "leave": normalize(leave(broker, group, (member.id, None))),
    }


def _join_connect_group(broker: Broker) -> Any:
    """Sends a joining heartbeat to a classic group whose protocol type is `connect` instead of `consumer`."""
    group = broker.unique_name()
    join_and_sync(broker, group, protocol_type="connect")
    return normalize(consumer_heartbeat(broker, group, "m", 0, **JOIN_FIELDS))
