"""A value that `produce(schema=...)` accepts comes back from `decode()` as it was written."""

import datetime
import json
import math
import struct
import uuid
from decimal import Decimal
from random import Random

import pydantic
import pytest

import chronik
from chronik import _chronik

EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
PROTO_MAP = 'syntax = "proto3"; message M { map<sint64, bytes> by_id = 1; map<bool, string> by_flag = 2; }'


def integers(bits, *, signed=True):
    low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if signed else (0, 2**bits - 1)
    return lambda random: random.choice((low, high, random.randint(low, high) >> random.randrange(bits)))


def floats(code):
    def generate(random):
        (number,) = struct.unpack(code, random.randbytes(struct.calcsize(code)))
        return number if math.isfinite(number) else -0.0

    return generate


def text(random):
    return "".join(random.choices('test="\\\0-1e9é😀', k=random.randrange(9)))


def binary(random):
    return random.randbytes(random.randrange(5))


def boolean(random):
    return random.random() < 0.5


def moment(random):
    return EPOCH + datetime.timedelta(microseconds=random.randint(-62 * 10**15, 253 * 10**15))


def lists(item):
    return lambda random: [item(random) for _ in range(random.randrange(4))]


def maps(key, value):
    return lambda random: {key(random): value(random) for _ in range(random.randrange(4))}


def one_of(*generators):
    return lambda random: random.choice(generators)(random)


def logical(kind, name, **more):
    return {"type": kind, "logicalType": name, **more}


# Each type with a generator of its values.
AVRO_TYPES = [
    ("boolean", boolean),
    ("int", integers(32)),
    ("long", integers(64)),
    ("float", floats("f")),
    ("double", floats("d")),
    ("string", text),
    ("bytes", binary),
    ({"type": "fixed", "name": "F", "size": 3}, lambda random: random.randbytes(3)),
    (logical("int", "date"), lambda random: moment(random).date()),
    (logical("long", "timestamp-micros"), moment),
    (logical("long", "local-timestamp-micros"), lambda random: moment(random).replace(tzinfo=None)),
    (logical("string", "uuid"), lambda random: uuid.UUID(int=random.getrandbits(128))),
    (logical("bytes", "decimal", precision=38, scale=2), lambda random: Decimal(f"{integers(120)(random)}e-2")),
    ([logical("int", "time-millis"), logical("long", "time-micros")], lambda random: moment(random).time()),
    (["float", "bytes", "double", "string", "long"], one_of(floats("d"), binary, text, integers(64))),
    ({"type": "array", "items": ["null", "bytes"]}, lists(one_of(binary, lambda _: None))),
    ({"type": "map", "values": "long"}, maps(text, integers(64))),
]
PROTOBUF_KEYS = [
    ("bool", boolean),
    ("string", text),
    *((f"{name}{bits}", integers(bits)) for name in ("int", "sint", "sfixed") for bits in (32, 64)),
    *((f"{name}{bits}", integers(bits, signed=False)) for name in ("uint", "fixed") for bits in (32, 64)),
]
PROTOBUF_SCALARS = [*PROTOBUF_KEYS, ("float", floats("f")), ("double", floats("d")), ("bytes", binary)]
PROTOBUF_TYPES = [
    *PROTOBUF_SCALARS,
    *((f"repeated {name}", lists(values)) for name, values in PROTOBUF_SCALARS),
    *((f"map<{name}, int64>", maps(keys, integers(64))) for name, keys in PROTOBUF_KEYS),
    ("google.protobuf.Timestamp", moment),
]


def json_value(random):
    scalars = (boolean, text, integers(64), integers(65), integers(300), floats("d"))
    return one_of(*scalars, lists(json_value), maps(text, json_value))(random)


def schemas(format):
    """Yields schemas with the one field `v`, each with a generator of its values."""
    if format == "JSON":
        yield "{}", json_value
    for kind, values in {"AVRO": AVRO_TYPES, "PROTOBUF": PROTOBUF_TYPES}.get(format, ()):
        avro = json.dumps({"type": "record", "name": "R", "fields": [{"name": "v", "type": kind}]})
        proto = f'syntax = "proto3"; import "google/protobuf/timestamp.proto"; message M {{ {kind} v = 1; }}'
        yield avro if format == "AVRO" else proto, values


def round_trip(schema, value):
    indexes, payload = schema.encode({"v": value}, None, False)
    return schema.decode(None, schema.prefix(1, indexes) + payload)["v"]


def typed(value):
    """Makes `==` distinguish 1 from 1.0 and True, and 0.0 from -0.0."""
    if isinstance(value, dict):
        return {repr(key): typed(item) for key, item in value.items()}
    return [typed(item) for item in value] if isinstance(value, list) else repr(value)


@pytest.mark.parametrize("format", ["AVRO", "PROTOBUF", "JSON"])
def test_values_of_a_type_come_back_identical(format):
    random = Random(1)
    for source, generate in schemas(format):
        schema = _chronik.Schema(format, source, [])
        for _ in range(1000 if format == "JSON" else 50):
            value = generate(random)
            assert typed(round_trip(schema, value)) == typed(value), source


@pytest.mark.parametrize("format", ["AVRO", "PROTOBUF", "JSON"])
def test_values_of_other_types_are_rejected_or_come_back_equal(format):
    random = Random(2)
    numbers = [sign * (2**bits + extra) for bits in (24, 31, 53, 63, 64, 90) for extra in (0, 1) for sign in (1, -1)]
    values = ["test", "", b"abc", True, 1.5, math.inf, *numbers, *(integers(70)(random) for _ in range(20))]
    values += [[value] for value in values] + [{7: 1}, {True: 1}, {"a": 1}, {1: 1, "1": 2}]
    for source, _ in schemas(format):
        # A logical type also takes the integer or the bytes that are stored for it.
        if "logicalType" in source:
            continue
        schema = _chronik.Schema(format, source, [])
        for value in values:
            try:
                decoded = round_trip(schema, value)
            except chronik.InvalidValueError, chronik.InvalidTypeError:
                continue
            assert decoded == value, source


@pytest.mark.chronik(nodes=1, schema_registry=True)
def test_produce_is_exact_and_only_files_have_base64(chronik_cluster, tmp_path):
    class Scores(pydantic.BaseModel):
        by_id: dict[int, int]

    anything = chronik.Schema("{}", format="json")
    value = {"by_id": {-7: b"test"}, "by_flag": {True: "yes"}}
    assert chronik_cluster.produce("maps", value, schema=PROTO_MAP).decode() == value
    assert chronik_cluster.produce("json", [2**64 + 1], schema=anything).decode() == [2**64 + 1]
    assert Scores(**chronik_cluster.produce("json", Scores(by_id={1: 2}), schema=anything).decode()).by_id == {1: 2}
    for schema, value, problem in (
        ('"bytes"', "test", "encode the text first"),
        ('"double"', 2**53 + 1, "cannot hold this number exactly"),
        ('"double"', Decimal("0.12345678901234567890"), "cannot hold this number exactly"),
        (logical("long", "local-timestamp-micros"), EPOCH, "expected long"),
        (logical("long", "time-micros"), EPOCH.timetz(), "remove tzinfo"),
        (anything, {"a": [math.nan]}, r"a\[0\]: JSON cannot represent"),
    ):
        with pytest.raises((ValueError, TypeError), match=problem):
            chronik_cluster.produce("rejected", value, schema=schema)

    path = tmp_path / "maps.jsonl"
    path.write_text('{"by_id": {"-7": "dGVzdA=="}}\n')
    chronik_cluster.load("loaded", path, schema=PROTO_MAP)
    assert chronik_cluster.records("loaded")[0].decode()["by_id"] == {-7: b"test"}
