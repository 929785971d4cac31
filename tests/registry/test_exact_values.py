"""Values and schemas that look alike stay apart: branches of unions, contexts, enumerations and close numbers."""

import dataclasses
import enum
import json
from decimal import Decimal

import pydantic
import pytest

import chronik
from chronik import _chronik
from tests.support.registry import Registry, record

pytestmark = pytest.mark.chronik(nodes=1, schema_registry=True)


def avro(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


def symbols(name, *all):
    return {"type": "enum", "name": name, "symbols": all}


EVENT = avro("shop.Event", e=[avro("Created", id="int"), avro("Cancelled", id="int")])


class State(enum.Enum):
    PAID = "paid"
    COUNTED = 2


def test_a_value_names_its_branch(chronik_cluster):
    class Cancelled(pydantic.BaseModel):
        id: int

    class Event(pydantic.BaseModel):
        events: Cancelled = pydantic.Field(alias="e")

    plain = dataclasses.make_dataclass("Cancelled", ["id"])(1)
    values = [{"e": plain}, Event(e=Cancelled(id=1)), {"e": ("Cancelled", {"id": 1})}, {"e": {"id": 1}}]
    written = chronik_cluster.produce_many("events", values, schema=EVENT)
    assert [found.value[5] // 2 for found in written] == [1, 1, 1, 0]
    assert [found.decode() for found in written] == [{"e": {"id": 1}}] * 4


@pytest.mark.parametrize(
    ("branches", "payload", "printed"),
    [
        (EVENT["fields"][0]["type"], b"\2\2", {"Cancelled": {"id": 1}}),
        (EVENT["fields"][0]["type"], b"\0\2", {"id": 1}),
        ([avro("A", x="string"), avro("B", x="int")], b"\2\2", {"x": 1}),
        ([avro("A", x="int"), {"type": "map", "values": "int"}], b"\2\2\2x\2\0", {"map": {"x": 1}}),
        (["string", symbols("E", "A")], b"\2\0", {"E": "A"}),
        (["string", "bytes"], b"\2\2a", {"bytes": "YQ=="}),
        (["bytes", {"type": "fixed", "name": "F", "size": 1}], b"\2a", {"F": "YQ=="}),
    ],
)
def test_a_decoded_value_keeps_its_branch(branches, payload, printed):
    schema = _chronik.Schema("AVRO", json.dumps(branches), [])
    data = schema.prefix(1, []) + payload
    assert json.loads(schema.decode_as_json(None, data)) == printed
    assert schema.encode(printed, None, True)[1] == schema.encode(schema.decode(None, data), None, False)[1] == payload


def test_an_id_is_decoded_in_its_context(chronik_cluster):
    def produce(topic, field, subject):
        return chronik_cluster.produce(topic, {field: 1}, schema=chronik.Schema(record(field), subject=subject))

    default = produce("prices", "price", None)
    assert produce("people", "age", ":.team:people-value").decode() == {"age": 1}
    with pytest.warns(chronik.ChronikWarning, match="context='eu'"):
        hidden = produce("prices", "euros", ":.eu:prices-value")
    assert hidden.decode(context="eu") == {"euros": 1}
    assert default.decode() == default.decode(context=".") == {"price": 1}


def test_enumerations_decimals_and_secrets(chronik_cluster):
    class Order(pydantic.BaseModel):
        v: State

    class Login(pydantic.BaseModel):
        v: pydantic.SecretStr

    def proto(kind):
        return f'syntax = "proto3"; message M {{ {kind} v = 1; }} enum E {{ NONE = 0; PAID = 1; }}'

    def json_schema(kind):
        return {"type": "object", "properties": {"v": kind}}

    cases = [
        (avro("R", v=["null", "string"]), State.PAID, "paid"),
        (avro("R", v="string"), State.COUNTED, "COUNTED"),
        (avro("R", v=symbols("E", "paid")), State.PAID, "paid"),
        (avro("R", v=symbols("E", "PAID")), State.PAID, "PAID"),
        (proto("string"), State.PAID, "paid"),
        (proto("E"), State.PAID, "PAID"),
        (json_schema({"enum": ["PAID"]}), State.PAID, "PAID"),
        (json_schema({"type": "number"}), Decimal("19.99"), 19.99),
        (json_schema({}), Decimal("19.99"), "19.99"),
        (avro("R", v=[avro("A", x="float"), avro("B", x="double")]), {"x": 0.1}, {"x": 0.1}),
    ]
    for index, (schema, value, expected) in enumerate(cases):
        source = chronik.Schema(schema, subject=f"s{index}")
        assert chronik_cluster.produce("values", {"v": value}, schema=source).decode() == {"v": expected}, schema
    own = chronik.Schema(Order.model_json_schema(), format="json")
    assert chronik_cluster.produce("values", Order(v=State.PAID), schema=own).decode() == {"v": "paid"}
    for schema, value, problem in (
        (avro("R", v="string"), Login(v="secret"), "SecretStr"),
        (proto("double"), {"v": "9007199254740993"}, "exactly"),
        (json_schema({"type": "number"}), {"v": Decimal("0.12345678901234567890123")}, "number"),
    ):
        with pytest.raises((ValueError, TypeError), match=problem):
            chronik_cluster.produce("rejected", value, schema=schema)


def test_a_nested_message_has_its_index_in_the_stored_schema(chronik_cluster):
    field, nested = "map<string, int32> m = 1;", "message X { string old = 1; } message Y { string new = 1; }"
    for members in (field + nested, nested + field):
        schema = chronik.Schema(f'syntax = "proto3"; message A {{ {members} }}', message="A.Y")
        assert chronik_cluster.produce("nested", {"new": "v"}, schema=schema).decode() == {"new": "v"}


def test_schemas_that_differ_little_get_their_own_ids(chronik_cluster):
    registry = Registry.of(chronik_cluster)
    registry.ok("PUT", "/config", compatibility="NONE")
    for index, (format, *texts) in enumerate(
        [
            ("JSON", *(f'{{"const":10000000000000000000{digit}}}' for digit in (1, 2))),
            ("AVRO", *(record({"name": "a", "type": "double", "default": zero}) for zero in (0.0, -0.0))),
            ("AVRO", *(json.dumps(avro("n.R") | {"aliases": [alias]}) for alias in ("A", ".A"))),
        ]
    ):
        for query in ("", "?normalize=true"):
            subject = f"s{index}-{len(query)}"
            assert [registry.register(subject, text, query, schemaType=format)[1] for text in texts] == [1, 2], texts
    # Release 0.5 stored the rounded number.
    rounded = registry.register("old", '{"const":1e20}', schemaType="JSON")
    assert registry.register("old", '{"const":100000000000000000001}', schemaType="JSON") == rounded


def test_patterns_of_browsers_and_the_causes_of_errors():
    def parse(pattern):
        return _chronik.Schema("JSON", json.dumps({"pattern": pattern}), [])

    for pattern, matching, other in (("^{[0-9]{2}}$", "{12}", "12"), ("^[^]$", "\n", "ab")):
        parse(pattern).encode(matching, None, False)
        with pytest.raises(ValueError, match="pattern"):
            parse(pattern).encode(other, None, False)
    for pattern in ("(a", "a{5,2}"):
        with pytest.raises(ValueError, match="not a valid regular expression; correct it"):
            parse(pattern)
    with pytest.raises(ValueError, match="more than 31 levels"):
        _chronik.Schema("PROTOBUF", "message A {" * 40 + "}" * 40, [])
