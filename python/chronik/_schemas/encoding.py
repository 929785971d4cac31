"""Encodes keys and values as Confluent's serializers do."""

import contextlib
import warnings
from collections.abc import Iterable
from typing import Any, NamedTuple

from .._common import objects
from ..errors import ChronikWarning, InvalidTypeError, InvalidValueError, NotFoundError
from ..schema import Schema, SchemaLike
from .registry import AccessDeniedError, Definition, Registry, in_context_of
from .sources import read_definition, to_schema

type Encoded = tuple[list[int], bytes] | None
"""The Protobuf message indexes and the payload, or None for null."""


class FromJson(NamedTuple):
    """A key or value that was read from JSON, in which bytes are Base64 text."""

    value: object


class EncodedColumn:
    """The keys or the values of some records, encoded with one schema.

    Encoding and framing are separate steps, so that a call that has an invalid key or value registers nothing.
    """

    def __init__(
        self, registry: Registry, schema: SchemaLike, default_subject: str, argument: str, items: Iterable[object]
    ) -> None:
        """Encodes ``items``. ``argument`` names one in an error, and may have a ``{}`` for its index."""
        schema = to_schema(schema)
        self._registry, self._subject = registry, schema.subject or default_subject
        self._id, self._definition = self._resolve(schema)
        self._parsed = registry.parse(self._definition, self._subject)
        self._argument, self._message = argument, schema.message
        self._default_subject, self._items = default_subject, list(items)
        self._encoded = self._encode_all()

    def framed(self) -> list[bytes | None]:
        """Registers the schema if necessary, and returns each item with the schema's id. None stays None."""
        id = self._registry.register(self._subject, self._definition) if self._id is None else self._id
        # The id may be that of an equal schema in which a map, which counts as a nested message, is somewhere else.
        if self._id is None and self._message and any(item and len(item[0]) > 1 for item in self._encoded):
            self._parsed = self._registry.parse(self._fetch(id, self._subject), self._subject)
            self._encoded = self._encode_all()
        self._warn_if_hidden(id)
        return [None if item is None else self._parsed.prefix(id, item[0]) + item[1] for item in self._encoded]

    def _fetch(self, id: int, subject: str) -> Definition:
        found: Definition = self._registry.request("GET", "schemas", "ids", id, subject=subject)
        return found

    def _warn_if_hidden(self, id: int) -> None:
        """A record does not name its context, so a reader may find another schema for its id."""
        if not (context := in_context_of(self._subject, "")):
            return
        with contextlib.suppress(NotFoundError, AccessDeniedError):
            if self._fetch(id, self._default_subject)["schema"] != self._fetch(id, self._subject)["schema"]:
                warnings.warn(
                    f"the id {id} of subject {self._subject!r} means another schema for {self._default_subject!r}; "
                    f"read these records with decode(context={context[2:-1]!r})",
                    ChronikWarning,
                    stacklevel=4,
                )

    def _encode_all(self) -> list[Encoded]:
        return [None if item is None else self._encode(item, index) for index, item in enumerate(self._items)]

    def _encode(self, item: Any, index: int) -> Encoded:
        is_json = isinstance(item, FromJson)
        item = item.value if is_json else item
        try:
            try:
                return None if item is None else self._parsed.encode(item, self._message, is_json)
            except InvalidTypeError:
                # Converting only now keeps dicts, the usual case, fast. A value that contains itself stays rejected.
                with contextlib.suppress(RecursionError):
                    return self._parsed.encode(objects.for_schema(item), self._message, is_json)
                raise
        except (InvalidTypeError, InvalidValueError) as error:
            raise type(error)(f"{self._argument.format(index)} does not match its schema: {error}") from None

    def _resolve(self, schema: Schema) -> tuple[int | None, Definition]:
        """Returns the id, if the schema is known to be registered, and the definition."""
        registry, subject = self._registry, self._subject
        if isinstance(schema.source, int):
            return schema.source, self._fetch(schema.source, subject)
        if schema.source is None:
            try:
                found = registry.version(subject, schema.version)
            except NotFoundError as error:
                raise NotFoundError(f"{error}; pass a registered subject, schema text, or a pathlib.Path") from None
            return found["id"], found
        references = []
        for name, target in (schema.references or {}).items():
            referenced, version = (target, None) if isinstance(target, str) else target
            references.append(registry.reference(name, referenced, version, subject))
        return None, read_definition(schema.source, schema.format) | {"references": references}
