"""Generates records for a schema, and has fastavro write and read them."""

import base64
import datetime as dt
import decimal
import io
import uuid
from random import Random
from typing import Any

import fastavro

from tests.tools.avro_reference.schemas import kind

MAX_DEPTH = 8
SECONDS_IN_RANGE = (-62_135_500_000, 253_402_200_000)


class TooDeepError(Exception):
    """The schema is recursive and the record did not end."""


def round_trip(schema: Any, random: Random) -> tuple[str, Any] | None:
    """Returns the payload of a random record in hex and the JSON form of what fastavro reads from it."""
    named: dict[str, Any] = {}
    try:
        parsed = fastavro.parse_schema(schema, named)
        record = _record(parsed, named, random, 0)
    except TooDeepError, fastavro.schema.UnknownType, fastavro.schema.SchemaParseException:
        return None
    payload = io.BytesIO()
    with decimal.localcontext(decimal.Context(prec=50)):
        fastavro.schemaless_writer(payload, parsed, record)
        payload.seek(0)
        return payload.getvalue().hex(), _json_form(fastavro.schemaless_reader(payload, parsed, None))


def _record(schema: Any, named: dict[str, Any], random: Random, depth: int) -> Any:
    if depth > MAX_DEPTH:
        raise TooDeepError
    schema = named.get(schema, schema) if isinstance(schema, str) else schema

    def nested(schema: Any) -> Any:
        return _record(schema, named, random, depth + 1)

    def integer(bits: int) -> int:
        return random.choice((-(2**bits), 2**bits - 1, random.randint(-(2**bits), 2**bits) >> random.randint(1, bits)))

    if isinstance(schema, dict) and "logicalType" in schema:
        return _logical(schema, random)
    return {
        "null": lambda: None,
        "boolean": lambda: random.random() < 0.5,
        "int": lambda: integer(31),
        "long": lambda: integer(63),
        "float": lambda: integer(12) / 8,
        "double": lambda: random.uniform(-1e9, 1e9),
        "bytes": lambda: random.randbytes(random.randint(0, 4)),
        "string": lambda: "".join(random.choices('aé€😀"\n', k=random.randint(0, 4))),
        "fixed": lambda: random.randbytes(schema["size"]),
        "enum": lambda: random.choice(schema["symbols"]),
        "array": lambda: [nested(schema["items"]) for _ in range(random.randint(0, 2))],
        "map": lambda: {f"k{index}": nested(schema["values"]) for index in range(random.randint(0, 2))},
        "record": lambda: {field["name"]: nested(field["type"]) for field in schema["fields"]},
        "union": lambda: _branch(random.choice(schema), nested),
    }[kind(schema)]()


def _branch(schema: Any, generate: Any) -> tuple[str, Any]:
    """Returns a value in fastavro's notation for a given branch of a union."""
    return schema.get("name", schema["type"]) if isinstance(schema, dict) else schema, generate(schema)


def _logical(schema: dict[str, Any], random: Random) -> Any:
    name = schema["logicalType"]
    if name == "uuid":
        return uuid.UUID(int=random.getrandbits(128))
    if name == "decimal":
        bound = 10 ** random.randint(1, schema["precision"]) - 1
        return decimal.Decimal(f"{random.randint(-bound, bound)}E-{schema.get('scale', 0)}")
    if name == "date":
        return random.randint(*SECONDS_IN_RANGE) // 86_400 + 1
    per_second = 1000 if name.endswith("millis") else 1_000_000
    low, high = SECONDS_IN_RANGE if "timestamp" in name else (0, 86_400)
    return random.randrange(low * per_second, high * per_second)


def _json_form(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _json_form(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_json_form(item) for item in value]
    if isinstance(value, bytes):
        return base64.b64encode(value).decode()
    if isinstance(value, dt.datetime | dt.time):
        digits = "microseconds" if value.microsecond % 1000 else "milliseconds" if value.microsecond else "seconds"
        return value.isoformat(timespec=digits).replace("+00:00", "Z")
    if isinstance(value, decimal.Decimal):
        return format(value, "f")
    return str(value) if isinstance(value, dt.date | uuid.UUID) else value
