"""The schema with which keys and values are written."""

import os
import reprlib
from collections.abc import Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any, Final, Literal

from .errors import InvalidTypeError, InvalidValueError

FORMATS: Final = ("avro", "protobuf", "json")


@dataclass(frozen=True)
class Schema:
    """A schema for ``Cluster.produce``, for cases in which its text, path, subject or id is not enough.

    Attributes:
        source: The schema as text, as a dict or list, or as the ``Path`` of a file; or the id of a registered schema.
            None selects a registered version of ``subject``.
        format: The format of ``source``. By default it is detected.
        subject: The subject to register ``source`` under or to look up. The default is ``TOPIC-value`` or
            ``TOPIC-key``.
        version: The version to look up if there is no ``source``. The default is the latest.
        references: For each name that ``source`` imports, its subject, or its subject and version.
        message: The name of the Protobuf message to write. The default is the first in the file.

    Example:
        schema = chronik.Schema(Path("shop.proto"), message="Refund", references={"money.proto": "money"})
    """

    source: str | dict[str, Any] | list[Any] | os.PathLike[str] | int | None = None
    _: KW_ONLY
    format: Literal["avro", "protobuf", "json"] | None = None
    subject: str | None = None
    version: int | None = None
    references: Mapping[str, str | tuple[str, int]] | None = None
    message: str | None = None

    def __post_init__(self) -> None:
        """Rejects invalid and contradictory arguments."""
        source = self.source
        if isinstance(source, bool) or not isinstance(source, str | dict | list | os.PathLike | int | None):
            raise InvalidTypeError(
                f"{reprlib.repr(source)} is not a schema; expected its text, a dict, a Path, a subject or an id"
            )
        if self.format not in (None, *FORMATS):
            raise InvalidValueError(f"format={self.format!r} is unknown; expected one of {', '.join(FORMATS)}")
        for name, text in (("subject", self.subject), ("message", self.message)):
            if not isinstance(text, str | None):
                raise InvalidTypeError(f"{name}={text!r} is invalid; expected a str")
        if self.version is not None and (source is not None or type(self.version) is not int or self.version < 1):
            raise InvalidValueError(f"version={self.version!r} is invalid; expected a positive int, and no source")
        if isinstance(source, int | None) and (self.format or self.references):
            raise InvalidValueError("format= and references= do not apply to a registered schema; omit them")
        references = self.references or {}
        if not isinstance(references, Mapping) or not all(map(_is_reference, references.values())):
            raise InvalidTypeError(
                f"references={reprlib.repr(references)} is invalid; expected a dict whose values are subjects "
                "or (subject, version) pairs"
            )


SchemaLike = Schema | str | dict[str, Any] | list[Any] | os.PathLike[str] | int
"""A schema: its text, a dict, the ``Path`` of its file, a registered subject or id, or a ``Schema``."""


def _is_reference(target: object) -> bool:
    return isinstance(target, str) or (isinstance(target, tuple) and tuple(map(type, target)) == (str, int))
