"""Decodes the keys and values of a record to JSON text, for ``chronik consume`` and the control API."""

import dataclasses
import json
from typing import NamedTuple

from ..errors import ChronikError
from ..record import Record, may_have_schema
from .decoding import Decoder


class DecodedRecord(NamedTuple):
    """A record, with the JSON text or the error of each part that has a schema. A part is "key" or "value"."""

    record: Record
    texts: dict[str, str]
    errors: dict[str, str]

    def printable(self) -> Record:
        """Returns the record with JSON in place of the parts that were decoded."""
        if not self.texts:
            return self.record
        key, value = self.texts.get("key"), self.texts.get("value")
        return dataclasses.replace(
            self.record,
            key=self.record.key if key is None else key.encode(),
            value=self.record.value if value is None else value.encode(),
        )

    def json_fields(self) -> dict[str, object]:
        """Returns the fields that ``--json`` prints in addition to the record's bytes."""
        decoded: dict[str, object] = {f"{part}_decoded": json.loads(text) for part, text in self.texts.items()}
        return decoded | {f"{part}_error": reason for part, reason in self.errors.items()}


def decode_record(decoder: Decoder, record: Record, *, requires_schema: bool) -> DecodedRecord:
    """Decodes the parts that have a schema id. With ``requires_schema``, a value without one is an error."""
    decoded = DecodedRecord(record, {}, {})
    for part, data in (("key", record.key), ("value", record.value)):
        if data is None:
            continue
        if may_have_schema(record, part) or (requires_schema and part == "value"):
            try:
                decoded.texts[part] = decoder.decode_as_json(record, part, data)
            except ChronikError as error:
                decoded.errors[part] = str(error)
    return decoded
