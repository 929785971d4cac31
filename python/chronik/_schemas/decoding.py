"""Decodes keys and values that name their schema in a prefix or a header."""

from typing import Any

from .. import _chronik
from .._common import clock
from ..errors import ChronikError
from ..record import Record, schema_id_header
from . import limits
from .registry import Registry


class Decoder:
    """Decodes the records of one topic, and fetches each schema once."""

    def __init__(self, registry: Registry, topic: str, failure_seconds: float = 0) -> None:
        """A schema that cannot be fetched is not requested again for ``failure_seconds``."""
        self._registry, self._topic, self._failure_seconds = registry, topic, failure_seconds
        # By subject and id: the schema, or an error and the time until which it is repeated.
        self._schemas: dict[tuple[str, str], _chronik.Schema | tuple[ChronikError, float]] = {}

    def decode(self, record: Record, part: str, data: bytes, *, retry: bool = True, context: str | None = None) -> Any:
        """Returns ``data``, which is the record's ``"key"`` or ``"value"``, as Python objects."""
        header = schema_id_header(record, part)
        return self._schema(part, header, data, retry=retry, context=context).decode(header, data)

    def decode_as_json(self, record: Record, part: str, data: bytes) -> str:
        """Like ``decode``, but returns JSON text."""
        header = schema_id_header(record, part)
        return self._schema(part, header, data).decode_as_json(header, data)

    def _schema(
        self, part: str, header: bytes | None, data: bytes, *, retry: bool = True, context: str | None = None
    ) -> _chronik.Schema:
        subject = f"{self._topic}-{part}"
        if context is not None:
            # The default context is named without a subject, which would be searched for in the others.
            name = context.strip(":").removeprefix(".")
            subject = f":.{name}:{subject}" if name else ""
        is_guid, id = _chronik.read_schema_id(header, data)
        known = self._schemas.get((subject, id))
        if known is None or (isinstance(known, tuple) and clock.monotonic() >= known[1]):
            registry = self._registry if retry else self._registry.without_retries()
            try:
                known = registry.schema_of_record(id, subject, is_guid=is_guid)
            except ChronikError as error:
                known = (error, clock.monotonic() + self._failure_seconds)
            if len(self._schemas) >= limits.DECODER_IDS_MAX:
                self._schemas.clear()
            self._schemas[subject, id] = known
        if isinstance(known, tuple):
            raise known[0].with_traceback(None)
        return known
