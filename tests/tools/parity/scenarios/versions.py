"""Good requests in every version that a broker offers, as clients of all ages send them.

The fields are those of all versions; a request takes the ones of its own.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import groupby
from typing import Any

from kafka.protocol.admin import (
    AlterConfigsRequest,
    CreatePartitionsRequest,
    CreateTopicsRequest,
    DeleteGroupsRequest,
    DeleteRecordsRequest,
    DeleteTopicsRequest,
    DescribeConfigsRequest,
    DescribeGroupsRequest,
    ElectLeadersRequest,
    IncrementalAlterConfigsRequest,
)
from kafka.protocol.api_message import ApiMessage
from kafka.protocol.consumer import (
    FetchRequest,
    HeartbeatRequest,
    LeaveGroupRequest,
    ListOffsetsRequest,
    OffsetCommitRequest,
    OffsetFetchRequest,
    OffsetForLeaderEpochRequest,
    SyncGroupRequest,
)
from kafka.protocol.metadata import ApiVersionsRequest, FindCoordinatorRequest, MetadataRequest
from kafka.protocol.producer import (
    AddOffsetsToTxnRequest,
    EndTxnRequest,
    InitProducerIdRequest,
    ProduceRequest,
    TxnOffsetCommitRequest,
)

from ..broker import Broker, fitting
from ..groups import commit, joined
from ..normalize import reply
from ..partition import leader_epoch, plain, produce
from ..transactions import Transaction

# What to send, or how to get at it where every request needs something new.
Fields = dict[str, Any] | Callable[[], dict[str, Any]]


def records(broker: Broker) -> Any:
    topic = _topic(broker)
    produce(broker, topic["name"], plain(3))
    epoch = leader_epoch(broker, topic["name"])
    partition_entry = {"partition": 0, "partition_index": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}
    topic_fields = {
        "topics": [topic | {"partitions": [partition_entry | {"timestamp": -1, "leader_epoch": epoch, "offset": 0}]}]
    }

    def write() -> dict[str, Any]:
        topic = _topic(broker) | {"partition_data": [{"index": 0, "records": plain()}]}
        return {"acks": -1, "timeout_ms": 9000, "topic_data": [topic]}

    requests: dict[type[ApiMessage], Fields] = {
        FetchRequest: {"max_wait_ms": 0, "min_bytes": 1, **topic_fields},
        ListOffsetsRequest: {"isolation_level": 0, **topic_fields},
        OffsetForLeaderEpochRequest: topic_fields,
        DeleteRecordsRequest: {"timeout_ms": 9000, **topic_fields},
        ProduceRequest: write,
    }
    return _in_every_version(broker, requests)


def topics(broker: Broker) -> Any:
    topic = broker.topic()
    new = {"num_partitions": 1, "replication_factor": 1, "assignments": [], "configs": []}
    key = {"name": "retention.ms", "config_operation": 0, "value": "7000"}
    resource = {"resource_type": 2, "resource_name": topic, "configuration_keys": ["segment.ms"], "configs": [key]}

    def delete() -> dict[str, Any]:
        name = broker.topic()
        return {"topic_names": [name], "topics": [{"name": name}], "timeout_ms": 9000}

    made: dict[type[ApiMessage], Fields] = {
        CreateTopicsRequest: lambda: {"topics": [new | {"name": broker.name()}], "timeout_ms": 9000}
    }
    requests: dict[type[ApiMessage], Fields] = {
        MetadataRequest: {"topics": [{"name": topic}]},
        CreatePartitionsRequest: lambda: {"topics": [{"name": broker.topic(), "count": 2}], "timeout_ms": 9000},
        DeleteTopicsRequest: delete,
        DescribeConfigsRequest: {"resources": [resource]},
        AlterConfigsRequest: {"resources": [resource]},
        IncrementalAlterConfigsRequest: {"resources": [resource]},
        ElectLeadersRequest: {"topic_partitions": [{"topic": topic, "partitions": [0]}]},
    }
    return _in_every_version(broker, made, "configs") | _in_every_version(broker, requests)


def groups(broker: Broker) -> Any:
    topic, group = _topic(broker), broker.name()
    member = joined(broker, group).member_id
    partition_entry = {"partition_index": 0, "committed_offset": 2, "committed_metadata": "mine"}
    of = {"group_id": group, "generation_id": 1, "generation_id_or_member_epoch": 1, "member_id": member}
    read = {"group_id": group, "topics": [topic | {"partition_indexes": [0]}]}

    def leave() -> dict[str, Any]:
        group = broker.name()
        member = joined(broker, group).member_id
        return {"group_id": group, "member_id": member, "members": [{"member_id": member}]}

    def delete() -> dict[str, Any]:
        group = broker.name()
        commit(broker, group, topic["name"])
        return {"groups_names": [group]}

    requests: dict[type[ApiMessage], Fields] = {
        FindCoordinatorRequest: {"key": group, "key_type": 0, "coordinator_keys": [group]},
        HeartbeatRequest: of,
        SyncGroupRequest: of | {"protocol_type": "consumer", "protocol_name": "range", "assignments": []},
        OffsetCommitRequest: of | {"topics": [topic | {"partitions": [partition_entry]}]},
        OffsetFetchRequest: read | {"groups": [read]},
        DescribeGroupsRequest: {"groups": [group]},
        LeaveGroupRequest: leave,
        DeleteGroupsRequest: delete,
    }
    return _in_every_version(broker, requests)


def transactions(broker: Broker) -> Any:
    topic = broker.topic()
    partition_entry = {"partition_index": 0, "committed_offset": 2, "committed_metadata": ""}
    offsets = {"topics": [{"name": topic, "partitions": [partition_entry]}], "group_id": "group"}

    def begin() -> dict[str, Any]:
        one = Transaction(broker)
        one.write(topic)
        one.add_offsets("group")
        of = {"transactional_id": one.name, "producer_id": one.id, "producer_epoch": one.epoch}
        return of | offsets | {"committed": True}

    requests: dict[type[ApiMessage], Fields] = {
        InitProducerIdRequest: lambda: {"transactional_id": broker.name(), "transaction_timeout_ms": 9000},
        AddOffsetsToTxnRequest: begin,
        TxnOffsetCommitRequest: begin,
        EndTxnRequest: begin,
    }
    return _in_every_version(broker, requests)


def _topic(broker: Broker) -> dict[str, Any]:
    """A new topic under all names that requests have for it."""
    name = broker.topic()
    return {"name": name, "topic": name, "topic_id": broker.topic_id(name)}


def _in_every_version(broker: Broker, requests: Mapping[type[ApiMessage], Fields], *left_out: str) -> Any:
    """By request the answers, each with the versions that have it."""
    offered = {one.api_key: one for one in broker.ask(ApiVersionsRequest, 0).api_keys}
    results = {}
    for kind, fields in requests.items():
        versions = range(
            offered[kind.API_KEY].min_version, min(offered[kind.API_KEY].max_version, kind.max_version) + 1
        )
        responses = []
        for version in versions:
            values = fields() if callable(fields) else fields
            responses.append((version, reply(broker, kind, version, *left_out, **fitting(kind, version, values))))
        same = [[*group] for _, group in groupby(responses, lambda one: one[1])]
        results[kind.name] = {f"{of[0][0]}-{of[-1][0]}": of[0][1] for of in same}
    return results
