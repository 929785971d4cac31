"""Low-level test helpers that need no Kafka client library.

- :func:`wait_for` polls a condition.
- :func:`fetch_at`, :func:`list_offsets_at` and :class:`Connection` send a request to one node and return its response,
including the errors that client libraries hide.
- :class:`History` checks recorded requests against the consistency guarantees. ``Cluster.history`` records one on an
in-process cluster, and :class:`Recording` does so on any running nodes.

Import all names from this package, not from its modules.
"""

from datetime import timedelta

from .._common.durations import Duration
from .._kafka.protocol.batch import decode_records, encode_batch
from .._waiting.blocking import wait_for
from ..record import Record
from ..verdict import Verdict
from .cluster_recording import ClusterRecording
from .connection import Connection
from .history import History
from .operation import Operation
from .recording import Recording
from .responses import FetchPartition, FetchResult, ListOffsetsResult, MetadataResult, ProduceResult, ProducerIdentity
lazy from ..node import Node

__all__ = [
    "ClusterRecording",
    "Connection",
    "FetchPartition",
    "FetchResult",
    "History",
    "ListOffsetsResult",
    "MetadataResult",
    "Operation",
    "ProduceResult",
    "ProducerIdentity",
    "Record",
    "Recording",
    "Verdict",
    "decode_records",
    "encode_batch",
    "fetch_at",
    "list_offsets_at",
    "wait_for",
]


def _address(node: Node | str) -> str:
    return node if isinstance(node, str) else node.bootstrap_servers


def fetch_at(
    node: Node | str,
    topic: str,
    offset: int = 0,
    *,
    partition: int = 0,
    wait_ms: int | timedelta = 500,
    isolation: int = 0,
    rack: str = "",
    leader_epoch: int = -1,
    max_bytes: int = 1 << 20,
    timeout: Duration = 10.0,
) -> FetchResult:
    """Sends one Fetch request to a node, whether or not it is the leader.

    The request has version 11, or an older one if the cluster's ``kafka_version`` requires it. In a secured cluster, it
    comes from a super user; to test ACLs, use ``Connection(address, user=...)``.

    Alternative:
        Prefer a consumer at :attr:`Node.pinned_bootstrap_servers`. Use this function to see a response that a client
        would hide by retrying.

    Args:
        node: The node, or its address as ``host:port``.
        topic: The topic name.
        offset: The offset to read from.
        partition: The partition number.
        wait_ms: How long the node may wait for records, in milliseconds or as a ``timedelta``.
        isolation: 0 for ``read_uncommitted``, 1 for ``read_committed``.
        rack: The client's rack.
        leader_epoch: The leader epoch that the client expects, or -1 to skip that check.
        max_bytes: The maximum size of the returned data. The first batch is returned even if it is larger.
        timeout: The timeout for connecting and for the response, in seconds or as a ``timedelta``.

    Returns:
        The response, with ``records``, ``values``, the watermarks and ``error_code``. An error code is returned, not
            raised.

    Raises:
        AddressError: The node cannot be reached.
        ClusterTimeoutError: The node did not respond in time.

    Example:
        assert fetch_at(cluster.followers("orders")[0], "orders").values == [b"first"]
    """
    with Connection(_address(node), timeout=timeout) as connection:
        return connection.fetch(
            topic,
            offset,
            partition=partition,
            max_wait_ms=wait_ms,
            isolation=isolation,
            rack=rack,
            leader_epoch=leader_epoch,
            max_bytes=max_bytes,
        )


def list_offsets_at(
    node: Node | str,
    topic: str,
    timestamp: int = -1,
    *,
    partition: int = 0,
    isolation: int = 0,
    timeout: Duration = 10.0,
) -> ListOffsetsResult:
    """Sends one ListOffsets request to a node, whether or not it is the leader.

    The request has version 5, or an older one if the cluster's ``kafka_version`` requires it.

    Alternative:
        Prefer a consumer at :attr:`Node.pinned_bootstrap_servers`. Use this function to see a response that a client
        would hide by retrying.

    Args:
        node: The node, or its address as ``host:port``.
        topic: The topic name.
        timestamp: Milliseconds since the Unix epoch, or -1 for the end of the log and -2 for its start.
        partition: The partition number.
        isolation: 0 for ``read_uncommitted``, 1 for ``read_committed``.
        timeout: The timeout for connecting and for the response, in seconds or as a ``timedelta``.

    Returns:
        The response, with ``offset`` and ``error_code``. An error code is returned, not raised.

    Raises:
        AddressError: The node cannot be reached.
        ClusterTimeoutError: The node did not respond in time.

    Example:
        assert list_offsets_at(cluster.node(2), "orders").offset == 3
    """
    with Connection(_address(node), timeout=timeout) as connection:
        return connection.list_offsets(topic, timestamp, partition=partition, isolation=isolation)
