"""Partition assignment by the broker-side assignors, and groups that mix classic and KIP-848 members."""

from typing import Any

from kafka.protocol.admin import ListGroupsRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..groups import commit, encode_subscription, heartbeat, join, join_and_sync, leave, sync
from ..members import LEAVE_EPOCH, Member, consumer_heartbeat
from ..normalize import normalize


def ranges(broker: Broker) -> Any:
    """The range assignor, with two members and two topics of three partitions each."""
    return _final_assignment(broker, "range", topics=2, partitions=3, members=2)


def uniform(broker: Broker) -> Any:
    return {
        members: _final_assignment(broker, "uniform", topics=1, partitions=6, members=members) for members in (2, 3, 4)
    }


def more_members_than_partitions(broker: Broker) -> Any:
    return _final_assignment(broker, "range", topics=1, partitions=2, members=3)


def a_consumer_joins_a_classic_group(broker: Broker) -> Any:
    """Kafka upgrades the group to the KIP-848 protocol, and the classic member stays in it."""
    topic, group = broker.create_topic(partitions=2), broker.unique_name()
    protocols = [("range", encode_subscription(topic))]
    classic_id = join_and_sync(broker, group, protocols=protocols).member_id
    consumer = Member(broker, group)
    results = {"kind_before": _group_type(broker, group), "joins": normalize(consumer.join(topic), "assignment")}
    results["kind_after"] = _group_type(broker, group)
    wait_for(
        lambda: heartbeat(broker, group, 1, classic_id) != "NONE", READY_SECONDS, "a rebalance of the older member"
    )
    results["beat_of_the_older"] = heartbeat(broker, group, 1, classic_id)
    rejoined = join(broker, group, classic_id, protocols=protocols)
    results["older_joins"] = normalize(rejoined, "members", "generation_id")
    synced = sync(broker, group, rejoined.generation_id, classic_id)
    results["older_syncs"] = normalize(synced, "assignment")
    results["older_commits"] = commit(
        broker, group, topic, member_id=classic_id, generation_id_or_member_epoch=rejoined.generation_id
    )
    results["newer_leaves"] = normalize(consumer_heartbeat(broker, group, consumer.id, LEAVE_EPOCH))
    results["kind_at_last"] = _group_type(broker, group)
    return results


def a_classic_member_joins_a_group_of_consumers(broker: Broker) -> Any:
    topic, group = broker.create_topic(partitions=2), broker.unique_name()
    consumer = Member(broker, group)
    consumer.join(topic)
    consumer.wait_for_partitions(2)
    protocols = [("range", encode_subscription(topic))]
    classic_id = join(broker, group, protocols=protocols).member_id
    rejoined = join(broker, group, classic_id, protocols=protocols)
    return {
        "joins": normalize(rejoined, "members", "generation_id"),
        "syncs": normalize(sync(broker, group, rejoined.generation_id, classic_id), "assignment"),
        "wrong_protocol": normalize(join(broker, group, protocols=[("range", b"")]), "member_id"),
        "kind": _group_type(broker, group),
        "leaves": normalize(leave(broker, group, (classic_id, None))),
    }


def _final_assignment(broker: Broker, assignor: str, *, topics: int, partitions: int, members: int) -> Any:
    """Joins the members one at a time, waiting for each rebalance, and returns each member's final partitions."""
    names = sorted(broker.create_topic(partitions=partitions) for _ in range(topics))
    ids = {broker.topic_id(name): number for number, name in enumerate(names)}
    group = broker.unique_name()
    group_members = []
    for letter in "abcd"[:members]:
        member = Member(broker, group)
        member.id = letter
        member.join(*names, server_assignor=assignor)
        group_members.append(member)

        def is_settled() -> bool:
            for peer in group_members:
                peer.heartbeat(topic_partitions=peer.owned_partitions())
            counts = [sum(map(len, peer.partitions.values())) for peer in group_members]
            return sum(counts) == topics * partitions and len(counts) - counts.count(0) == min(len(counts), partitions)

        wait_for(is_settled, READY_SECONDS, f"an assignment to {len(group_members)}")
    return {
        peer.id: sorted(f"{ids[topic]}:{number}" for topic, numbers in peer.partitions.items() for number in numbers)
        for peer in group_members
    }


def _group_type(broker: Broker, group: str) -> str:
    return next(listed.group_type for listed in broker.ask(ListGroupsRequest).groups if listed.group_id == group)
