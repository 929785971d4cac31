"""Validation of produced records against the Schema Registry."""

import json
import uuid

import pytest
from confluent_kafka import KafkaError, Producer
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource

import chronik
from chronik.testing import Connection, encode_batch, wait_for
from tests.support.registry import Registry, record

VALUES = {"confluent.value.schema.validation": "true"}
CONTENT = VALUES | {"chronik.schema.validation.content": "true"}
ORDER = record("quantity", name="shop.Order")
ONE = b"\x02"  # An Order with quantity 1.
PROTO = 'syntax = "proto3"; package shop; message Order { string sku = 1; } message Refund { int32 cents = 1; }'
JSON = json.dumps({"title": "Order", "type": "object", "properties": {"quantity": {"type": "integer"}}})


@pytest.fixture
def cluster():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        yield cluster


def register(target, subject, schema=ORDER, **fields):
    """Registers a schema, and returns the prefix of its records."""
    schema_id, _ = Registry.of(target).register(subject, schema, **fields)
    return b"\0" + schema_id.to_bytes(4, "big")


def deliver(cluster, value, *, config=None, **fields):
    """Produces a record to `orders` with librdkafka. Returns the error code, or None."""
    errors = []
    with Producer(cluster.client_config() | (config or {})) as producer:
        producer.produce("orders", value, on_delivery=lambda error, _: errors.append(error), **fields)
        assert producer.flush(60) == 0
    return errors[0] and errors[0].code()


def send(node, *values):
    """Sends one batch to `orders`, and returns the partition's response."""
    topics = [{"name": "orders", "partition_data": [{"index": 0, "records": encode_batch(values)}]}]
    with Connection(node.bootstrap_servers) as connection:
        response = connection.ask("Produce", 9, transactional_id=None, acks=-1, timeout_ms=30_000, topic_data=topics)
    return response["responses"][0]["partition_responses"][0]


def rejection(cluster, *values):
    response = send(cluster.leader("orders"), *values)
    assert response["error_code"] == KafkaError.INVALID_RECORD, response
    return response["error_message"]


def stored(cluster):
    return [found.value for found in cluster.records("orders")]


def test_only_schemas_of_the_subject_and_nulls_pass(cluster):
    cluster.create_topic("orders", config=VALUES)
    assert "schema 1 is not registered;" in rejection(cluster, b"\0\0\0\0\1")
    prefix, other = register(cluster, "orders-value"), register(cluster, "other-value", record("a"))
    assert "schema 2 is not registered under subject 'orders-value'" in rejection(cluster, other + ONE)
    assert "Unknown magic byte" in rejection(cluster, b"{}")
    assert "too few for a schema id" in rejection(cluster, b"")
    assert deliver(cluster, b"{}") == KafkaError.INVALID_RECORD
    assert deliver(cluster, prefix + b"the content is not checked", key=b"nor is the key") is None
    assert deliver(cluster, None) is None
    assert stored(cluster) == [prefix + b"the content is not checked", None]


def test_keys_have_their_own_subject(cluster):
    cluster.create_topic("orders", config={"confluent.key.schema.validation": "true"})
    key, value = register(cluster, "orders-key", '"int"'), register(cluster, "orders-value")
    assert deliver(cluster, b"a", key=value + ONE) == KafkaError.INVALID_RECORD
    assert deliver(cluster, b"b", key=key + ONE) is None
    assert deliver(cluster, b"c") is None


def test_guid_in_a_header_names_the_schema(cluster):
    cluster.create_topic("orders", config=CONTENT)
    guid = uuid.UUID(Registry.of(cluster).ok("POST", "/subjects/orders-value/versions", schema=ORDER)["guid"])
    known, unknown = ("__value_schema_id", b"\1" + guid.bytes), ("__value_schema_id", b"\1" + bytes(16))
    assert deliver(cluster, ONE, headers=[unknown, known]) is None
    assert deliver(cluster, ONE, headers=[known, unknown]) == KafkaError.INVALID_RECORD
    assert deliver(cluster, b"\x80", headers=[known]) == KafkaError.INVALID_RECORD


@pytest.mark.parametrize(
    ("strategy", "subject"),
    [
        ("RecordNameStrategy", "shop.Refund"),
        ("io.confluent.kafka.serializers.subject.TopicRecordNameStrategy", "orders-shop.Refund"),
    ],
)
def test_record_name_strategies_use_the_type_of_each_record(cluster, strategy, subject):
    cluster.create_topic("orders", config=VALUES | {"confluent.value.subject.name.strategy": strategy})
    prefix = register(cluster, "orders-value", PROTO, schemaType="PROTOBUF")
    order, refund = prefix + b"\0", prefix + b"\2\2"
    assert f"subject '{subject}'" in rejection(cluster, refund)
    register(cluster, subject, PROTO, schemaType="PROTOBUF")
    assert deliver(cluster, refund) is None
    assert "Record 1: " in rejection(cluster, refund, order)
    assert "gives the record no name" in rejection(cluster, register(cluster, "number", '"int"') + ONE)


@pytest.mark.parametrize(
    ("schema_type", "schema", "good", "bad", "field"),
    [
        ("AVRO", ORDER, ONE, b"\x80", "quantity"),
        ("PROTOBUF", PROTO, b"\0\x0a\x01a", b"\0\x0a\x01\xff", "sku"),
        ("JSON", JSON, b'{"quantity": 1}', b'{"quantity": "one"}', "quantity"),
    ],
    ids=["avro", "protobuf", "json"],
)
def test_invalid_content_is_reported_with_its_record_and_field(cluster, schema_type, schema, good, bad, field):
    cluster.create_topic("orders", config=CONTENT)
    prefix = register(cluster, "orders-value", schema, schemaType=schema_type)
    response = send(cluster.leader("orders"), *(prefix + data for data in (good, bad, good, bad)))
    assert response["error_code"] == KafkaError.INVALID_RECORD
    assert [error["batch_index"] for error in response["record_errors"]] == [1, 3]
    assert f"field {field}" in response["record_errors"][0]["batch_index_error_message"]
    assert deliver(cluster, prefix + good) is None
    assert stored(cluster) == [prefix + good]


def test_at_most_100_records_are_reported(cluster):
    cluster.create_topic("orders", config=VALUES)
    assert len(send(cluster.leader("orders"), *[b"text"] * 150)["record_errors"]) == 100


@pytest.mark.parametrize("codec", ["gzip", "snappy", "lz4", "zstd"])
def test_compressed_batches_are_validated(cluster, codec):
    cluster.create_topic("orders", config=CONTENT)
    prefix, config = register(cluster, "orders-value", '"bytes"'), {"compression.type": codec}
    assert deliver(cluster, prefix + bytes(2000), config=config) is None
    assert deliver(cluster, b"x" * 2000, config=config) == KafkaError.INVALID_RECORD


def test_first_batch_of_a_transaction_is_validated_and_verified(cluster):
    cluster.create_topic("orders", config=CONTENT)
    value = register(cluster, "orders-value") + ONE
    with Producer(cluster.client_config() | {"transactional.id": "shop"}) as producer:
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce("orders", value)
        producer.commit_transaction(60)
    assert stored(cluster) == [value]


def test_validation_is_enabled_and_disabled_at_run_time(cluster):
    cluster.create_topic("orders")
    (name,) = VALUES
    with AdminClient(cluster.client_config()) as admin:
        for operation, is_on in [(AlterConfigOpType.SET, True), (AlterConfigOpType.DELETE, False)]:
            entry = ConfigEntry(name, "true", incremental_operation=operation)
            topic = ConfigResource("topic", "orders", incremental_configs=[entry])
            admin.incremental_alter_configs([topic])[topic].result(60)
            assert (name in admin.describe_configs([topic])[topic].result(60)) == is_on
            assert deliver(cluster, b"text") == (KafkaError.INVALID_RECORD if is_on else None)


def test_deleted_schema_passes_until_it_is_deleted_permanently(cluster):
    cluster.create_topic("orders", config=VALUES)
    value = register(cluster, "orders-value") + ONE
    Registry.of(cluster).ok("DELETE", "/subjects/orders-value")
    assert deliver(cluster, value) is None
    Registry.of(cluster).ok("DELETE", "/subjects/orders-value?permanent=true")
    assert "is not registered" in rejection(cluster, value)


def test_restore_forgets_schemas(cluster):
    cluster.create_topic("orders", config=CONTENT)
    snapshot = cluster.snapshot()
    prefix = register(cluster, "orders-value")
    assert deliver(cluster, prefix + ONE) is None
    cluster.restore(snapshot)
    assert "is not registered" in rejection(cluster, prefix + ONE)
    assert register(cluster, "orders-value", record("price", "tax")) == prefix
    assert "field tax" in rejection(cluster, prefix + ONE)


@pytest.fixture
def apart():
    """A cluster in which the leader of `orders` has no replica of the registry, with that leader and that replica."""
    with chronik.Cluster(3, schema_registry=True, config={"offsets.topic.replication.factor": 1}) as cluster:
        register(cluster, "first")
        home = cluster.leader("__schemas")
        leader = next(node for node in cluster.nodes if node.id != home.id)
        topic = {"name": "orders", "num_partitions": -1, "replication_factor": -1}
        topic["assignments"] = [{"partition_index": 0, "broker_ids": [leader.id]}]
        topic["configs"] = [{"name": name, "value": value} for name, value in VALUES.items()]
        with Connection(leader.bootstrap_servers) as connection:
            assert connection.ask("CreateTopics", 5, topics=[topic], timeout_ms=30_000)["topics"][0]["error_code"] == 0
        yield cluster, leader, home


def test_schema_registered_at_another_node_is_accepted_immediately(apart):
    cluster, _, home = apart
    Registry.of(home).ok("PUT", "/config", compatibility="NONE")
    for number in range(5):
        assert deliver(cluster, register(home, "orders-value", record(f"f{number}")) + ONE) is None


@pytest.mark.parametrize("is_forwarded", [False, True], ids=["direct", "forwarded"])
def test_schema_deleted_at_another_node_is_rejected_immediately(apart, is_forwarded):
    _, leader, home = apart
    value = register(home, "orders-value") + ONE
    with Connection(home.pinned_bootstrap_servers if is_forwarded else leader.bootstrap_servers) as connection:
        wait_for(lambda: connection.produce("orders", [value]).error_code == 0, 60)
        Registry.of(home).ok("DELETE", "/subjects/orders-value")
        Registry.of(home).ok("DELETE", "/subjects/orders-value?permanent=true")
        assert connection.produce("orders", [value]).error_code == KafkaError.INVALID_RECORD


@pytest.mark.parametrize("is_forwarded", [False, True], ids=["direct", "forwarded"])
def test_batch_is_not_overtaken_while_its_schema_is_looked_up(apart, is_forwarded):
    _, leader, home = apart
    Registry.of(home).ok("PUT", "/config", compatibility="NONE")
    old = register(home, "orders-value")
    with Connection(home.pinned_bootstrap_servers if is_forwarded else leader.bootstrap_servers) as connection:
        wait_for(lambda: connection.produce("orders", [old]).error_code == 0, 60)
        new = register(home, "orders-value", record("a"))
        sent = [connection.start_produce("orders", encode_batch([value])) for value in (new, old, old)]
        results = [connection.finish_produce(correlation) for correlation in sent]
    # On a loaded machine, a lookup can fail with a retriable error.
    assert KafkaError.INVALID_RECORD not in [result.error_code for result in results]
    offsets = [result.base_offset for result in results if result.error_code == 0]
    assert offsets == sorted(offsets)


def test_later_batch_does_not_overtake_one_that_could_not_be_validated(apart):
    cluster, leader, home = apart
    Registry.of(home).ok("PUT", "/config", compatibility="NONE")
    cached = register(home, "orders-value")
    with Connection(leader.bootstrap_servers) as connection:
        wait_for(lambda: connection.produce("orders", [cached]).error_code == 0, 60)
        values = [register(home, "orders-value", record("a")), cached]
        cluster.isolate(home)
        batches = [encode_batch([values[n]], producer_id=7, producer_epoch=0, base_sequence=n) for n in (0, 1)]
        codes = [connection.produce("orders", batch=batch, timeout_ms=200).error_code for batch in batches]
    assert codes == [KafkaError.NOT_ENOUGH_REPLICAS] * 2


def test_unreachable_registry_causes_a_retriable_error(apart):
    cluster, leader, home = apart
    value = register(home, "orders-value") + ONE
    assert deliver(cluster, value) is None
    cluster.isolate(home)
    with Connection(leader.bootstrap_servers) as connection:
        assert connection.produce("orders", [value], timeout_ms=200).error_code == KafkaError.NOT_ENOUGH_REPLICAS
    cluster.heal()
    assert deliver(cluster, value) is None
    assert stored(cluster) == [value, value]
