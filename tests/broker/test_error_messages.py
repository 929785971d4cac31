"""Error messages begin with Apache Kafka's wording, because applications and their tests match on it.

The expected texts are those in the sources of Kafka 4.3.1.
"""

import pytest

import chronik
from chronik.errors import InvalidValueError, KafkaError
from chronik.testing import Connection

TOPIC, BROKER, GROUP = 2, 4, 32
APPEND = 2


@pytest.fixture(scope="module")
def cluster():
    with chronik.Cluster(1, topics={"orders.eu": 2}) as cluster:
        yield cluster


@pytest.fixture
def connection(cluster):
    with Connection(cluster.bootstrap_servers) as connection:
        yield connection


def config_fields(name, value):
    return {"configs": [{"name": name, "value": value}]}


def assignment_fields(*broker_ids):
    assignments = [{"partition_index": 0, "broker_ids": list(broker_ids)}]
    return {"num_partitions": -1, "replication_factor": -1, "assignments": assignments}


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"name": "orders.eu"}, "Topic 'orders.eu' already exists."),
        ({"name": "orders_eu"}, "Topic 'orders_eu' collides with existing topic: orders.eu"),
        ({"name": ""}, "Topic name is invalid: the empty string is not allowed"),
        ({"name": "a b"}, "Topic name is invalid: 'a b' contains one or more characters other than ASCII"),
        ({"num_partitions": 0}, "Number of partitions was set to an invalid non-positive value."),
        ({"replication_factor": 0}, "Replication factor must be larger than 0, or -1 to use the default value."),
        (
            {"replication_factor": 3},
            "Unable to replicate the partition 3 time(s): The target replication factor of 3 cannot be reached because "
            "only 1 broker(s) are registered",
        ),
        (assignment_fields(), "The manual partition assignment includes an empty replica list."),
        (assignment_fields(1, 1), "The manual partition assignment includes the broker 1 more than once."),
        (assignment_fields(7), "The manual partition assignment includes broker 7, but no such broker is registered."),
        (config_fields("bad_option", "1"), "Unknown topic config name: bad_option"),
        (config_fields("retention.ms", None), "Null value not supported for topic configs: retention.ms"),
        (
            config_fields("retention.ms", "x"),
            "Invalid value x for configuration retention.ms: Not a number of type LONG",
        ),
        (config_fields("segment.ms", "0"), "Invalid value 0 for configuration segment.ms: Value must be at least 1"),
        (
            config_fields("cleanup.policy", "shred"),
            "Invalid value shred for configuration cleanup.policy: String must be one of: compact, delete",
        ),
    ],
)
def test_create_topics_errors_use_kafka_wording(connection, fields, message):
    topic = {"name": "new", "num_partitions": 1, "replication_factor": 1} | fields
    (result,) = connection.ask("CreateTopics", 4, topics=[topic], timeout_ms=60_000)["topics"]
    assert result["error_message"].startswith(message)


@pytest.mark.parametrize(
    ("name", "count", "message"),
    [
        ("orders.eu", 2, "Topic already has 2 partition(s)."),
        ("orders.eu", 1, "The topic orders.eu currently has 2 partition(s); 1 would not be an increase."),
        ("missing", 2, "This server does not host this topic-partition."),
    ],
)
def test_create_partitions_errors_use_kafka_wording(connection, name, count, message):
    topic = {"name": name, "count": count, "assignments": None}
    (result,) = connection.ask("CreatePartitions", 1, topics=[topic], timeout_ms=60_000)["results"]
    assert result["error_message"].startswith(message)


@pytest.mark.parametrize(
    ("resource", "change", "message"),
    [
        ((TOPIC, ""), {"name": "retention.ms"}, "Default topic resources are not allowed."),
        (
            (TOPIC, "orders.eu"),
            {"name": "retention.ms", "config_operation": APPEND},
            "Can't APPEND to key retention.ms because its type is not LIST.",
        ),
        ((GROUP, "billing"), {"name": "bad_option"}, "Unknown group config name: bad_option"),
        ((BROKER, "1"), {"name": "num.partitions"}, "Cannot update these configs dynamically: [num.partitions]"),
        ((BROKER, "2"), {"name": "log.retention.ms"}, "Unexpected broker id, expected 1, but received 2"),
    ],
)
def test_incremental_alter_configs_errors_use_kafka_wording(connection, resource, change, message):
    entry = {"resource_type": resource[0], "resource_name": resource[1], "configs": [change | {"value": "1"}]}
    (result,) = connection.ask("IncrementalAlterConfigs", 0, resources=[entry])["responses"]
    assert result["error_message"].startswith(message)


def test_an_exception_names_the_error_code(cluster):
    with pytest.raises(KafkaError, match=r"failed with INVALID_REPLICATION_FACTOR \(38\): Unable to replicate"):
        cluster.create_topic("wide", replication_factor=2)


def test_topic_setting_in_broker_config_is_rejected_with_the_broker_setting_name():
    with pytest.raises(InvalidValueError, match=r'the broker setting is "log\.cleanup\.policy"'):
        chronik.Cluster(1, config={"cleanup.policy": "compact"}).start()
