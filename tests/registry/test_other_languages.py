"""The Schema Registry clients for Go, Node.js and Java. confluent-kafka reads the records that they write.

The programs are in tests/clients, and report events as `tests.clients.program` describes.
"""

import json

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.serialization import MessageField, SerializationContext

import chronik
from tests.clients.builds import ToolMissingError, go, java_registry, kafkajs
from tests.clients.program import run
from tests.support.order_schemas import ORDER, TEXTS, OrderMessage, order_deserializer, order_value

pytestmark = [
    pytest.mark.extended(reason="needs Go, Node.js and Java"),
    pytest.mark.timeout(900),  # a test may have to build its program
]

FRANZ_GO, KAFKAJS, JAVA = go("sr"), kafkajs("registry.js"), java_registry()


@pytest.fixture
def cluster():
    with chronik.Cluster(3, schema_registry=True, topics={"orders": 1}) as cluster:
        yield cluster


def run_job(recipe, cluster, job, format, **arguments):
    """Runs a job, which gets the schemas of the format as arguments."""
    try:
        command = recipe.build()
    except ToolMissingError as missing:
        pytest.skip(str(missing))
    addresses = {"url": cluster.schema_registry_url, "bootstrap": cluster.bootstrap_servers}
    return run(command, job, format=format, **addresses, **vars(TEXTS[format]), **arguments)


def read_order(cluster, format):
    [record] = cluster.records("orders")
    with SchemaRegistryClient(cluster.schema_registry_config()) as registry:
        return order_deserializer(format, registry)(record.value, SerializationContext("orders", MessageField.VALUE))


@pytest.mark.parametrize(
    ("recipe", "format"),
    [*(pytest.param(FRANZ_GO, name, id=f"franz-go-{name}") for name in TEXTS), pytest.param(JAVA, "AVRO", id="java")],
)
def test_client_evolves_and_deletes_a_subject(cluster, recipe, format):
    assert run_job(recipe, cluster, "evolve", format, subject="orders-value") == [
        {"event": "registered", "id": 1, "version": 1},
        {"event": "registered", "id": 2, "version": 2},
        {"event": "rejected", "compatible": False, "code": 409},
        {"event": "found", "id": 1, "version": 1},
        {"event": "forced", "level": "NONE", "id": 3},
        {"event": "deleted", "versions": [1, 2, 3], "code": 40403},
    ]


def test_franz_go_writes_a_record_with_a_reference(cluster):
    events = run_job(FRANZ_GO, cluster, "produce", "JSON", topic="orders", value=json.dumps(ORDER))
    assert events == [{"event": "referrer", "subject": "orders-value"}]
    assert read_order(cluster, "JSON") == ORDER


def test_franz_go_imports_a_schema_into_a_context(cluster):
    events = run_job(
        FRANZ_GO, cluster, "import", "AVRO", subject=":.old:orders-value", schema='"int"', id=70, version=4
    )
    [imported] = events
    assert (imported["id"], imported["version"]) == (70, 4)
    assert ".old" in imported["contexts"]


@pytest.mark.parametrize("format", TEXTS)
def test_kafkajs_evolves_a_subject(cluster, format):
    assert run_job(KAFKAJS, cluster, "evolve", format, subject="orders-value") == [
        {"event": "registered", "id": 1},
        {"event": "registered", "id": 2},
        {"event": "rejected", "status": 409},
        {"event": "found", "first": 1, "latest": 2},
    ]


@pytest.mark.parametrize("format", TEXTS)
def test_kafkajs_writes_a_record_with_a_reference(cluster, format):
    events = run_job(KAFKAJS, cluster, "produce", format, topic="orders", value=json.dumps(ORDER))
    assert events == [{"event": "decoded", "value": ORDER}]
    if format == "PROTOBUF":
        # This client omits the message indexes after the id, so confluent-kafka cannot read the record.
        [record] = cluster.records("orders")
        assert OrderMessage.FromString(record.value[5:]) == order_value(format)
    else:
        assert read_order(cluster, format) == ORDER


def test_java_resolves_a_reference(cluster):
    assert run_job(JAVA, cluster, "refer", "AVRO") == [
        {"event": "resolved", "customer": "shop.Customer", "subjects": ["orders-value"]}
    ]
