"""What others see of a transaction that does not end, and an administrator who ends it by hand."""

from __future__ import annotations

from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest
from kafka.protocol.consumer import OffsetDeleteRequest, OffsetFetchRequest
from kafka.protocol.producer import WriteTxnMarkersRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..groups import commit, committed
from ..normalize import normalize, reply
from ..partition import fetch, list_offsets, plain, produce
from ..transactions import Transaction


def readers(broker: Broker) -> Any:
    """They wait at its first record, also for what another transaction has committed since."""
    topic, hangs, ends = broker.topic(), Transaction(broker), Transaction(broker)
    produce(broker, topic, plain())
    hangs.write(topic)
    ends.write(topic)
    ends.end()
    wait_for(lambda: list_offsets(broker, topic, -1).offset == 4, READY_SECONDS, f"a marker in {topic}")
    produce(broker, topic, plain())
    return {level: normalize(fetch(broker, topic, isolation_level=level), "high_watermark") for level in (0, 1)}


def offsets(broker: Broker) -> Any:
    """A group whose next offset depends on how it ends."""
    topic, group, one = broker.topic(), broker.name(), Transaction(broker)
    commit(broker, group, topic, 1)
    one.add_offsets(group)
    one.commit_offset(group, topic)
    groups = [{"group_id": group, "topics": [{"name": topic, "partition_indexes": [0]}]}]
    topics = [{"name": topic, "partitions": [{"partition_index": 0}]}]
    return {
        "read": normalize(committed(broker, group, topic)),
        "read_only_if_stable": reply(broker, OffsetFetchRequest, 9, groups=groups, require_stable=True),
        "committed_besides": commit(broker, group, topic, 3),
        "deleted": reply(broker, OffsetDeleteRequest, group_id=group, topics=topics),
        "group_deleted": reply(broker, DeleteGroupsRequest, groups_names=[group]),
    }


def markers(broker: Broker) -> Any:
    topic, one = broker.topic(), Transaction(broker)
    one.write(topic)

    def write_marker(name: str = topic, partition: int = 0, **fields: Any) -> Any:
        marker = {"producer_id": one.id, "producer_epoch": one.epoch, "transaction_result": False}
        marker |= {"coordinator_epoch": 0, "topics": [{"name": name, "partition_indexes": [partition]}]}
        return reply(broker, WriteTxnMarkersRequest, 1, markers=[marker | fields])

    results = {
        "unknown_topic": write_marker(broker.name()),
        "partition_9": write_marker(partition=9),
        "old_epoch": write_marker(producer_epoch=-1),
        "unknown_producer": write_marker(producer_id=one.id + 5000),
        "good": write_marker(),
        "again": write_marker(),
    }
    one.wait_for_the_end(topic)
    return results | {
        "left": normalize(fetch(broker, topic, isolation_level=1)),
        "sends": one.send(topic),
        "ends": one.end(),
    }
