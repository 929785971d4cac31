"""One connection to one node, for tests and reports.

It returns exactly what that node responded (error code, watermarks, preferred replica), which other clients hide. It
does not follow leaders, retry or cache metadata. It uses the newest request versions that are not flexible, which every
broker since Kafka 2.3 offers, and older ones at a cluster of this process whose ``kafka_version`` requires them.
"""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from types import TracebackType

from .. import _chronik
from .._common.durations import Duration, milliseconds
from .._kafka.connection import limited_nodes
from .._kafka.connection.basic import SocketConnection
from .._kafka.exceptions import raise_for_error
from .._kafka.protocol.batch import encode_batch
from .._kafka.protocol.messages import LATEST
from .responses import (
    FetchPartition,
    FetchResult,
    ListOffsetsResult,
    MetadataResult,
    ProduceResult,
    ProducerIdentity,
    build_fetch_topics,
    to_fetch_results,
    to_metadata_result,
)

_FETCH_RACK_VERSION_MIN = 11


class Connection(SocketConnection):
    """A Kafka connection to one node, which does not retry, follow leaders or cache metadata. Not thread-safe.

    Every request raises ``AddressError`` if the connection is lost, ``ClusterTimeoutError`` if the node does not
    respond in time, and ``DecodeError`` if the response is malformed.

    Args:
        address: The node's address, ``host:port``.
        timeout: The timeout for connecting and for each response, in seconds or as a ``timedelta``.
        client_id: The client ID in each request.
        source_host: The local address to connect from, for tests of per-address connection limits.
        user: The user to authenticate as, in a cluster of this process with ``security=``. The default is a super
            user, to which ACLs do not apply.

    Raises:
        AddressError: The node cannot be reached.

    Example:
        with Connection(cluster.leader("orders").bootstrap_servers) as connection:
            assert connection.produce("orders", [b"first"]).error_code == 0
    """

    def __init__(
        self,
        address: str,
        *,
        timeout: Duration = 10.0,
        client_id: str = "chronik-testing",
        source_host: str | None = None,
        user: str | None = None,
    ) -> None:
        """Connects, and authenticates if the address belongs to a secured cluster in this process."""
        super().__init__(address, timeout=timeout, client_id=client_id, source_host=source_host, user=user)
        self._supported_versions: dict[int, tuple[int, int]] | None = None

    def __enter__(self) -> Connection:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.close()

    def _version_up_to(self, api: str, preferred: int) -> int:
        """Returns the preferred version of a request, capped at the highest that the node's ``kafka_version``
        allows.
        """
        if self.address not in limited_nodes.addresses:
            return preferred
        if self._supported_versions is None:
            self._supported_versions = self.api_versions()
        key, _ = _chronik.encode_request(api, preferred, {})
        return min(preferred, self._supported_versions[key][1])

    def metadata(self, topics: Sequence[str] | None = None) -> MetadataResult:
        """Returns the node's metadata for the given topics, or for all topics if None. Never creates a topic."""
        requested = None if topics is None else [{"name": topic} for topic in topics]
        return to_metadata_result(self.ask("Metadata", 7, topics=requested, allow_auto_topic_creation=False))

    def create_topic(
        self,
        name: str,
        partitions: int = 1,
        replication_factor: int = -1,
        config: Mapping[str, str] | None = None,
        *,
        timeout_ms: int | timedelta = 10_000,
    ) -> None:
        """Sends a CreateTopics request.

        Args:
            name: The topic name.
            partitions: The number of partitions.
            replication_factor: The number of replicas per partition, or -1 for the broker's default.
            config: Topic settings by their Kafka names.
            timeout_ms: The broker's timeout for the request, in milliseconds or as a ``timedelta``.

        Raises:
            KafkaError: The broker rejected the request.
        """
        topic = {
            "name": name,
            "num_partitions": partitions,
            "replication_factor": replication_factor,
            "configs": [{"name": key, "value": value} for key, value in (config or {}).items()],
        }
        (created,) = self.ask("CreateTopics", 3, topics=[topic], timeout_ms=milliseconds(timeout_ms))["topics"]
        text = created["error_message"]
        raise_for_error(created["error_code"], f"creating topic {name}: {text}" if text else f"creating topic {name}")

    def delete_topic(self, name: str, *, timeout_ms: int | timedelta = 10_000) -> None:
        """Sends a DeleteTopics request.

        Args:
            name: The topic name.
            timeout_ms: The broker's timeout for the request, in milliseconds or as a ``timedelta``.

        Raises:
            KafkaError: The broker rejected the request.
        """
        version, timeout_ms = self._version_up_to("DeleteTopics", 5), milliseconds(timeout_ms)
        (deleted,) = self.ask("DeleteTopics", version, topic_names=[name], timeout_ms=timeout_ms)["responses"]
        raise_for_error(deleted["error_code"], f"deleting topic {name}", deleted.get("error_message"))

    def produce(
        self,
        topic: str,
        values: Sequence[bytes] = (),
        *,
        partition: int = 0,
        batch: bytes | None = None,
        acks: int = -1,
        timeout_ms: int | timedelta = 10_000,
    ) -> ProduceResult:
        """Produces one batch.

        Args:
            topic: The topic name.
            values: The record values.
            partition: The partition number.
            batch: A batch from :func:`encode_batch`, which is sent instead of ``values``.
            acks: -1 (all), 1 or 0. With 0 the node sends no response, and the returned offsets are -1.
            timeout_ms: The broker's timeout for the request, in milliseconds or as a ``timedelta``.

        Returns:
            The response. An error code is returned, not raised.

        Example:
            offset = connection.produce("orders", [b"first", b"second"]).base_offset
        """
        data = encode_batch(values) if batch is None else batch
        correlation = self.start_produce(topic, data, partition=partition, acks=acks, timeout_ms=timeout_ms)
        return ProduceResult(0, -1, -1) if acks == 0 else self.finish_produce(correlation)

    def start_produce(
        self, topic: str, batch: bytes, *, partition: int = 0, acks: int = -1, timeout_ms: int | timedelta = 10_000
    ) -> int:
        """Sends an encoded batch without waiting. Returns the correlation ID for :meth:`finish_produce`."""
        data = {"name": topic, "partition_data": [{"index": partition, "records": batch}]}
        return self.start("Produce", 7, acks=acks, timeout_ms=milliseconds(timeout_ms), topic_data=[data])

    def finish_produce(self, correlation: int) -> ProduceResult:
        """Returns the response to :meth:`start_produce`. Responses arrive in the order of the requests."""
        (topic,) = self.finish("Produce", 7, correlation)["responses"]
        (produced,) = topic["partition_responses"]
        return ProduceResult(produced["error_code"], produced["base_offset"], produced["log_start_offset"])

    def fetch(
        self,
        topic: str,
        offset: int = 0,
        *,
        partition: int = 0,
        max_wait_ms: int | timedelta = 0,
        min_bytes: int = 1,
        isolation: int = 0,
        rack: str = "",
        leader_epoch: int = -1,
        max_bytes: int = 1 << 20,
    ) -> FetchResult:
        """Fetches one partition from this node, whether or not it is the leader.

        Args:
            topic: The topic name.
            offset: The offset to read from.
            partition: The partition number.
            max_wait_ms: How long the node may wait for ``min_bytes``, in milliseconds or as a ``timedelta``.
            min_bytes: The amount of data that the node waits for.
            isolation: 0 for ``read_uncommitted``, 1 for ``read_committed``.
            rack: The client's rack.
            leader_epoch: The leader epoch that the client expects, or -1 to skip that check.
            max_bytes: The maximum size of the returned data. The first batch is returned even if it is larger.

        Returns:
            The response for the partition. Its error code is returned, not raised.

        Example:
            assert connection.fetch("orders", offset=1).values == [b"second"]
        """
        requested = FetchPartition(topic, partition, offset, leader_epoch, max_bytes)
        return self.fetch_many(
            [requested], max_wait_ms=max_wait_ms, min_bytes=min_bytes, isolation=isolation, rack=rack
        )[0]

    def fetch_many(
        self,
        partitions: Sequence[FetchPartition],
        *,
        max_wait_ms: int | timedelta = 0,
        min_bytes: int = 1,
        isolation: int = 0,
        rack: str = "",
    ) -> list[FetchResult]:
        """Like :meth:`fetch`, for several partitions in one request. Returns one result per partition.

        A node can leave the other partitions out of a response that continues a backlog. They are then fetched with
        a second request, which waits for its own confirmation.
        """
        version = self._version_up_to("Fetch", 11)
        response = self.ask(
            "Fetch",
            version,
            max_wait_ms=milliseconds(max_wait_ms),
            min_bytes=min_bytes,
            max_bytes=50 << 20,
            isolation_level=isolation,
            topics=build_fetch_topics(partitions),
            **({"rack_id": rack} if version >= _FETCH_RACK_VERSION_MIN else {}),
        )
        raise_for_error(response["error_code"], f"Fetch at {self.address}")
        results = to_fetch_results(response)
        order = [(partition.topic, partition.partition) for partition in partitions]
        listed = {(result.topic, result.partition) for result in results}
        # A response that continues a backlog can leave the other partitions out.
        if results and (left_out := [part for part in partitions if (part.topic, part.partition) not in listed]):
            results += self.fetch_many(left_out, isolation=isolation, rack=rack)
            results.sort(key=lambda result: order.index((result.topic, result.partition)))
        return results

    def list_offsets(
        self, topic: str, timestamp: int = LATEST, *, partition: int = 0, isolation: int = 0
    ) -> ListOffsetsResult:
        """Looks up an offset on this node, whether or not it is the leader.

        Args:
            topic: The topic name.
            timestamp: Milliseconds since the Unix epoch, or -1 for the end of the log and -2 for its start.
            partition: The partition number.
            isolation: 0 for ``read_uncommitted``, 1 for ``read_committed``.

        Returns:
            The response. An error code is returned, not raised.
        """
        requested = {"name": topic, "partitions": [{"partition_index": partition, "timestamp": timestamp}]}
        version = self._version_up_to("ListOffsets", 5)
        (topic_result,) = self.ask("ListOffsets", version, isolation_level=isolation, topics=[requested])["topics"]
        (found,) = topic_result["partitions"]
        return ListOffsetsResult(found["error_code"], found["timestamp"], found["offset"], found["leader_epoch"])

    def init_producer_id(self) -> ProducerIdentity:
        """Returns a new producer ID and epoch for an idempotent producer."""
        response = self.ask("InitProducerId", 1, transaction_timeout_ms=60_000)
        return ProducerIdentity(response["error_code"], response["producer_id"], response["producer_epoch"])
