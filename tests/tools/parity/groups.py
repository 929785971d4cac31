"""Helpers that send the requests of a classic group member, including invalid ones."""

import struct
from collections.abc import Sequence
from typing import Any

from kafka.protocol.consumer import (
    HeartbeatRequest,
    JoinGroupRequest,
    LeaveGroupRequest,
    OffsetCommitRequest,
    OffsetFetchRequest,
    SyncGroupRequest,
)

from .broker import Broker, error_name

# The range assignor with an empty subscription, encoded in the consumer protocol.
RANGE_PROTOCOL = (("range", bytes(2 + 4 + 4)),)


def join(
    broker: Broker,
    group: str,
    member: str = "",
    *,
    protocols: Sequence[tuple[str, bytes]] = RANGE_PROTOCOL,
    **fields: Any,
) -> Any:
    fields = {"session_timeout_ms": 30_000, "rebalance_timeout_ms": 30_000, "protocol_type": "consumer"} | fields
    protocol_entries = [{"name": name, "metadata": metadata} for name, metadata in protocols]
    return broker.ask(JoinGroupRequest, 9, group_id=group, member_id=member, protocols=protocol_entries, **fields)


def sync(
    broker: Broker, group: str, generation: int, member: str, assignment: bytes | None = None, **overrides: Any
) -> Any:
    assignments = [] if assignment is None else [{"member_id": member, "assignment": assignment}]
    fields = {"group_id": group, "generation_id": generation, "member_id": member, "assignments": assignments}
    return broker.ask(SyncGroupRequest, **fields | {"protocol_type": "consumer", "protocol_name": "range"} | overrides)


def heartbeat(broker: Broker, group: str, generation: int, member: str, instance: str | None = None) -> str:
    fields = {"group_id": group, "generation_id": generation, "member_id": member, "group_instance_id": instance}
    return error_name(broker.ask(HeartbeatRequest, **fields))


def leave(broker: Broker, group: str, *members: tuple[str, str | None]) -> Any:
    leaving = [{"member_id": member, "group_instance_id": instance} for member, instance in members]
    return broker.ask(LeaveGroupRequest, group_id=group, members=leaving)


def join_and_sync(broker: Broker, group: str, assignment: bytes = b"", **fields: Any) -> Any:
    """Joins a new group and syncs as its leader, in generation 1. Returns the JoinGroup response."""
    member = join(broker, group, **fields).member_id
    response = join(broker, group, member, **fields)
    sync(broker, group, response.generation_id, response.member_id, assignment or encode_assignment())
    return response


def encode_assignment(*topics: str) -> bytes:
    """Encodes a consumer protocol assignment of partition 0 of each topic."""
    names = b"".join(struct.pack(">h", len(topic)) + topic.encode() + struct.pack(">ii", 1, 0) for topic in topics)
    return struct.pack(">hi", 0, len(topics)) + names + struct.pack(">i", -1)


def encode_subscription(*topics: str) -> bytes:
    """Encodes a consumer protocol subscription to the topics."""
    names = b"".join(struct.pack(">h", len(topic)) + topic.encode() for topic in topics)
    return struct.pack(">hi", 0, len(topics)) + names + struct.pack(">i", -1)


def commit(
    broker: Broker,
    group: str,
    topic: str,
    offset: int = 5,
    *,
    partition: int = 0,
    metadata: str | None = "",
    **overrides: Any,
) -> str:
    """Commits an offset by topic name and returns the error name.

    By default the commit has no member id, like that of a consumer with manual assignment.
    """
    partition_entry = {"partition_index": partition, "committed_offset": offset, "committed_metadata": metadata}
    fields = {"group_id": group, "generation_id_or_member_epoch": -1, "member_id": ""} | overrides
    response = broker.ask(OffsetCommitRequest, 9, topics=[{"name": topic, "partitions": [partition_entry]}], **fields)
    return error_name(response.topics[0].partitions[0])


def fetch_offsets(broker: Broker, group: str, *topics: str, version: int = 9, **fields: Any) -> Any:
    """Returns one group's OffsetFetch result for partition 0 of each topic, or for all topics if none is given."""
    topic_entries = [{"name": topic, "partition_indexes": [0]} for topic in topics] or None
    group_entry = {"group_id": group, "topics": topic_entries} | fields
    return broker.ask(OffsetFetchRequest, version, groups=[group_entry], require_stable=False).groups[0]
