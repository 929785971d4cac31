"""``chronik consume``: prints records as text or JSON, and reports which replica served them."""

import contextlib
import os
import sys
from argparse import Namespace
from collections import Counter
from collections.abc import Iterator

from .._chronik import format_size
from .._common.counts import format_count
from .._formats.record_json import to_json
from .._formats.times import format_local_time
from .._kafka.client.brokers import Brokers, require_partitions
from .._kafka.client.consumer import Consumer
from .._kafka.client.coordinator import GroupState, commit, read_group
from .._kafka.client.fetcher import NO_END, Cursor, FetchedBatch
from .._kafka.client.offsets import BEGINNING, END, Offsets, resolve_position
from .._platform import system
from .._schemas.decoded import DecodedRecord, decode_record
from .._schemas.decoding import Decoder
from ..errors import ChronikError
from ..record import Record
from . import limits
from .registry_connection import configured_url, open_registry
from .terminal import Progress, is_file, json_line, print_lines, print_notice

# The index of each name is its isolation level in the Kafka protocol.
ISOLATION_LEVELS = ("read_uncommitted", "read_committed")


def consume(brokers: Brokers, options: Namespace) -> None:
    """Prints records up to ``--until``, ``--count`` or the current end of the topic; ``--follow`` waits for more."""
    isolation = ISOLATION_LEVELS.index(options.isolation)
    options.follow = options.follow or (options.start == END and options.until is None)
    with (
        _open_decoder(brokers, options) as decoder,
        contextlib.closing(Consumer(brokers, options.topic, options.at, isolation, print_notice)) as consumer,
    ):
        require_partitions(options.topic, options.partitions, len(consumer.partitions))
        state = None if options.group is None else read_group(brokers, options.group)
        if state is not None:
            state.require_empty()
        consumer.cursors = _initial_cursors(
            brokers, options.partitions or list(consumer.partitions), state, isolation, options
        )
        printer = _Printer(brokers, decoder, options)
        try:
            _read_and_commit(brokers, consumer, printer, state, options)
        except KeyboardInterrupt:
            printer.print_summary()
            raise
        printer.print_summary()


@contextlib.contextmanager
def _open_decoder(brokers: Brokers, options: Namespace) -> Iterator[Decoder | None]:
    if options.raw or (url := configured_url(options.schema_registry)) is None:
        yield None
    else:
        with open_registry(url, brokers.settings) as registry:
            yield Decoder(registry, options.topic, limits.SCHEMA_RETRY_SECONDS)


def _initial_cursors(
    brokers: Brokers, partition_ids: list[int], state: GroupState | None, isolation: int, options: Namespace
) -> dict[int, Cursor]:
    keys = [(options.topic, partition_id) for partition_id in partition_ids]
    starts = resolve_position(brokers, keys, options.start or BEGINNING, isolation)
    if state is not None and options.start is None:
        starts |= state.offsets
        for (topic, partition_id), end in resolve_position(
            brokers, keys, END, ISOLATION_LEVELS.index("read_uncommitted")
        ).items():
            if starts[topic, partition_id] > end:
                raise ChronikError(
                    f"group {options.group!r} has committed offset {starts[topic, partition_id]} "
                    f"of {topic}/{partition_id}, "
                    f"which ends at {end}; choose a start position with --from"
                )
    ends = (
        dict.fromkeys(keys, NO_END)
        if options.follow
        else resolve_position(brokers, keys, options.until or END, isolation)
    )
    return {key[1]: Cursor(starts[key], ends[key]) for key in keys}


def _read_and_commit(
    brokers: Brokers, consumer: Consumer, printer: _Printer, state: GroupState | None, options: Namespace
) -> None:
    cursors, remaining = consumer.cursors, options.count or NO_END
    total = (
        None
        if options.follow
        else min(remaining, sum(max(0, cursor.end - cursor.offset) for cursor in cursors.values()))
    )
    committed: Offsets = {}
    # The progress bar is shown only if the output goes to a file. Otherwise it could be mixed in with the records.
    with Progress("reading", "record", total, enabled=is_file(sys.stdout) and not options.quiet) as progress:
        while remaining and not consumer.is_done():
            for batch in consumer.poll():
                del batch.records[remaining:]
                printer.show(batch)
                progress.show(printer.counts.total())
                remaining -= len(batch.records)
                if not remaining:
                    cursors[batch.partition].offset = batch.records[-1].offset + 1
                    break
            # Commit only records that have been written to the output.
            sys.stdout.flush()
            if state is not None:
                offsets = {(options.topic, partition_id): cursor.offset for partition_id, cursor in cursors.items()}
                if offsets != committed:
                    commit(brokers, state.group, offsets)
                    committed = offsets
            if options.follow and not options.partitions:
                cursors |= {
                    partition_id: Cursor(0, NO_END) for partition_id in consumer.partitions.keys() - cursors.keys()
                }


class _Printer:
    """Prints records, and counts them by the replica that served them."""

    def __init__(self, brokers: Brokers, decoder: Decoder | None, options: Namespace) -> None:
        self._brokers, self._decoder, self._options = brokers, decoder, options
        self._is_terminal = system.is_terminal(sys.stdout)
        self.counts: Counter[str] = Counter()

    def show(self, batch: FetchedBatch) -> None:
        options = self._options
        rack = self._brokers.nodes.get(batch.node, {}).get("rack")
        details = ", ".join(filter(None, [rack, "follower" if batch.is_follower else None]))
        replica = f"node {batch.node} ({details})" if details else f"node {batch.node}"
        self.counts[replica] += len(batch.records)
        if options.json:
            for record in batch.records:
                fields = to_json(options.topic, batch.partition, batch.node, record)
                if self._decoder is not None:
                    fields |= self._decode(record).json_fields()
                sys.stdout.buffer.write(json_line(fields))
        elif options.verbose or (self._is_terminal and not (options.quiet or options.key_separator)):
            for decoded in map(self._decode, batch.records):
                errors = (f"  error   cannot decode the {part}: {reason}" for part, reason in decoded.errors.items())
                print_lines(*_format_verbose(batch.partition, replica, decoded.printable()), *errors)
        else:
            records = batch.records if self._decoder is None else self._decode_with_notices(batch)
            if self._is_terminal:
                print_lines(*(_format_bytes(self._format_plain(record)) for record in records))
            else:
                sys.stdout.buffer.writelines(self._format_plain(record) + b"\n" for record in records)

    def _decode(self, record: Record) -> DecodedRecord:
        if self._decoder is None:
            return DecodedRecord(record, {}, {})
        # The environment variable also applies to topics without schemas, so only the option implies that there is one.
        return decode_record(self._decoder, record, requires_schema=bool(self._options.schema_registry))

    def _decode_with_notices(self, batch: FetchedBatch) -> Iterator[Record]:
        for decoded in map(self._decode, batch.records):
            for part, reason in decoded.errors.items():
                if part == "value" or self._options.key_separator:
                    position = f"offset {decoded.record.offset} of {self._options.topic}/{batch.partition}"
                    print_notice(f"cannot decode the {part} at {position}: {reason}")
            yield decoded.printable()

    def _format_plain(self, record: Record) -> bytes:
        separator: str | None = self._options.key_separator
        return ((record.key or b"") + os.fsencode(separator) if separator else b"") + (record.value or b"")

    def print_summary(self) -> None:
        if self._options.quiet:
            return
        text = f"read {format_count(self.counts.total(), 'record')} from {self._options.topic}"
        if len(self.counts) == 1:
            text += f", served by {min(self.counts)}"
        elif self.counts:
            text += ": " + ", ".join(f"{count:,} served by {replica}" for replica, count in sorted(self.counts.items()))
        elif not self._options.follow:
            text += "; use --follow to wait for new records"
        print_notice(text)


def _format_verbose(partition: int, replica: str, record: Record) -> list[str]:
    lines = [f"partition {partition}  offset {record.offset}  {format_local_time(record.timestamp_ms)}  {replica}"]
    if record.key is not None:
        lines.append(f"  key     {_format_bytes(record.key)}")
    lines += [f"  header  {name}={_format_bytes(value)}" for name, value in record.headers]
    return [*lines, f"  value   {_format_bytes(record.value)}"]


def _format_bytes(data: bytes | None) -> str:
    if data is None:
        return "(null)"
    text = data[: limits.SHOWN_BYTES_MAX].decode(errors="backslashreplace")
    return (
        text
        if len(data) <= limits.SHOWN_BYTES_MAX
        else f"{text}... ({format_size(len(data))}; use --json for all of it)"
    )
