"""The types of the options of ``chronik.Cluster`` and of its methods. ``chronik`` exports them."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Literal, TypeAlias, TypedDict

if TYPE_CHECKING:
    from .auth import Acl
    from .initial_topics import Topics
    from .options import ConfigValue

Durability: TypeAlias = Literal["fsync", "os"]
"""When a record is acknowledged: once a majority has synced it to disk, or has written it to the OS page cache."""
Transport: TypeAlias = Literal["inproc", "tcp"]
"""How nodes communicate with each other: through in-process queues or over TCP."""
KafkaVersion: TypeAlias = Literal[
    "2.1",
    "2.2",
    "2.3",
    "2.4",
    "2.5",
    "2.6",
    "2.7",
    "2.8",
    "3.0",
    "3.1",
    "3.2",
    "3.3",
    "3.4",
    "3.5",
    "3.6",
    "3.7",
    "3.8",
    "3.9",
    "4.0",
    "4.1",
    "4.2",
    "4.3",
]
"""An Apache Kafka release whose API versions and feature levels a cluster can offer to its clients."""
SecurityProtocol: TypeAlias = Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
"""A value of Kafka's ``security.protocol``."""
SaslMechanism: TypeAlias = Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
"""A value of Kafka's ``sasl.mechanism``."""
ClientLibrary: TypeAlias = Literal["confluent-kafka", "kafka-python", "aiokafka", "java"]
"""A client library for which ``Cluster.client_config`` returns settings."""
ClientCertificate: TypeAlias = Literal["valid", "expired", "revoked"]
"""The kind of certificate that a client presents."""
ServerCertificate: TypeAlias = Literal["valid", "expired", "wrong-host", "revoked"]
"""The kind of certificate that the nodes present."""
Unsynced: TypeAlias = Literal["drop", "torn", "keep"]
"""What a crash does to data that was written but not synced."""
AclOperation: TypeAlias = Literal[
    "all",
    "read",
    "write",
    "create",
    "delete",
    "alter",
    "describe",
    "cluster_action",
    "describe_configs",
    "alter_configs",
    "idempotent_write",
]
"""An operation in a Kafka ACL."""


class OpenOptions(TypedDict, total=False):
    """The keyword options of ``Cluster.open``: those of :class:`chronik.Cluster` that a snapshot does not determine."""

    topics: Topics | None
    ports: Sequence[int] | None
    host: str
    durability: Durability
    transport: Transport
    shards: int
    config: Mapping[str, ConfigValue] | None
    kafka_version: KafkaVersion | None
    clock: Literal["real"]
    name: str | None
    security: SecurityProtocol | None
    users: Mapping[str, str] | None
    acls: Sequence[Acl] | None
    timeline: bool
    http: bool | int
    schema_registry: bool | int


class ClusterOptions(OpenOptions, total=False):
    """The keyword options of :class:`chronik.Cluster` and :class:`chronik.AsyncCluster`, except ``nodes``.

    Example:
        options: chronik.ClusterOptions = {"durability": "os", "topics": {"orders": 3}}
        cluster = chronik.Cluster(3, **options)
    """

    racks: Sequence[str] | None
    data_dir: str | os.PathLike[str] | None
    first_node_id: int
