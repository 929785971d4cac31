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

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._chronik import Snapshot, __version__
    from ._cluster.kafka_names import ApiName, ErrorName
    from ._cluster.option_types import (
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
    from ._cluster.serialization import Data, Headers
    from ._common.durations import Duration
    from .acl import Acl
    from .aio import AsyncApplication, AsyncCluster, AsyncFault, AsyncInterception, AsyncNode
    from .application import Application
    from .cluster import Cluster
    from .cluster_options import ClusterOptions, OpenOptions
    from .errors import (
        AddressError,
        ChronikError,
        ChronikWarning,
        ClusterStateError,
        ClusterTimeoutError,
        DecodeError,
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
    from .fault import Fault
    from .fixture_types import ClusterFactory
    from .interception import InterceptedRequest, Interception
    from .node import LogLine, Node
    from .record import Record
    from .schema import Schema, SchemaLike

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

# The module that defines each lazily imported name. Names that are not listed come from `errors`.
# Classes are defined in public modules, because users see that module in reprs, tracebacks and pickles. Assigning to
# `__module__` instead would break `inspect.getsource` and `typing.get_type_hints`.
_MODULES = {
    "Acl": "acl",
    "AclOperation": "_cluster.option_types",
    "ApiName": "_cluster.kafka_names",
    "Application": "application",
    "AsyncApplication": "aio",
    "AsyncCluster": "aio",
    "AsyncFault": "aio",
    "AsyncInterception": "aio",
    "AsyncNode": "aio",
    "ClientCertificate": "_cluster.option_types",
    "ClientLibrary": "_cluster.option_types",
    "Cluster": "cluster",
    "ClusterFactory": "fixture_types",
    "ClusterOptions": "cluster_options",
    "Data": "_cluster.serialization",
    "Durability": "_cluster.option_types",
    "Duration": "_common.durations",
    "ErrorName": "_cluster.kafka_names",
    "Fault": "fault",
    "Headers": "_cluster.serialization",
    "InterceptedRequest": "interception",
    "Interception": "interception",
    "KafkaVersion": "_cluster.option_types",
    "LogLine": "node",
    "Node": "node",
    "OpenOptions": "cluster_options",
    "Record": "record",
    "SaslMechanism": "_cluster.option_types",
    "Schema": "schema",
    "SchemaLike": "schema",
    "SecurityProtocol": "_cluster.option_types",
    "ServerCertificate": "_cluster.option_types",
    "Snapshot": "_chronik",
    "Transport": "_cluster.option_types",
    "Unsynced": "_cluster.option_types",
    "__version__": "_chronik",
}


def _import_attribute(name: str) -> object:
    if name in ("aio", "cluster", "errors", "node", "testcontainers", "testing"):
        return importlib.import_module(f".{name}", __name__)
    if name not in __all__:
        suggestion = ""
        # `from . import _submodule` looks up the attribute first. Skip the costly suggestion for such names.
        if not name.startswith("_"):
            from ._common.suggestions import did_you_mean

            suggestion = did_you_mean(name, __all__)
        raise AttributeError(f"module 'chronik' has no attribute {name!r}{suggestion}")
    value: object = getattr(importlib.import_module(f".{_MODULES.get(name, 'errors')}", __name__), name)
    globals()[name] = value
    return value


# Hidden from type checkers, which accept any attribute name of a module that has a `__getattr__`.
if not TYPE_CHECKING:
    __getattr__ = _import_attribute


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})
