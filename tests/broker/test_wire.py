"""Details of the Kafka wire protocol that break clients when a broker gets them wrong, with one test for each."""

import re
import struct
import time
from typing import Any

import pytest

import chronik
from chronik.testing import Connection, FetchPartition, encode_batch
from tests.support.replicas import CounterDeltas, Replicas

API_VERSIONS = 18


def test_responses_are_sent_in_request_order_even_if_a_later_one_is_ready_first(chronik_cluster, topic, replicas):
    connection = replicas.at(replicas.leader)
    requested = {"topic": topic, "partitions": [{"partition_max_bytes": 1000}]}
    start_time = time.monotonic()
    first = connection.start("Fetch", 11, topics=[requested], max_wait_ms=400, min_bytes=1)
    second = connection.start("Metadata", 7, topics=[{"name": topic}])
    assert connection.finish("Fetch", 11, first)["responses"][0]["partitions"][0]["error_code"] == 0
    assert time.monotonic() - start_time > 0.3
    assert connection.finish("Metadata", 7, second)["topics"][0]["name"] == topic


def test_pipelined_produces_keep_their_order(chronik_cluster, topic, replicas: Replicas):
    connection = replicas.at(replicas.leader)
    sent = [connection.start_produce(topic, encode_batch([b"%d" % number])) for number in range(100)]
    offsets = [connection.finish_produce(correlation).base_offset for correlation in sent]
    assert offsets == list(range(100))


def test_produce_with_acks_0_gets_no_response(chronik_cluster, topic, replicas: Replicas):
    connection = replicas.at(replicas.leader)
    connection.produce(topic, [b"silent"], acks=0)
    # The next response must belong to the next request, which the client verifies by its correlation id.
    assert connection.metadata([topic]).topics[0].name == topic
    chronik_cluster.wait_for(lambda: connection.fetch(topic).values == [b"silent"])


def test_produce_with_acks_0_to_a_follower_closes_the_connection(chronik_cluster, topic, replicas: Replicas):
    with Connection(replicas.followers[0].bootstrap_servers, timeout=10) as connection:
        connection.produce(topic, [b"lost"], acks=0)
        assert connection.socket.recv(1) == b""


def test_api_versions_request_with_unknown_version_gets_a_version_0_response(chronik_cluster: chronik.Cluster):
    with Connection(chronik_cluster.nodes[0].bootstrap_servers) as connection:
        response = connection.finish("ApiVersions", 0, connection.send(API_VERSIONS, 99, b"anything"))
        assert response["error_code"] == 35
        # The connection remains usable after the error.
        (advertised,) = response["api_keys"]
        assert advertised in connection.ask("ApiVersions", 0)["api_keys"]


def test_empty_records_are_never_null(chronik_cluster, topic, replicas: Replicas):
    for node in replicas.nodes:
        assert not replicas.at(node).fetch(topic, 0, max_wait_ms=0).data_was_null
        assert not replicas.at(node).fetch(topic, 99, max_wait_ms=0).data_was_null


def test_only_the_leader_names_a_preferred_read_replica_in_the_clients_rack(chronik_cluster, topic, replicas: Replicas):
    assert replicas.at(replicas.leader).produce(topic, [b"a"]).error_code == 0
    for follower in replicas.followers:
        deltas = CounterDeltas([replicas.leader])
        hint = replicas.at(replicas.leader).fetch(topic, rack=follower.rack, max_wait_ms=10_000)
        assert (hint.error_code, hint.preferred_read_replica, hint.values) == (0, follower.id, [])
        assert deltas.of(replicas.leader, "preferred_replica_hints") == 1
        assert deltas.of(replicas.leader, "fetches_served_as_leader") == 0
        served = replicas.at(follower).fetch(topic, rack=follower.rack)
        assert (served.preferred_read_replica, served.values) == (-1, [b"a"])
    at_leader = replicas.at(replicas.leader).fetch(topic, rack=replicas.leader.rack)
    assert (at_leader.preferred_read_replica, at_leader.values) == (-1, [b"a"])


def test_dead_follower_is_not_a_preferred_read_replica(chronik_cluster, topic, replicas: Replicas):
    follower = replicas.followers[0]
    assert replicas.at(replicas.leader).produce(topic, [b"a"]).error_code == 0
    follower.kill()
    chronik_cluster.wait_for(lambda: replicas.at(replicas.leader).fetch(topic, rack=follower.rack).values == [b"a"])
    with Connection(replicas.leader.bootstrap_servers) as connection:
        chronik_cluster.wait_for(lambda: follower.id not in {b.node_id for b in connection.metadata().brokers})


def test_fetch_respects_max_bytes_but_returns_at_least_one_batch(chronik_cluster, topic, replicas):
    connection = replicas.at(replicas.leader)
    for _ in range(3):
        assert connection.produce(topic, [b"x" * 10_000]).error_code == 0
    assert len(connection.fetch(topic, max_bytes=1).records) == 1
    assert len(connection.fetch(topic, max_bytes=25_000).records) == 2
    assert len(connection.fetch(topic).records) == 3


def test_a_fetch_inside_a_batch_returns_the_whole_batch(chronik_cluster, topic, replicas: Replicas):
    assert replicas.at(replicas.leader).produce(topic, [b"a", b"b", b"c"]).error_code == 0
    for node in replicas.nodes:
        assert [record.offset for record in replicas.at(node).fetch(topic, 1).records] == [0, 1, 2]


def test_fetched_batch_equals_the_produced_batch_except_for_offset_and_epoch(
    chronik_cluster, topic, replicas: Replicas
):
    sent = encode_batch([b"value"], key=b"key")
    assert replicas.at(replicas.leader).produce(topic, batch=sent).error_code == 0
    for node in replicas.nodes:
        fetched = replicas.at(node).fetch(topic).data
        assert fetched[16:] == sent[16:]
        assert struct.unpack(">i", fetched[12:16])[0] >= 1


def test_list_offsets_by_time_finds_the_record(chronik_cluster, topic, replicas: Replicas):
    for timestamp in (1000, 2000, 3000):
        batch = encode_batch([b"x"], timestamp_ms=timestamp)
        assert replicas.at(replicas.leader).produce(topic, batch=batch).error_code == 0
    for node in replicas.nodes:
        connection = replicas.at(node)
        found = connection.list_offsets(topic, 1500)
        assert (found.offset, found.timestamp_ms) == (1, 2000)
        assert connection.list_offsets(topic, 9000).offset == -1
        assert (connection.list_offsets(topic, -2).offset, connection.list_offsets(topic, -1).offset) == (0, 3)


def test_multi_partition_fetch_returns_records_of_every_partition(chronik_cluster, chronik_topic):
    chronik_cluster.create_topic(chronik_topic, partitions=3)
    node = chronik_cluster.nodes[0]
    for partition in range(3):
        with Connection(chronik_cluster.leader(chronik_topic, partition).bootstrap_servers) as connection:
            assert connection.produce(chronik_topic, [b"x" * 100], partition=partition).error_code == 0
    requested = [FetchPartition(chronik_topic, partition, 0) for partition in range(3)]
    with Connection(node.bootstrap_servers) as connection:
        responses = connection.fetch_many(requested)
    assert {response.partition for response in responses if response.values} == {0, 1, 2}


def test_missing_topic_or_partition_returns_unknown_topic_or_partition(chronik_cluster, topic, replicas: Replicas):
    for node in replicas.nodes:
        connection = replicas.at(node)
        assert connection.fetch("no-such-topic").error_code == 3
        assert connection.list_offsets("no-such-topic").error_code == 3
        assert connection.fetch(topic, partition=7).error_code == 3


def test_topic_is_auto_created_only_by_a_metadata_request_that_allows_it(chronik_cluster, chronik_topic):
    with Connection(chronik_cluster.nodes[0].bootstrap_servers) as connection:
        assert connection.fetch(chronik_topic).error_code == 3
        assert connection.metadata([chronik_topic]).topics[0].error_code == 3
        assert chronik_topic not in {topic.name for topic in connection.metadata().topics}
        created = connection.ask("Metadata", 7, topics=[{"name": chronik_topic}], allow_auto_topic_creation=True)
        assert created["topics"][0]["name"] == chronik_topic
        chronik_cluster.wait_for(lambda: connection.metadata([chronik_topic]).topics[0].error_code == 0)


def test_deleted_topic_is_gone_on_every_node_and_is_empty_when_recreated(chronik_cluster, topic, replicas: Replicas):
    assert replicas.at(replicas.leader).produce(topic, [b"old"]).error_code == 0
    chronik_cluster.delete_topic(topic)
    for node in replicas.nodes:
        assert replicas.at(node).metadata([topic]).topics[0].error_code == 3
    chronik_cluster.create_topic(topic)
    for node in replicas.nodes:
        response = replicas.at(node).fetch(topic, max_wait_ms=0)
        assert (response.error_code, response.high_watermark, response.values) == (0, 0, [])


def test_every_node_knows_a_new_topic_and_its_leaders_when_creation_returns(chronik_cluster: chronik.Cluster):
    connections = [Connection(node.bootstrap_servers) for node in chronik_cluster.nodes]
    for number in range(30):
        chronik_cluster.create_topic(f"known-{number}", partitions=2)
        seen = {
            tuple(
                (p.index, p.error_code, p.leader) for p in connection.metadata([f"known-{number}"]).topics[0].partitions
            )
            for connection in connections
        }
        assert len(seen) == 1
        assert all(error == 0 and leader > 0 for _, error, leader in next(iter(seen)))
    for connection in connections:
        connection.close()


def test_every_node_returns_the_same_coordinator_with_its_correct_address(chronik_cluster: chronik.Cluster):
    found = set()
    for node in chronik_cluster.nodes:
        with Connection(node.bootstrap_servers) as connection:
            response = connection.ask("FindCoordinator", 0, key="group")
            assert response["error_code"] == 0
            found.add((response["node_id"], response["host"], response["port"]))
    ((coordinator, host, port),) = found
    assert f"{host}:{port}" == chronik_cluster.node(coordinator).bootstrap_servers


def test_every_advertised_metadata_version_is_served(chronik_cluster: chronik.Cluster, topic: str):
    """The advertised versions, the headers and the message layouts must agree from the oldest version to the newest."""
    with Connection(chronik_cluster.nodes[0].bootstrap_servers) as connection:
        low, high = connection.api_versions()[3]
        for version in range(low, high + 1):
            response = connection.ask("Metadata", version, topics=[{"name": topic}])
            assert [found["name"] for found in response["topics"]] == [topic]
            assert {broker["node_id"] for broker in response["brokers"]} == {node.id for node in chronik_cluster.nodes}


def test_raw_response_can_be_decoded_field_by_field(chronik_cluster: chronik.Cluster):
    with Connection(chronik_cluster.nodes[0].bootstrap_servers) as connection:
        reader = connection.call(API_VERSIONS, 0, b"")
        assert reader.int16() == 0
        advertised = reader.array(lambda r: (r.int16(), (r.int16(), r.int16())))
        assert reader.remaining == 0
        assert dict(advertised) == connection.api_versions()


@pytest.mark.parametrize(
    ("api", "version", "fields", "error", "text"),
    [
        ("Metadat", 7, {}, ValueError, 'unknown API "Metadat"'),
        ("Metadata", 99, {}, ValueError, "Metadata has no version 99; expected 0 to 13"),
        ("Metadata", 1, {"topic": []}, ValueError, 'MetadataRequest has no field "topic" in version 1; expected'),
        ("Metadata", 7, {"topics": ["t"]}, TypeError, "MetadataRequest.topics: 'str' object"),
        ("Metadata", 7, {"topics": [{"name": 5}]}, TypeError, "MetadataRequestTopic.name: 'int' object"),
        ("Metadata", 12, {"topics": [{"topic_id": "x"}]}, ValueError, "MetadataRequestTopic.topic_id: 'x' is not a"),
        ("Produce", 7, {"acks": 1 << 20}, ValueError, "ProduceRequest.acks: "),
        ("Produce", 7, {"acks": None}, TypeError, "ProduceRequest.acks: "),
        ("FindCoordinator", 0, {"key": "k" * 40_000}, ValueError, "length 40000 is above the maximum of 32767"),
    ],
)
def test_connection_rejects_an_invalid_request_before_sending_it(
    chronik_cluster: chronik.Cluster, api: str, version: int, fields: dict[str, Any], error: type[Exception], text: str
):
    with Connection(chronik_cluster.nodes[0].bootstrap_servers) as connection:
        with pytest.raises(error, match=re.escape(text)) as raised:
            connection.ask(api, version, **fields)
        assert isinstance(raised.value, chronik.ChronikError)
        # The invalid request was not sent, so the connection is still usable.
        assert connection.ask("ApiVersions", 0)["error_code"] == 0


def test_an_interrupt_while_a_request_is_encoded_reaches_the_caller(chronik_cluster):
    class Interrupted(str):
        __slots__ = ()

        def __str__(self):
            raise KeyboardInterrupt

    with Connection(chronik_cluster.nodes[0].bootstrap_servers) as connection, pytest.raises(KeyboardInterrupt):
        connection.ask("Metadata", 7, topics=[{Interrupted("name"): "orders"}])
