"""Versions that are newer than kafka-python's definition of their API. chronik's own codec encodes them."""

from typing import Any

from chronik.testing import Connection, wait_for

from ..broker import READY_SECONDS, RESPONSE_TIMEOUT_SECONDS, ZERO_UUID, Broker, error_name
from ..groups import commit, fetch_offsets, join_and_sync
from ..members import Member
from ..normalize import normalize
from ..transactions import TransactionalProducer

UNKNOWN_UUID = "AAAAAAAAAAAAAAAAAAAATQ"


def client_software(broker: Broker) -> Any:
    """ApiVersions validates the name and the version of the client's software (KIP-511)."""
    return {
        text: [_api_versions(broker, **{field: text}) for field in ("client_software_name", "client_software_version")]
        for text in ("a", "a-1.2", "", "my_client", "1.2.0+build7", "-a", "a.", "ä")
    }


def expected_node(broker: Broker) -> Any:
    """ApiVersions 5 names the cluster and the node that the client expects (KIP-1242)."""
    clusters = {"no": None, "this": _ask(broker, "Metadata", 12, topics=[])["cluster_id"], "another": UNKNOWN_UUID}
    return {
        f"{name}_cluster": {node: _api_versions(broker, cluster_id=cluster, node_id=node) for node in (-1, 1, 9)}
        for name, cluster in clusters.items()
    }


def group_deletion(broker: Broker) -> Any:
    """DeleteGroups 3 has an error message."""
    groups = {name: broker.unique_name() for name in ("empty", "with_a_member", "unknown")}
    commit(broker, groups["empty"], broker.create_topic())
    join_and_sync(broker, groups["with_a_member"])
    return {
        name: [error_name(result["error_code"]), result["error_message"]]
        for name, group in groups.items()
        for result in _ask(broker, "DeleteGroups", 3, groups_names=[group])["results"]
    }


def transactional_offsets(broker: Broker) -> Any:
    """TxnOffsetCommit 6 has topic ids and more precise errors (KIP-1319)."""
    topic, group, producer = broker.create_topic(), broker.unique_name(), TransactionalProducer(broker)
    known_id = _ask(broker, "Metadata", 12, topics=[{"name": topic}])["topics"][0]["topic_id"]
    member = Member(broker, group)
    member.join(topic)
    member.wait_for_partitions(1)

    def send(topic_id: str = known_id, partition: int = 0, **overrides: Any) -> str:
        fields = {"transactional_id": producer.name, "producer_id": producer.id, "producer_epoch": producer.epoch}
        fields |= {"group_id": group, "member_id": member.id, "generation_id": member.epoch} | overrides
        topics = [{"topic_id": topic_id, "partitions": [{"partition_index": partition, "committed_offset": 5}]}]
        (result,) = _ask(broker, "TxnOffsetCommit", 6, topics=topics, **fields)["topics"]
        assert result["topic_id"] == topic_id
        return error_name(result["partitions"][0]["error_code"])

    results = {
        "good": send(),
        "unknown_topic": send(UNKNOWN_UUID),
        "zero_topic_id": send(ZERO_UUID),
        "unknown_partition": send(partition=9),
        "unknown_group": send(group_id=broker.unique_name()),
        "unknown_member": send(member_id="nobody"),
        "old_epoch": send(generation_id=0),
        "future_epoch": send(generation_id=member.epoch + 1),
        "ended": producer.end(version=5),
    }
    wait_for(lambda: fetch_offsets(broker, group).topics, READY_SECONDS, f"the offsets of {group}")
    return results | {"stored": normalize(fetch_offsets(broker, group))}


def _api_versions(broker: Broker, **overrides: Any) -> str:
    fields = {"client_software_name": "parity", "client_software_version": "1"} | overrides
    return error_name(_ask(broker, "ApiVersions", 5, **fields)["error_code"])


def _ask(broker: Broker, api: str, version: int, **fields: Any) -> Any:
    with Connection(broker.address, timeout=RESPONSE_TIMEOUT_SECONDS) as connection:
        return connection.ask(api, version, **fields)
