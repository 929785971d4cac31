"""Reads the JSON and CSV exports of Kafka web consoles: Kafbat UI, Redpanda Console, Confluent's consoles and AKHQ.

Each reader returns the fields of ``record_json``, and raises ValueError if the input is not of its console.
"""

import base64
import contextlib
import itertools
import json
import re
from collections.abc import Callable, Iterator
from typing import Any

from .._common import exact_json
from .._kafka.protocol.messages import FieldDict
from . import limits
from .lines import Line, LineError
from .record_json import header_pairs, record_fields
from .tables import read_rows

# Kafbat UI omits the key, the value and the headers if a record has none.
_KAFBAT_POSITION = {"Partition", "Offset", "Timestamp"}
_KAFBAT_FIELDS = _KAFBAT_POSITION | {"Key", "Value", "Headers"}
# Kafbat UI puts an apostrophe before a CSV cell that a spreadsheet would take for a formula.
_FORMULA_GUARD = re.compile(r"\A'(?=[=+\-@\t\r])")
_REDPANDA_FIELDS = {"partitionID", "offset", "timestamp", "key", "value"}
# Redpanda Console writes an empty CSV cell for these values, which JavaScript treats as false. Their sizes differ.
_FALSY_BY_SIZE = {1: "0", 5: "false"}
_STRING_OR_SEMICOLON = re.compile(r'("[^"\\]*(?:\\.[^"\\]*)*"?)|;')
_QUOTED_CELL = re.compile(r'"[^"]*(?:""[^"]*)*"')
_CONFLUENT_MARKS = {"exceededFields", "exceeded_fields", "__confluent_index"}
_AKHQ_FIELDS = {"partition", "offset", "timestamp", "keySchemaId", "valueSchemaId"}
# The CSV columns that hold a number or a JSON structure, in lower case.
_JSON_COLUMNS = {"partition", "partitionid", "partition_id", "offset", "headers", "exceededfields", "exceeded_fields"}


def from_row(row: dict[str, str]) -> FieldDict:
    """Converts a CSV row to the fields of the corresponding JSON export. An empty cell is null."""
    fields: FieldDict = {name: cell or None for name, cell in row.items()}
    for name, cell in row.items():
        if cell and name.lower() in _JSON_COLUMNS:
            try:
                fields[name] = json.loads(cell)
            except ValueError, RecursionError:
                raise ValueError(f"the cell {name!r} is not JSON; export the records again") from None
    return fields


def is_kafbat(fields: FieldDict) -> bool:
    return _KAFBAT_POSITION <= fields.keys() <= _KAFBAT_FIELDS


def read_kafbat(fields: FieldDict) -> FieldDict:
    if not (is_kafbat(fields) or ("Value" in fields and fields.keys() <= _KAFBAT_FIELDS)):
        raise ValueError(f"expected the fields that Kafbat UI saves: {', '.join(sorted(_KAFBAT_FIELDS))}")
    headers = fields.get("Headers") or {}
    if not isinstance(headers, dict):
        raise ValueError('"Headers" is invalid; expected {"name": "value"}')
    return record_fields(
        fields.get("Key"), fields.get("Value"), headers.items(), fields.get("Partition"), fields.get("Timestamp")
    ) | {"offset": fields.get("Offset")}


def from_kafbat_row(row: dict[str, str]) -> FieldDict:
    return from_row({name: _FORMULA_GUARD.sub("", cell) for name, cell in row.items()})


def is_redpanda(fields: FieldDict) -> bool:
    return fields.keys() >= _REDPANDA_FIELDS and bool(fields.keys() & {"isTransactional", "valueSize"})


def read_redpanda(fields: FieldDict) -> FieldDict:
    if not fields.keys() >= _REDPANDA_FIELDS:
        raise ValueError(f"expected the fields that Redpanda Console saves: {', '.join(sorted(_REDPANDA_FIELDS))}")
    key, value = (_redpanda_data(part, fields[part]) for part in ("key", "value"))
    headers = [(name, _redpanda_data("header", data)) for name, data in header_pairs(fields.get("headers"))]
    decoded = {
        f"{part}_decoded": fields[part].get("payload")
        for part in ("key", "value")
        if fields[part] and fields[part].get("schemaId") and fields[part].get("rawPayload")
    }
    record = record_fields(key, value, headers, fields["partitionID"], fields["timestamp"])
    return record | decoded | {"offset": fields["offset"]}


def _redpanda_data(part: str, described: Any) -> bytes | None:
    """Returns the bytes of a key, a value or a header, which Redpanda Console describes with an object."""
    if not isinstance(described, dict | None):
        raise ValueError(f'the {part} is invalid; expected an object with a "payload"')
    if described is None or described.get("isPayloadNull") or described.get("encoding") in ("null", "none"):
        return None
    if raw := described.get("rawPayload"):
        return _from_base64("rawPayload", raw)
    payload, size = described.get("payload", ""), described.get("size")
    if payload == "" and size and size != len('""'):
        raise ValueError(f"the export omits the {part}, which has {size} bytes; save it as JSON with its raw data")
    if described.get("encoding") == "uint" and size in (1, 2, 4, 8):
        with contextlib.suppress(TypeError, ValueError, OverflowError):
            return int(payload).to_bytes(size, "big")
    as_json = exact_json.dumps(payload).encode()
    if not isinstance(payload, str):
        return as_json
    # The console removes the quotes of a value that is a JSON string, and adds quotes to a header. The size of the
    # original shows whether either has happened.
    spellings = [payload.encode(), as_json]
    if isinstance(unquoted := _parse_or_keep(payload), str):
        spellings.append(unquoted.encode())
    return next((data for data in spellings if len(data) == size), spellings[-1 if part == "header" and size else 0])


def read_redpanda_rows(
    lines: Iterator[Line], delimiter: str | None, warn: Callable[[str], None]
) -> Iterator[tuple[int, dict[str, str]]]:
    """Yields the rows of Redpanda Console's CSV, which has no quoting, and has semicolons in place of commas."""
    has_warned = False
    for line_number, row in _read_unquoted_rows(lines, delimiter, warn):
        for part in row.keys() & {"key", "value"}:
            with_commas = _STRING_OR_SEMICOLON.sub(lambda token: token[1] or ",", row[part])
            if isinstance(_parse_or_keep(with_commas), dict | list):
                row[part] = with_commas
            if ";" in row[part] and not has_warned:
                has_warned = True
                warn(
                    f"line {line_number} contains a semicolon, which Redpanda Console also writes in place of a comma; "
                    "save the records as JSON"
                )
        yield line_number, row


def _read_unquoted_rows(
    lines: Iterator[Line], delimiter: str | None, warn: Callable[[str], None]
) -> Iterator[tuple[int, dict[str, str]]]:
    header = next(lines)
    if not re.fullmatch(r"\w+(,\w+)+\s*", header[1]):
        # A spreadsheet has saved the file again, as ordinary CSV.
        yield from read_rows(itertools.chain([header], lines), delimiter, None, warn)
        return
    names = header[1].strip().split(",")
    for line_number, line in lines:
        if not line.strip(", \r\n"):
            continue
        # A line break in a value continues the row.
        parts, commas, size = [line], line.count(","), len(line)
        while commas < len(names) - 1 and size <= limits.RECORD_BYTES_MAX and (more := next(lines, (0, ""))[1]):
            parts.append(more)
            commas, size = commas + more.count(","), size + len(more)
        cells = "".join(parts).rstrip("\r\n").split(",")
        if len(cells) != len(names):
            raise LineError(
                line_number, f"the row has {len(cells)} fields, but the header has {len(names)}; export it again"
            )
        unquoted = (cell[1:-1].replace('""', '"') if _QUOTED_CELL.fullmatch(cell) else cell for cell in cells)
        yield line_number, dict(zip(names, unquoted, strict=True))


def from_redpanda_row(row: dict[str, str]) -> FieldDict:
    fields = from_row(row)
    for part in row.keys() & {"key", "value"}:
        size = int(text) if (text := row.get(f"{part}Size", "")).isdecimal() else 0
        payload = row[part] or _FALSY_BY_SIZE.get(size, "")
        fields[part] = {"payload": payload, "size": size} if payload or size else None
    return fields


def is_confluent(fields: FieldDict) -> bool:
    return fields.keys() >= {"offset", "timestamp", "value"} and bool(fields.keys() & _CONFLUENT_MARKS)


def read_confluent(fields: FieldDict) -> FieldDict:
    if "value" not in fields or not fields.keys() & {"timestampType", "timestamp_type", *_CONFLUENT_MARKS}:
        raise ValueError('expected an object with a "value" and a "timestampType", as Confluent exports it')
    exceeded = fields.get("exceededFields") or fields.get("exceeded_fields")
    if any(exceeded.values()) if isinstance(exceeded, dict) else exceeded:
        raise ValueError("the record is too large for the export; dump the topic with `chronik consume --json`")
    key, value = (_confluent_data(fields.get(part)) for part in ("key", "value"))
    partition = fields.get("partition", fields.get("partition_id"))
    headers = header_pairs(fields.get("headers"), "stringValue")
    return record_fields(key, value, headers, partition, fields.get("timestamp")) | {"offset": fields.get("offset")}


def _confluent_data(data: Any) -> Any:
    return _from_base64("__raw__", data["__raw__"]) if _is_raw(data) else data


def _is_raw(data: Any) -> bool:
    return isinstance(data, dict) and data.keys() == {"__raw__"}


def from_confluent_row(row: dict[str, str]) -> FieldDict:
    fields = from_row(row)
    for part in row.keys() & {"key", "value"}:
        # The text of any other JSON value already is the record's data.
        if row[part] and (isinstance(parsed := _parse_or_keep(row[part]), str | None) or _is_raw(parsed)):
            fields[part] = parsed
    return fields


def is_akhq(fields: FieldDict) -> bool:
    return fields.keys() >= _AKHQ_FIELDS


def read_akhq(fields: FieldDict) -> FieldDict:
    if not is_akhq(fields):
        raise ValueError(f"expected the fields that AKHQ downloads: {', '.join(sorted(_AKHQ_FIELDS))}")
    if fields.get("truncated"):
        raise ValueError("AKHQ has truncated the record; download the query result instead")
    time = fields["timestamp"]
    # A number is in seconds. `jq` removes the fraction of a whole second.
    time = round(time * 1000) if isinstance(time, int | float) and abs(time) < 1 << 63 else time
    headers = header_pairs(fields.get("headers"))
    record = record_fields(fields.get("key"), fields.get("value"), headers, fields["partition"], time)
    return record | {"offset": fields["offset"]}


def _parse_or_keep(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError, RecursionError:
        return text


def _from_base64(name: str, text: Any) -> bytes:
    try:
        return base64.b64decode(text, validate=True)
    except TypeError, ValueError:
        raise ValueError(f'"{name}" is not valid Base64; export the records again') from None
