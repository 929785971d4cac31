"""Wrappers that record what kafka-python's producers send and its consumers return, without changing their behaviour.

That library's consumer exposes records but not the end of the log, so the checker can verify only order, gaps, values
and duplicates. Prefetched records are recorded when ``poll`` returns them.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from ..errors import InvalidTypeError, InvalidValueError
from ._recorded_connection import RecordedConnection, as_text
from .connection import Connection
from .operation import Recorder


class RecordedProducer:
    """Wraps a ``KafkaProducer`` and records its sends. All other attributes are delegated to the producer."""

    def __init__(self, producer: Any, history: Recorder, client: str) -> None:
        """For internal use; call ``History.wrap``."""
        self._producer = producer
        self._history = history
        self._client = client
        config = producer.config
        self._may_duplicate = bool(config.get("retries")) and not config.get("enable_idempotence")
        self._acks = -1 if config["acks"] == "all" else int(config["acks"])

    def __getattr__(self, name: str) -> Any:
        return getattr(self._producer, name)

    def send(
        self, topic: str, value: bytes | None = None, *extra_args: Any, partition: int | None = None, **kwargs: Any
    ) -> Any:
        """Sends one record and adds it to the history. ``partition`` is required unless the topic has only one."""
        if partition is None:
            partition = self._only_partition(topic)
        args: dict[str, Any] = {"values": [as_text(value)], "acks": self._acks}
        if self._may_duplicate:
            args["may_repeat"] = True
        operation = self._history.begin("send", client=self._client, key=f"{topic}/{partition}", args=args)
        try:
            future = self._producer.send(topic, value, *extra_args, partition=partition, **kwargs)
        except BaseException:
            operation.info()
            raise
        future.add_callback(lambda metadata: operation.ok({"offset": metadata.offset}))
        # The library may have retried and reports only the last error. An earlier attempt may have been written, so the
        # outcome is unknown.
        future.add_errback(lambda _: operation.info())
        return future

    def _only_partition(self, topic: str) -> int:
        partitions = self._producer.partitions_for(topic)
        if len(partitions) != 1:
            raise InvalidValueError(f"topic {topic!r} has {len(partitions)} partitions; pass partition= to send()")
        return int(next(iter(partitions)))


class RecordedConsumer:
    """Wraps a ``KafkaConsumer`` and records what it returns. All other attributes are delegated to the consumer."""

    def __init__(self, consumer: Any, history: Recorder, client: str) -> None:
        """For internal use; call ``History.wrap``."""
        self._consumer = consumer
        self._history = history
        self._client = client
        self._isolation = consumer.config.get("isolation_level", "read_uncommitted")
        self._positions: dict[Any, int] = {}

    def __getattr__(self, name: str) -> Any:
        return getattr(self._consumer, name)

    def assign(self, partitions: Any) -> None:
        """Assigns partitions. The recorded position of each restarts at the next record that is returned."""
        self._consumer.assign(partitions)
        self._positions.clear()

    def seek(self, partition: Any, offset: int) -> None:
        """Seeks to an offset and records the new position."""
        self._consumer.seek(partition, offset)
        self._record_position(partition, offset)

    def seek_to_beginning(self, *partitions: Any) -> Any:
        """Seeks to the beginning. The recorded positions restart at the next record that is returned."""
        self._positions.clear()
        return self._consumer.seek_to_beginning(*partitions)

    def seek_to_end(self, *partitions: Any) -> Any:
        """Seeks to the end. The recorded positions restart at the next record that is returned."""
        self._positions.clear()
        return self._consumer.seek_to_end(*partitions)

    def poll(self, *args: Any, **kwargs: Any) -> Any:
        """Polls the consumer and adds the returned records to the history."""
        started_ns = self._history.now()
        polled = self._consumer.poll(*args, **kwargs)
        self._record_fetches(started_ns, polled)
        return polled

    def __iter__(self) -> Iterator[Any]:
        return self

    def __next__(self) -> Any:
        from kafka import TopicPartition  # noqa: PLC0415 (an optional package)

        started_ns = self._history.now()
        record = next(self._consumer)
        self._record_fetches(started_ns, {TopicPartition(record.topic, record.partition): [record]})
        return record

    def _record_fetches(self, started_ns: int, polled: Mapping[Any, list[Any]]) -> None:
        for partition, records in polled.items():
            if partition not in self._positions:
                self._record_position(partition, records[0].offset)
            operation = self._history.begin(
                "fetch",
                client=self._client,
                key=f"{partition.topic}/{partition.partition}",
                args={"offset": self._positions[partition], "isolation": self._isolation},
                at_ns=started_ns,
            )
            operation.ok({"records": [(record.offset, as_text(record.value)) for record in records]})
            self._positions[partition] = records[-1].offset + 1

    def _record_position(self, partition: Any, offset: int) -> None:
        self._positions[partition] = offset
        key = f"{partition.topic}/{partition.partition}"
        self._history.begin("assign", client=self._client, key=key, args={"position": offset}).ok()


def wrap(client: Any, history: Recorder, name: str | None, node: int | None) -> Any:
    """Returns the recording wrapper for a client. Raises InvalidTypeError if its type is not supported."""
    if isinstance(client, Connection):
        return RecordedConnection(client, history, name or client.client_id, node)
    if hasattr(client, "send") and hasattr(client, "partitions_for"):
        return RecordedProducer(client, history, name or client.config["client_id"])
    if hasattr(client, "poll") and hasattr(client, "seek"):
        return RecordedConsumer(client, history, name or client.config["client_id"])
    raise InvalidTypeError(
        f"client={client!r} cannot be recorded; expected a Connection, or kafka-python's KafkaProducer or KafkaConsumer"
    )
