"""`Cluster(kafka_version=...)`: the API versions that are advertised and rejected, and clients negotiating them."""

import asyncio
import json
from typing import get_args

import aiokafka
import confluent_kafka
import kafka
import pytest

import chronik
from chronik._cluster.timeline import events_of
from chronik.errors import AddressError, InvalidTypeError, InvalidValueError
from chronik.testing import Connection, fetch_at, list_offsets_at, wait_for
from tests.support.cli import run

PRODUCE, FETCH, API_VERSIONS, WRITE_TXN_MARKERS, DESCRIBE_QUORUM, CONSUMER_GROUP_HEARTBEAT = 0, 1, 18, 27, 55, 68
CORRUPT_MESSAGE, UNSUPPORTED_VERSION, INVALID_RECORD = 2, 35, 87
TIMEOUT_SECONDS = 60


def timeline_events(cluster, kind):
    return [event for event in map(json.loads, events_of(cluster).lines.splitlines()) if event["kind"] == kind]


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        # chronik does not implement WriteTxnMarkers 0, the only version before 2.8.
        ("2.1", {PRODUCE: (0, 7), FETCH: (4, 10), API_VERSIONS: (0, 2), WRITE_TXN_MARKERS: None}),
        ("2.8", {PRODUCE: (0, 9), FETCH: (4, 12), WRITE_TXN_MARKERS: (1, 1), DESCRIBE_QUORUM: None}),
        # Kafka 3.6 defines ConsumerGroupHeartbeat, but marks it as unstable.
        ("3.6", {FETCH: (4, 15), DESCRIBE_QUORUM: (0, 1), CONSUMER_GROUP_HEARTBEAT: None}),
        ("4.0", {PRODUCE: (0, 12), FETCH: (4, 17), CONSUMER_GROUP_HEARTBEAT: (0, 1)}),
        ("4.3", {API_VERSIONS: (0, 4)}),
        ("4.4", {API_VERSIONS: (0, 5)}),
    ],
)
def test_api_versions_are_those_of_the_release(release, expected):
    with chronik.Cluster(1, kafka_version=release) as cluster, Connection(cluster.bootstrap_servers) as connection:
        advertised = connection.api_versions()
    assert {key: advertised.get(key) for key in expected} == expected


@pytest.mark.parametrize(
    ("release", "expected"),
    [
        ("3.2", {}),
        ("3.9", {"metadata.version": 21}),
        ("4.1", {"metadata.version": 27, "group.version": 1, "transaction.version": 2}),
    ],
)
def test_feature_levels_are_those_of_the_release(release, expected):
    with chronik.Cluster(1, kafka_version=release) as cluster, Connection(cluster.bootstrap_servers) as connection:
        response = connection.ask("ApiVersions", 3, client_software_name="test", client_software_version="1")
    assert {feature["name"]: feature["max_version_level"] for feature in response["finalized_features"]} == expected


@pytest.mark.parametrize(("api", "version"), [("Metadata", 8), ("ListPartitionReassignments", 0)])
def test_request_newer_than_the_release_closes_the_connection_and_is_on_the_timeline(api, version):
    with chronik.Cluster(1, kafka_version="2.2") as cluster, Connection(cluster.bootstrap_servers) as connection:
        with pytest.raises(AddressError):
            connection.ask(api, version)
        assert [mark["text"] for mark in timeline_events(cluster, "mark")] == ["clients see Kafka 2.2"]
        (request,) = timeline_events(cluster, "request")
    assert f"Kafka 2.2 does not support {api} version {version}" in request["closed"]


@pytest.mark.parametrize(("release", "highest"), [("2.3", []), ("2.4", [3])])
@pytest.mark.parametrize("version", [4, 99])
def test_api_versions_request_newer_than_the_release_returns_unsupported_version(release, highest, version):
    with chronik.Cluster(1, kafka_version=release) as cluster, Connection(cluster.bootstrap_servers) as connection:
        response = connection.finish("ApiVersions", 0, connection.send(API_VERSIONS, version, b"\0\1\1\0"))
        assert response["error_code"] == UNSUPPORTED_VERSION
        assert [api["max_version"] for api in response["api_keys"]] == highest
        assert connection.api_versions()


@pytest.mark.parametrize(
    ("release", "config", "api", "version", "is_served"),
    [
        ("3.9", {}, "ConsumerGroupDescribe", 0, False),
        ("3.9", {"group.coordinator.rebalance.protocols": "classic,consumer"}, "ConsumerGroupDescribe", 0, True),
        ("4.0", {}, "ConsumerGroupDescribe", 0, True),
        ("4.4", {"group.coordinator.rebalance.protocols": "classic"}, "ConsumerGroupDescribe", 0, False),
        ("4.4", {"group.coordinator.rebalance.protocols": "classic,consumer"}, "StreamsGroupDescribe", 0, False),
        ("4.1", {}, "ShareGroupDescribe", 1, False),
        ("4.2", {}, "ShareGroupDescribe", 1, True),
    ],
)
def test_a_preview_api_is_listed_but_disabled(release, config, api, version, is_served):
    with (
        chronik.Cluster(1, kafka_version=release, config=config) as cluster,
        Connection(cluster.bootstrap_servers) as connection,
    ):
        (group,) = connection.ask(api, version, group_ids=["billing"])["groups"]
    assert (group["error_code"] != UNSUPPORTED_VERSION) == is_served


@pytest.mark.parametrize(("release", "code"), [("2.3", CORRUPT_MESSAGE), ("2.4", INVALID_RECORD)])
def test_invalid_records_have_the_error_code_of_the_release(release, code):
    with chronik.Cluster(1, kafka_version=release) as cluster, Connection(cluster.bootstrap_servers) as connection:
        cluster.create_topic("prices", config={"cleanup.policy": "compact"})
        assert connection.produce("prices", [b"no key"]).error_code == code


def kafka_python_round_trip(servers):
    producer = kafka.KafkaProducer(bootstrap_servers=servers, client_id="app")
    try:
        producer.send("orders", b"paid").get(TIMEOUT_SECONDS)
    finally:
        producer.close()
    consumer = kafka.KafkaConsumer(
        "orders",
        bootstrap_servers=servers,
        client_id="app",
        group_id="billing",
        auto_offset_reset="earliest",
        fetch_max_wait_ms=20,
        consumer_timeout_ms=TIMEOUT_SECONDS * 1000,
    )
    try:
        value = next(consumer).value
        consumer.commit()
        return value
    finally:
        consumer.close()


def confluent_kafka_round_trip(servers):
    common = {"bootstrap.servers": servers, "client.id": "app"}
    producer = confluent_kafka.Producer(common | {"transactional.id": "shop"})
    producer.init_transactions(TIMEOUT_SECONDS)
    producer.begin_transaction()
    producer.produce("orders", b"paid")
    producer.commit_transaction(TIMEOUT_SECONDS)
    consumer = confluent_kafka.Consumer(
        common | {"group.id": "billing", "auto.offset.reset": "earliest", "fetch.wait.max.ms": 20}
    )
    try:
        consumer.subscribe(["orders"])
        value = consumer.poll(TIMEOUT_SECONDS).value()
        consumer.commit(asynchronous=False)
        return value
    finally:
        consumer.close()


def aiokafka_round_trip(servers):
    async def round_trip():
        async with aiokafka.AIOKafkaProducer(bootstrap_servers=servers, client_id="app") as producer:
            await producer.send_and_wait("orders", b"paid")
        async with aiokafka.AIOKafkaConsumer(
            "orders",
            bootstrap_servers=servers,
            client_id="app",
            group_id="billing",
            auto_offset_reset="earliest",
            fetch_max_wait_ms=20,
        ) as consumer:
            record = await consumer.getone()
            await consumer.commit()
            return record.value

    return asyncio.run(asyncio.wait_for(round_trip(), TIMEOUT_SECONDS))


@pytest.mark.parametrize("round_trip", [kafka_python_round_trip, confluent_kafka_round_trip, aiokafka_round_trip])
@pytest.mark.parametrize(("release", "fetch_version"), [("2.1", 10), ("2.8", 12)])
def test_clients_negotiate_down_and_work(round_trip, release, fetch_version):
    with chronik.Cluster(3, kafka_version=release, topics=["orders"]) as cluster:
        with Connection(cluster.bootstrap_servers) as connection:
            assert connection.api_versions()[FETCH] == (4, fetch_version)
        assert round_trip(cluster.bootstrap_servers) == b"paid"
        cluster.wait_for_group("billing", "orders", timeout=TIMEOUT_SECONDS)
        requests = [request for request in timeline_events(cluster, "request") if request.get("client") == "app"]
    assert max(request["version"] for request in requests if request["api"] == "Fetch") <= fetch_version
    assert not [request for request in requests if "does not support" in request.get("closed", "")]


def test_version_limit_does_not_apply_between_nodes_or_to_cluster_methods():
    with chronik.Cluster(3, kafka_version="2.1") as cluster:
        cluster.create_topic("orders", config={"retention.ms": 3_600_000})
        follower = cluster.followers("orders")[0]
        # The pinned address forwards the write to the leader.
        with Connection(follower.pinned_bootstrap_servers) as connection:
            assert connection.produce("orders", [b"paid"]).error_code == 0
        cluster.leader("orders").kill()
        wait_for(lambda: fetch_at(follower, "orders", 0).values == [b"paid"], TIMEOUT_SECONDS)
        wait_for(lambda: list_offsets_at(follower, "orders").offset == 1, TIMEOUT_SECONDS)
        cluster.produce("orders", "shipped")
        assert [record.text for record in cluster.records("orders")] == ["paid", "shipped"]


def test_histories_work_on_the_oldest_release_with_authentication():
    with chronik.Cluster(3, kafka_version="2.1", security="SASL_PLAINTEXT") as cluster:
        with cluster.history("orders") as history:
            wait_for(lambda: cluster.stats()["fetches_served_as_follower"] > 0, TIMEOUT_SECONDS)
        history.check()


def test_the_command_line_works_on_the_oldest_release(tmp_path):
    (tmp_path / "orders.txt").write_text("paid\n")
    with chronik.Cluster(1, kafka_version="2.1") as cluster:
        run(cluster, "topics create orders")
        run(cluster, f"produce orders {tmp_path / 'orders.txt'}")
        assert b"paid" in run(cluster, "consume orders --until end").output
        for line in ("topics describe orders", "groups", "cluster describe", "configs --topic orders"):
            run(cluster, line)
        assert "IncrementalAlterConfigs" in run(cluster, "configs set --topic orders retention.ms=1", code=1).errors


def test_a_snapshot_file_does_not_store_the_release(tmp_path):
    with chronik.Cluster(1, kafka_version="2.1") as cluster:
        cluster.snapshot().save(tmp_path / "saved.chronik")
    with chronik.Cluster.open(tmp_path / "saved.chronik") as opened, Connection(opened.bootstrap_servers) as connection:
        assert CONSUMER_GROUP_HEARTBEAT in connection.api_versions()


@pytest.mark.parametrize(
    ("options", "error", "message"),
    [
        ({"kafka_version": "2.9"}, InvalidValueError, r"kafka_version='2.9' .* '2.1', '2.2', .* '4.4'$"),
        ({"kafka_version": "3.6.1"}, InvalidValueError, "omit the patch version and pass '3.6'"),
        ({"kafka_version": 2.8}, InvalidTypeError, "kafka_version=2.8 is not a str"),
        ({"kafka_version": "2.8", "config": {"chronik.kafka.version": "3.0"}}, InvalidValueError, "contradicts"),
    ],
)
def test_an_invalid_release_is_rejected(options, error, message):
    with pytest.raises(error, match=message):
        chronik.Cluster(1, **options)


def test_the_setting_accepts_the_same_releases_as_the_argument():
    with pytest.raises(InvalidValueError, match=f"one of: {', '.join(get_args(chronik.KafkaVersion))}$"):
        chronik.Cluster(1, config={"chronik.kafka.version": "1.0"}).start()
