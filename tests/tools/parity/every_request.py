"""One request of every kind about the same topics, group and transactional id.

Where one is allowed it changes little, so that the answers to the others do not depend on when that takes effect. The
fields are those of all versions.
"""

from __future__ import annotations

import uuid
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from kafka.protocol import admin, consumer, metadata, producer
from kafka.protocol.api_message import ApiMessage

from . import configs, messages
from .batches import TRANSACTIONAL, batch
from .broker import NO_ID, VERSIONS, Broker, fitting
from .partition import now, plain
from .secured import Operation, Resource, acl, credential

TIMEOUT = {"timeout_ms": 10_000}
PARTITION = {"partition": 0, "partition_index": 0, "partition_max_bytes": 1 << 20, "timestamp": -1, "leader_epoch": 0}


@dataclass(frozen=True)
class Request:
    """`case` tells it from others of its kind; `version` is the only one that has what the case is about."""

    kind: type[ApiMessage]
    fields: Mapping[str, Any] = field(default_factory=dict)
    case: str = ""
    version: int | None = None

    @property
    def name(self) -> str:
        return f"{self.kind.name.removesuffix('Request')} {self.case}".strip()

    def ask(self, client: Broker, version: int | None = None) -> Any:
        if version is None:
            version = self.version or VERSIONS.get(self.kind.__name__, self.kind.max_version)
        return client.ask(self.kind, version, **fitting(self.kind, version, TIMEOUT | self.fields))


class Requests:
    """The names of the groups and transactional ids begin with `stem`; `topics` are ids by name."""

    def __init__(self, stem: str, topics: Mapping[str, uuid.UUID]) -> None:
        self._stem, self._ids, self._names = stem, topics, list(topics)

    def all(self) -> list[Request]:
        return self.without_topics() + self.with_topics()

    def with_topics(self) -> list[Request]:
        return self._records() + self._offsets() + self._subscriptions() + self._replicas() + self._topics()

    def without_topics(self) -> list[Request]:
        return self._groups() + self._transactions() + self._cluster()

    def _each(self, **fields: Any) -> list[dict[str, Any]]:
        """The topics under all names that requests have for them."""
        keys = ("name", "topic", "topic_name", "resource_name")
        return [dict.fromkeys(keys, name) | {"topic_id": id} | fields for name, id in self._ids.items()]

    def _producer(self) -> dict[str, Any]:
        return {"transactional_id": f"{self._stem}-unknown", "producer_id": 999_999, "producer_epoch": 0}

    def _records(self) -> list[Request]:
        partition_fields = {"topics": self._each(partitions=[PARTITION], partition_indexes=[0]), "replica_id": -1}
        written = {"acks": -1, "transactional_id": None}
        written["topic_data"] = self._each(partition_data=[{"index": 0, "records": plain()}])
        records = batch(
            [(b"k", b"v", now())], attributes=TRANSACTIONAL, producer_id=999_999, producer_epoch=0, base_sequence=0
        )
        in_transaction = self._producer() | {
            "topic_data": self._each(partition_data=[{"index": 0, "records": records}])
        }
        added = self._producer() | {"topics": self._each(partitions=[0])}
        return [
            Request(producer.ProduceRequest, written),
            Request(producer.ProduceRequest, written, "by name", 12),
            Request(producer.ProduceRequest, written | in_transaction, "in a transaction", 12),
            Request(consumer.FetchRequest, partition_fields),
            Request(consumer.FetchRequest, partition_fields, "by name", 12),
            Request(consumer.ListOffsetsRequest, partition_fields),
            Request(consumer.OffsetForLeaderEpochRequest, partition_fields),
            Request(admin.DescribeProducersRequest, partition_fields),
            Request(admin.DeleteRecordsRequest, partition_fields),
            Request(
                producer.AddPartitionsToTxnRequest, {f"v3_and_below_{key}": added[key] for key in added}, version=3
            ),
            Request(producer.AddPartitionsToTxnRequest, {"transactions": [added]}, "of a broker", 5),
            Request(producer.WriteTxnMarkersRequest, {"markers": [self._producer() | partition_fields]}),
        ]

    def _offsets(self) -> list[Request]:
        topics = self._each(partitions=[PARTITION], partition_indexes=[0])
        of = {"group_id": f"{self._stem}-offsets", "topics": topics}
        shares = of | {"group_id": f"{self._stem}-shares"}
        return [
            Request(consumer.OffsetCommitRequest, of),
            Request(consumer.OffsetCommitRequest, of, "by name", 9),
            Request(consumer.OffsetFetchRequest, of | {"groups": [of]}),
            Request(consumer.OffsetFetchRequest, {"groups": [of]}, "by name", 9),
            Request(consumer.OffsetDeleteRequest, of),
            Request(producer.TxnOffsetCommitRequest, of | self._producer()),
            Request(
                messages.DescribeShareGroupOffsetsRequest, {"groups": [shares | {"topics": self._each(partitions=[0])}]}
            ),
            Request(messages.DeleteShareGroupOffsetsRequest, shares),
            Request(messages.ReadShareGroupStateSummaryRequest, shares),
            Request(messages.AlterShareGroupOffsetsRequest, shares),
        ]

    def _subscriptions(self) -> list[Request]:
        joins = {"member_id": NO_ID, "rebalance_timeout_ms": 30_000, "process_id": "process"}
        joins |= {key: [] for key in ("topic_partitions", "active_tasks", "standby_tasks", "warmup_tasks")}
        joins["subscribed_topic_names"] = self._names
        joins["topology"] = {"epoch": 0, "subtopologies": [{"subtopology_id": "0", "source_topics": self._names}]}
        return [
            Request(messages.ConsumerGroupHeartbeatRequest, joins | {"group_id": f"{self._stem}-consumer"}),
            Request(messages.ShareGroupHeartbeatRequest, joins | {"group_id": f"{self._stem}-share"}),
            Request(messages.StreamsGroupHeartbeatRequest, joins | {"group_id": f"{self._stem}-streams"}),
        ]

    def _replicas(self) -> list[Request]:
        topics = self._each(partitions=[0], partition_indexes=[0])
        moves = self._each(partitions=[PARTITION | {"replicas": None}])
        return [
            Request(admin.DescribeLogDirsRequest, {"topics": topics}),
            Request(admin.AlterReplicaLogDirsRequest, {"dirs": [{"path": "/nowhere", "topics": topics}]}),
            Request(admin.ElectLeadersRequest, {"topic_partitions": topics}),
            Request(admin.AlterPartitionReassignmentsRequest, {"topics": moves}),
            Request(admin.ListPartitionReassignmentsRequest, {"topics": topics}),
        ]

    def _topics(self) -> list[Request]:
        by_name = {"topics": self._each(topic_id=None), "topic_names": self._names, "allow_auto_topic_creation": False}
        by_id = by_name | {"topics": self._each(name=None)}
        trial = {"topics": self._each(num_partitions=1, replication_factor=1, count=2), "validate_only": True}
        return [
            Request(metadata.MetadataRequest, by_name),
            Request(metadata.MetadataRequest, by_id, "by id", 13),
            Request(admin.DescribeTopicPartitionsRequest, by_name | {"cursor": None}),
            Request(admin.CreateTopicsRequest, trial),
            Request(admin.CreatePartitionsRequest, trial | {"topics": self._each(count=2, assignments=None)}),
            *_settings("of a topic", configs.TOPIC, self._names, "retention.ms"),
            Request(admin.DeleteTopicsRequest, by_id, "by id", 6),
            Request(admin.DeleteTopicsRequest, by_name),
        ]

    def _groups(self) -> list[Request]:
        group = f"{self._stem}-unknown"
        member = {"group_id": group, "member_id": "m", "members": [{"member_id": "m"}], "generation_id": 1}
        member |= {"protocol_type": "consumer", "protocol_name": "range", "protocols": [{"name": "range"}]}
        member |= {"session_timeout_ms": 30_000, "rebalance_timeout_ms": 30_000, "share_session_epoch": 1}
        named = {key: [group] for key in ("groups", "group_ids", "groups_names", "coordinator_keys")} | {"key": group}
        return [
            Request(metadata.FindCoordinatorRequest, named, "of a group"),
            Request(metadata.FindCoordinatorRequest, named | {"key_type": 1}, "of a transaction", 6),
            Request(
                metadata.FindCoordinatorRequest,
                {"key_type": 2, "coordinator_keys": [f"{group}:{NO_ID}:0"]},
                "of shares",
                6,
            ),
            Request(consumer.JoinGroupRequest, member),
            Request(consumer.SyncGroupRequest, member),
            Request(consumer.HeartbeatRequest, member),
            Request(consumer.LeaveGroupRequest, member),
            Request(messages.ShareFetchRequest, member),
            Request(messages.ShareAcknowledgeRequest, member),
            Request(admin.DescribeGroupsRequest, named),
            Request(messages.ConsumerGroupDescribeRequest, named),
            Request(messages.ShareGroupDescribeRequest, named),
            Request(messages.StreamsGroupDescribeRequest, named),
            Request(admin.DeleteGroupsRequest, named),
            *_settings("of a group", configs.GROUP, [group], "consumer.session.timeout.ms"),
        ]

    def _transactions(self) -> list[Request]:
        new = {"transactional_id": f"{self._stem}-new", "transaction_timeout_ms": 60_000}
        return [
            Request(producer.InitProducerIdRequest, new),
            Request(producer.InitProducerIdRequest, new | {"transactional_id": None}, "without transactions"),
            Request(producer.AddOffsetsToTxnRequest, self._producer() | {"group_id": f"{self._stem}-unknown"}),
            Request(producer.EndTxnRequest, self._producer()),
            Request(admin.DescribeTransactionsRequest, {"transactional_ids": [f"{self._stem}-unknown"]}),
        ]

    def _cluster(self) -> list[Request]:
        unused_name, trial = f"{self._stem}-nobody", {"validate_only": True}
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
            Request(admin.UpdateFeaturesRequest, trial | {"feature_updates": [feature]}),
            Request(messages.UnregisterBrokerRequest, {"broker_id": 99}),
            Request(admin.DescribeAclsRequest, acl_filter),
            Request(admin.CreateAclsRequest, {"creations": [entry]}),
            Request(admin.DeleteAclsRequest, {"filters": [acl_filter]}),
            Request(admin.DescribeClientQuotasRequest, {"components": [entity]}),
            Request(admin.AlterClientQuotasRequest, trial | {"entries": [quota]}),
            Request(admin.DescribeUserScramCredentialsRequest, {"users": [{"name": unused_name}]}),
            Request(admin.AlterUserScramCredentialsRequest, {"upsertions": [credential(unused_name)]}),
            Request(admin.ListConfigResourcesRequest, {"resource_types": [configs.BROKER]}),
            *_settings("of a broker", configs.BROKER, ["1"], "log.retention.ms"),
        ]


def _settings(case: str, resource_type: int, names: list[str], key: str) -> list[Request]:
    of = {"resource_type": resource_type, "configuration_keys": [key], "configs": [{"name": key, "value": "50000"}]}
    fields = {"resources": [of | {"resource_name": name} for name in names], "validate_only": True}
    kinds = (admin.DescribeConfigsRequest, admin.AlterConfigsRequest, admin.IncrementalAlterConfigsRequest)
    return [Request(kind, fields, case) for kind in kinds]
