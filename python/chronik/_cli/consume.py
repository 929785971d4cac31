"""``chronik consume``: prints records as text or JSON, and reports which replica served them."""

from __future__ import annotations

import contextlib
import os
import sys
from argparse import Namespace
from collections import Counter

from .._formats.record_json import to_json
from .._formats.times import local_time
from .._kafka.client.brokers import Brokers, require_partitions
from .._kafka.client.consumer import NO_END, Consumer, Cursor, Served
from .._kafka.client.coordinator import GroupState, commit, read_group
from .._kafka.client.offsets import BEGINNING, END, Offsets, resolve
from .._kafka.protocol.batch import Record
from ..errors import ChronikError
from . import limits
from .terminal import Progress, counted, format_size, is_file, json_line, note, print_lines

# In the order of Kafka's numbers.
ISOLATION_LEVELS = ("read_uncommitted", "read_committed")


def consume(brokers: Brokers, options: Namespace) -> None:
    """Prints records up to the current end of the topic, or indefinitely with ``--follow``."""
    isolation = ISOLATION_LEVELS.index(options.isolation)
    options.follow = options.follow or (options.start == END and options.until is None)
    with contextlib.closing(Consumer(brokers, options.topic, options.at, isolation, note)) as consumer:
        require_partitions(options.topic, options.partitions, len(consumer.partitions))
        state = None if options.group is None else read_group(brokers, options.group)
        if state is not None:
            state.require_empty()
        consumer.cursors = _cursors(brokers, options.partitions or list(consumer.partitions), state, isolation, options)
        printer = _Printer(brokers, options)
        try:
            _read(brokers, consumer, printer, state, options)
        except KeyboardInterrupt:
            printer.sum_up()
            raise
        printer.sum_up()


def _cursors(
    brokers: Brokers, numbers: list[int], state: GroupState | None, isolation: int, options: Namespace
) -> dict[int, Cursor]:
    keys = [(options.topic, number) for number in numbers]
    starts = resolve(brokers, keys, options.start or BEGINNING, isolation)
    if state is not None and options.start is None:
        starts |= state.offsets
        for (topic, number), end in resolve(brokers, keys, END, ISOLATION_LEVELS.index("read_uncommitted")).items():
            if starts[topic, number] > end:
                raise ChronikError(
                    f"group {options.group!r} has committed offset {starts[topic, number]} of {topic}/{number}, "
                    f"which ends at {end}; choose a start position with --from"
                )
    ends = dict.fromkeys(keys, NO_END) if options.follow else resolve(brokers, keys, options.until or END, isolation)
    return {key[1]: Cursor(starts[key], ends[key]) for key in keys}


def _read(
    brokers: Brokers, consumer: Consumer, printer: _Printer, state: GroupState | None, options: Namespace
) -> None:
    cursors, left = consumer.cursors, options.count or NO_END
    total = (
        None if options.follow else min(left, sum(max(0, cursor.end - cursor.offset) for cursor in cursors.values()))
    )
    committed: Offsets = {}
    # If the records may reach a terminal, a progress bar would be mixed in with them.
    with Progress("reading", "record", total, enabled=is_file(sys.stdout) and not options.quiet) as progress:
        while left and not consumer.is_done():
            for served in consumer.poll():
                del served.records[left:]
                printer.show(served)
                progress.show(printer.counts.total())
                left -= len(served.records)
                if not left:
                    cursors[served.partition].offset = served.records[-1].offset + 1
                    break
            # Commit only records that have been written to the output.
            sys.stdout.flush()
            if state is not None:
                offsets = {(options.topic, number): cursor.offset for number, cursor in cursors.items()}
                if offsets != committed:
                    commit(brokers, state.group, offsets)
                    committed = offsets
            if options.follow and not options.partitions:
                cursors |= {number: Cursor(0, NO_END) for number in consumer.partitions.keys() - cursors.keys()}


class _Printer:
    """Prints records, and counts them by the replica that served them."""

    def __init__(self, brokers: Brokers, options: Namespace) -> None:
        self._brokers, self._options = brokers, options
        self._is_terminal = sys.stdout.isatty()
        self.counts: Counter[str] = Counter()

    def show(self, served: Served) -> None:
        options = self._options
        rack = self._brokers.nodes.get(served.node, {}).get("rack")
        facts = ", ".join(filter(None, [rack, "follower" if served.is_follower else None]))
        replica = f"node {served.node} ({facts})" if facts else f"node {served.node}"
        self.counts[replica] += len(served.records)
        if options.json:
            fields = (to_json(options.topic, served.partition, served.node, record) for record in served.records)
            sys.stdout.buffer.writelines(map(json_line, fields))
        elif options.verbose or (self._is_terminal and not (options.quiet or options.key_separator)):
            for record in served.records:
                print_lines(*_described(served.partition, replica, record))
        elif self._is_terminal:
            print_lines(*(_shown(self._plain(record)) for record in served.records))
        else:
            sys.stdout.buffer.writelines(self._plain(record) + b"\n" for record in served.records)

    def _plain(self, record: Record) -> bytes:
        separator: str | None = self._options.key_separator
        return ((record.key or b"") + os.fsencode(separator) if separator else b"") + (record.value or b"")

    def sum_up(self) -> None:
        if self._options.quiet:
            return
        text = f"read {counted(self.counts.total(), 'record')} from {self._options.topic}"
        if len(self.counts) == 1:
            text += f", served by {min(self.counts)}"
        elif self.counts:
            text += ": " + ", ".join(f"{count:,} served by {replica}" for replica, count in sorted(self.counts.items()))
        elif not self._options.follow:
            text += "; use --follow to wait for new records"
        note(text)


def _described(partition: int, replica: str, record: Record) -> list[str]:
    lines = [f"partition {partition}  offset {record.offset}  {local_time(record.timestamp_ms)}  {replica}"]
    if record.key is not None:
        lines.append(f"  key     {_shown(record.key)}")
    lines += [f"  header  {name}={_shown(value)}" for name, value in record.headers]
    return [*lines, f"  value   {_shown(record.value)}"]


def _shown(data: bytes | None) -> str:
    if data is None:
        return "(null)"
    text = data[: limits.SHOWN_BYTES_MAX].decode(errors="backslashreplace")
    return (
        text
        if len(data) <= limits.SHOWN_BYTES_MAX
        else f"{text}... ({format_size(len(data))}; use --json for all of it)"
    )
