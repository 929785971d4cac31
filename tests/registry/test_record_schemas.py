"""`Record.decode()` and `produce(schema=...)`, compared with fastavro and with confluent-kafka's serializers."""

import asyncio
import datetime
import io
import json
import pickle
import uuid
from decimal import Decimal

import fastavro
import pytest
from confluent_kafka.schema_registry import Schema, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import SerializationContext
from google.protobuf.wrappers_pb2 import StringValue
from google.type.money_pb2 import Money

import chronik
from tests.support.registry import Registry

pytestmark = pytest.mark.chronik(nodes=1, schema_registry=True)


def avro_record(name, **fields):
    return {"type": "record", "name": name, "fields": [{"name": name, "type": kind} for name, kind in fields.items()]}


ORDER = avro_record("Order", id="long", tags={"type": "array", "items": "string"})
JSON_ORDER = {"title": "Order", "type": "object", "properties": {"id": {"type": "integer"}, "tags": {"type": "array"}}}
PROTO_ORDER = 'syntax = "proto3"; message Order { int64 id = 1; repeated string tags = 2; }'
AN_ORDER = {"id": 7, "tags": ["é"]}


@pytest.fixture
def registry(chronik_cluster):
    with SchemaRegistryClient(chronik_cluster.schema_registry_config()) as client:
        yield client


@pytest.mark.parametrize("in_header", [False, True])
def test_records_of_confluents_serializers_are_decoded(chronik_cluster, registry, in_header):
    config = {"schema.id.serializer": header_schema_id_serializer} if in_header else {}
    for topic, serializer, value, expected in [
        ("avro", AvroSerializer(registry, json.dumps(ORDER), conf=config), AN_ORDER, AN_ORDER),
        ("json", JSONSerializer(json.dumps(JSON_ORDER), registry, conf=config), AN_ORDER, AN_ORDER),
        (
            "protobuf",
            ProtobufSerializer(Money, registry, conf=config),
            Money(currency_code="EUR", units=3),
            {"currency_code": "EUR", "units": 3, "nanos": 0},
        ),
    ]:
        headers = []
        key, data = (serializer(value, SerializationContext(topic, part, headers)) for part in ("key", "value"))
        assert len(headers) == 2 * in_header
        chronik_cluster.produce(topic, data, key=key, headers=headers)
        (record,) = chronik_cluster.records(topic)
        assert (record.decode(), record.decode(key=True)) == (expected, expected)


def test_confluents_deserializers_read_produced_records(chronik_cluster, registry):
    def read(deserializer, topic, value, schema):
        record = chronik_cluster.produce(topic, value, schema=schema)
        return deserializer(record.value, SerializationContext(topic, "value"))

    assert read(AvroDeserializer(registry), "avro", AN_ORDER, ORDER) == AN_ORDER
    assert read(JSONDeserializer(None, schema_registry_client=registry), "json", AN_ORDER, JSON_ORDER) == AN_ORDER
    text = 'syntax = "proto3"; message A {} message B { message C { string value = 1; } }'
    schema = chronik.Schema(text, message="B.C")
    assert read(ProtobufDeserializer(StringValue), "protobuf", {"value": "x"}, schema) == StringValue(value="x")
    (record,) = chronik_cluster.records("protobuf")
    assert (record.value[5:8], record.decode()) == (b"\x04\x02\x00", {"value": "x"})


def test_logical_types_are_those_of_fastavro(chronik_cluster):
    def logical(kind, name, **more):
        return {"type": kind, "logicalType": name, **more}

    moment = datetime.datetime(1969, 7, 20, 20, 17, 40, 123456)
    fields = {
        "day": (logical("int", "date"), moment.date()),
        "time": (logical("long", "time-micros"), moment.time()),
        "at": (
            logical("long", "timestamp-micros"),
            moment.replace(tzinfo=datetime.timezone(datetime.timedelta(hours=2))),
        ),
        "local": (logical("long", "local-timestamp-micros"), moment),
        "price": (logical("bytes", "decimal", precision=9, scale=2), Decimal("-12.50")),
        "id": (logical("string", "uuid"), uuid.UUID(int=77)),
        "raw": ("bytes", b"\xff\x00"),
        "flag": (["null", "boolean"], True),
        "rates": ({"type": "map", "values": "double"}, {"a": 0.5}),
    }
    schema = avro_record("All", **{name: kind for name, (kind, _) in fields.items()})
    value = {name: value for name, (_, value) in fields.items()}
    record = chronik_cluster.produce("all", value, schema=schema)
    reference = fastavro.schemaless_reader(io.BytesIO(record.value[5:]), schema)
    assert record.decode() == reference == value
    assert list(map(type, record.decode().values())) == list(map(type, reference.values()))


@pytest.mark.parametrize(
    ("name", "text", "format"),
    [("a.avsc", json.dumps(ORDER), "AVRO"), ("a.json", json.dumps(JSON_ORDER), "JSON"), ("a", PROTO_ORDER, "PROTOBUF")],
)
def test_every_way_to_name_a_schema_gives_the_same_bytes(chronik_cluster, registry, tmp_path, name, text, format):
    (tmp_path / name).write_text(text)
    first = chronik_cluster.produce("orders", AN_ORDER, schema=text)
    registered = registry.get_latest_version("orders-value")
    assert (registered.schema.schema_type, first.decode()) == (format, AN_ORDER)
    for schema in (tmp_path / name, "orders-value", registered.schema_id, chronik.Schema(version=1)):
        assert chronik_cluster.produce("orders", AN_ORDER, schema=schema).value == first.value
    assert registry.get_versions("orders-value") == [1]


def test_references_are_resolved_transitively(chronik_cluster, registry):
    registry.register_schema("cents", Schema(json.dumps(avro_record("Cents", n="int")), "AVRO"))
    price = chronik.Schema(avro_record("Price", cents="Cents"), subject="price", references={"Cents": ("cents", 1)})
    chronik_cluster.produce("prices", {"cents": {"n": 1}}, schema=price)
    item = chronik.Schema(avro_record("Item", price="Price"), references={"Price": "price"})
    value = {"price": {"cents": {"n": 5}}}
    record = chronik_cluster.produce("items", value, schema=item)
    assert record.decode() == AvroDeserializer(registry)(record.value, SerializationContext("items", "value")) == value


def test_references_are_resolved_in_the_context_of_the_schema(chronik_cluster):
    rest = Registry.of(chronik_cluster)
    rest.register("price", json.dumps(avro_record("Price", dollars="int")))
    rest.register(":.eu:price", json.dumps(avro_record("Price", euros="int")))
    references = [{"name": "Price", "subject": "price", "version": 1}]
    id, _ = rest.register(":.eu:items-value", json.dumps(avro_record("Item", price="Price")), references=references)
    guid = uuid.UUID(rest.get("/subjects/:.eu:items-value/versions/1")["guid"])
    for prefix in (id.to_bytes(5, "big"), b"\x01" + guid.bytes):
        assert chronik_cluster.produce("items", prefix + b"\x0e").decode() == {"price": {"euros": 7}}


def test_many_records_keys_tombstones_and_waits(chronik_cluster):
    written = chronik_cluster.produce_many("orders", [AN_ORDER, None], key="k", schema=ORDER, key_schema='"string"')
    assert [(record.decode(key=True), record.decode()) for record in written] == [("k", AN_ORDER), ("k", None)]
    assert chronik_cluster.wait_for_records("orders", where=lambda record: record.decode()) == written[:1]
    assert pickle.loads(pickle.dumps(written)) == written


def test_an_invalid_value_names_its_field_and_registers_nothing(chronik_cluster, registry):
    cyclic = []
    cyclic.append(cyclic)
    for tags, error, message in [
        (["a", 1], chronik.InvalidValueError, r"values\[1\] does not match its schema: field tags\[1\]"),
        ([object()], chronik.InvalidTypeError, r"field tags\[0\]: an object of type object"),
        (cyclic, chronik.InvalidTypeError, "contains itself"),
    ]:
        with pytest.raises(error, match=message):
            values = [AN_ORDER, {"id": 1, "tags": tags}]
            chronik_cluster.produce_many("orders", values, key="k", schema=ORDER, key_schema='"string"')
    assert (registry.get_subjects(), chronik_cluster.topics()) == ([], [])


def test_errors_of_schemas_and_of_decoding(chronik_cluster):
    good = chronik_cluster.produce("orders", AN_ORDER, schema=ORDER)
    for schema, error, message in [
        ('{"type": ', chronik.InvalidValueError, "invalid AVRO schema.*line 1"),
        ('"string"', chronik.InvalidValueError, "incompatible"),
        ("order.avsc", chronik.NotFoundError, "pathlib.Path"),
        (1.5, chronik.InvalidTypeError, "is not a schema"),
    ]:
        with pytest.raises(error, match=message):
            chronik_cluster.produce("orders", "text", schema=schema)
    for data, error, message in [
        (b"plain", chronik.InvalidValueError, "value at offset 1 of orders/0: Unknown magic byte"),
        (good.value[:-2], chronik.InvalidValueError, r"field tags\[0\]"),
        (b"\0\0\0\0\x63", chronik.NotFoundError, "Schema 99 not found"),
    ]:
        with pytest.raises(error, match=message):
            chronik_cluster.produce("orders", data).decode()


def test_an_id_that_is_reused_after_a_reset_has_its_new_schema():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        before = cluster.produce("orders", AN_ORDER, schema=ORDER)
        assert before.decode() == AN_ORDER
        cluster.reset()
        after = cluster.produce("orders", "text", schema='"string"')
        assert (after.value[:5], after.decode()) == (before.value[:5], "text")


def test_a_cluster_without_a_registry_names_the_option():
    with chronik.Cluster(1) as cluster:
        for call in (cluster.produce("orders", "a").decode, lambda: cluster.produce("orders", AN_ORDER, schema=ORDER)):
            with pytest.raises(chronik.ClusterStateError, match="schema_registry=True"):
                call()


def test_acls_interceptions_and_a_failed_node_do_not_affect_the_calls():
    with chronik.Cluster(3, schema_registry=True, security="SASL_PLAINTEXT", users={"alice": "a"}, acls=[]) as cluster:
        cluster.intercept(api="SchemaRegistry", error=50001)
        cluster.produce("orders", AN_ORDER, schema=ORDER)
        cluster.controller().kill()
        cluster.produce("orders", AN_ORDER, schema=ORDER, key="k", key_schema='"string"')
        assert [record.decode() for record in cluster.records("orders")] == [AN_ORDER] * 2


def test_the_async_cluster_takes_schemas():
    async def main():
        async with chronik.AsyncCluster(1, schema_registry=True) as cluster:
            await cluster.produce("orders", AN_ORDER, schema=PROTO_ORDER)
            await cluster.produce_many("orders", [AN_ORDER], schema="orders-value")
            return [record.decode() for record in await cluster.wait_for_records("orders", 2)]

    assert asyncio.run(main()) == [AN_ORDER] * 2
