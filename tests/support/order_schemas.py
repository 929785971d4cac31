"""An order and its customer in each schema format, and confluent-kafka's serializers for them."""

import json
from dataclasses import dataclass

from confluent_kafka.schema_registry import Schema, SchemaReference, avro, json_schema, protobuf
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, text_format

ORDER = {"id": 7, "customer": {"name": "alice"}}


@dataclass(frozen=True)
class Texts:
    """Schemas in one format. `order` refers to `customer` by the name `reference`.

    `compatible` is a backward compatible successor of `first`, and `breaking` is incompatible with both.
    """

    customer: str
    reference: str
    order: str
    first: str
    compatible: str
    breaking: str


def _avro(name, *fields):
    return json.dumps({"type": "record", "name": name, "namespace": "shop", "fields": fields})


def _json(title, **properties):
    head = {"$id": f"{title.lower()}.json", "title": title, "type": "object"}
    return json.dumps(head | {"properties": properties, "additionalProperties": False})


def _proto(body):
    return f'syntax = "proto3"; package shop; {body}'


_AVRO_ID = {"name": "id", "type": "int"}
TEXTS = {
    "AVRO": Texts(
        customer=_avro("Customer", {"name": "name", "type": "string"}),
        reference="shop.Customer",
        order=_avro("Order", _AVRO_ID, {"name": "customer", "type": "shop.Customer"}),
        first=_avro("Order", _AVRO_ID),
        compatible=_avro("Order", _AVRO_ID, {"name": "note", "type": "string", "default": ""}),
        breaking=_avro("Order", {"name": "id", "type": "string"}),
    ),
    "JSON": Texts(
        customer=_json("Customer", name={"type": "string"}),
        reference="customer.json",
        order=_json("Order", id={"type": "integer"}, customer={"$ref": "customer.json"}),
        first=_json("Order", id={"type": "integer"}),
        compatible=_json("Order", id={"type": "integer"}, note={"type": "string"}),
        breaking=_json("Order", id={"type": "string"}),
    ),
    "PROTOBUF": Texts(
        customer=_proto("message Customer { string name = 1; }"),
        reference="shop/customer.proto",
        order=_proto('import "shop/customer.proto"; message Order { int32 id = 1; Customer customer = 2; }'),
        first=_proto("message Order { int32 id = 1; }"),
        compatible=_proto("message Order { int32 id = 1; string note = 2; }"),
        breaking=_proto("message Order { string id = 1; }"),
    ),
}

# What protoc generates for the Protobuf customer and order.
_DESCRIPTORS = [
    """name: "shop/customer.proto" package: "shop" syntax: "proto3"
    message_type { name: "Customer" field { name: "name" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING } }""",
    """name: "shop/order.proto" package: "shop" syntax: "proto3" dependency: "shop/customer.proto"
    message_type {
      name: "Order"
      field { name: "id" number: 1 label: LABEL_OPTIONAL type: TYPE_INT32 }
      field { name: "customer" number: 2 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: ".shop.Customer" }
    }""",
]


def message_class(name, *descriptors, imports=()):
    """Returns the class of a message, given file descriptors in text format and the generated modules they import."""
    pool = descriptor_pool.DescriptorPool()
    for module in imports:
        pool.AddSerializedFile(module.DESCRIPTOR.serialized_pb)
    for text in descriptors:
        pool.AddSerializedFile(text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


OrderMessage = message_class("shop.Order", *_DESCRIPTORS)


def order_value(format):
    """Returns `ORDER` as the serializer of the format takes it."""
    return json_format.ParseDict(ORDER, OrderMessage()) if format == "PROTOBUF" else ORDER


def order_serializer(format, registry, conf=None, *, is_async=False):
    """Returns a serializer for orders. Except with Protobuf, the subject "customer" must be registered."""
    if format == "PROTOBUF":
        kind = protobuf.AsyncProtobufSerializer if is_async else protobuf.ProtobufSerializer
        return kind(OrderMessage, registry, conf=conf)
    texts = TEXTS[format]
    schema = Schema(texts.order, format, [SchemaReference(texts.reference, "customer", 1)])
    if format == "AVRO":
        kind = avro.AsyncAvroSerializer if is_async else avro.AvroSerializer
    else:
        kind = json_schema.AsyncJSONSerializer if is_async else json_schema.JSONSerializer
    return kind(schema_registry_client=registry, schema_str=schema, conf=conf)


def order_deserializer(format, registry, *, is_async=False):
    """Returns a deserializer that fetches the writer's schema and its references from the registry."""
    if format == "PROTOBUF":
        kind = protobuf.AsyncProtobufDeserializer if is_async else protobuf.ProtobufDeserializer
        return kind(OrderMessage, schema_registry_client=registry)
    if format == "AVRO":
        kind = avro.AsyncAvroDeserializer if is_async else avro.AvroDeserializer
    else:
        kind = json_schema.AsyncJSONDeserializer if is_async else json_schema.JSONDeserializer
    return kind(schema_registry_client=registry, schema_str=None)
