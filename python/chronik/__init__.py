"""chronik: a Kafka-compatible broker that runs inside the test process, in place of a Kafka container or a mock.

Start with :class:`Cluster`, or with the pytest fixture ``chronik_cluster``.

Importing the package starts no threads and opens no ports, and the extension module is loaded on first use. This
matters because pytest imports the package for its plugin in every project of the environment. PYTEST_DONT_REWRITE
keeps pytest from warning if the package was imported before pytest started.

Example:
    with chronik.Cluster(3) as cluster:
        cluster.create_topic("orders", partitions=3)
        producer = KafkaProducer(bootstrap_servers=cluster.bootstrap_servers)
"""

lazy from . import aio, cluster, errors, node, testcontainers, testing  # noqa: F401
lazy from ._chronik import Snapshot, __version__
lazy from ._cluster.kafka_names import ApiName, ErrorName
lazy from ._cluster.option_types import (
    AclOperation,
    ClientCertificate,
    ClientLibrary,
    Durability,
    KafkaVersion,
    SaslMechanism,
    SecurityProtocol,
    ServerCertificate,
    Transport,
    Unsynced,
)
lazy from ._cluster.serialization import Data, Headers
lazy from ._common.durations import Duration
lazy from .acl import Acl
lazy from .aio import AsyncApplication, AsyncCluster, AsyncFault, AsyncInterception, AsyncNode
lazy from .application import Application
lazy from .cluster import Cluster
lazy from .cluster_options import ClusterOptions, OpenOptions
lazy from .errors import (
    AddressError,
    ChronikError,
    ChronikWarning,
    ClusterStateError,
    ClusterTimeoutError,
    DecodeError,
    FalsePassError,
    ForkError,
    HistoryError,
    InternalError,
    InvalidTypeError,
    InvalidValueError,
    KafkaError,
    NotFoundError,
    SystemRefusedError,
    TopicExistsError,
)
lazy from .fault import Fault
lazy from .fixture_types import ClusterFactory
lazy from .interception import InterceptedRequest, Interception
lazy from .node import LogLine, Node
lazy from .record import Record
lazy from .schema import Schema, SchemaLike

# Classes are defined in public modules, because users see that module in reprs, tracebacks and pickles. Assigning to
# `__module__` instead would break `inspect.getsource` and `typing.get_type_hints`.
__all__ = [
    "Acl",
    "AclOperation",
    "AddressError",
    "ApiName",
    "Application",
    "AsyncApplication",
    "AsyncCluster",
    "AsyncFault",
    "AsyncInterception",
    "AsyncNode",
    "ChronikError",
    "ChronikWarning",
    "ClientCertificate",
    "ClientLibrary",
    "Cluster",
    "ClusterFactory",
    "ClusterOptions",
    "ClusterStateError",
    "ClusterTimeoutError",
    "Data",
    "DecodeError",
    "Durability",
    "Duration",
    "ErrorName",
    "FalsePassError",
    "Fault",
    "ForkError",
    "Headers",
    "HistoryError",
    "InterceptedRequest",
    "Interception",
    "InternalError",
    "InvalidTypeError",
    "InvalidValueError",
    "KafkaError",
    "KafkaVersion",
    "LogLine",
    "Node",
    "NotFoundError",
    "OpenOptions",
    "Record",
    "SaslMechanism",
    "Schema",
    "SchemaLike",
    "SecurityProtocol",
    "ServerCertificate",
    "Snapshot",
    "SystemRefusedError",
    "TopicExistsError",
    "Transport",
    "Unsynced",
    "__version__",
]
