"""The filters, triggers and actions of ``intercept``, checked request by request."""

import contextlib
import json
import time
from datetime import timedelta
from http.client import HTTPConnection
from typing import get_args
from urllib.parse import urlsplit

import pytest

import chronik
from chronik import _chronik
from chronik._cluster.base import runtime_of
from chronik._cluster.timeline import events_of
from chronik.testing import Connection, encode_batch
from chronik.testing.responses import FetchPartition

REQUEST_TIMED_OUT = 7
NETWORK_EXCEPTION = 13


@pytest.fixture
def cluster():
    with chronik.Cluster(1, topics={"orders": 2, "bills": 1}) as cluster:
        yield cluster


@pytest.fixture
def connection(cluster):
    with Connection(cluster.bootstrap_servers, client_id="shop", timeout=60) as connection:
        yield connection


def timeline_events(cluster, kind):
    found = map(json.loads, events_of(cluster).lines.splitlines())
    return sorted((event for event in found if event["kind"] == kind), key=lambda event: event["at_us"])


def produce_to_all(connection):
    """Sends one request to orders/0, orders/1 and bills/0, and returns their error codes."""
    topics = [
        {"name": name, "partition_data": [{"index": index, "records": encode_batch([b"v"])} for index in indexes]}
        for name, indexes in (("orders", (0, 1)), ("bills", (0,)))
    ]
    response = connection.ask("Produce", 7, acks=-1, timeout_ms=30_000, topic_data=topics)
    return [result["error_code"] for topic in response["responses"] for result in topic["partition_responses"]]


def list_groups_error_codes(connection, count):
    return [connection.ask("ListGroups", 0)["error_code"] for _ in range(count)]


@pytest.mark.parametrize(("after", "end"), [(False, 0), (True, 1)])
def test_only_the_matching_partitions_of_a_request_get_the_error(cluster, connection, after, end):
    with cluster.intercept(topic="orders", partition=1, error="REQUEST_TIMED_OUT", after=after):
        assert produce_to_all(connection) == [0, REQUEST_TIMED_OUT, 0]
        results = connection.fetch_many([FetchPartition("orders", 0, 0), FetchPartition("orders", 1, 0)])
        assert [(result.error_code, len(result.records)) for result in results] == [(0, 1), (REQUEST_TIMED_OUT, 0)]
    assert cluster.end_offsets("orders") == {0: 1, 1: end}


def test_each_interception_fails_only_the_partitions_of_its_topic(cluster, connection):
    cluster.intercept(topic="orders", error="REQUEST_TIMED_OUT")
    cluster.intercept(topic="bills", error="NETWORK_EXCEPTION")
    assert produce_to_all(connection) == [REQUEST_TIMED_OUT, REQUEST_TIMED_OUT, NETWORK_EXCEPTION]


@pytest.mark.parametrize("after", [False, True])
def test_failed_request_takes_effect_only_if_after_is_true(cluster, connection, after):
    with cluster.intercept(error="REQUEST_TIMED_OUT", after=after):
        with pytest.raises(chronik.KafkaError) as raised:
            connection.create_topic("created")
        assert raised.value.code == REQUEST_TIMED_OUT
        (topic,) = connection.ask("Metadata", 7, topics=[{"name": "automatic"}])["topics"]
        assert topic["error_code"] == REQUEST_TIMED_OUT
    assert set(cluster.topics()) - {"orders", "bills"} == ({"created", "automatic"} if after else set())


def test_a_dropped_response_closes_the_connection_after_earlier_responses(cluster, connection):
    cluster.intercept(api="Produce", drop_response=True, skip=1)
    first, second = (connection.start_produce("bills", encode_batch([value])) for value in (b"a", b"b"))
    assert connection.finish_produce(first).error_code == 0
    with pytest.raises(chronik.AddressError, match="closed the connection"):
        connection.finish_produce(second)
    assert [record.value for record in cluster.records("bills")] == [b"a", b"b"]


@pytest.mark.parametrize("api", ["Metadata", "ListGroups"])
def test_responses_of_apis_other_than_produce_can_be_dropped(cluster, connection, api):
    cluster.intercept(api=api, drop_response=True)
    with pytest.raises(chronik.AddressError, match="closed the connection"):
        connection.ask(api, 0)


TOPICS_WITH_PARTITIONS = [{"name": "orders", "partitions": [{"partition_index": 1}]}]
TOPICS_WITH_INDEXES = [{"name": "orders", "partition_indexes": [1]}]
TOPICS_WITH_NUMBERS = [{"name": "orders", "partitions": [1]}]
REQUESTS = [
    ("FindCoordinator", 2, {"key": "g"}, "group"),
    ("FindCoordinator", 4, {"coordinator_keys": ["x", "g"]}, "group"),
    ("FindCoordinator", 4, {"key_type": 1, "coordinator_keys": ["t"]}, "transactional_id"),
    ("Heartbeat", 1, {"group_id": "g"}, "group"),
    ("ConsumerGroupHeartbeat", 0, {"group_id": "g"}, "group"),
    ("DescribeGroups", 1, {"groups": ["x", "g"]}, "group"),
    ("DescribeConfigs", 1, {"resources": [{"resource_type": 32, "resource_name": "g"}]}, "group"),
    ("OffsetCommit", 5, {"group_id": "g", "topics": TOPICS_WITH_PARTITIONS}, "group partition topic"),
    ("OffsetFetch", 5, {"group_id": "g", "topics": TOPICS_WITH_INDEXES}, "group partition topic"),
    ("OffsetFetch", 8, {"groups": [{"group_id": "g", "topics": TOPICS_WITH_INDEXES}]}, "group partition topic"),
    ("ListOffsets", 5, {"topics": TOPICS_WITH_PARTITIONS}, "partition topic"),
    ("Metadata", 7, {"topics": [{"name": "orders"}]}, "topic"),
    ("Metadata", 7, {"topics": None}, "topic"),
    ("InitProducerId", 1, {"transactional_id": "t"}, "transactional_id"),
    ("InitProducerId", 1, {}, ""),
    ("Produce", 7, {"transactional_id": "t", "acks": 1}, "transactional_id"),
    ("EndTxn", 1, {"transactional_id": "t"}, "transactional_id"),
    (
        "AddPartitionsToTxn",
        1,
        {"v3_and_below_transactional_id": "t", "v3_and_below_topics": TOPICS_WITH_NUMBERS},
        "partition topic transactional_id",
    ),
    (
        "TxnOffsetCommit",
        1,
        {"transactional_id": "t", "group_id": "g", "topics": TOPICS_WITH_PARTITIONS},
        "group partition topic transactional_id",
    ),
]


def test_each_filter_matches_the_requests_that_have_its_field(cluster, connection):
    cluster.intercept(error="REQUEST_TIMED_OUT")
    matching = {"group": "g", "partition": 1, "topic": "orders", "transactional_id": "t"}
    mismatching = {"group": "t", "partition": 0, "transactional_id": "g", "client_id": "audit"}
    misses = [cluster.intercept(**{name: value}) for name, value in mismatching.items()]
    for api, version, fields, expected in REQUESTS:
        filters = {name: cluster.intercept(**{name: value}) for name, value in matching.items()}
        connection.ask(api, version, **fields)
        assert [name for name, seen in filters.items() if seen.count] == expected.split(), (api, fields)
    assert [miss.count for miss in misses] == [0] * len(mismatching)


def test_every_api_with_a_group_or_transactional_id_in_its_schema_accepts_the_filter(cluster):
    checked = 0
    for api in get_args(chronik.ApiName):
        for field, name in (("group_id", "group"), ("transactional_id", "transactional_id")):
            if any(has_field(api, version, field) for version in range(4)):
                cluster.intercept(api=api, **{name: "x"})
                checked += 1
    assert checked > 20


def has_field(api, version, field):
    try:
        _chronik.encode_request(api, version, {field: "x"})
    except chronik.InvalidValueError:
        return False
    return True


def test_a_share_fetch_matches_by_the_partitions_of_its_session(cluster, connection):
    (topic,) = connection.ask("Metadata", 12, topics=[{"name": "orders"}])["topics"]
    listed = [{"topic_id": topic["topic_id"], "partitions": [{"partition_index": 1}]}]
    fetches = cluster.intercept(api="ShareFetch", group="g", topic="orders", partition=1)
    for epoch, topics in enumerate([listed, []]):
        connection.ask("ShareFetch", 1, group_id="g", member_id="m", share_session_epoch=epoch, topics=topics)
    assert [request.topics for request in fetches.requests] == [["orders"]] * 2


def test_skipped_requests_do_not_count_toward_times(cluster, connection):
    failed = cluster.intercept(api="ListGroups", error=REQUEST_TIMED_OUT, skip=2, times=2)
    assert list_groups_error_codes(connection, 5) == [0, 0, REQUEST_TIMED_OUT, REQUEST_TIMED_OUT, 0]
    assert (failed.count, len(failed.requests), failed.seed) == (2, 2, None)


def test_same_seed_intercepts_the_same_requests(cluster, connection):
    def seed_and_error_codes(seed):
        with cluster.intercept(api="ListGroups", error=REQUEST_TIMED_OUT, probability=0.5, seed=seed) as failed:
            return failed.seed, list_groups_error_codes(connection, 64)

    seed, first = seed_and_error_codes(None)
    assert set(first) == {0, REQUEST_TIMED_OUT}
    assert seed_and_error_codes(seed) == (seed, first)
    assert seed_and_error_codes(seed + 1)[1] != first
    assert f"ListGroups requests: probability=0.5, seed={seed}" in runtime_of(cluster).interception_seeds


def test_a_new_timeline_keeps_only_active_interceptions_and_their_seeds(cluster):
    with cluster.intercept(delay=1, probability=0.5, seed=1) as ended:
        assert ended.count == 0
    cluster.intercept(delay=1, probability=0.5, seed=2)
    runtime_of(cluster).begin_timeline()
    assert list(runtime_of(cluster).interception_seeds) == ["requests: probability=0.5, seed=2"]
    assert [fault["at_us"] for fault in timeline_events(cluster, "fault")] == [0]


def test_requests_describe_what_was_intercepted(cluster, connection):
    began = time.time()
    with cluster.intercept(client_id="shop") as seen:
        produce_to_all(connection)
    (request,) = seen.requests
    assert request[:5] == ("Produce", 7, "shop", ["orders", "bills"], 1)
    assert began - 0.001 <= request.time <= time.time()


def test_the_methods_of_the_cluster_are_not_intercepted(cluster):
    with cluster.intercept(drop_response=True) as seen, cluster.unreachable() as outage:
        cluster.produce("bills", b"v")
        assert [record.value for record in cluster.wait_for_records("bills")] == [b"v"]
        assert (seen.count, outage.count) == (0, 0)


def test_the_timeline_shows_each_fault_and_its_effect_on_the_request(cluster, connection):
    with cluster.intercept(api="produce", topic="bills", error=7, delay=timedelta(milliseconds=1)):
        connection.produce("bills", [b"v"])
    with cluster.intercept(client_id="shop", error="request_timed_out", after=True, times=1):
        connection.produce("bills", [b"v"])
    with cluster.intercept(drop_response=True), pytest.raises(chronik.AddressError):
        connection.produce("bills", [b"v"])
    cluster.intercept(api="Fetch").remove()

    faults = timeline_events(cluster, "fault")
    assert [fault["text"] for fault in faults] == [
        'interception of Produce requests to topic "bills": 1 ms delay, REQUEST_TIMED_OUT',
        'interception of requests from client "shop": REQUEST_TIMED_OUT after serving, times=1',
        "interception of requests: dropped response",
    ]
    assert faults[0]["at_us"] < faults[0]["end_us"] <= faults[1]["at_us"]
    rejected, failed, dropped = (event for event in timeline_events(cluster, "request") if event["api"] == "Produce")
    assert [step["text"] for step in rejected["steps"]] == ["is delayed by the test", "is rejected by the test"]
    assert failed["steps"][-1]["text"] == "gets an error from the test after it was served"
    assert rejected["error"] == failed["error"] == "REQUEST_TIMED_OUT"
    assert dropped["closed"] == "the test dropped the response"


def test_timeout_describes_the_expected_requests(cluster, connection):
    with pytest.raises(chronik.ClusterTimeoutError) as raised:
        cluster.intercept(api="Produce", topic="order").wait(timeout=timedelta(milliseconds=10))
    assert str(raised.value) == 'timed out after 0.01 s waiting for 1 Produce request to topic "order"; 0 matched'
    misspelt, exhausted = cluster.intercept(client_id="shpo"), cluster.intercept(times=1)
    list_groups_error_codes(connection, 2)
    with pytest.raises(chronik.ClusterTimeoutError, match="did you mean 'shop'"):
        misspelt.wait(timeout=0)
    with pytest.raises(chronik.ClusterTimeoutError, match="2 requests; 1 matched; the interception has ended"):
        exhausted.wait(2, timeout=0)


INVALID = [
    ({"api": "Commit"}, 'did you mean "OffsetCommit" or "TxnOffsetCommit"?'),
    ({"api": "ProduceRequest"}, 'did you mean "Produce"?'),
    ({"error": "TIMEOUT"}, 'did you mean "REQUEST_TIMED_OUT"'),
    ({"error": "NotCoordinatorError"}, 'did you mean "NOT_COORDINATOR"?'),
    ({"error": "NOT_LEADER_FOR_PARTITION"}, 'did you mean "NOT_LEADER_OR_FOLLOWER"?'),
    ({"api": "Fetch", "group": "g"}, "Fetch requests name no group, so group= can never match"),
    ({"api": "Metadata", "partition": 0}, "Metadata requests name no partition"),
    ({"api": "OffsetCommit", "transactional_id": "t"}, "OffsetCommit requests name no transactional_id"),
    ({"error": 7, "drop_response": True}, "error= and drop_response=True contradict each other"),
    ({"after": True}, "after=True requires error="),
    ({"seed": 1}, "seed=1 requires probability="),
    ({"probability": 1.5}, "probability=1.5"),
    ({"probability": float("nan")}, "probability=nan"),
    ({"skip": -1}, "skip=-1"),
    ({"partition": -1}, "partition=-1"),
    ({"client_id": ""}, "client_id=''"),
    ({"drop_response": "yes"}, "drop_response='yes'"),
]


def test_invalid_options_are_rejected_and_record_no_fault(cluster):
    for options, message in INVALID:
        with pytest.raises((chronik.InvalidValueError, chronik.InvalidTypeError)) as raised:
            cluster.intercept(**options)
        assert message in str(raised.value)
    assert timeline_events(cluster, "fault") == []


def test_the_literal_types_list_the_names_that_the_extension_accepts():
    names = _chronik.kafka_names()
    assert (list(get_args(chronik.ApiName)), list(get_args(chronik.ErrorName))) == (names.apis, names.errors)


def test_a_delay_ends_with_its_block(cluster, connection):
    with cluster.intercept(api="Produce", delay=600) as slow:
        sent = [connection.start_produce("bills", encode_batch([value])) for value in (b"held", b"behind")]
        slow.wait(timeout=60)
        assert cluster.records("bills") == []
    assert [connection.finish_produce(correlation).base_offset for correlation in sent] == [0, 1]


def test_a_delay_of_the_schema_registry_ends_with_its_block():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        address = urlsplit(cluster.schema_registry_url)
        with contextlib.closing(HTTPConnection(address.netloc, timeout=60)) as http:
            with cluster.intercept(api="SchemaRegistry", delay=600) as slow:
                http.request("GET", "/subjects")
                slow.wait(timeout=60)
            assert http.getresponse().read() == b"[]"


def test_the_timeline_ends_an_interception_when_it_is_used_up(cluster, connection):
    with cluster.intercept(api="Produce", error=REQUEST_TIMED_OUT, times=1):
        connection.produce("bills", [b"rejected"])
        (drawn,) = timeline_events(cluster, "fault")
        connection.produce("bills", [b"served"])
        assert timeline_events(cluster, "fault") == [drawn]
        runtime_of(cluster).begin_timeline()
        assert timeline_events(cluster, "fault") == []


@pytest.mark.parametrize("version", [7, 8])
def test_an_unstable_offset_is_an_error_of_its_partition(cluster, connection, version):
    fields = {"group_id": "billing", "topics": [{"name": "bills", "partition_indexes": [0]}]}
    with cluster.intercept(api="OffsetFetch", error="UNSTABLE_OFFSET_COMMIT"):
        response = connection.ask("OffsetFetch", version, **(fields if version == 7 else {"groups": [fields]}))
    (group,) = response.get("groups", [response])
    assert (group["error_code"], group["topics"][0]["partitions"][0]["error_code"]) == (0, 88)
