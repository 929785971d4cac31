"""A catalog of requests to nearly every API, all for the same topics, groups and transactional ids.

A request that is authorized changes as little as possible, so that the other responses do not depend on when it takes
effect. Each request lists the fields of all versions; `Request.ask` drops those that the chosen version lacks.
"""

import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from kafka.protocol import admin, consumer, metadata, producer
from kafka.protocol.api_message import ApiMessage

from . import configs, messages
from .batches import TRANSACTIONAL, batch
from .broker import MAX_VERSION_OVERRIDES, ZERO_UUID, Broker, fields_for_version
from .partition import now_ms, valid_batch
from .secured import Operation, Resource, acl, credential

TIMEOUT = {"timeout_ms": 10_000}
PARTITION = {"partition": 0, "partition_index": 0, "partition_max_bytes": 1 << 20, "timestamp": -1, "leader_epoch": 0}


@dataclass(frozen=True)
class Request:
    """A request. `case` distinguishes requests of the same API; `version` is set if the case needs that version."""

    kind: type[ApiMessage]
    fields: Mapping[str, Any] = field(default_factory=dict)
    case: str = ""
    version: int | None = None

    @property
    def name(self) -> str:
        return f"{self.kind.name.removesuffix('Request')} {self.case}".strip()

    def ask(self, client: Broker, version: int | None = None) -> Any:
        if version is None:
            version = self.version or MAX_VERSION_OVERRIDES.get(self.kind.__name__, self.kind.max_version)
        return client.ask(self.kind, version, **fields_for_version(self.kind, version, TIMEOUT | self.fields))


class RequestCatalog:
    """Builds the requests. Group ids and transactional ids start with `prefix`; `topics` maps topic names to ids."""

    def __init__(self, prefix: str, topics: Mapping[str, uuid.UUID]) -> None:
        self._prefix, self._ids, self._names = prefix, topics, list(topics)

    def all(self) -> list[Request]:
        return self.without_topics() + self.with_topics()

    def with_topics(self) -> list[Request]:
        return (
            self._record_requests()
            + self._offset_requests()
            + self._subscription_requests()
            + self._replica_requests()
            + self._topic_requests()
        )

    def without_topics(self) -> list[Request]:
        return self._group_requests() + self._transaction_requests() + self._cluster_requests()

    def _topic_entries(self, **fields: Any) -> list[dict[str, Any]]:
        """Returns an entry for each topic, with its id and with its name under every field name that requests use."""
        keys = ("name", "topic", "topic_name", "resource_name")
        return [dict.fromkeys(keys, name) | {"topic_id": id} | fields for name, id in self._ids.items()]

    def _producer_fields(self) -> dict[str, Any]:
        return {"transactional_id": f"{self._prefix}-unknown", "producer_id": 999_999, "producer_epoch": 0}

    def _record_requests(self) -> list[Request]:
        partition_fields = {
            "topics": self._topic_entries(partitions=[PARTITION], partition_indexes=[0]),
            "replica_id": -1,
        }
        produce_fields = {"acks": -1, "transactional_id": None}
        produce_fields["topic_data"] = self._topic_entries(partition_data=[{"index": 0, "records": valid_batch()}])
        records = batch(
            [(b"k", b"v", now_ms())], attributes=TRANSACTIONAL, producer_id=999_999, producer_epoch=0, base_sequence=0
        )
        in_transaction = self._producer_fields() | {
            "topic_data": self._topic_entries(partition_data=[{"index": 0, "records": records}])
        }
        add_partitions = self._producer_fields() | {"topics": self._topic_entries(partitions=[0])}
        return [
            Request(producer.ProduceRequest, produce_fields),
            Request(producer.ProduceRequest, produce_fields, "by name", 12),
            Request(producer.ProduceRequest, produce_fields | in_transaction, "in a transaction", 12),
            Request(consumer.FetchRequest, partition_fields),
            Request(consumer.FetchRequest, partition_fields, "by name", 12),
            Request(consumer.ListOffsetsRequest, partition_fields),
            Request(consumer.OffsetForLeaderEpochRequest, partition_fields),
            Request(admin.DescribeProducersRequest, partition_fields),
            Request(admin.DeleteRecordsRequest, partition_fields),
            Request(
                producer.AddPartitionsToTxnRequest,
                {f"v3_and_below_{key}": add_partitions[key] for key in add_partitions},
                version=3,
            ),
            Request(producer.AddPartitionsToTxnRequest, {"transactions": [add_partitions]}, "of a broker", 5),
            Request(producer.WriteTxnMarkersRequest, {"markers": [self._producer_fields() | partition_fields]}),
        ]

    def _offset_requests(self) -> list[Request]:
        topics = self._topic_entries(partitions=[PARTITION], partition_indexes=[0])
        group_fields = {"group_id": f"{self._prefix}-offsets", "topics": topics}
        share_fields = group_fields | {"group_id": f"{self._prefix}-shares"}
        return [
            Request(consumer.OffsetCommitRequest, group_fields),
            Request(consumer.OffsetCommitRequest, group_fields, "by name", 9),
            Request(consumer.OffsetFetchRequest, group_fields | {"groups": [group_fields]}),
            Request(consumer.OffsetFetchRequest, {"groups": [group_fields]}, "by name", 9),
            Request(consumer.OffsetDeleteRequest, group_fields),
            Request(producer.TxnOffsetCommitRequest, group_fields | self._producer_fields()),
            Request(
                messages.DescribeShareGroupOffsetsRequest,
                {"groups": [share_fields | {"topics": self._topic_entries(partitions=[0])}]},
            ),
            Request(messages.DeleteShareGroupOffsetsRequest, share_fields),
            Request(messages.ReadShareGroupStateSummaryRequest, share_fields),
            Request(messages.AlterShareGroupOffsetsRequest, share_fields),
        ]

    def _subscription_requests(self) -> list[Request]:
        join_fields = {"member_id": ZERO_UUID, "rebalance_timeout_ms": 30_000, "process_id": "process"}
        join_fields |= {key: [] for key in ("topic_partitions", "active_tasks", "standby_tasks", "warmup_tasks")}
        join_fields["subscribed_topic_names"] = self._names
        join_fields["topology"] = {"epoch": 0, "subtopologies": [{"subtopology_id": "0", "source_topics": self._names}]}
        return [
            Request(messages.ConsumerGroupHeartbeatRequest, join_fields | {"group_id": f"{self._prefix}-consumer"}),
            Request(messages.ShareGroupHeartbeatRequest, join_fields | {"group_id": f"{self._prefix}-share"}),
            Request(messages.StreamsGroupHeartbeatRequest, join_fields | {"group_id": f"{self._prefix}-streams"}),
        ]

    def _replica_requests(self) -> list[Request]:
        topics = self._topic_entries(partitions=[0], partition_indexes=[0])
        reassignments = self._topic_entries(partitions=[PARTITION | {"replicas": None}])
        return [
            Request(admin.DescribeLogDirsRequest, {"topics": topics}),
            Request(admin.AlterReplicaLogDirsRequest, {"dirs": [{"path": "/nowhere", "topics": topics}]}),
            Request(admin.ElectLeadersRequest, {"topic_partitions": topics}),
            Request(admin.AlterPartitionReassignmentsRequest, {"topics": reassignments}),
            Request(admin.ListPartitionReassignmentsRequest, {"topics": topics}),
        ]

    def _topic_requests(self) -> list[Request]:
        by_name = {
            "topics": self._topic_entries(topic_id=None),
            "topic_names": self._names,
            "allow_auto_topic_creation": False,
        }
        by_id = by_name | {"topics": self._topic_entries(name=None)}
        validate_only = {
            "topics": self._topic_entries(num_partitions=1, replication_factor=1, count=2),
            "validate_only": True,
        }
        return [
            Request(metadata.MetadataRequest, by_name),
            Request(metadata.MetadataRequest, by_id, "by id", 13),
            Request(admin.DescribeTopicPartitionsRequest, by_name | {"cursor": None}),
            Request(admin.CreateTopicsRequest, validate_only),
            Request(
                admin.CreatePartitionsRequest,
                validate_only | {"topics": self._topic_entries(count=2, assignments=None)},
            ),
            *_config_requests("of a topic", configs.TOPIC, self._names, "retention.ms"),
            Request(admin.DeleteTopicsRequest, by_id, "by id", 6),
            Request(admin.DeleteTopicsRequest, by_name),
        ]

    def _group_requests(self) -> list[Request]:
        group = f"{self._prefix}-unknown"
        member = {"group_id": group, "member_id": "m", "members": [{"member_id": "m"}], "generation_id": 1}
        member |= {"protocol_type": "consumer", "protocol_name": "range", "protocols": [{"name": "range"}]}
        member |= {"session_timeout_ms": 30_000, "rebalance_timeout_ms": 30_000, "share_session_epoch": 1}
        group_keys = {key: [group] for key in ("groups", "group_ids", "groups_names", "coordinator_keys")} | {
            "key": group
        }
        return [
            Request(metadata.FindCoordinatorRequest, group_keys, "of a group"),
            Request(metadata.FindCoordinatorRequest, group_keys | {"key_type": 1}, "of a transaction", 6),
            Request(
                metadata.FindCoordinatorRequest,
                {"key_type": 2, "coordinator_keys": [f"{group}:{ZERO_UUID}:0"]},
                "of shares",
                6,
            ),
            Request(consumer.JoinGroupRequest, member),
            Request(consumer.SyncGroupRequest, member),
            Request(consumer.HeartbeatRequest, member),
            Request(consumer.LeaveGroupRequest, member),
            Request(messages.ShareFetchRequest, member),
            Request(messages.ShareAcknowledgeRequest, member),
            Request(admin.DescribeGroupsRequest, group_keys),
            Request(messages.ConsumerGroupDescribeRequest, group_keys),
            Request(messages.ShareGroupDescribeRequest, group_keys),
            Request(messages.StreamsGroupDescribeRequest, group_keys),
            Request(admin.DeleteGroupsRequest, group_keys),
            *_config_requests("of a group", configs.GROUP, [group], "consumer.session.timeout.ms"),
        ]

    def _transaction_requests(self) -> list[Request]:
        new = {"transactional_id": f"{self._prefix}-new", "transaction_timeout_ms": 60_000}
        return [
            Request(producer.InitProducerIdRequest, new),
            Request(producer.InitProducerIdRequest, new | {"transactional_id": None}, "without transactions"),
            Request(producer.AddOffsetsToTxnRequest, self._producer_fields() | {"group_id": f"{self._prefix}-unknown"}),
            Request(producer.EndTxnRequest, self._producer_fields()),
            Request(admin.DescribeTransactionsRequest, {"transactional_ids": [f"{self._prefix}-unknown"]}),
        ]

    def _cluster_requests(self) -> list[Request]:
        unused_name, validate_only = f"{self._prefix}-nobody", {"validate_only": True}
        entry = acl(Operation.READ, Resource.TOPIC, unused_name, principal=f"User:{unused_name}")
        acl_filter = entry | {"resource_type_filter": Resource.GROUP, "resource_name_filter": unused_name}
        entity = {"entity_type": "user", "entity_name": unused_name, "match": unused_name}
        quota = {"entity": [entity], "ops": [{"key": "producer_byte_rate", "value": 1000.0}]}
        feature = {"feature": "transaction.version", "max_version_level": 2}
        return [
            Request(admin.DescribeClusterRequest),
            Request(
                admin.DescribeQuorumRequest,
                {"topics": [{"topic_name": "__cluster_metadata", "partitions": [PARTITION]}]},
            ),
            Request(admin.UpdateFeaturesRequest, validate_only | {"feature_updates": [feature]}),
            Request(messages.UnregisterBrokerRequest, {"broker_id": 99}),
            Request(admin.DescribeAclsRequest, acl_filter),
            Request(admin.CreateAclsRequest, {"creations": [entry]}),
            Request(admin.DeleteAclsRequest, {"filters": [acl_filter]}),
            Request(admin.DescribeClientQuotasRequest, {"components": [entity]}),
            Request(admin.AlterClientQuotasRequest, validate_only | {"entries": [quota]}),
            Request(admin.DescribeUserScramCredentialsRequest, {"users": [{"name": unused_name}]}),
            Request(admin.AlterUserScramCredentialsRequest, {"upsertions": [credential(unused_name)]}),
            Request(admin.ListConfigResourcesRequest, {"resource_types": [configs.BROKER]}),
            *_config_requests("of a broker", configs.BROKER, ["1"], "log.retention.ms"),
        ]


def _config_requests(case: str, resource_type: int, names: list[str], key: str) -> list[Request]:
    resource = {
        "resource_type": resource_type,
        "configuration_keys": [key],
        "configs": [{"name": key, "value": "50000"}],
    }
    fields = {"resources": [resource | {"resource_name": name} for name in names], "validate_only": True}
    kinds = (admin.DescribeConfigsRequest, admin.AlterConfigsRequest, admin.IncrementalAlterConfigsRequest)
    return [Request(kind, fields, case) for kind in kinds]
