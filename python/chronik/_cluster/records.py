"""The methods that write and read records and offsets, for in-process and external clusters."""

import contextlib
import functools
import os
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final, Literal, Self

from .._common.durations import Duration, duration
from .._kafka.client.brokers import Brokers, select_partitions
from .._kafka.client.checkpoint import Checkpoint
from .._kafka.client.offsets import list_offsets
from .._kafka.client.producer import NewRecord
from .._kafka.client.writer import TopicWriter
from .._kafka.exceptions import RetryTimeoutError
from .._kafka.protocol.messages import LATEST, READ_COMMITTED, READ_UNCOMMITTED
from ..errors import (
    ClusterStateError,
    ClusterTimeoutError,
    InvalidTypeError,
    InvalidValueError,
    KafkaError,
    NotFoundError,
)
from ..node import Node
from ..record import DecodeFunction, Record, enable_decoding
from ..schema import SchemaLike
from . import misleading_results, options, serialization, summaries
from .base import RuntimeHandle, runtime_of
from .internal_client import CALL_SECONDS, WAIT_RESPONSE_SECONDS
from .record_waits import RecordWait, Selection
from .scope import Scopes, open_scope
from .serialization import Data, Headers
lazy from .._formats.records import InputOptions
lazy from .._kafka.client.transaction_writer import TransactionWriter
lazy from .._schemas.decoding import Decoder
lazy from .._schemas.encoding import EncodedColumn
lazy from .._schemas.registry import Registry
lazy from .group_offsets import read_existing_group, read_lag, write_offsets
lazy from .loading import read_file

_ISOLATION_LEVELS: Final = {"read_committed": READ_COMMITTED, "read_uncommitted": READ_UNCOMMITTED}
_INT32_MAX: Final = (1 << 31) - 1
_WRITERS_KEPT_MAX: Final = 1024


class Records:
    """Writes and reads records and offsets without a Kafka client.

    Interceptions, ACLs and quotas do not apply to these calls on an in-process cluster. A call without a ``timeout``
    argument retries for 30 seconds, for example during an election, and then raises ``ClusterTimeoutError``.
    """

    # Only the view of a scope has one.
    _checkpoint: Checkpoint | None = None

    if TYPE_CHECKING:
        # Idle writers by process id and topic. Reusing a writer avoids an InitProducerId request and a new producer id
        # on the broker.
        _writers: dict[tuple[int, str], TopicWriter]

        def _connect(self, timeout: float) -> Brokers: ...

        def _broker_time_ms(self) -> int: ...

        def _registry(self) -> Registry | None: ...

        def _replica_id(self, node: Node | int) -> int: ...

    def scope(self) -> AbstractContextManager[Self]:
        """Returns a context manager for a view of the cluster, for one test of an application that keeps running.

        The view has the methods of the cluster. Its :meth:`records` and :meth:`wait_for_records`, and pytest's failure
        report, cover only records that were committed after the block began, also in topics that are created or
        recreated later. Nothing is deleted, so offsets keep rising, and clients stay connected.

        At the end of the block, every :class:`Fault` that the view or its nodes have returned ends, and the
        transactions that :meth:`produce_many` has opened are aborted. Other faults stay active. Changes to topics,
        groups, users, ACLs, the set of nodes and the clock remain.

        Alternative:
            Prefer a new cluster for each test, as the fixture ``chronik_cluster`` provides. Use this method if the
            application keeps its clients between tests.

        Returns:
            A context manager that yields the view.

        Raises:
            ClusterTimeoutError: The end of a partition is unknown, for example because most of its replicas are down.

        Example:
            cluster.produce("orders", "earlier")
            with cluster.scope() as scoped:
                scoped.leader("orders").kill()
                assert scoped.records("orders") == []
        """
        abort = functools.partial(self._abort_transactions, keeps=set(self._open_transactions))
        return open_scope(self, self._take_checkpoint, self._scopes, abort)

    def produce(
        self,
        topic: str,
        value: Data = None,
        *,
        key: Data = None,
        headers: Headers | None = None,
        partition: int | None = None,
        timestamp: int | datetime | None = None,
        schema: SchemaLike | None = None,
        key_schema: SchemaLike | None = None,
    ) -> Record:
        """Writes one record, and returns after it is committed.

        Args:
            topic: The topic. If it does not exist and the cluster auto-creates topics, it is created.
            value: ``bytes`` are written as they are, a ``str`` as UTF-8, ``None`` as null (a tombstone), a
                ``UUID``, a ``datetime`` or a ``Decimal`` as text, and a ``dict``, a ``list``, a number, a dataclass or
                a pydantic model as JSON.
            key: Serialized like ``value``. It selects the partition as in Kafka's Java client. Records without a key
                go to the partitions in turn.
            headers: A mapping, or ``(name, value)`` pairs. The values are serialized like ``value``.
            partition: The partition to write to, regardless of the key.
            timestamp: A ``datetime``, or milliseconds since the Unix epoch. The default is the broker clock.
            schema: The Avro, Protobuf or JSON schema to encode the value with, as Confluent's serializers do. Text, a
                dict or a ``Path`` is registered under the subject ``TOPIC-value``. A subject's name selects its latest
                version, and an int is a schema id. The cluster needs ``schema_registry=True``.
            key_schema: Like ``schema``, for the key and the subject ``TOPIC-key``.

        Returns:
            The record, with its partition and offset.

        Raises:
            InvalidTypeError: The key, the value or a header cannot be serialized.
            InvalidValueError: A schema is invalid or incompatible with its subject, or the data does not match it.
            NotFoundError: The partition does not exist, or the topic does not exist and is not auto-created.
            KafkaError: The broker rejected the record, for example because it is too large.

        Example:
            assert cluster.produce("orders", {"id": 1}, key="alice", headers={"source": "web"}).offset == 0
        """
        options.text("topic", topic)
        timestamp_ms = self._broker_time_ms() if timestamp is None else serialization.to_timestamp_ms(timestamp)
        header_list, partition = serialization.to_headers(headers), _validate_partition(partition)
        keys = self._serialize(key_schema, f"{topic}-key", "key", [key])
        values = self._serialize(schema, f"{topic}-value", "value", [value])
        record = NewRecord(0, timestamp_ms, keys()[0], values()[0], header_list, partition)
        with self._writer(topic) as writer:
            return enable_decoding(writer.write([record]), _decode_function(self._registry(), topic))[0]

    def produce_many[V: Data](
        self,
        topic: str,
        values: Iterable[V],
        *,
        key: Data | Callable[[V], Data] = None,
        partition: int | None = None,
        schema: SchemaLike | None = None,
        key_schema: SchemaLike | None = None,
        transaction: Literal["open", "committed", "aborted"] | None = None,
    ) -> list[Record]:
        """Writes many records in batches, and returns after all are committed.

        Args:
            topic: The topic. If it does not exist and the cluster auto-creates topics, it is created.
            values: The values, serialized as by :meth:`produce`. Nothing is written unless all can be serialized.
                A :class:`Record` is copied with its key and its headers, but not its partition or its timestamp.
            key: The key of all records, or a function that returns the key for an item of ``values``. It replaces the
                key of a ``Record``.
            partition: The partition to write to, regardless of the keys.
            schema: The schema of the values, as in :meth:`produce`.
            key_schema: The schema of the keys.
            transaction: Writes the records in a transaction, and leaves it in this state. The next such call for the
                topic continues an open transaction, and can end it with ``values=[]``. It is aborted if the broker
                rejects a record, and after 15 minutes.

        Returns:
            The records, in the order of ``values``.

        Raises:
            InvalidTypeError: A key or a value cannot be serialized, or ``values`` is a single value.
            NotFoundError: The partition does not exist, or the topic does not exist and is not auto-created.
            KafkaError: The broker rejected a record. Other records may have been written.

        Example:
            orders = [{"id": 1, "customer": "alice"}, {"id": 2, "customer": "bob"}]
            assert len(cluster.produce_many("orders", orders, key=lambda order: order["customer"])) == 2
        """
        options.text("topic", topic)
        if transaction is not None:
            options.choice("transaction", transaction, ("open", "committed", "aborted"))
        items, partition = serialization.to_list("values", values), _validate_partition(partition)
        own_keys, own_values, headers = serialization.split_records(items)
        encoded = self._serialize(schema, f"{topic}-value", "values[{}]", own_values)
        keys: list[bytes | None] | None = None
        if callable(key):
            keys = self._serialize(key_schema, f"{topic}-key", "key(values[{}])", list(map(key, items)))()
        elif key is not None:
            keys = self._serialize(key_schema, f"{topic}-key", "key", [key])() * len(items)
        elif own_keys:
            keys = self._serialize(key_schema, f"{topic}-key", "values[{}].key", own_keys)()
        framed = encoded()
        with self._writer(topic) if transaction is None else self._transaction(topic, transaction, items) as writer:
            now_ms = self._broker_time_ms()
            if keys and any(headers):
                rows = enumerate(zip(keys, framed, headers, strict=True))
                records = writer.write([NewRecord(number, now_ms, *row, partition) for number, row in rows])
            else:
                records = writer.write_columns(keys, framed, now_ms, partition)
        return enable_decoding(records, _decode_function(self._registry(), topic))

    def load(
        self,
        topic: str,
        path: str | os.PathLike[str],
        *,
        format: Literal["lines", "jsonl", "json", "csv", "records", "raw", "kcat", "rpk", "kafbat", "console-consumer"]
        | None = None,
        key_field: str | None = None,
        key_separator: str | None = None,
        timestamp_field: str | None = None,
        encoding: str | None = None,
        delimiter: str | None = None,
        columns: list[str] | None = None,
        skip_lines: int = 0,
        keep_empty: bool = False,
        keep_partitions: bool = False,
        schema: SchemaLike | None = None,
        key_schema: SchemaLike | None = None,
    ) -> int:
        """Writes the records in a file, as ``chronik produce`` does, and returns after all are committed.

        Args:
            topic: The topic. If it does not exist and the cluster auto-creates topics, it is created.
            path: A file of JSON Lines, a JSON array, CSV with a header row, lines of text, records that chronik wrote
                as JSON, or an export of Redpanda Console, Confluent Cloud, Control Center or AKHQ. Each row of other
                CSV becomes a JSON object.
            format: The format, if the file's name and first record do not show it. ``"raw"`` makes the whole file one
                record. The dumps of other tools need ``"kcat"``, ``"rpk"``, ``"kafbat"`` or ``"console-consumer"``; a
                file that looks like a dump causes a :class:`ChronikWarning` otherwise. ``"json"``, ``"jsonl"`` and
                ``"csv"`` load any dump as plain values, without a warning.
            key_field: The JSON field or CSV column that holds the key, such as ``"customer.id"``.
            key_separator: The text between the key and the value in each line of a text file.
            timestamp_field: The JSON field or CSV column that holds the timestamp.
            encoding: The encoding of a file without a byte order mark. The default is UTF-8.
            delimiter: The CSV delimiter. By default it is a tab for a ``.tsv`` file, and otherwise detected.
            columns: The column names for a CSV file without a header row. For ``"console-consumer"``, those of
                ``"headers"``, ``"key"`` and ``"value"`` that the lines have.
            skip_lines: How many lines to skip at the start.
            keep_empty: Whether empty lines of a text file become records.
            keep_partitions: Whether the records of a dump keep their partitions.
            schema: The schema to encode the values with, as in :meth:`produce`. The file holds them as JSON or text.
                CSV cells are converted to the types of the schema's fields.
            key_schema: Like ``schema``, for the keys.

        Returns:
            The number of records written.

        Raises:
            InvalidValueError: The file is malformed or does not match the schema, or an option does not apply to its
                format. Nothing is written.
            SystemRefusedError: The file cannot be read. This is an ``OSError``.
            NotFoundError: The topic does not exist and is not auto-created, or ``keep_partitions`` is set and a
                record's partition does not exist.
            KafkaError: The broker rejected a record. Other records may have been written.

        Example:
            assert cluster.load("orders", "tests/data/orders.json", key_field="customer.id") == 250
        """
        options.text("topic", topic)
        file_options = InputOptions(
            format=format,
            key_field=key_field,
            key_separator=key_separator,
            timestamp_field=timestamp_field,
            encoding=encoding,
            delimiter=delimiter,
            columns=columns,
            skip_lines=skip_lines,
            keep_empty=keep_empty,
            keep_partitions=keep_partitions,
            now_ms=self._broker_time_ms(),
        )
        records = read_file(path, file_options, topic, self._registry(), {"key": key_schema, "value": schema})
        with self._writer(topic) as writer:
            return writer.write_all(records)

    def records(
        self,
        topic: str,
        *,
        partition: int | None = None,
        where: Callable[[Record], object] | None = None,
        node: Node | int | None = None,
        isolation: Literal["read_committed", "read_uncommitted"] = "read_committed",
        missing_ok: bool = False,
    ) -> list[Record]:
        """Reads every record that was committed before the call.

        Reads are linearizable, even right after a failover. However, by default an open transaction hides all later
        records of its partition, including acknowledged writes of other producers.

        Alternative:
            Instead of ``node``, prefer a consumer at :attr:`Node.pinned_bootstrap_servers`. Use ``node`` to inspect a
            replica without a client library.

        Args:
            topic: The topic. It is never created.
            partition: The only partition to read. The default is all.
            where: A function that returns whether to include a record.
            node: The node, or its ID, whose own replicas serve the read. The default is the leaders. The call returns
                what a consumer at that node receives before its first empty fetch, and never reads from another node.
                With ``chronik.read.consistency=local``, the result can therefore be stale.
            isolation: ``"read_committed"`` omits aborted transactions and stops at the first open one, as a consumer
                does. ``"read_uncommitted"`` includes both. Transaction markers are never returned.
            missing_ok: Whether to return ``[]`` for a topic that does not exist.

        Returns:
            The records, ordered by partition and offset.

        Raises:
            NotFoundError: The partition does not exist, the topic does not exist and ``missing_ok`` is false, or
                ``node`` has no replica of a requested partition. The message then names the nodes that have one.
            ClusterStateError: ``node`` is not running.
            ClusterTimeoutError: ``node`` could not confirm the read, for example because it is cut off.
            FalsePassError: An open transaction hides committed records.

        Example:
            assert [record.json() for record in cluster.records("orders")] == [{"id": 1}]
            assert len(cluster.records("orders", node=cluster.followers("orders")[0])) == 1
        """
        selection = select_records(self, topic, partition, where, node, isolation)
        options.flag("missing_ok", missing_ok)
        with self._open_client(selection.node) as brokers:
            reader = selection.reader(brokers, self._checkpoint)
            exists = brokers.retry(reader.read)
            if not (exists or missing_ok):
                raise brokers.unknown_topic_error(topic, "create it with create_topic(), or pass missing_ok=True")
            records = reader.all_records()
            if not records:
                misleading_results.warn_of_misspelt_topic(brokers, topic, exists=exists)
            misleading_results.reject_withheld_records(reader, topic)
            if reader.deleted_count and not records and (advanced_ms := self._advanced_ms()):
                misleading_results.warn_of_early_deletion(brokers, topic, advanced_ms)
        return selection.matching(enable_decoding(records, _decode_function(self._registry(), topic)))

    def wait_for_records(
        self,
        topic: str,
        count: int = 1,
        *,
        partition: int | None = None,
        where: Callable[[Record], object] | None = None,
        node: Node | int | None = None,
        isolation: Literal["read_committed", "read_uncommitted"] = "read_committed",
        timeout: Duration = 10,
    ) -> list[Record]:
        """Waits until a topic holds at least ``count`` matching records, and returns as soon as they are committed.

        Alternative:
            Instead of ``node``, prefer a consumer at :attr:`Node.pinned_bootstrap_servers`.

        Args:
            topic: The topic. It need not exist yet, and is never created.
            count: How many records to wait for, including those written before the call.
            partition: The only partition whose records count. The default is all.
            where: A function that returns whether a record counts. It is called once per record.
            node: The node, or its ID, whose own replicas serve the reads, as in :meth:`records`.
            isolation: The isolation level, as in :meth:`records`.
            timeout: How long to wait, in seconds or as a ``timedelta``.

        Returns:
            All matching records, possibly more than ``count``, ordered by partition and offset.

        Raises:
            ClusterTimeoutError: Too few records arrived. The message shows the last ones, and which other topics have
                records. This is a ``TimeoutError``.
            NotFoundError: The topic exists without the partition, or ``node`` has no replica of a requested partition.
            ClusterStateError: ``node`` is not running when the wait begins.

        Example:
            (bill,) = cluster.wait_for_records("bills", where=lambda bill: bill.key == b"alice")
        """
        selection = select_records(self, topic, partition, where, node, isolation)
        with contextlib.closing(create_record_wait(self, selection, count, timeout)) as wait:
            while (records := wait.step()) is None:
                pass
            return records

    def topics(self) -> list[str]:
        """Lists the topics, except internal ones such as ``__consumer_offsets``.

        Returns:
            The names, sorted.

        Example:
            assert cluster.topics() == ["bills", "orders"]
        """
        with self._open_client() as brokers:
            return brokers.topic_names()

    def end_offsets(
        self, topic: str, *, partition: int | None = None, node: Node | int | None = None
    ) -> dict[int, int]:
        """Returns the high watermark of each partition: the offset after its last committed record.

        Alternative:
            Instead of ``node``, prefer a consumer at :attr:`Node.pinned_bootstrap_servers`.

        Args:
            topic: The topic.
            partition: The only partition to look up. The default is all.
            node: The node, or its ID, whose own replicas serve the lookup. The default is the leaders. Unlike a read,
                the lookup passes the read gate with every ``chronik.read.consistency``.

        Returns:
            The end offsets by partition. Transaction markers and aborted records have offsets too.

        Raises:
            NotFoundError: The topic or the partition does not exist, or ``node`` has no replica of a requested
                partition.
            ClusterStateError: ``node`` is not running.

        Example:
            assert cluster.end_offsets("orders") == {0: 2, 1: 0, 2: 1}
        """
        selection = select_records(self, topic, partition, None, node, "read_uncommitted")
        with self._open_client(selection.node) as brokers:
            numbers = select_partitions(topic, brokers.partitions(topic), selection.partition, selection.node)
            ends = list_offsets(brokers, [(topic, number) for number in numbers], LATEST, node=selection.node)
        return {number: end for (_, number), end in sorted(ends.items())}

    def committed(self, group: str) -> dict[tuple[str, int], int]:
        """Returns the offsets that a consumer group has committed.

        Args:
            group: The group id.

        Returns:
            The offset of the next record to read, by topic and partition. Partitions without a commit are omitted.

        Raises:
            NotFoundError: The group does not exist: no consumer has joined it or committed for it.

        Example:
            assert cluster.committed("billing") == {("orders", 0): 2, ("orders", 2): 1}
        """
        options.text("group", group)
        with self._open_client() as brokers:
            return dict(sorted(read_existing_group(brokers, group).offsets.items()))

    def commit(self, group: str, offsets: Mapping[tuple[str, int], int]) -> None:
        """Sets the committed offsets of a consumer group that has no members, and creates the group if necessary.

        Args:
            group: The group id.
            offsets: The offset of the next record to read, by topic and partition, as :meth:`committed` returns it.

        Raises:
            ClusterStateError: The group has members, which would overwrite the offsets.
            NotFoundError: A topic or a partition does not exist.

        Example:
            cluster.commit("billing", {("orders", 0): 2})
        """
        options.text("group", group)
        with self._open_client() as brokers:
            write_offsets(brokers, group, offsets)

    def lag(self, group: str, topic: str | None = None) -> int:
        """Returns how far a consumer group is behind: the end offsets minus the committed offsets.

        A partition without a commit counts from its log start. A partition in which only transaction markers and
        aborted records remain has no lag, so the result is 0 when :meth:`wait_for_group` returns.

        Args:
            group: The group id.
            topic: The only topic to count. The default is every topic that the group has committed offsets for or
                subscribes to. A group with committed offsets keeps its subscription after its members leave.

        Returns:
            The sum over all partitions.

        Raises:
            NotFoundError: The group or the topic does not exist.
            InvalidValueError: ``topic`` is required, because the group has neither members nor committed offsets.

        Example:
            assert cluster.lag("billing") == 0
        """
        options.text("group", group)
        if topic is not None:
            options.text("topic", topic)
        with self._open_client() as brokers:
            return read_lag(brokers, group, topic)

    @functools.cached_property
    def _scopes(self) -> Scopes:
        return Scopes()

    @functools.cached_property
    def _open_transactions(self) -> dict[str, TransactionWriter]:
        return {}

    def _take_checkpoint(self) -> Checkpoint:
        with self._open_client() as brokers:
            self._scopes.latest = checkpoint = brokers.retry(lambda: self._scopes.latest.advance(brokers))
        return checkpoint

    def _advanced_ms(self) -> int:
        """Returns how far ``advance()`` has moved the broker clock, as far as this process knows."""
        return 0

    def _faults_in_effect(self) -> list[str]:
        """Describes the injected faults, as far as this process knows."""
        return []

    def _serialize(
        self, schema: SchemaLike | None, subject: str, argument: str, items: list[Any]
    ) -> Callable[[], list[bytes | None]]:
        """Checks and serializes keys or values. The result registers their schema, if any, and returns their bytes."""
        if schema is None:
            serialized = serialization.all_to_bytes(argument, items)
            return lambda: serialized
        if (registry := self._registry()) is None:
            raise ClusterStateError("a schema needs a Schema Registry; create the cluster with schema_registry=True")
        return EncodedColumn(registry, schema, subject, argument, items).framed

    @contextlib.contextmanager
    def _open_client(self, node: int | None = None) -> Iterator[Brokers]:
        brokers = self._connect(CALL_SECONDS)
        try:
            yield brokers
        except RetryTimeoutError as error:
            advice = summaries.format_timeout_advice(self._faults_in_effect(), node)
            raise ClusterTimeoutError(f"{error.failure}: {advice}") from None
        finally:
            brokers.close()

    @contextlib.contextmanager
    def _writer(self, topic: str) -> Iterator[TopicWriter]:
        """Yields a writer for exclusive use by one call, and caches it afterwards unless the call has failed."""
        # The key includes the process id, because the child of a fork must not reuse its parent's sequence numbers.
        key = (os.getpid(), topic)
        with self._open_client() as brokers:
            writer = self._writers.pop(key, None)
            if writer is None:
                self._before_first_write(brokers, topic)
                writer = TopicWriter(brokers, topic)
            else:
                writer.resume(brokers)
            yield writer
        if len(self._writers) >= _WRITERS_KEPT_MAX:
            self._writers.clear()
        self._writers[key] = writer

    @contextlib.contextmanager
    def _transaction(self, topic: str, state: str, values: list[Any]) -> Iterator[TopicWriter]:
        """Yields the writer of the topic's open transaction or of a new one, and leaves the transaction in a state."""
        with self._open_client() as brokers:
            if (writer := self._open_transactions.pop(topic, None)) is not None:
                writer.resume(brokers)
            if writer is None or not writer.is_open():
                if not values and state != "aborted":
                    raise InvalidValueError(
                        f"values is empty, and topic {topic!r} has no open transaction; pass values"
                    )
                self._before_first_write(brokers, topic)
                writer = TransactionWriter(brokers, topic)
            try:
                yield writer
            except KafkaError:
                writer.end(commits=False)
                raise
            if state == "open":
                self._open_transactions[topic] = writer
            else:
                writer.end(commits=state == "committed")

    def _abort_transactions(self, *, keeps: Collection[str]) -> None:
        for topic in self._open_transactions.keys() - keeps:
            # The topic may have been deleted.
            with contextlib.suppress(NotFoundError):
                self.produce_many(topic, [], transaction="aborted")

    def _before_first_write(self, brokers: Brokers, topic: str) -> None:
        """Called before a write that may auto-create the topic."""


def select_records(
    cluster: Records,
    topic: str,
    partition: int | None,
    where: Callable[[Record], object] | None,
    node: Node | int | None,
    isolation: str,
) -> Selection:
    """Validates the arguments that ``records`` and ``wait_for_records`` share."""
    options.text("topic", topic)
    level = _ISOLATION_LEVELS[options.choice("isolation", isolation, tuple(_ISOLATION_LEVELS))]
    _validate_predicate(where)
    if isinstance(cluster, RuntimeHandle):
        read = runtime_of(cluster).topics_read
        read[topic] = read.get(topic) or where is None
    id = None if node is None else cluster._replica_id(node)  # noqa: SLF001
    return Selection(topic, _validate_partition(partition), where, id, level)


def record_filter(
    where: Callable[[Record], object], registry: Registry | None
) -> Callable[[list[Record]], list[Record]]:
    """Returns a function that applies ``where`` to the records of one batch."""
    _validate_predicate(where)

    def matching(records: list[Record]) -> list[Record]:
        topic = records[0].topic if records else ""
        selection = Selection(topic, None, where, None, READ_UNCOMMITTED)
        return selection.matching(enable_decoding(records, _decode_function(registry, topic)))

    return matching


def _validate_predicate(where: object) -> None:
    if where is not None and not callable(where):
        raise InvalidTypeError(f"where={where!r} is not callable; expected a function that takes a Record")


def create_record_wait(cluster: Records, selection: Selection, count: int, timeout: Duration) -> RecordWait:
    """Validates the other arguments of ``wait_for_records`` and starts the wait."""
    if count == 0:
        raise InvalidValueError(
            "count=0 would return immediately; to assert that nothing arrived, first wait until the application has "
            f"handled its input, for example with wait_for_group(), and then assert records({selection.topic!r}) == []"
        )
    options.integer("count", count, 1, _INT32_MAX)
    seconds = duration("timeout", timeout, 0.0, options.TIMEOUT_SECONDS_MAX)
    decode = _decode_function(cluster._registry(), selection.topic)  # noqa: SLF001
    # A slow leader is replaced by another, but only the chosen node can respond for itself.
    response_seconds = WAIT_RESPONSE_SECONDS if selection.node is None else max(WAIT_RESPONSE_SECONDS, seconds)
    brokers = connect_function(cluster)(response_seconds)
    kept = runtime_of(cluster).kept_reader() if isinstance(cluster, RuntimeHandle) else None
    return RecordWait(brokers, selection, count, seconds, decode, cluster._checkpoint, cluster._faults_in_effect, kept)  # noqa: SLF001


def connect_function(cluster: Records) -> Callable[[float], Brokers]:
    """Returns a function that connects to a cluster of any kind, with a timeout in seconds."""
    return cluster._connect  # noqa: SLF001


def scopes_of(cluster: Records) -> Scopes:
    """Returns the scopes of a cluster of any kind."""
    return cluster._scopes  # noqa: SLF001


def _decode_function(registry: Registry | None, topic: str) -> DecodeFunction | None:
    """Returns a new decoder for the records of one call, because ids are reused after a reset or a restore."""
    if registry is None:
        return None
    return Decoder(registry, topic).decode


def _validate_partition(partition: int | None) -> int | None:
    return None if partition is None else options.integer("partition", partition, 0, _INT32_MAX)
