"""Short descriptions of topics, records and groups, for error messages and failure reports. Nothing here retries."""

import contextlib
import itertools
import re
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from .._kafka.client.brokers import Brokers
from .._kafka.client.offsets import try_list_offsets
from .._kafka.protocol.messages import EARLIEST, LATEST
from ..errors import ChronikError, DecodeError, InvalidValueError, NotFoundError
from ..record import Record, decode_function_of, may_have_schema
lazy from .._kafka.client import coordinator

RECORDS_SHOWN_MAX: Final = 5
OUTPUT_LINES_MAX: Final = 200
_LINE_CHARACTERS_MAX: Final = 1000
_COLOUR: Final = r"\x1b\[[0-9;]*m"
_HEADERS_SHOWN_MAX: Final = 4
_FIELD_BYTES_SHOWN_MAX: Final = 200
_DECODED_CHARACTERS_SHOWN_MAX: Final = 400


def printable(text: str) -> str:
    """Escapes control characters, which could otherwise forge lines or send commands to a terminal."""
    return "".join(character if character.isprintable() else ascii(character)[1:-1] for character in text)


def format_timeout_advice(faults: Sequence[str], node: int | None) -> str:
    """Returns the probable cause of a timeout and its remedy, for a request to the leaders or to the chosen node."""
    advice = "check that a majority of the nodes is running and connected"
    if node is not None:
        advice += (
            f", and that node {node} is neither frozen nor cut off from the leader; a round trip between the two "
            "must take less than chronik.fetch.follower.max.wait.ms"
        )
    return f"in effect: {'; '.join(map(printable, faults))}. End the fault, or {advice}" if faults else advice


def output_lines(output: str) -> list[str]:
    """Returns the last lines of a process's output, with their control characters escaped."""
    lines = output.expandtabs().splitlines()
    omitted = [f"({len(lines) - OUTPUT_LINES_MAX:,} earlier lines left out)"] if len(lines) > OUTPUT_LINES_MAX else []
    shown = [re.sub(_COLOUR, "", line) for line in lines[-OUTPUT_LINES_MAX:]]
    shown = [line[:_LINE_CHARACTERS_MAX] + (" [...]" if len(line) > _LINE_CHARACTERS_MAX else "") for line in shown]
    return [*omitted, *map(printable, shown)] or ["(no output)"]


def format_last_records(records: Sequence[Record]) -> list[str]:
    """Returns a line for each of the newest records, oldest first.

    Keys and values with a schema are shown as ``Record.decode`` returns them.
    """
    newest = sorted(records, key=lambda record: (record.timestamp_ms, record.offset, record.partition))
    shown = newest[-RECORDS_SHOWN_MAX:]
    decoded = _decode_parts(shown)
    return [_format_record(record, decoded) for record in shown]


def offset_ranges(brokers: Brokers, partitions: Iterable[tuple[str, int]]) -> dict[str, dict[int, range]]:
    """Returns the range from the log start offset to the end offset of each partition, by topic."""
    requested = sorted(partitions)
    starts, ends = (try_list_offsets(brokers, requested, edge) for edge in (EARLIEST, LATEST))
    topics: dict[str, dict[int, range]] = {}
    for topic, number in requested:
        topics.setdefault(topic, {})[number] = range(starts[topic, number], ends[topic, number])
    return topics


def group_names(brokers: Brokers) -> list[str]:
    """Returns the groups of all coordinators that respond."""
    names: set[str] = set()
    with contextlib.suppress(ChronikError):
        brokers.metadata([])
    for node in brokers.nodes:
        with contextlib.suppress(ChronikError):
            names.update(coordinator.group_names(brokers, node))
    return sorted(names)


def _decode_parts(records: Sequence[Record]) -> dict[tuple[Record, str], str]:
    """Returns the decoded text of each ``"key"`` and ``"value"`` that has a known schema."""
    texts = {}
    for record, part in itertools.product(records, ("key", "value")):
        decode = decode_function_of(record)
        if decode is None or not may_have_schema(record, part):
            continue
        try:
            text = repr(decode(record, part, getattr(record, part), retry=False))
        except DecodeError, InvalidValueError, NotFoundError:
            continue
        except KeyboardInterrupt:
            raise
        except BaseException:
            # The registry is unavailable, so further requests would only delay the message. For an external cluster
            # without one, this is `pytest.skip`, which must not replace the failure that is being described.
            break
        rest = f"... ({len(getattr(record, part)):,} bytes)" if len(text) > _DECODED_CHARACTERS_SHOWN_MAX else ""
        texts[record, part] = text[:_DECODED_CHARACTERS_SHOWN_MAX] + rest
    return texts


def _format_record(record: Record, decoded: Mapping[tuple[Record, str], str]) -> str:
    parts = [f"partition {record.partition} offset {record.offset}:"]
    if record.key is not None:
        parts.append(f"key={decoded.get((record, 'key')) or _format_field(record.key)}")
    parts.append(f"value={decoded.get((record, 'value')) or _format_field(record.value)}")
    if record.headers:
        shown = [
            f"{name[:_FIELD_BYTES_SHOWN_MAX]!r}: {_format_field(value)}"
            for name, value in record.headers[:_HEADERS_SHOWN_MAX]
        ]
        more = ["..."] if len(record.headers) > len(shown) else []
        parts.append(f"headers={{{', '.join(shown + more)}}}")
    return " ".join(parts)


def _format_field(data: bytes | None) -> str:
    """Returns a bytes literal, because a test must compare the field with bytes. It escapes control characters."""
    if data is None or len(data) <= _FIELD_BYTES_SHOWN_MAX:
        return repr(data)
    return f"{data[:_FIELD_BYTES_SHOWN_MAX]!r}... ({len(data):,} bytes)"
