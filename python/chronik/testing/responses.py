"""The typed responses of ``Connection``, and the parts of requests that correspond to them."""

from collections.abc import Iterable
from dataclasses import dataclass

from .. import _chronik
from .._kafka.protocol.batch import decode_records
from .._kafka.protocol.messages import FieldDict
from ..errors import FalsePassError
from ..record import Record


@dataclass(frozen=True)
class BrokerInfo:
    """A broker in a Metadata response."""

    node_id: int
    host: str
    port: int
    rack: str | None


@dataclass(frozen=True)
class PartitionInfo:
    """A partition in a Metadata response. ``leader`` is -1 while no leader is known."""

    error_code: int
    index: int
    leader: int
    leader_epoch: int
    replicas: tuple[int, ...]
    in_sync: tuple[int, ...]


@dataclass(frozen=True)
class TopicInfo:
    """A topic in a Metadata response."""

    error_code: int
    name: str
    is_internal: bool
    partitions: tuple[PartitionInfo, ...]


@dataclass(frozen=True)
class MetadataResult:
    """A node's Metadata response.

    Attributes:
        brokers: The brokers, each with ``node_id``, ``host``, ``port`` and ``rack``.
        cluster_id: The ID of the cluster, or None if the node reports none.
        controller_id: The ID of the node that is advertised as the controller, or -1.
        topics: The topics, each with ``error_code``, ``name``, ``is_internal`` and ``partitions``. A partition has
            ``error_code``, ``index``, ``leader`` (-1 if none is known), ``leader_epoch``, and the node IDs in
            ``replicas`` and ``in_sync``.
    """

    brokers: tuple[BrokerInfo, ...]
    cluster_id: str | None
    controller_id: int
    topics: tuple[TopicInfo, ...]


@dataclass(frozen=True)
class FetchPartition:
    """A partition and offset to read in ``Connection.fetch_many``.

    Attributes:
        topic: The topic name.
        partition: The partition number.
        offset: The offset to read from.
        leader_epoch: The leader epoch that the client expects, or -1 to skip that check.
        max_bytes: The maximum size of the returned data. The first batch of a response may exceed it.
    """

    topic: str
    partition: int = 0
    offset: int = 0
    leader_epoch: int = -1
    max_bytes: int = 1 << 20


@dataclass(frozen=True)
class FetchResult:
    """A node's Fetch response for one partition. The watermarks are -1 if ``error_code`` is not 0.

    Attributes:
        topic: The topic name.
        partition: The partition number.
        error_code: Kafka's error code, or 0 for success.
        high_watermark: The offset after the last committed record.
        last_stable_offset: The first offset of the oldest open transaction, or else the high watermark.
        log_start_offset: The first offset that has not been deleted.
        preferred_read_replica: The ID of the node that the client should fetch from instead (KIP-392), or -1.
        data: The record batches in Kafka's wire format.
        data_was_null: Whether the response had null in place of the batches. ``data`` is then empty.
    """

    topic: str
    partition: int
    error_code: int
    high_watermark: int
    last_stable_offset: int
    log_start_offset: int
    preferred_read_replica: int
    data: bytes
    data_was_null: bool

    @property
    def records(self) -> list[Record]:
        """The records of the returned batches, without transaction markers.

        Unlike a consumer, this keeps aborted records, and those of the first batch that precede the fetch offset.
        """
        return [record for record in decode_records(self.data, self.topic, self.partition) if not record.is_control]

    @property
    def values(self) -> list[bytes | None]:
        """The values of the records. Raises ``FalsePassError`` after an error, which would look like an empty log."""
        if self.error_code:
            raise FalsePassError(
                f"the fetch of {self.topic}/{self.partition} has no values, because it failed with "
                f"{_chronik.error_name(self.error_code)}; check error_code first"
            )
        return [record.value for record in self.records]


@dataclass(frozen=True)
class ListOffsetsResult:
    """A node's ListOffsets response for one partition.

    Attributes:
        error_code: Kafka's error code, or 0 for success.
        timestamp_ms: The timestamp of the record that was found, or -1 for the start and the end of the log.
        offset: The offset that was found, or -1 if there is none.
        leader_epoch: The leader epoch of that offset, or -1 if it is unknown.
    """

    error_code: int
    timestamp_ms: int
    offset: int
    leader_epoch: int


@dataclass(frozen=True)
class ProduceResult:
    """A node's Produce response for one batch.

    Attributes:
        error_code: Kafka's error code, or 0 for success.
        base_offset: The offset of the batch's first record, or -1 after an error and with ``acks=0``.
        log_start_offset: The partition's first offset that has not been deleted, or -1 if the node reports none.
    """

    error_code: int
    base_offset: int
    log_start_offset: int


@dataclass(frozen=True)
class ProducerIdentity:
    """The producer ID and epoch from an InitProducerId response.

    Attributes:
        error_code: Kafka's error code, or 0 for success.
        producer_id: The producer ID, for :func:`encode_batch`.
        producer_epoch: The epoch of the producer.
    """

    error_code: int
    producer_id: int
    producer_epoch: int


def to_metadata_result(response: FieldDict) -> MetadataResult:
    """Converts a decoded Metadata response to its typed form."""
    brokers = tuple(BrokerInfo(**broker) for broker in response["brokers"])
    return MetadataResult(
        brokers, response["cluster_id"], response["controller_id"], tuple(map(_topic_info, response["topics"]))
    )


def _topic_info(topic: FieldDict) -> TopicInfo:
    partitions = tuple(map(_partition_info, topic["partitions"]))
    return TopicInfo(topic["error_code"], topic["name"], topic["is_internal"], partitions)


def _partition_info(partition: FieldDict) -> PartitionInfo:
    return PartitionInfo(
        partition["error_code"],
        partition["partition_index"],
        partition["leader_id"],
        partition["leader_epoch"],
        tuple(partition["replica_nodes"]),
        tuple(partition["isr_nodes"]),
    )


def build_fetch_topics(partitions: Iterable[FetchPartition]) -> list[FieldDict]:
    """Builds the ``topics`` field of a Fetch request."""
    by_topic: dict[str, list[FieldDict]] = {}
    for requested in partitions:
        by_topic.setdefault(requested.topic, []).append(
            {
                "partition": requested.partition,
                "current_leader_epoch": requested.leader_epoch,
                "fetch_offset": requested.offset,
                "partition_max_bytes": requested.max_bytes,
            }
        )
    return [{"topic": topic, "partitions": entries} for topic, entries in by_topic.items()]


def to_fetch_results(response: FieldDict) -> list[FetchResult]:
    """Converts a decoded Fetch response to one result per partition."""
    return [
        FetchResult(
            topic["topic"],
            partition["partition_index"],
            partition["error_code"],
            partition["high_watermark"],
            partition["last_stable_offset"],
            partition["log_start_offset"],
            partition.get("preferred_read_replica", -1),  # Fetch has this field from version 11 on.
            partition["records"] or b"",
            partition["records"] is None,
        )
        for topic in response["responses"]
        for partition in topic["partitions"]
    ]
