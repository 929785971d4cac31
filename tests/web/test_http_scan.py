"""`/api/scan`, which merges and searches the partitions of a topic, and the record counts of `/api/topics`."""

import base64
import json
import random

import pytest
from confluent_kafka import Producer

import chronik
from chronik.testing import Connection, wait_for
from tests.support.tiers import slow
from tests.support.web import WebClient

SORT_ORDERS = ["newest", "oldest"]
REQUESTS_MAX = 200
START_MS = 1_704_067_200_000


@pytest.fixture
def cluster():
    with chronik.Cluster(1, http=True) as cluster:
        cluster.create_topic("orders", 3, config={"retention.ms": -1, "max.message.bytes": 60_000_000})
        yield cluster


@pytest.fixture
def web(cluster):
    return WebClient(cluster.http_url)


@pytest.fixture
def producer(cluster):
    with Producer({"bootstrap.servers": cluster.bootstrap_servers, "batch.num.messages": 7}) as producer:
        yield producer


def write(cluster, values, partition=0, topic="orders"):
    with Connection(cluster.leader(topic, partition).bootstrap_servers, timeout=60) as connection:
        assert connection.produce(topic, values, partition=partition, timeout_ms=60_000).error_code == 0


def scan_pages(web, topic="orders", **query):
    """Returns all pages of a scan by following the cursors to the end."""
    found = [web.api("scan", topic=topic, **query)]
    while found[-1]["cursor"]:
        assert len(found) < REQUESTS_MAX, "the scan makes no progress"
        found.append(web.api("scan", topic=topic, **query | {"cursor": found[-1]["cursor"]}))
    return found


def scan(web, **query):
    return [record for page in scan_pages(web, **query) for record in page["records"]]


def values(records):
    return [base64.b64decode(record["value"]["base64"]).decode() for record in records]


def test_partitions_are_merged_by_timestamp_in_both_directions(web, producer):
    choose = random.Random(1).choice
    for number in range(230):
        producer.produce("orders", str(number), partition=choose([0, 0, 0, 1, 2]), timestamp=START_MS + number)
    assert producer.flush(30) == 0
    numbers = [str(number) for number in range(230)]
    assert values(scan(web)) == numbers[::-1]
    assert values(scan(web, order="oldest")) == numbers
    assert values(scan(web, order="oldest", timestamp=START_MS + 200)) == numbers[200:]
    assert scan(web, order="oldest", timestamp=START_MS + 1000) == []
    first, second, *_ = scan_pages(web)
    assert (first["scanned"], first["remaining"], first["reverse_cursor"]) == (50, 180, None)
    back = web.api("scan", topic="orders", order="oldest", cursor=second["reverse_cursor"])
    assert back["records"] == first["records"][::-1]


@pytest.mark.parametrize("order", SORT_ORDERS)
def test_every_record_is_returned_once_whatever_its_timestamp_and_size(web, producer, order):
    generator = random.Random(2)
    for number in range(300):
        value = f"{number % 3}".ljust(generator.choice([1, 1, 1, 40_000]))
        producer.produce("orders", value, partition=number // 100, timestamp=START_MS + generator.randrange(20))
    assert producer.flush(30) == 0
    for search in ("", "1"):
        records = scan(web, order=order, search=search)
        for partition in range(3):
            expected = [offset for offset in range(100) if search in str((100 * partition + offset) % 3)]
            offsets = [record["offset"] for record in records if record["partition"] == partition]
            assert offsets == sorted(expected, reverse=order == "newest")


def test_a_search_matches_keys_and_values_as_the_web_ui_shows_them(web, producer):
    escaped, literal = json.dumps({"name": "Zoë 😀"}), json.dumps("Zo\\u00eb")
    for key, value in [("Alice", "first"), ("bob", "for alice"), (None, escaped), (b"\xff", literal), ("gone", None)]:
        producer.produce("orders", value, key, partition=1)
    assert producer.flush(30) == 0

    def offsets(search, **query):
        return [record["offset"] for record in scan(web, order="oldest", search=search, **query)]

    assert offsets("ALICE") == [0, 1]
    assert (offsets("alice", **{"in": "key"}), offsets("alice", **{"in": "value"})) == ([0], [1])
    assert offsets("ZOË 😀") == offsets("zoë") == [2]
    assert offsets("u00eb") == [2, 3]
    assert offsets("gone") == [4]
    assert offsets("alice", partition=1, offset=1) == [1]
    assert offsets("alice", partition=0) == offsets("carol") == []


@pytest.mark.parametrize("order", SORT_ORDERS)
@slow("writes more than the read limit")
def test_a_search_stops_at_the_read_limit_and_resumes(cluster, web, order):
    for batch in ([b"needle 0"], [bytes(34 << 20)], [b"needle 2"]):
        write(cluster, batch)
    found = scan_pages(web, order=order, search="needle")
    assert (found[0]["limit_reached"], found[-1]["limit_reached"]) == (True, False)
    assert sum(page["scanned"] for page in found) == 3
    assert sorted(record["offset"] for page in found for record in page["records"]) == [0, 2]


def test_an_offline_partition_is_reported_and_stays_in_the_cursor():
    with chronik.Cluster(3, http=True) as cluster:
        web = WebClient(cluster.http_url)
        cluster.create_topic("orders", 3, replication_factor=1)
        for partition in range(3):
            write(cluster, [b"v"], partition)
        node = cluster.leader("orders", 1)
        node.kill()
        wait_for(lambda: web.api("cluster")["offline_partitions"] == 1 and web.status("/readyz") == 200, 30)
        found = web.api("scan", topic="orders")
        assert sorted(record["partition"] for record in found["records"]) == [0, 2]
        assert found["note"].startswith("1 of 3 partitions could not be read; partition 1: ")
        assert web.api("topics")["topics"][0]["records"] is None
        assert web.status("/api/scan?topic=orders&partition=1") == 503
        node.restart()
        wait_for(lambda: web.api("scan", topic="orders")["note"] is None, 30)
        assert [record["partition"] for record in scan(web, cursor=found["cursor"])] == [1]


def test_invalid_parameters_are_reported_with_a_reason(cluster, web):
    write(cluster, [b"v"])
    for query, status, text in [
        ("topic=orders&cursor=0.1_x", 400, 'invalid cursor entry "x"'),
        ("topic=orders&order=up", 400, "expected newest or oldest"),
        ("topic=orders&in=header", 400, "expected key, whole-key, value or headers"),
        ("topic=orders&partition=3", 404, "partition 3 of topic orders not found"),
        ("topic=orders&start=4294967296", 404, "not found"),
        ("topic=ordrs", 404, "topic ordrs not found"),
        ("search=x", 400, "missing query parameter topic"),
    ]:
        code, _, body = web.request(f"/api/scan?{query}")
        assert code == status
        assert text in json.loads(body)["error"]
    assert values(scan(web, cursor=f"0.{2**63 - 1}_1.-5_9.1")) == ["v"]


def test_the_topic_list_counts_records_and_bytes(cluster, web):
    write(cluster, [bytes(1000)] * 3, partition=0)
    write(cluster, [bytes(1000)] * 2, partition=2)
    with Connection(cluster.bootstrap_servers) as connection:
        deleted = [{"name": "orders", "partitions": [{"partition_index": 0, "offset": 1}]}]
        connection.ask("DeleteRecords", 1, topics=deleted, timeout_ms=30_000)
        connection.ask("FindCoordinator", 1, key="billing")
    [topic] = web.api("topics")["topics"]
    assert topic["records"] == len(scan(web)) == 4
    assert topic["bytes"] > 4000
    wait_for(lambda: web.api("cluster")["internal_topics"] == 1, 30)
    totals = web.api("cluster")
    assert (totals["topics"], totals["partitions"] - totals["internal_partitions"]) == (2, 3)


def test_search_covers_headers(cluster, web):
    cluster.produce("orders", "web", partition=0)
    cluster.produce("orders", "a", headers={"Source": "WEB", "empty": None}, partition=0)

    def offsets(search, part=""):
        return [record["offset"] for record in scan(web, search=search, order="oldest", **{"in": part})]

    assert (offsets("web"), offsets("web", "headers"), offsets("web", "value")) == ([0, 1], [1], [0])
    assert offsets("source=web") == offsets("empty") == [1]


def test_search_covers_decoded_keys_and_values():
    schema = {"type": "record", "name": "Order", "fields": [{"name": "total", "type": "long"}]}
    with chronik.Cluster(1, http=True, schema_registry=True) as cluster:
        orders = [{"total": total} for total in range(4000, 4200)]
        cluster.produce_many("orders", orders, key=lambda order: -order["total"], schema=schema, key_schema='"long"')
        web = WebClient(cluster.http_url)

        def offsets(search, part=""):
            return [record["offset"] for record in scan(web, search=search, order="oldest", **{"in": part})]

        assert offsets('"total":4007') == offsets("-4007", "key") == [7]
        assert offsets("-4007", "value") == []
        assert offsets("total") == list(range(200))
        assert web.api("scan", topic="orders", search="4007")["note"] is None
        cluster.produce("orders", b"\0\0\0\0\x63\x02")
        assert "searched only as bytes: schema 99 is not in" in web.api("scan", topic="orders", search="4007")["note"]


def test_one_record_is_returned_without_truncation(cluster, web):
    value, headers = bytes(range(256)) * 300, {f"h{number}": "x" * 2000 for number in range(40)}
    cluster.produce("orders", "small", partition=1)
    cluster.produce("orders", value, headers=headers, partition=1)
    assert [record["truncated"] for record in scan(web, order="oldest")] == [False, True]
    whole = web.api("record", topic="orders", partition=1, offset=1)
    assert base64.b64decode(whole["value"]["base64"]) == value
    assert {one["name"]: base64.b64decode(one["value"]["base64"]).decode() for one in whole["headers"]} == headers
    assert web.status("/api/record?topic=orders&partition=1&offset=2") == 404
    assert web.status("/api/record?topic=orders") == 400


@pytest.mark.parametrize(
    ("part", "search", "expected"),
    [
        ("whole-key", "7", ["text 7", "long 7", "int 7"]),
        ("whole-key", "Key ", ["text Key"]),
        ("whole-key", "key", []),
        ("whole-key", "3137", []),
        ("whole-key", "31 37", ["text 17"]),
        ("", "00 00 00 00 00 00 27 0e", ["long 9998"]),
        ("key", "000000000000270E", ["long 9998"]),
        ("", "0000000000000007", ["long 7"]),
        ("key", "9998", ["long 9998"]),
        ("value", "00 00 00 07", []),
        ("value", "text 17 ", ["text 17"]),
        ("", '"id": 8', ['{"id":8}']),
    ],
)
def test_a_search_finds_whole_keys_and_pasted_text(cluster, web, part, search, expected):
    keys = {f"text {key}": key for key in ("7", "17", "Key")}
    keys |= {"long 7": (7).to_bytes(8), "long 9998": (9998).to_bytes(8), "int 7": (7).to_bytes(4), '{"id":8}': None}
    for value, key in keys.items():
        cluster.produce("orders", value, key=key, partition=0)
    assert values(scan(web, search=search, order="oldest", **{"in": part})) == expected


def test_a_whole_key_with_a_schema_is_compared_as_json():
    with chronik.Cluster(1, http=True, schema_registry=True) as cluster:
        for key in ("a", "ab"):
            cluster.produce("orders", key, key=key, key_schema={"type": "string"})
        assert values(scan(WebClient(cluster.http_url), search="a", **{"in": "whole-key"})) == ["a"]
