"""Share groups (KIP-932): heartbeats, acquiring and acknowledging records, and start offsets."""

import uuid
from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest, DeleteTopicsRequest

from ..broker import Broker
from ..members import LEAVE_EPOCH, Member, share_heartbeat
from ..messages import (
    AlterShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest,
    ShareGroupDescribeRequest,
)
from ..normalize import ask_normalized, normalize
from ..partition import produce, valid_batch
from ..share_reader import ACCEPT, GAP, REJECT, RELEASE, RENEW, AcknowledgementBatch, ShareReader


def wrong_beats(broker: Broker) -> Any:
    group, member = broker.unique_name(), str(uuid.uuid4())
    topics = {"subscribed_topic_names": ["none"]}
    return {
        "no_group": normalize(share_heartbeat(broker, "", member, 0, **topics)),
        "no_member": normalize(share_heartbeat(broker, group, "", 0, **topics)),
        "topics_left_out": normalize(share_heartbeat(broker, group, member, 0)),
        "no_topics": normalize(share_heartbeat(broker, group, member, 0, subscribed_topic_names=[])),
        "empty_rack": normalize(share_heartbeat(broker, group, member, 0, **topics, rack_id="")),
        "good": normalize(share_heartbeat(broker, group, member, 0, **topics)),
        "epoch_to_come": normalize(share_heartbeat(broker, group, member, 9)),
        "epoch_minus_2": normalize(share_heartbeat(broker, group, member, -2)),
        "unknown_member": normalize(share_heartbeat(broker, group, "nobody", 1)),
        "unknown_group": normalize(share_heartbeat(broker, broker.unique_name(), member, 1)),
        "leaves": normalize(share_heartbeat(broker, group, member, LEAVE_EPOCH)),
        "leaves_again": normalize(share_heartbeat(broker, group, member, LEAVE_EPOCH)),
    }


def records(broker: Broker) -> Any:
    """Acquires ten records, acknowledges them with different types, and checks which are redelivered."""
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
    cases: dict[str, list[AcknowledgementBatch]] = {
        "backwards": [(3, 1, [ACCEPT])],
        "kind_9": [(0, 0, [9])],
        "more_kinds_than_records": [(0, 1, [ACCEPT, ACCEPT, ACCEPT])],
        "no_kinds": [(0, 1, [])],
        "overlapping": [(0, 2, [ACCEPT]), (1, 3, [ACCEPT])],
        "renewed": [(0, 0, [RENEW])],
    }
    results = {
        name: reader.acknowledge(number, *batches) for number, (name, batches) in enumerate(cases.items(), start=2)
    }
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
    """Acknowledges and fetches after the topic of the acquired records is deleted."""
    reader = ShareReader(broker)
    reader.fetch(0)
    broker.ask(DeleteTopicsRequest, topics=[{"name": reader.topic}], timeout_ms=5000)
    broker.wait_for_metadata()
    return {"acknowledged": reader.acknowledge(1, (0, 9, [ACCEPT])), "fetched": reader.fetch(2)}


def beginnings(broker: Broker) -> Any:
    """Alters, describes and deletes start offsets. Changes are rejected for a group that has members."""
    topic, group, active_group = broker.create_topic(), broker.unique_name(), broker.unique_name("read")
    produce(broker, topic, valid_batch(5))
    member = Member(broker, active_group, in_share_group=True)
    member.join(topic)
    member.wait_for_partitions(1)

    def alter_offset(offset: int, group_id: str = group, name: str = topic, partition: int = 0) -> Any:
        topics = [{"topic_name": name, "partitions": [{"partition_index": partition, "start_offset": offset}]}]
        return ask_normalized(broker, AlterShareGroupOffsetsRequest, 0, group_id=group_id, topics=topics)

    def describe_offsets(group_id: str, *names: str) -> Any:
        topics = [{"topic_name": name, "partitions": [0]} for name in names] or None
        return ask_normalized(
            broker, DescribeShareGroupOffsetsRequest, 1, groups=[{"group_id": group_id, "topics": topics}]
        )

    def delete(group_id: str, name: str = topic) -> Any:
        return ask_normalized(
            broker, DeleteShareGroupOffsetsRequest, 0, group_id=group_id, topics=[{"topic_name": name}]
        )

    return {
        "set": alter_offset(3),
        "read": describe_offsets(group, topic),
        "all": describe_offsets(group),
        "negative": alter_offset(-2),
        "unknown_partition": alter_offset(1, partition=9),
        "unknown_topic": alter_offset(1, name=broker.unique_name("unknown")),
        "no_group": alter_offset(1, ""),
        "where_a_member_is": alter_offset(1, active_group),
        "read_of_an_unknown_group": describe_offsets(broker.unique_name("unknown"), topic),
        "read_of_an_unknown_topic": describe_offsets(group, broker.unique_name("unknown")),
        "deleted_where_a_member_is": delete(active_group),
        "deleted_of_an_unknown_topic": delete(group, broker.unique_name("unknown")),
        "deleted": delete(group),
        "deleted_of_an_unknown_group": delete(broker.unique_name()),
        "after_the_deletion": describe_offsets(group, topic),
    }


def descriptions(broker: Broker) -> Any:
    topic, group = broker.create_topic(), broker.unique_name()
    member = Member(broker, group, in_share_group=True)
    member.join(topic)
    member.wait_for_partitions(1)
    group_ids = {"stable": group, "unknown": broker.unique_name("unknown"), "empty": ""}
    return {
        name: ask_normalized(
            broker, ShareGroupDescribeRequest, 1, group_ids=[group_id], include_authorized_operations=True
        )
        for name, group_id in group_ids.items()
    } | {"deleted": ask_normalized(broker, DeleteGroupsRequest, groups_names=[group])}
