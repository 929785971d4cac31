"""Who gets which partitions, and groups whose members speak both protocols."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import ListGroupsRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..groups import commit, encode_subscription, heartbeat, join, joined, leave, sync
from ..members import LEAVES, Member, beat
from ..normalize import normalize


def ranges(broker: Broker) -> Any:
    """Two topics of three partitions each."""
    return _assigned(broker, "range", topics=2, partitions=3, members=2)


def uniform(broker: Broker) -> Any:
    return {members: _assigned(broker, "uniform", topics=1, partitions=6, members=members) for members in (2, 3, 4)}


def more_members_than_partitions(broker: Broker) -> Any:
    return _assigned(broker, "range", topics=1, partitions=2, members=3)


def a_consumer_joins_a_classic_group(broker: Broker) -> Any:
    """Kafka turns the group into one of KIP-848, and the member of before goes on in it."""
    topic, group = broker.topic(partitions=2), broker.name()
    offers = [("range", encode_subscription(topic))]
    old = joined(broker, group, protocols=offers).member_id
    new = Member(broker, group)
    results = {"kind_before": _kind(broker, group), "joins": normalize(new.join(topic), "assignment")}
    results["kind_after"] = _kind(broker, group)
    wait_for(lambda: heartbeat(broker, group, 1, old) != "NONE", READY_SECONDS, "a rebalance of the older member")
    results["beat_of_the_older"] = heartbeat(broker, group, 1, old)
    again = join(broker, group, old, protocols=offers)
    results["older_joins"] = normalize(again, "members", "generation_id")
    given = sync(broker, group, again.generation_id, old)
    results["older_syncs"] = normalize(given, "assignment")
    results["older_commits"] = commit(
        broker, group, topic, member_id=old, generation_id_or_member_epoch=again.generation_id
    )
    results["newer_leaves"] = normalize(beat(broker, group, new.id, LEAVES))
    results["kind_at_last"] = _kind(broker, group)
    return results


def a_classic_member_joins_a_group_of_consumers(broker: Broker) -> Any:
    topic, group = broker.topic(partitions=2), broker.name()
    new = Member(broker, group)
    new.join(topic)
    new.owns(2)
    offers = [("range", encode_subscription(topic))]
    old = join(broker, group, protocols=offers).member_id
    again = join(broker, group, old, protocols=offers)
    return {
        "joins": normalize(again, "members", "generation_id"),
        "syncs": normalize(sync(broker, group, again.generation_id, old), "assignment"),
        "wrong_protocol": normalize(join(broker, group, protocols=[("range", b"")]), "member_id"),
        "kind": _kind(broker, group),
        "leaves": normalize(leave(broker, group, (old, None))),
    }


def _assigned(broker: Broker, assignor: str, *, topics: int, partitions: int, members: int) -> Any:
    """What each member has at last, in the order in which they came."""
    names = sorted(broker.topic(partitions=partitions) for _ in range(topics))
    ids = {broker.topic_id(name): number for number, name in enumerate(names)}
    group = broker.name()
    group_members = []
    for letter in "abcd"[:members]:
        member = Member(broker, group)
        member.id = letter
        member.join(*names, server_assignor=assignor)
        group_members.append(member)

        def is_settled() -> bool:
            for one in group_members:
                one.beat(topic_partitions=one.owned())
            held = [sum(map(len, one.partitions.values())) for one in group_members]
            return sum(held) == topics * partitions and len(held) - held.count(0) == min(len(held), partitions)

        wait_for(is_settled, READY_SECONDS, f"an assignment to {len(group_members)}")
    return {
        one.id: sorted(f"{ids[topic]}:{number}" for topic, numbers in one.partitions.items() for number in numbers)
        for one in group_members
    }


def _kind(broker: Broker, group: str) -> str:
    return next(one.group_type for one in broker.ask(ListGroupsRequest).groups if one.group_id == group)
