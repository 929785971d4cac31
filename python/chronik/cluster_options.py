"""The keyword options of a cluster as typed dicts."""

import os
from collections.abc import Mapping, Sequence
from typing import Literal, TypedDict

from ._cluster.initial_topics import Topics
from ._cluster.option_types import Durability, KafkaVersion, SecurityProtocol, Transport
from ._cluster.options import ConfigValue
from .acl import Acl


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
    schemas: str | os.PathLike[str] | None


class ClusterOptions(OpenOptions, total=False):
    """The keyword options of :class:`chronik.Cluster` and :class:`chronik.AsyncCluster`, except ``nodes``.

    Example:
        options: chronik.ClusterOptions = {"durability": "os", "topics": {"orders": 3}}
        cluster = chronik.Cluster(3, **options)
    """

    racks: Sequence[str] | None
    data_dir: str | os.PathLike[str] | None
    first_node_id: int
