"""The types of the options of ``chronik.Cluster`` and of its methods. ``chronik`` exports them.

Exported aliases are assignments, because ``typing.get_args`` and ``isinstance`` do not work on a ``type`` alias.
"""

from typing import Literal

Durability = Literal["fsync", "os"]
"""When a replica acknowledges a record: once it has synced it to disk, or has written it to the OS page cache."""
Transport = Literal["inproc", "tcp"]
"""How nodes communicate with each other: through in-process queues or over TCP."""
KafkaVersion = Literal[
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
SecurityProtocol = Literal["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
"""A value of Kafka's ``security.protocol``."""
SaslMechanism = Literal["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER"]
"""A value of Kafka's ``sasl.mechanism``."""
ClientLibrary = Literal["confluent-kafka", "kafka-python", "aiokafka", "java"]
"""A client library for which ``Cluster.client_config`` returns settings."""
ClientCertificate = Literal["valid", "expired", "revoked"]
"""The kind of certificate that a client presents."""
ServerCertificate = Literal["valid", "expired", "wrong-host", "revoked"]
"""The kind of certificate that the nodes present."""
Unsynced = Literal["drop", "torn", "keep"]
"""What a crash does to data that was written but not synced."""
AclOperation = Literal[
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
