"""Valid requests in every version that a broker advertises, as old and new clients send them.

Each request lists the fields of all versions; those that a version lacks are dropped before sending.
"""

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

from ..broker import Broker, fields_for_version
from ..groups import commit, join_and_sync
from ..normalize import ask_normalized
from ..partition import leader_epoch, produce, valid_batch
from ..transactions import TransactionalProducer

# The fields of a request, or a function that returns them if each request needs a new topic, group or transaction.
Fields = dict[str, Any] | Callable[[], dict[str, Any]]


def records(broker: Broker) -> Any:
    topic = _create_topic_entry(broker)
    produce(broker, topic["name"], valid_batch(3))
    epoch = leader_epoch(broker, topic["name"])
    partition_entry = {"partition": 0, "partition_index": 0, "fetch_offset": 0, "partition_max_bytes": 1 << 20}
    topic_fields = {
        "topics": [topic | {"partitions": [partition_entry | {"timestamp": -1, "leader_epoch": epoch, "offset": 0}]}]
    }

    def write() -> dict[str, Any]:
        topic = _create_topic_entry(broker) | {"partition_data": [{"index": 0, "records": valid_batch()}]}
        return {"acks": -1, "timeout_ms": 9000, "topic_data": [topic]}

    requests: dict[type[ApiMessage], Fields] = {
        FetchRequest: {"max_wait_ms": 0, "min_bytes": 1, **topic_fields},
        ListOffsetsRequest: {"isolation_level": 0, **topic_fields},
        OffsetForLeaderEpochRequest: topic_fields,
        DeleteRecordsRequest: {"timeout_ms": 9000, **topic_fields},
        ProduceRequest: write,
    }
    return _send_in_every_version(broker, requests)


def topics(broker: Broker) -> Any:
    topic = broker.create_topic()
    new = {"num_partitions": 1, "replication_factor": 1, "assignments": [], "configs": []}
    key = {"name": "retention.ms", "config_operation": 0, "value": "7000"}
    resource = {"resource_type": 2, "resource_name": topic, "configuration_keys": ["segment.ms"], "configs": [key]}

    def delete() -> dict[str, Any]:
        name = broker.create_topic()
        return {"topic_names": [name], "topics": [{"name": name}], "timeout_ms": 9000}

    creations: dict[type[ApiMessage], Fields] = {
        CreateTopicsRequest: lambda: {"topics": [new | {"name": broker.unique_name()}], "timeout_ms": 9000}
    }
    requests: dict[type[ApiMessage], Fields] = {
        MetadataRequest: {"topics": [{"name": topic}]},
        CreatePartitionsRequest: lambda: {"topics": [{"name": broker.create_topic(), "count": 2}], "timeout_ms": 9000},
        DeleteTopicsRequest: delete,
        DescribeConfigsRequest: {"resources": [resource]},
        AlterConfigsRequest: {"resources": [resource]},
        IncrementalAlterConfigsRequest: {"resources": [resource]},
        ElectLeadersRequest: {"topic_partitions": [{"topic": topic, "partitions": [0]}]},
    }
    return _send_in_every_version(broker, creations, "configs") | _send_in_every_version(broker, requests)


def groups(broker: Broker) -> Any:
    topic, group = _create_topic_entry(broker), broker.unique_name()
    member = join_and_sync(broker, group).member_id
    partition_entry = {"partition_index": 0, "committed_offset": 2, "committed_metadata": "mine"}
    member_fields = {"group_id": group, "generation_id": 1, "generation_id_or_member_epoch": 1, "member_id": member}
    fetch_fields = {"group_id": group, "topics": [topic | {"partition_indexes": [0]}]}

    def leave() -> dict[str, Any]:
        group = broker.unique_name()
        member = join_and_sync(broker, group).member_id
        return {"group_id": group, "member_id": member, "members": [{"member_id": member}]}

    def delete() -> dict[str, Any]:
        group = broker.unique_name()
        commit(broker, group, topic["name"])
        return {"groups_names": [group]}

    requests: dict[type[ApiMessage], Fields] = {
        FindCoordinatorRequest: {"key": group, "key_type": 0, "coordinator_keys": [group]},
        HeartbeatRequest: member_fields,
        SyncGroupRequest: member_fields | {"protocol_type": "consumer", "protocol_name": "range", "assignments": []},
        OffsetCommitRequest: member_fields | {"topics": [topic | {"partitions": [partition_entry]}]},
        OffsetFetchRequest: fetch_fields | {"groups": [fetch_fields]},
        DescribeGroupsRequest: {"groups": [group]},
        LeaveGroupRequest: leave,
        DeleteGroupsRequest: delete,
    }
    return _send_in_every_version(broker, requests)


def transactions(broker: Broker) -> Any:
    topic = broker.create_topic()
    partition_entry = {"partition_index": 0, "committed_offset": 2, "committed_metadata": ""}
    offsets = {"topics": [{"name": topic, "partitions": [partition_entry]}], "group_id": "group"}

    def begin() -> dict[str, Any]:
        producer = TransactionalProducer(broker)
        producer.write(topic)
        producer.add_offsets("group")
        producer_fields = {
            "transactional_id": producer.name,
            "producer_id": producer.id,
            "producer_epoch": producer.epoch,
        }
        return producer_fields | offsets | {"committed": True}

    requests: dict[type[ApiMessage], Fields] = {
        InitProducerIdRequest: lambda: {"transactional_id": broker.unique_name(), "transaction_timeout_ms": 9000},
        AddOffsetsToTxnRequest: begin,
        TxnOffsetCommitRequest: begin,
        EndTxnRequest: begin,
    }
    return _send_in_every_version(broker, requests)


def _create_topic_entry(broker: Broker) -> dict[str, Any]:
    """Creates a topic and returns its id and its name under every field name that requests use."""
    name = broker.create_topic()
    return {"name": name, "topic": name, "topic_id": broker.topic_id(name)}


def _send_in_every_version(broker: Broker, requests: Mapping[type[ApiMessage], Fields], *omitted: str) -> Any:
    """Returns the responses by request and version range. Consecutive versions with equal responses are merged."""
    advertised = {api.api_key: api for api in broker.ask(ApiVersionsRequest, 0).api_keys}
    results = {}
    for kind, fields in requests.items():
        versions = range(
            advertised[kind.API_KEY].min_version, min(advertised[kind.API_KEY].max_version, kind.max_version) + 1
        )
        responses = []
        for version in versions:
            values = fields() if callable(fields) else fields
            responses.append(
                (version, ask_normalized(broker, kind, version, *omitted, **fields_for_version(kind, version, values)))
            )
        runs = [[*group] for _, group in groupby(responses, lambda pair: pair[1])]
        results[kind.name] = {f"{run[0][0]}-{run[-1][0]}": run[0][1] for run in runs}
    return results
