"""A response never carries an error code that is newer than the request's version."""

import pytest

import chronik
from chronik import _chronik
from chronik.testing import Connection, encode_batch, wait_for

TIMEOUT_SECONDS = 60


@pytest.fixture(scope="module")
def cluster():
    with chronik.Cluster(1, topics=["orders"]) as cluster:
        yield cluster


@pytest.fixture
def connection(cluster):
    with Connection(cluster.bootstrap_servers, timeout=TIMEOUT_SECONDS) as connection:
        yield connection


def init_transactional_producer(connection, transactional_id):
    """Returns the fields that identify a new incarnation of a transactional producer."""
    response = {}

    def is_initialized():
        connection.ask("FindCoordinator", 2, key=transactional_id, key_type=1)
        fields = {"transactional_id": transactional_id, "transaction_timeout_ms": 60_000}
        response.update(connection.ask("InitProducerId", 1, **fields))
        return response["error_code"] == 0

    wait_for(is_initialized, TIMEOUT_SECONDS)
    return {"transactional_id": transactional_id} | {name: response[name] for name in ("producer_id", "producer_epoch")}


@pytest.mark.parametrize(("version", "error"), [(1, "INVALID_PRODUCER_EPOCH"), (2, "PRODUCER_FENCED")])
@pytest.mark.parametrize(("api", "fields"), [("EndTxn", {}), ("AddOffsetsToTxn", {"group_id": "billing"})])
def test_fenced_producer_error_depends_on_the_request_version(connection, api, fields, version, error):
    fenced = init_transactional_producer(connection, "shop")
    init_transactional_producer(connection, "shop")
    assert _chronik.error_name(connection.ask(api, version, **fenced, **fields)["error_code"]) == error


@pytest.mark.parametrize(("version", "error"), [(3, "INVALID_TXN_STATE"), (4, "TRANSACTION_ABORTABLE")])
def test_txn_offset_commit_error_without_add_offsets_depends_on_the_request_version(connection, version, error):
    producer = init_transactional_producer(connection, "copier")
    topics = [{"name": "orders", "partitions": [{"committed_offset": 1}]}]

    def commit():
        connection.ask("FindCoordinator", 2, key="billing")
        (topic,) = connection.ask("TxnOffsetCommit", version, group_id="billing", topics=topics, **producer)["topics"]
        return _chronik.error_name(topic["partitions"][0]["error_code"])

    wait_for(lambda: "COORDINATOR" not in commit(), TIMEOUT_SECONDS)
    assert commit() == error


@pytest.mark.parametrize(("version", "error"), [(3, "NOT_LEADER_OR_FOLLOWER"), (4, "KAFKA_STORAGE_ERROR")])
def test_produce_storage_error_depends_on_the_request_version(cluster, connection, version, error):
    topics = [{"name": "orders", "partition_data": [{"records": encode_batch([b"paid"])}]}]
    with cluster.intercept(api="Produce", error="KAFKA_STORAGE_ERROR"):
        (topic,) = connection.ask("Produce", version, acks=-1, timeout_ms=60_000, topic_data=topics)["responses"]
    assert _chronik.error_name(topic["partition_responses"][0]["error_code"]) == error


@pytest.mark.parametrize(("version", "error"), [(5, "NOT_LEADER_OR_FOLLOWER"), (6, "KAFKA_STORAGE_ERROR")])
def test_fetch_storage_error_depends_on_the_request_version(cluster, connection, version, error):
    topics = [{"topic": "orders", "partitions": [{"partition_max_bytes": 1000}]}]
    with cluster.intercept(api="Fetch", error="KAFKA_STORAGE_ERROR"):
        (topic,) = connection.ask("Fetch", version, topics=topics)["responses"]
    assert _chronik.error_name(topic["partitions"][0]["error_code"]) == error
