"""The records view of the web UI in Chromium: text, JSON, binary data, and Avro written by fastavro."""

import dataclasses
import io
import json
from datetime import UTC, date, datetime, time
from decimal import Decimal

import fastavro
import pytest
from confluent_kafka import Producer
from playwright.sync_api import Locator, Page, expect

pytestmark = [pytest.mark.extended(reason="needs Chromium"), pytest.mark.chronik(nodes=1, http=True)]

MARKUP = '<img src=x onerror="alert(1)"></pre>&amp;'
PRICE = {"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}
# For each field: its name, its Avro type, its value, and the value that the web UI displays.
FIELDS = [
    ("id", "long", -(2**63) + 1, -(2**63) + 1),
    ("__proto__", "string", f"é{MARKUP}", f"é{MARKUP}"),
    ("paid", "boolean", True, True),
    ("weight", "float", 0.1, 0.10000000149011612),
    ("ratio", "double", 1 / 3, 1 / 3),
    ("state", {"type": "enum", "name": "State", "symbols": ["NEW", "PAID"]}, "PAID", "PAID"),
    ("before", {"type": "array", "items": ["null", "State"]}, [None, "NEW"], [None, "NEW"]),
    ("parts", {"type": "map", "values": ["int", "shop.Order"]}, {"a": -1, "b": 300}, {"a": -1, "b": 300}),
    ("hash", {"type": "fixed", "name": "Hash", "size": 2}, b"\0\xff", "AP8="),
    ("price", PRICE, Decimal("-0.05"), "-0.05"),
    ("day", {"type": "int", "logicalType": "date"}, date(2024, 2, 29), "2024-02-29"),
    ("hour", {"type": "int", "logicalType": "time-millis"}, time(1, 2, 3), "01:02:03"),
    (
        "at",
        {"type": "long", "logicalType": "timestamp-micros"},
        datetime(1969, 12, 31, 23, 59, 59, 42, UTC),
        "1969-12-31T23:59:59.000042Z",
    ),
]


def avro_record_schema(name: str, /, **fields: object) -> dict:
    return {"type": "record", "name": name, "fields": [{"name": key, "type": kind} for key, kind in fields.items()]}


SCHEMA = avro_record_schema("shop.Order", **{name: kind for name, kind, _, _ in FIELDS})
ORDER = {name: value for name, _, value, _ in FIELDS}
DISPLAYED_ORDER = {name: shown for name, _, _, shown in FIELDS}


def encode_avro(schema: object, value: object) -> bytes:
    fastavro.schemaless_writer(written := io.BytesIO(), schema, value)
    return written.getvalue()


def encode_avro_container(schema: object, values: list, codec: str) -> bytes:
    fastavro.writer(written := io.BytesIO(), schema, values, codec)
    return written.getvalue()


def with_schema_id(schema_id: int, data: bytes) -> bytes:
    return schema_id.to_bytes(5, "big") + data


def register_schema(producer: Producer, schema_id: int, schema: object) -> None:
    subject = {"subject": "orders-value", "version": schema_id}
    value = subject | {"id": schema_id, "schema": json.dumps(schema), "deleted": False}
    producer.produce("_schemas", json.dumps(value), json.dumps(subject | {"keytype": "SCHEMA", "magic": 1}))


def expand_record(page: Page, offset: int) -> Locator:
    record = page.locator(".record", has=page.locator(f'.offset:text-is("{offset}")'))
    record.locator("summary").press("Enter")
    return record


def value_at(page: Page, offset: int) -> str:
    return expand_record(page, offset).locator("pre").text_content()


@pytest.fixture
def producer(chronik_cluster):
    chronik_cluster.create_topic("orders", partitions=2)
    chronik_cluster.create_topic("_schemas")
    with Producer({"bootstrap.servers": chronik_cluster.bootstrap_servers}) as new_producer:
        yield new_producer


@pytest.fixture
def show_records(chronik_cluster, producer, new_page):
    """Returns a function that produces values to partition 0 of "orders" and opens the topic's records view."""

    def produce_and_open(*values: bytes | str | None, query: str = "") -> Page:
        for value in values:
            producer.produce("orders", value, partition=0)
        assert producer.flush(30) == 0
        page = new_page()
        page.goto(f"{chronik_cluster.http_url}#/records?name=orders{query}")
        return page

    return produce_and_open


def test_text_is_shown_verbatim_and_binary_data_as_hex(producer, show_records):
    producer.produce("orders", MARKUP, MARKUP, partition=0, headers={MARKUP: MARKUP}, timestamp=1_700_000_000_123)
    page = show_records(
        '{"b":12345678901234567890,"1":[1.10,{}],"b":"\\",{"}', b"\xff\0A", None, b"", "007", "€" * 100_000
    )
    expect(page.locator(".value .badge:first-child")).to_have_text(
        ["text", "text", "empty", "null", "hex", "JSON", "text"]
    )
    expect(expand_record(page, 0).locator("pre")).to_have_text([MARKUP] * 3)
    expect(page.get_by_text("2023-11-14 22:13:20.123")).to_be_visible()
    expect(page.locator("main img")).to_have_count(0)
    assert value_at(page, 1) == '{\n  "b": 12345678901234567890,\n  "1": [\n    1.10,\n    {}\n  ],\n  "b": "\\",{"\n}'
    assert value_at(page, 2).split() == ["0000", "ff", "00", "41", "..A"]
    expect(expand_record(page, 6)).to_contain_text("first 64 KiB of 293 KiB")
    page.get_by_label("Values as").select_option("hex")
    expect(page.locator(".value").nth(1)).to_contain_text("30 30 37")


def test_view_tails_new_records_and_seeks_by_offset_time_and_partition(producer, show_records):
    for minute in range(120):
        producer.produce("orders", b"early", partition=0, timestamp=1_704_067_200_000 + 60_000 * minute)
    producer.produce("orders", b"elsewhere", partition=1)
    page = show_records(query="&partition=0")
    first = page.locator(".offset").first
    expect(first).to_have_text("119")
    producer.produce("orders", b"late", partition=0)
    expect(first).to_have_text("120")
    for link, offset in (("Older", "70"), ("Oldest", "0"), ("Newer", "50"), ("Newest", "120")):
        page.get_by_role("link", name=link).click()
        expect(first).to_have_text(offset)
    page.get_by_label("From time").fill("2024-01-01T01:30")
    expect(first).to_have_text("90")
    page.get_by_label("From offset").fill("7")
    expect(first).to_have_text("7")
    page.get_by_label("Partition").fill("1")
    expect(page.locator(".value")).to_have_text(["textelsewhere"])
    assert value_at(page, 0) == "elsewhere"
    expect(page.locator("#status")).to_have_text("Paused: record selected")


@pytest.mark.chronik(nodes=1, http=True, topics={"state": {"config": {"cleanup.policy": "compact"}}})
def test_a_page_has_50_records_however_many_offsets_compaction_has_removed(chronik_cluster, page):
    with Producer(chronik_cluster.client_config()) as producer:
        for key in [*range(200), *["hot"] * 5000]:
            producer.produce("state", "v", str(key))
    chronik_cluster.compact("state")
    page.goto(f"{chronik_cluster.http_url}#/records?name=state")
    expect(page.locator(".key")).to_have_text(["hot", *map(str, range(199, 150, -1))])
    page.get_by_role("link", name="Older").click()
    expect(page.locator(".key")).to_have_text(list(map(str, range(150, 100, -1))))
    page.get_by_label("Search").fill("17")
    expect(page.locator(".key").last).to_have_text("17")


def test_only_json_escapes_of_printable_unicode_are_decoded(show_records):
    value = {"name": "Zoë 😀", "id": 2**70, "hidden": "\u202e\0\ud800", "path": "\\u00eb"}
    page = show_records(json.dumps(value), '["\\u0022"]', "plain \\u00eb")
    expect(page.locator(".value")).to_contain_text(["plain \\u00eb", '["\\u0022"]', '"name": "Zoë 😀"'])
    shown = value_at(page, 0)
    assert json.loads(shown) == value
    assert '"Zoë 😀"' in shown
    assert r'"\u202e\u0000\ud800"' in shown


def test_all_partitions_are_merged_paged_and_searched(producer, show_records):
    for number in range(120):
        key, timestamp = f"customer-{number % 60}", 1_704_067_200_000 + 60_000 * number
        producer.produce("orders", f"order {number}.", key, partition=number % 2, timestamp=timestamp)
    page = show_records()

    def expect_orders(numbers):
        expect(page.locator(".value")).to_have_text([f"textorder {number}." for number in numbers])

    expect_orders(range(119, 69, -1))
    expect(page.locator(".partition").first).to_have_text("1")
    expect(page.get_by_label("From offset")).to_be_disabled()
    for link, numbers in [
        ("Older", range(69, 19, -1)),
        ("Older", range(19, -1, -1)),
        ("Newer", range(69, 19, -1)),
        ("Oldest", range(50)),
        ("Newer", range(50, 100)),
    ]:
        page.get_by_role("link", name=link).click()
        expect_orders(numbers)
    page.get_by_label("Search").fill("CUSTOMER-17")
    expect_orders([17, 77])
    page.get_by_role("link", name="Newest").click()
    expect_orders([77, 17])
    page.get_by_label("Look in").select_option("value")
    expect(page.get_by_text("No records match the search.")).to_be_visible()
    page.get_by_label("Search").fill("9.")
    page.get_by_label("From time").fill("2024-01-01T01:30")
    expect_orders([99, 109, 119])
    page.reload()
    expect_orders([99, 109, 119])
    page.get_by_label("Partition").fill("0")
    expect_orders([])


def test_a_search_that_reaches_the_read_limit_can_be_continued(chronik_cluster, producer, show_records):
    producer.produce("orders", b"needle", partition=0)
    producer.flush(30)
    for _ in range(40):
        producer.produce("orders", bytes(900_000), partition=0)
    page = show_records(query="&search=needle&in=value")
    expect(page.get_by_text("No records match the search in this part of the topic.")).to_be_visible()
    for _ in range(40):
        if page.locator(".record").count():
            break
        with page.expect_response(lambda response: "api/scan" in response.url):
            page.get_by_role("link", name="Continue search").click()
        expect(page.locator("main")).not_to_have_attribute("aria-busy", "true")
    expect(page.locator(".value")).to_have_text(["textneedle"])


def test_transaction_commit_marker_is_shown(chronik_cluster, show_records):
    with Producer(
        {"bootstrap.servers": chronik_cluster.bootstrap_servers, "transactional.id": "till"}
    ) as transactional_producer:
        transactional_producer.init_transactions(30)
        transactional_producer.begin_transaction()
        transactional_producer.produce("orders", b"paid", partition=0)
        transactional_producer.commit_transaction(30)
    expect(show_records().locator(".value")).to_have_text(["commit marker", "textpaid"])


def test_avro_is_read_with_the_schema_of_a_registry(producer, show_records):
    register_schema(producer, 7, SCHEMA)
    data = encode_avro(SCHEMA, ORDER)
    page = show_records(with_schema_id(7, data), with_schema_id(8, data), with_schema_id(9, b'{"a":1}'))
    assert json.loads(value_at(page, 0)) == DISPLAYED_ORDER
    expect(expand_record(page, 1)).to_contain_text("Cannot decode as Avro, schema 8")
    assert json.loads(value_at(page, 2)) == {"a": 1}


def test_avro_is_read_with_a_pasted_schema_or_a_schema_file(producer, show_records, tmp_path):
    producer.produce("orders", encode_avro(SCHEMA, ORDER), encode_avro("long", 4711), partition=0)
    page = show_records(b"\xc3\x01" + bytes(8) + encode_avro(SCHEMA, ORDER))
    formats = page.locator(".value .badge")
    expect(formats).to_have_text(["hex", "hex"])
    page.get_by_text("Avro schemas").click()
    page.get_by_label("Key schema").press_sequentially("km/h")
    expect(page.get_by_label("Key schema")).to_have_value("km/h")
    page.get_by_label("Key schema").fill('"lung"')
    expect(page.get_by_text('unknown type "lung"')).to_be_visible()
    page.get_by_label("Key schema").fill('"long"')
    expect(page.locator(".key").last).to_have_text("4711")
    (tmp_path / "order.avsc").write_text(json.dumps(SCHEMA), "utf-16")
    page.get_by_label("Schema file for values").set_input_files(tmp_path / "order.avsc")
    expect(formats).to_have_text(["Avro", "Avro"])
    page.reload()
    assert json.loads(value_at(page, 1)) == DISPLAYED_ORDER


def test_avro_container_files_are_read_with_their_embedded_schema(show_records):
    page = show_records(
        *(encode_avro_container(SCHEMA, [ORDER] * 200, codec) for codec in ("null", "deflate", "snappy", "bzip2"))
    )
    for offset in range(3):
        assert json.loads(value_at(page, offset)) == [DISPLAYED_ORDER] * 200
    expect(expand_record(page, 3)).to_contain_text("unsupported codec bzip2")


def test_decoding_of_malformed_or_oversized_avro_is_bounded(producer, show_records):
    doubling = avro_record_schema("R0")
    for level in range(1, 30):
        doubling = avro_record_schema(f"R{level}", a=doubling, b=f"R{level - 1}")
    cases = [
        ({"type": "array", "items": "null"}, encode_avro("long", 2**62), "values per byte"),
        (doubling, b"", "values per byte"),
        (avro_record_schema("Loop", again="Loop"), b"", "nested more than 100 levels deep"),
        ("string", encode_avro("long", 2**40), "ends before the value is complete"),
        ("string", encode_avro("long", -1), "invalid length -1"),
        ("long", b"\xff" * 1000, "more than 64 bits"),
        (["null", "int"], encode_avro("long", 2), "invalid union index 2"),
        ("int", b"\2\2", "remain after the end"),
        (avro_record_schema("Item", price=PRICE | {"scale": 10**9}), b"\2\7", '"Bw=="'),
    ]
    values = {
        encode_avro_container("bytes", [bytes(1_100_000)], codec): "more than 1 MiB" for codec in ("deflate", "snappy")
    }
    for schema_id, (schema, data, expected_text) in enumerate(cases, 1):
        register_schema(producer, schema_id, schema)
        values[with_schema_id(schema_id, data)] = expected_text
    page = show_records(*values)
    for offset, expected_text in enumerate(values.values()):
        record = expand_record(page, offset)
        expect(record).to_contain_text(expected_text)
        record.locator("summary").press("Enter")


def test_schema_lookups_for_binary_records_are_limited(show_records):
    page = show_records(*(with_schema_id(number, b"") for number in range(1, 51)))
    expect(expand_record(page, 0)).to_contain_text("more than 16 schemas")


def export(page: Page, path):
    with page.expect_download() as download:
        page.get_by_role("button", name="Export").click()
    assert download.value.suggested_filename == "orders.jsonl"
    download.value.save_as(path)
    return path


@pytest.mark.parametrize("query", ["", "&order=oldest", "&partition=0"])
def test_an_export_restores_the_shown_records_byte_for_byte(chronik_cluster, show_records, tmp_path, query):
    headers = [("a", b"\xff"), ("a", None), ("long", "x" * 2000)]
    chronik_cluster.produce("orders", bytes(range(256)) * 300, key="\ufeffZoë\u2028", headers=headers, partition=0)
    page = show_records(None, "", "line\nbreak\0", query=query)
    expect(page.locator(".record")).to_have_count(4)
    assert chronik_cluster.load("copy", export(page, tmp_path / "export"), keep_partitions=True) == 4
    copied = [dataclasses.replace(record, topic="orders") for record in chronik_cluster.records("copy")]
    assert copied == chronik_cluster.records("orders")


@pytest.mark.chronik(nodes=1, http=True, schema_registry=True)
def test_a_search_in_decoded_values_and_headers_is_exported_for_another_registry(chronik_cluster, page, tmp_path):
    schema, large = avro_record_schema("Order", id="long"), 2**63 - 1
    for id, source in [(large, "web"), (2, "shop")]:
        chronik_cluster.produce("orders", {"id": id}, headers={"source": source}, schema=schema)
    page.goto(f"{chronik_cluster.http_url}#/records?name=orders&search=source%3Dshop")
    page.get_by_label("Look in").select_option("headers")
    expect(page.locator(".record .value")).to_contain_text(['{"id":2}'])
    page.get_by_label("Search").fill(str(large))
    expect(page.get_by_role("button", name="Export")).to_be_disabled()
    page.get_by_label("Look in").select_option("value")
    expect(page.locator(".record .value")).to_contain_text([str(large)])
    chronik_cluster.load("copy", export(page, tmp_path / "export"), schema=avro_record_schema("Copy", id="long"))
    assert [record.decode() for record in chronik_cluster.records("copy")] == [{"id": large}]


def test_an_export_omits_aborted_and_open_transactions(chronik_cluster, page, tmp_path):
    chronik_cluster.produce("orders", "plain")
    for outcome in ("aborted", "committed", "open"):
        chronik_cluster.produce_many("orders", [outcome], transaction=outcome)
    page.goto(f"{chronik_cluster.http_url}#/records?name=orders")
    expect(page.locator(".record")).to_have_count(6)
    lines = export(page, tmp_path / "export").read_text().splitlines()
    assert [json.loads(line)["value"] for line in lines] == ["plain", "committed"]
    expect(page.locator(".export output")).to_have_text("The file omits 2 aborted or uncommitted records.")


def test_an_export_has_the_records_of_a_topic_that_was_created_again(chronik_cluster, page, tmp_path):
    chronik_cluster.produce("orders", "OLD", timestamp=1_700_000_000_000)
    page.goto(f"{chronik_cluster.http_url}#/records?name=orders")
    expect(page.locator(".value")).to_have_text(["textOLD"])
    page.get_by_role("button", name="Pause").click()
    chronik_cluster.delete_topic("orders")
    chronik_cluster.produce("orders", "NEW", timestamp=1_700_000_000_000)
    page.get_by_role("button", name="Resume").click()
    expect(page.locator(".value")).to_have_text(["textNEW"])
    assert json.loads(export(page, tmp_path / "export").read_text())["value"] == "NEW"
