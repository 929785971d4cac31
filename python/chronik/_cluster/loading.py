"""Reads the input file of ``Cluster.load``."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from typing import Final

from .._formats import limits
from .._formats.lines import LineError
from .._formats.records import FORMATS, InputOptionError, InputOptions, read_records
from .._kafka.client.producer import NewRecord
from ..errors import InvalidTypeError, InvalidValueError, SystemRefusedError
from . import options

_SKIP_LINES_MAX: Final = 1 << 31
# The errors of `_formats` refer to the flags of `chronik produce`. These patterns find the flags, so that they can be
# replaced with the keyword arguments of `load`.
_FLAG_NAMES: Final = "|".join(name.replace("_", "-") for name in InputOptions._fields)
_FLAG: Final = re.compile(rf"--format ({'|'.join(FORMATS)})\b|--({_FLAG_NAMES})(?![\w-])")


def read_file(path: str | os.PathLike[str], file_options: InputOptions) -> list[NewRecord]:
    """Returns all records of a file, so that an error in it is raised before anything is written."""
    if not isinstance(path, str | os.PathLike):
        raise InvalidTypeError(f"path={path!r} is not a path; expected a str or a pathlib.Path")
    name = os.fsdecode(path)
    _validate_options(file_options)
    try:
        with open(name, "rb") as file:
            return list(read_records(iter(lambda: file.read(limits.READ_BYTES), b""), name, file_options))
    except (LineError, InputOptionError) as error:
        raise InvalidValueError(f"cannot load {name}: {_FLAG.sub(_flag_to_keyword, str(error))}") from None
    except OSError as error:
        where = "" if os.path.isabs(name) else f", which is relative to {os.getcwd()}"
        raise SystemRefusedError(f"cannot read path={name!r}: {error.strerror}; check the path{where}") from error


def _flag_to_keyword(flag: re.Match[str]) -> str:
    return f'format="{flag[1]}"' if flag[1] else f"{flag[2].replace('-', '_')}="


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
        except (LookupError, ValueError):
            raise InvalidValueError(
                f"encoding={file_options.encoding!r} is unknown; expected a text encoding, such as 'windows-1252'"
            ) from None
