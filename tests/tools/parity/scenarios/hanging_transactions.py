"""What other clients see while a transaction stays open, and how an administrator aborts it with WriteTxnMarkers."""

from typing import Any

from kafka.protocol.admin import DeleteGroupsRequest
from kafka.protocol.consumer import OffsetDeleteRequest, OffsetFetchRequest
from kafka.protocol.producer import WriteTxnMarkersRequest

from chronik.testing import wait_for

from ..broker import READY_SECONDS, Broker
from ..groups import commit, fetch_offsets
from ..normalize import ask_normalized, normalize
from ..partition import fetch, list_offsets, produce, valid_batch
from ..transactions import TransactionalProducer


def readers(broker: Broker) -> Any:
    """`read_committed` fetches stop at the open transaction's first record, even after a later one has committed."""
    topic, hanging, committing = broker.create_topic(), TransactionalProducer(broker), TransactionalProducer(broker)
    produce(broker, topic, valid_batch())
    hanging.write(topic)
    committing.write(topic)
    committing.end()
    wait_for(lambda: list_offsets(broker, topic, -1).offset == 4, READY_SECONDS, f"a marker in {topic}")
    produce(broker, topic, valid_batch())
    return {level: normalize(fetch(broker, topic, isolation_level=level), "high_watermark") for level in (0, 1)}


def offsets(broker: Broker) -> Any:
    """Offset requests for a group that has a pending offset commit in an open transaction."""
    topic, group, producer = broker.create_topic(), broker.unique_name(), TransactionalProducer(broker)
    commit(broker, group, topic, 1)
    producer.add_offsets(group)
    producer.commit_offset(group, topic)
    groups = [{"group_id": group, "topics": [{"name": topic, "partition_indexes": [0]}]}]
    topics = [{"name": topic, "partitions": [{"partition_index": 0}]}]
    return {
        "read": normalize(fetch_offsets(broker, group, topic)),
        "read_only_if_stable": ask_normalized(broker, OffsetFetchRequest, 9, groups=groups, require_stable=True),
        "committed_besides": commit(broker, group, topic, 3),
        "deleted": ask_normalized(broker, OffsetDeleteRequest, group_id=group, topics=topics),
        "group_deleted": ask_normalized(broker, DeleteGroupsRequest, groups_names=[group]),
    }


def markers(broker: Broker) -> Any:
    topic, producer = broker.create_topic(), TransactionalProducer(broker)
    producer.write(topic)

    def write_marker(name: str = topic, partition: int = 0, **fields: Any) -> Any:
        marker = {"producer_id": producer.id, "producer_epoch": producer.epoch, "transaction_result": False}
        marker |= {"coordinator_epoch": 0, "topics": [{"name": name, "partition_indexes": [partition]}]}
        return ask_normalized(broker, WriteTxnMarkersRequest, 1, markers=[marker | fields])

    results = {
        "unknown_topic": write_marker(broker.unique_name()),
        "partition_9": write_marker(partition=9),
        "old_epoch": write_marker(producer_epoch=-1),
        "unknown_producer": write_marker(producer_id=producer.id + 5000),
        "good": write_marker(),
        "again": write_marker(),
    }
    producer.wait_for_marker(topic)
    return results | {
        "left": normalize(fetch(broker, topic, isolation_level=1)),
        "sends": producer.send(topic),
        "ends": producer.end(),
    }
