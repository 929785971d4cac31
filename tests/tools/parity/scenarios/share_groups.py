"""Share groups: members, records that are acquired and acknowledged, and the offsets a group begins at."""

from __future__ import annotations

import uuid
from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DeleteTopicsRequest

from ..broker import Broker
from ..members import LEAVES, Member, share_beat
from ..messages import (
    AlterShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest,
    ShareGroupDescribeRequest,
)
from ..normalize import normalize, reply
from ..partition import plain, produce
from ..share_reader import Acknowledged, ShareReader

GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)


def wrong_beats(broker: Broker) -> Any:
    group, member = broker.name(), str(uuid.uuid4())
    topics = {"subscribed_topic_names": ["none"]}
    return {
        "no_group": normalize(share_beat(broker, "", member, 0, **topics)),
        "no_member": normalize(share_beat(broker, group, "", 0, **topics)),
        "topics_left_out": normalize(share_beat(broker, group, member, 0)),
        "no_topics": normalize(share_beat(broker, group, member, 0, subscribed_topic_names=[])),
        "empty_rack": normalize(share_beat(broker, group, member, 0, **topics, rack_id="")),
        "good": normalize(share_beat(broker, group, member, 0, **topics)),
        "epoch_to_come": normalize(share_beat(broker, group, member, 9)),
        "epoch_minus_2": normalize(share_beat(broker, group, member, -2)),
        "unknown_member": normalize(share_beat(broker, group, "nobody", 1)),
        "unknown_group": normalize(share_beat(broker, broker.name(), member, 1)),
        "leaves": normalize(share_beat(broker, group, member, LEAVES)),
        "leaves_again": normalize(share_beat(broker, group, member, LEAVES)),
    }


def records(broker: Broker) -> Any:
    """Ten records, acknowledged in each way; then what comes again."""
    reader = ShareReader(broker)
    return {
        "opened": reader.fetch(0),
        "acquired": reader.fetch(1),
        "nothing_more": reader.fetch(2),
        "acknowledged": reader.acknowledge(3, (0, 2, [ACCEPT]), (3, 4, [RELEASE]), (5, 6, [REJECT, GAP])),
        "released": reader.fetch(4),
        "acknowledged_twice": reader.acknowledge(5, (0, 0, [ACCEPT])),
        "never_acquired": reader.acknowledge(6, (50, 51, [ACCEPT])),
        "with_the_next_fetch": reader.fetch(7, (7, 9, [ACCEPT])),
        "closed": reader.fetch(-1),
        "after_the_end": reader.fetch(8),
    }


def wrong_acknowledgements(broker: Broker) -> Any:
    reader = ShareReader(broker)
    reader.fetch(0)
    reader.fetch(1)
    cases: dict[str, list[Acknowledged]] = {
        "backwards": [(3, 1, [ACCEPT])],
        "kind_9": [(0, 0, [9])],
        "more_kinds_than_records": [(0, 1, [ACCEPT, ACCEPT, ACCEPT])],
        "no_kinds": [(0, 1, [])],
        "overlapping": [(0, 2, [ACCEPT]), (1, 3, [ACCEPT])],
        "renewed": [(0, 0, [RENEW])],
    }
    results = {name: reader.acknowledge(number, *of) for number, (name, of) in enumerate(cases.items(), start=2)}
    return results | {
        "first_request": reader.acknowledge(0, (0, 0, [ACCEPT])),
        "epoch_to_come": reader.acknowledge(99, (0, 0, [ACCEPT])),
        "left": reader.fetch(2 + len(cases)),
    }


def wrong_fetches(broker: Broker) -> Any:
    reader = ShareReader(broker)
    unknown = [{"topic_id": uuid.UUID(int=77), "partitions": [{"partition_index": 0}]}]
    return {
        "without_a_session": reader.fetch(5),
        "no_member": reader.fetch(0, member_id=""),
        "member_that_is_no_id": reader.fetch(0, member_id="nobody"),
        "no_group": reader.fetch(0, group_id=""),
        "unknown_topic": reader.fetch(0, topics=unknown),
        "again": reader.fetch(0),
        "no_records_wanted": reader.fetch(1, max_records=0),
        "acquire_mode_7": reader.fetch(2, share_acquire_mode=7),
    }


def a_topic_that_is_gone(broker: Broker) -> Any:
    """Its records are still to be acknowledged."""
    reader = ShareReader(broker)
    reader.fetch(0)
    broker.ask(DeleteTopicsRequest, topics=[{"name": reader.topic}], timeout_ms=5000)
    broker.settle()
    return {"acknowledged": reader.acknowledge(1, (0, 9, [ACCEPT])), "fetched": reader.fetch(2)}


def beginnings(broker: Broker) -> Any:
    """Offsets of an empty group are set and read, and refused where a member is."""
    topic, group, read = broker.topic(), broker.name(), broker.name("read")
    produce(broker, topic, plain(5))
    member = Member(broker, read, shares=True)
    member.join(topic)
    member.owns(1)

    def set_to(offset: int, of: str = group, name: str = topic, partition: int = 0) -> Any:
        topics = [{"topic_name": name, "partitions": [{"partition_index": partition, "start_offset": offset}]}]
        return reply(broker, AlterShareGroupOffsetsRequest, 0, group_id=of, topics=topics)

    def read_of(of: str, *names: str) -> Any:
        topics = [{"topic_name": name, "partitions": [0]} for name in names] or None
        return reply(broker, DescribeShareGroupOffsetsRequest, 1, groups=[{"group_id": of, "topics": topics}])

    def delete(of: str, name: str = topic) -> Any:
        return reply(broker, DeleteShareGroupOffsetsRequest, 0, group_id=of, topics=[{"topic_name": name}])

    return {
        "set": set_to(3),
        "read": read_of(group, topic),
        "all": read_of(group),
        "negative": set_to(-2),
        "unknown_partition": set_to(1, partition=9),
        "unknown_topic": set_to(1, name=broker.name("unknown")),
        "no_group": set_to(1, ""),
        "where_a_member_is": set_to(1, read),
        "read_of_an_unknown_group": read_of(broker.name("unknown"), topic),
        "read_of_an_unknown_topic": read_of(group, broker.name("unknown")),
        "deleted_where_a_member_is": delete(read),
        "deleted_of_an_unknown_topic": delete(group, broker.name("unknown")),
        "deleted": delete(group),
        "deleted_of_an_unknown_group": delete(broker.name()),
        "after_the_deletion": read_of(group, topic),
    }


def descriptions(broker: Broker) -> Any:
    topic, group = broker.topic(), broker.name()
    member = Member(broker, group, shares=True)
    member.join(topic)
    member.owns(1)
    group_ids = {"stable": group, "unknown": broker.name("unknown"), "empty": ""}
    return {
        name: reply(broker, ShareGroupDescribeRequest, 1, group_ids=[one], include_authorized_operations=True)
        for name, one in group_ids.items()
    } | {"deleted": reply(broker, DeleteGroupsRequest, groups_names=[group])}
