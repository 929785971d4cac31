"""Reads the input file of ``Cluster.load``, and encodes its records with their schemas."""

import os
import re
from collections.abc import Mapping, Sequence
from typing import Final

from .._common.false_passes import warn_of_false_pass
from .._formats import limits
from .._formats.lines import LineError
from .._formats.records import FORMATS, InputOptionError, InputOptions, RecordReader
from .._kafka.client.producer import NewRecord
from .._schemas.registry import Registry
from .._schemas.texts import FileText, TextColumn
from ..errors import ClusterStateError, InvalidTypeError, InvalidValueError, SystemRefusedError
from ..schema import SchemaLike
from . import options

_SKIP_LINES_MAX: Final = 1 << 31
# The errors of `_formats` refer to the flags of `chronik produce`. These patterns find the flags, so that they can be
# replaced with the keyword arguments of `load`.
_FLAG_NAMES: Final = "|".join(name.replace("_", "-") for name in InputOptions._fields)
_FLAG: Final = re.compile(
    rf"--format ({'|'.join(FORMATS)})(?![\w-])|--columns ([\w,]*value)\b|--({_FLAG_NAMES})(?![\w-])"
)


def read_file(
    path: str | os.PathLike[str],
    file_options: InputOptions,
    topic: str,
    registry: Registry | None,
    schemas: Mapping[str, SchemaLike | None],
) -> list[NewRecord]:
    """Returns all records of a file, so that an error in it is raised before anything is written.

    ``schemas`` has the schemas of the ``"key"`` and the ``"value"``. They are registered if the whole file is valid.
    """
    given = {part: schema for part, schema in schemas.items() if schema is not None}
    if given and registry is None:
        raise ClusterStateError("a schema needs a Schema Registry; create the cluster with schema_registry=True")
    records, format = _parse_file(path, file_options._replace(decoded_parts=tuple(given)))
    if not given or registry is None:
        return records
    columns = {}
    for part, schema in given.items():
        is_row = format == "csv" and part == "value"
        texts = [
            None if (data := getattr(record, part)) is None else FileText(record.number, data, is_row)
            for record in records
        ]
        argument = f"cannot load {os.fsdecode(path).replace('{', '{{').replace('}', '}}')}: line {{}}: the {part}"
        columns[part] = TextColumn(registry, schema, f"{topic}-{part}", argument, texts)
    framed = {part: column.framed() for part, column in columns.items()}
    # Such a header names a schema of the cluster that was dumped, and would take precedence over the new prefix.
    stale_headers = {f"__{part}_schema_id" for part in given}
    return [
        record._replace(
            key=framed["key"][index] if "key" in framed else record.key,
            value=framed["value"][index] if "value" in framed else record.value,
            headers=[header for header in record.headers if header[0] not in stale_headers],
        )
        for index, record in enumerate(records)
    ]


def _parse_file(path: str | os.PathLike[str], file_options: InputOptions) -> tuple[list[NewRecord], str | None]:
    """Returns the records and the format of a file."""
    if not isinstance(path, str | os.PathLike):
        raise InvalidTypeError(f"path={path!r} is not a path; expected a str or a pathlib.Path")
    name = os.fsdecode(path)
    _validate_options(file_options)

    def warn(text: str) -> None:
        warn_of_false_pass(f"loading {name}: {_FLAG.sub(_flag_to_keyword, text)}")

    try:
        with open(name, "rb") as file:
            reader = RecordReader(iter(lambda: file.read(limits.READ_BYTES), b""), name, file_options, warn)
            return list(reader), reader.format
    except (LineError, InputOptionError) as error:
        raise InvalidValueError(f"cannot load {name}: {_FLAG.sub(_flag_to_keyword, str(error))}") from None
    except OSError as error:
        where = "" if os.path.isabs(name) else f", which is relative to {os.getcwd()}"
        raise SystemRefusedError(f"cannot read path={name!r}: {error.strerror}; check the path{where}") from error


def _flag_to_keyword(flag: re.Match[str]) -> str:
    format, columns, name = flag.groups()
    if columns:
        return f"columns={columns.split(',')}"
    return f'format="{format}"' if format else f"{name.replace('-', '_')}="


def _validate_options(file_options: InputOptions) -> None:
    if file_options.format is not None:
        options.choice("format", file_options.format, FORMATS)
    for name in ("encoding", "delimiter", "key_separator", "key_field", "timestamp_field"):
        if getattr(file_options, name) is not None:
            options.text(name, getattr(file_options, name))
    options.integer("skip_lines", file_options.skip_lines, 0, _SKIP_LINES_MAX)
    options.flag("keep_empty", file_options.keep_empty)
    options.flag("keep_partitions", file_options.keep_partitions)
    if file_options.key_field and file_options.key_separator:
        raise InvalidValueError("key_field= and key_separator= exclude each other; pass only one of them")
    if file_options.delimiter is not None and (len(file_options.delimiter) != 1 or file_options.delimiter in '"\r\n'):
        raise InvalidValueError(f"delimiter={file_options.delimiter!r} is invalid; expected one character, such as ';'")
    if file_options.columns is not None:
        if isinstance(file_options.columns, str) or not isinstance(file_options.columns, Sequence):
            raise InvalidTypeError(f"columns={file_options.columns!r} is not a list; expected a list of column names")
        if len({options.text("columns", name) for name in file_options.columns}) < max(1, len(file_options.columns)):
            raise InvalidValueError(
                f"columns={file_options.columns!r} is invalid; expected one distinct name per column"
            )
    if file_options.encoding is not None:
        try:
            "a".encode(file_options.encoding)
        except LookupError, ValueError:
            raise InvalidValueError(
                f"encoding={file_options.encoding!r} is unknown; expected a text encoding, such as 'windows-1252'"
            ) from None
