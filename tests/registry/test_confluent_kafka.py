"""confluent-kafka's registry client, serializers and deserializers, with records that pass through a topic."""

import asyncio
import uuid

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import (
    AsyncSchemaRegistryClient,
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    header_schema_id_serializer,
    topic_record_subject_name_strategy,
)
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import timestamp_pb2
from google.type import money_pb2

import chronik
from tests.support.order_schemas import TEXTS, message_class, order_deserializer, order_serializer, order_value

each_format = pytest.mark.parametrize("format", TEXTS)


@pytest.fixture
def cluster():
    with chronik.Cluster(3, schema_registry=True, topics={"orders": 1}) as cluster:
        yield cluster


def client(cluster, node, kind=SchemaRegistryClient):
    """Returns a client of one node. The tests read from another node than they wrote to."""
    return kind({"url": cluster.node(node).schema_registry_url, "timeout": 60, "max.retries": 10})


def context(headers=None):
    return SerializationContext("orders", MessageField.VALUE, headers)


def through_the_topic(cluster, value, headers=None):
    """Produces a record, and returns the message that a consumer receives."""
    producer = Producer(cluster.client_config())
    producer.produce("orders", value, headers=headers)
    assert producer.flush(60) == 0
    consumer = Consumer(cluster.client_config() | {"group.id": "billing", "enable.auto.commit": False})
    try:
        consumer.assign([TopicPartition("orders", 0, 0)])
        message = consumer.poll(60)
    finally:
        consumer.close()
    assert message.error() is None
    return message


def register_customer(registry, format):
    """Registers the referenced schema, except for Protobuf, whose serializer registers imports itself."""
    return (
        None if format == "PROTOBUF" else registry.register_schema("customer", Schema(TEXTS[format].customer, format))
    )


@each_format
def test_record_with_a_reference_is_read_through_another_node(cluster, format):
    with client(cluster, 1) as writer, client(cluster, 2) as reader:
        register_customer(writer, format)
        message = through_the_topic(cluster, order_serializer(format, writer)(order_value(format), context()))
        assert order_deserializer(format, reader)(message.value(), context()) == order_value(format)

        latest = reader.get_latest_version("orders-value")
        assert message.value()[:5] == b"\0" + latest.schema_id.to_bytes(4, "big")
        [reference] = latest.schema.references
        assert reference.name == TEXTS[format].reference
        assert reader.get_referenced_by(reference.subject, reference.version) == [latest.schema_id]


@each_format
def test_async_serializer_and_deserializer(cluster, format):
    async def round_trip():
        async with (
            client(cluster, 1, AsyncSchemaRegistryClient) as writer,
            client(cluster, 2, AsyncSchemaRegistryClient) as reader,
        ):
            serialize = await order_serializer(format, writer, is_async=True)
            message = through_the_topic(cluster, await serialize(order_value(format), context()))
            deserialize = await order_deserializer(format, reader, is_async=True)
            return await deserialize(message.value(), context()), await reader.get_versions("orders-value")

    with client(cluster, 3) as registry:
        register_customer(registry, format)
    assert asyncio.run(round_trip()) == (order_value(format), [1])


@each_format
def test_guid_in_a_header_identifies_the_schema(cluster, format):
    with client(cluster, 1) as writer, client(cluster, 2) as reader:
        register_customer(writer, format)
        serialize = order_serializer(format, writer, {"schema.id.serializer": header_schema_id_serializer})
        headers = []
        message = through_the_topic(cluster, serialize(order_value(format), context(headers)), headers)
        assert order_deserializer(format, reader)(message.value(), context(message.headers())) == order_value(format)

        guid = uuid.UUID(reader.get_latest_version("orders-value").guid)
        assert dict(message.headers())["__value_schema_id"][:17] == b"\1" + guid.bytes


@each_format
@pytest.mark.parametrize("latest", [False, True], ids=["lookup", "latest"])
def test_serializer_without_auto_registration_finds_a_schema_registered_as_text(cluster, format, latest):
    texts = TEXTS[format]
    customer = texts.reference if format == "PROTOBUF" else "customer"
    conf = {"auto.register.schemas": False, "use.latest.version": latest}
    with client(cluster, 1) as operator, client(cluster, 2) as writer:
        operator.register_schema(customer, Schema(texts.customer, format))
        order = Schema(texts.order, format, [SchemaReference(texts.reference, customer, 1)])
        schema_id = operator.register_schema("orders-value", order)
        value = order_serializer(format, writer, conf)(order_value(format), context())
        assert value[:5] == b"\0" + schema_id.to_bytes(4, "big")


def test_nested_protobuf_message_with_built_in_imports(cluster):
    descriptor = """name: "payment.proto" package: "shop" syntax: "proto3"
    dependency: "google/protobuf/timestamp.proto" dependency: "google/type/money.proto"
    message_type { name: "Refund" }
    message_type { name: "Payment" nested_type {
      name: "Card"
      field { name: "at" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" }
      field { name: "amount" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".google.type.Money" }
    } }"""
    card = message_class("shop.Payment.Card", descriptor, imports=[timestamp_pb2, money_pb2])
    payment = card(at={"seconds": 1}, amount={"currency_code": "EUR", "units": 5})
    conf = {"subject.name.strategy": topic_record_subject_name_strategy}
    with client(cluster, 1) as writer, client(cluster, 2) as reader:
        message = through_the_topic(cluster, ProtobufSerializer(card, writer, conf)(payment, context()))
        assert ProtobufDeserializer(card, conf, reader)(message.value(), context()) == payment
        assert reader.get_subjects() == ["orders-shop.Payment.Card"]


@each_format
def test_client_evolves_and_deletes_a_subject(cluster, format):
    texts, subject = TEXTS[format], "orders-value"
    first, compatible, breaking = (Schema(text, format) for text in (texts.first, texts.compatible, texts.breaking))
    with client(cluster, 1) as registry, client(cluster, 2) as other:
        assert [registry.register_schema(subject, schema) for schema in (first, compatible)] == [1, 2]
        assert other.lookup_schema(subject, first).version == 1
        assert not registry.test_compatibility(subject, breaking)
        with pytest.raises(SchemaRegistryError, match="incompatible with an earlier schema") as rejected:
            registry.register_schema(subject, breaking)
        assert rejected.value.http_status_code == 409

        registry.set_compatibility(subject, "NONE")
        assert other.get_compatibility(subject) == "NONE"
        assert registry.register_schema(subject, breaking) == 3
        assert registry.delete_subject(subject) == [1, 2, 3]
        assert other.get_subjects() == []
        assert other.get_schema(3).schema_type == format
