"""Cluster APIs: supported versions, brokers, features, the quorum, log directories, elections and reassignments."""

from typing import Any

from kafka.protocol.admin import (
    AlterPartitionReassignmentsRequest,
    AlterReplicaLogDirsRequest,
    DescribeClusterRequest,
    DescribeLogDirsRequest,
    DescribeQuorumRequest,
    ElectLeadersRequest,
    ListPartitionReassignmentsRequest,
    UpdateFeaturesRequest,
)
from kafka.protocol.metadata import ApiVersionsRequest, MetadataRequest

from ..broker import Broker
from ..normalize import ask_normalized, normalize
from ..partition import produce, valid_batch

PREFERRED, UNCLEAN = 0, 1
UPGRADE, SAFE_DOWNGRADE, UNSAFE_DOWNGRADE = 1, 2, 3


def requests_offered(broker: Broker) -> Any:
    """The supported version range of each API key."""
    keys = broker.ask(ApiVersionsRequest, client_software_name="parity", client_software_version="1").api_keys
    return {api.api_key: f"{api.min_version}-{api.max_version}" for api in sorted(keys, key=lambda api: api.api_key)}


def features(broker: Broker) -> Any:
    response = broker.ask(ApiVersionsRequest, client_software_name="parity", client_software_version="1")
    return normalize(response, "api_keys", "finalized_features_epoch")


def description(broker: Broker) -> Any:
    fields = {"include_cluster_authorized_operations": True}
    return {
        "brokers": ask_normalized(broker, DescribeClusterRequest, **fields, endpoint_type=1),
        "controllers": ask_normalized(broker, DescribeClusterRequest, **fields, endpoint_type=2),
        "kind_3": ask_normalized(broker, DescribeClusterRequest, **fields, endpoint_type=3),
        "with_fenced_ones": ask_normalized(broker, DescribeClusterRequest, **fields, include_fenced_brokers=True),
    }


def quorum(broker: Broker) -> Any:
    """DescribeQuorum. Replica offsets change constantly, so the result has only counts and sanity checks."""

    def describe(topic: str, partition: int) -> Any:
        topics = [{"topic_name": topic, "partitions": [{"partition_index": partition}]}]
        return broker.ask(DescribeQuorumRequest, topics=topics)

    response = describe("__cluster_metadata", 0)
    partition = response.topics[0].partitions[0]
    return {
        "leader_votes": partition.leader_id in [voter.replica_id for voter in partition.current_voters],
        "observers": len(partition.observers),
        "nodes": len(response.nodes),
        "has_offsets": partition.high_watermark > 0 and partition.current_voters[0].log_end_offset > 0,
        "partition_1": normalize(describe("__cluster_metadata", 1)),
        "another_topic": normalize(describe(broker.create_topic(), 0)),
    }


def feature_updates(broker: Broker) -> Any:
    """UpdateFeatures with `validate_only`, so that no update is applied."""

    def update(feature: str, level: int, kind: int = UPGRADE, version: int = 2) -> Any:
        updates = [{"feature": feature, "max_version_level": level, "upgrade_type": kind}]
        return ask_normalized(broker, UpdateFeaturesRequest, version, feature_updates=updates, validate_only=True)

    cases = {
        "unknown": ("no.such.feature", 1),
        "empty": ("", 1),
        "too_high": ("transaction.version", 99),
        "negative": ("transaction.version", -1),
        "as_it_is": ("transaction.version", 2),
        "lower_as_an_upgrade": ("transaction.version", 1),
        "lower": ("transaction.version", 1, SAFE_DOWNGRADE),
        "unsafely_lower": ("transaction.version", 0, UNSAFE_DOWNGRADE),
        "groups_off": ("group.version", 0, SAFE_DOWNGRADE),
        "shares_off": ("share.version", 0, SAFE_DOWNGRADE),
        "metadata_as_it_is": ("metadata.version", 33),
        "metadata_too_low": ("metadata.version", 1, SAFE_DOWNGRADE),
        "kind_0": ("transaction.version", 2, 0),
    }
    return {name: update(*case) for name, case in cases.items()} | {
        "unknown_in_version_1": update("no.such.feature", 1, version=1),
        "nothing": ask_normalized(broker, UpdateFeaturesRequest, feature_updates=[], validate_only=True),
    }


def disks(broker: Broker) -> Any:
    topic = broker.create_topic(partitions=2)
    produce(broker, topic, valid_batch(3))

    def describe(name: str, *partitions: int) -> Any:
        topics = [{"topic": name, "partitions": [*partitions]}]
        return broker.ask(DescribeLogDirsRequest, topics=topics)

    log_dir = describe(topic, 0, 1).results[0]
    sizes = [
        partition.partition_size > 0
        for partition in sorted(log_dir.topics[0].partitions, key=lambda partition: partition.partition_index)
    ]
    dirs = [{"path": "/nowhere", "topics": [{"name": topic, "partitions": [0]}]}]
    return {
        "has_records": sizes,
        "size_of_the_disk": log_dir.total_bytes > log_dir.usable_bytes > 0,
        "partition_9": normalize(describe(topic, 9).results[0], "log_dir", "total_bytes", "usable_bytes"),
        "unknown_topic": normalize(
            describe(broker.unique_name(), 0).results[0], "log_dir", "total_bytes", "usable_bytes"
        ),
        "moved_to_an_unknown_disk": ask_normalized(broker, AlterReplicaLogDirsRequest, dirs=dirs),
    }


def elections(broker: Broker) -> Any:
    topic = broker.create_topic()

    def elect(kind: int, name: str, partition: int = 0) -> Any:
        topics = [{"topic": name, "partitions": [partition]}]
        return ask_normalized(broker, ElectLeadersRequest, election_type=kind, topic_partitions=topics, timeout_ms=5000)

    return {
        "preferred": elect(PREFERRED, topic),
        "unclean": elect(UNCLEAN, topic),
        "kind_2": elect(2, topic),
        "partition_9": elect(PREFERRED, topic, 9),
        "unknown_topic": elect(PREFERRED, broker.unique_name()),
        "nothing": ask_normalized(
            broker, ElectLeadersRequest, election_type=PREFERRED, topic_partitions=[], timeout_ms=5000
        ),
    }


def reassignments(broker: Broker) -> Any:
    topic, node = broker.create_topic(), broker.ask(MetadataRequest, topics=[]).brokers[0].node_id

    def reassign(replicas: list[int] | None, name: str = topic, partition: int = 0) -> Any:
        topics = [{"name": name, "partitions": [{"partition_index": partition, "replicas": replicas}]}]
        return ask_normalized(broker, AlterPartitionReassignmentsRequest, 0, topics=topics, timeout_ms=5000)

    def list_reassignments(name: str, partition: int = 0) -> Any:
        topics = [{"name": name, "partition_indexes": [partition]}]
        return ask_normalized(broker, ListPartitionReassignmentsRequest, topics=topics, timeout_ms=5000)

    return {
        "as_it_is": reassign([node]),
        "unknown_broker": reassign([node + 50]),
        "broker_twice": reassign([node, node]),
        "no_broker": reassign([]),
        "negative_broker": reassign([-1]),
        "cancelled": reassign(None),
        "partition_9": reassign([node], partition=9),
        "unknown_topic": reassign([node], broker.unique_name()),
        "nothing": ask_normalized(broker, AlterPartitionReassignmentsRequest, 0, topics=[], timeout_ms=5000),
        "shown": list_reassignments(topic),
        "shown_of_partition_9": list_reassignments(topic, 9),
        "shown_of_an_unknown_topic": list_reassignments(broker.unique_name()),
        "all": ask_normalized(broker, ListPartitionReassignmentsRequest, topics=None, timeout_ms=5000),
    }
