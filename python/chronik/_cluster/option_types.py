"""The types of the options of ``chronik.Cluster`` and of its methods. ``chronik`` exports them."""

from __future__ import annotations

from typing import Literal, TypeAlias

Durability: TypeAlias = Literal["fsync", "os"]
"""When a replica acknowledges a record: once it has synced it to disk, or has written it to the OS page cache."""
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
    "4.4",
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
