"""The Schema Registry in the web UI: decoded records and the schema browser, over HTTP and in Chromium."""

import json
from uuid import UUID

import pytest
from playwright.sync_api import expect

import chronik
from chronik import Acl
from tests.support.registry import Registry, optional, record
from tests.support.web import WebClient

pytestmark = pytest.mark.chronik(nodes=1, http=True, schema_registry=True)
needs_chromium = pytest.mark.extended(reason="needs Chromium")

MARKUP = '<img src=x onerror="alert(1)">&amp;'
PROTO = 'syntax = "proto3"; message Other {} message Order { string name = 1; }'
CUSTOMER = record("age", name="Customer")
ORDER = record({"name": "buyer", "type": "Customer"})


def framed(schema_id, data):
    return schema_id.to_bytes(5, "big") + data


def decoded_values(web, endpoint="records", **query):
    return [shown["value"].get("decoded") for shown in web.api(endpoint, topic="orders", **query)["records"]]


def register_order_with_reference(registry):
    registry.register("customer", CUSTOMER)
    references = [{"name": "Customer", "subject": "customer", "version": 1}]
    return registry.register("orders-value", ORDER, references=references)[0]


@pytest.fixture
def cluster(chronik_cluster):
    chronik_cluster.create_topic("orders", partitions=1)
    return chronik_cluster


@pytest.fixture
def registry(cluster):
    return Registry.of(cluster)


@pytest.fixture
def web(cluster):
    return WebClient(cluster.http_url)


def test_keys_and_values_of_every_format_are_decoded(cluster, registry, web):
    registry.register("another", record("id"))
    avro, _ = registry.register("orders-value", record("id"))
    key, _ = registry.register("orders-key", '"long"')
    protobuf, _ = registry.register("proto", PROTO, schemaType="PROTOBUF")
    json_id, _ = registry.register("json", '{"type":"object"}', schemaType="JSON")
    guid = UUID(registry.get("/subjects/orders-value/versions/1")["guid"]).bytes
    cluster.produce("orders", framed(avro, b"\x0e"), key=framed(key, b"\x01"))
    cluster.produce("orders", b"\x10", headers={"__value_schema_id": b"\x01" + guid})
    cluster.produce("orders", framed(protobuf, b"\x02\x02" + b"\x0a\x03Ada"))
    cluster.produce("orders", framed(json_id, b'{"a": true}'))

    for values in (decoded_values(web), decoded_values(web, "scan", order="oldest")):
        assert [(value["subject"], value["version"], value["format"], value["text"]) for value in values] == [
            ("orders-value", 1, "AVRO", '{"id":7}'),
            ("orders-value", 1, "AVRO", '{"id":8}'),
            ("proto", 1, "PROTOBUF", '{"name":"Ada"}'),
            ("json", 1, "JSON", '{"a":true}'),
        ]
    shown_key = web.api("records", topic="orders")["records"][0]["key"]["decoded"]
    assert (shown_key["subject"], shown_key["text"]) == ("orders-key", "-1")


def test_a_record_that_cannot_be_decoded_is_returned_with_the_reason(cluster, registry, web):
    avro, _ = registry.register("orders-value", record("id"))
    raw, _ = registry.register("raw", '"bytes"')
    cluster.produce("orders", framed(avro, b""))
    cluster.produce("orders", framed(99, b""))
    cluster.produce("orders", b"v", headers={"__value_schema_id": b"\x07"})
    for value in (framed(raw, bytes(200_000)), b"text", (5).to_bytes(8, "big")):
        cluster.produce("orders", value)

    malformed, unknown, bad_header, long, text, number = decoded_values(web)
    assert malformed["subject"] == "orders-value"
    assert malformed["problem"].startswith("field id: ")
    assert "schema 99 is not in" in unknown["problem"]
    assert "Unknown magic byte 0x07" in bad_header["problem"]
    assert (len(long["text"]), long["truncated"]) == (128 << 10, True)
    assert (text, number) == (None, None)


def test_schemas_in_the_request_body_decode_records_and_are_validated(cluster, web):
    cluster.produce("orders", b"\x0e", key=b"\x0e")

    def post(body, path="/api/records?topic=orders", **headers):
        status, _, text = web.request(path, "POST", headers, json.dumps(body))
        return status, json.loads(text)

    (shown,) = post({"value": record("id")})[1]["records"]
    assert shown["value"]["avro"] == {"label": "Avro", "text": '{"id":7}', "truncated": False}
    assert "avro" not in shown["key"]
    assert post({"key": '"lung"'})[1]["error"].startswith("Invalid key schema: ")
    assert [post(body)[0] for body in ([], {"other": '"int"'}, {"key": " " * (1 << 20)})] == [400, 400, 413]
    assert post({}, "/api/topics")[0] == 405
    assert post({}, Origin="http://other.test")[0] == 403


def test_subjects_are_listed_with_their_versions_references_and_compatibility(registry, web):
    assert web.api("subjects") == {"total": 0, "subjects": []}
    register_order_with_reference(registry)
    registry.register("customer", record("age", optional("height"), name="Customer"))
    registry.ok("PUT", "/config/customer", compatibility="FULL")
    registry.register("gone", '"int"')
    registry.ok("DELETE", "/subjects/gone")

    def listed(**query):
        subjects = web.api("subjects", **query)["subjects"]
        return [(subject["name"], subject["latest"]["version"], subject["compatibility"]) for subject in subjects]

    assert listed() == [("customer", 2, "FULL"), ("orders-value", 1, "BACKWARD")]
    assert listed(search="ORD") == listed(start=1) == [("orders-value", 1, "BACKWARD")]
    assert listed(search="gone", deleted="true") == [("gone", 1, "BACKWARD")]
    first = web.api("subject", name="customer", version=1)
    assert json.loads(first["text"]) == json.loads(CUSTOMER)
    assert [version["version"] for version in first["versions"]] == [2, 1]
    assert web.api("subject", name="customer")["selected"]["version"] == 2
    assert web.api("subject", name="gone")["selected"]["deleted"]
    references = web.api("subject", name="orders-value")["references"]
    assert references == [{"name": "Customer", "subject": "customer", "version": 1}]
    assert {web.status(f"/api/subject?{query}") for query in ("name=none", "name=customer&version=3")} == {404}
    assert web.request("/api/subject?name=customer", "DELETE")[0] == 405


def test_acls_apply_to_subjects_and_to_decoding():
    users = {"alice": "secret", "bob": "secret"}
    acls = [Acl("alice", "read", topic="orders")]
    acls += [Acl("bob", "write", topic=topic) for topic in ("orders", "customer", "plans")]
    options = {"http": True, "schema_registry": True, "security": "SASL_PLAINTEXT"}
    with chronik.Cluster(1, users=users, acls=acls, **options) as cluster:
        cluster.create_topic("orders", partitions=1)
        registry = Registry(WebClient(cluster.schema_registry_url).with_credentials("bob", "secret"))
        cluster.produce("orders", framed(register_order_with_reference(registry), b"\x02"))
        cluster.produce("orders", framed(registry.register("plans-value", record("hidden"))[0], b"\x02"))
        registry.register("customer", record("age", optional("height"), name="Customer"))
        alice = WebClient(cluster.http_url).with_credentials("alice", "secret")

        allowed, denied = decoded_values(alice)
        assert allowed["text"] == '{"buyer":{"age":1}}'
        assert list(denied) == ["problem"]
        assert "User:alice is not authorized" in denied["problem"]
        assert [subject["name"] for subject in alice.api("subjects")["subjects"]] == ["orders-value"]
        referenced = alice.api("subject", name="customer", version=1)
        assert (referenced["total"], referenced["compatibility"]) == (1, None)
        queries = ("name=plans-value", "name=none", "name=customer", "name=customer&version=2")
        assert {alice.status(f"/api/subject?{query}") for query in queries} == {403}


@needs_chromium
def test_a_decoded_record_links_to_its_schema_and_its_references(cluster, registry, page):
    schema_id = register_order_with_reference(registry)
    cluster.produce("orders", framed(schema_id, b""))
    cluster.produce("orders", framed(schema_id, b"\x54"))
    page.goto(f"{cluster.http_url}#/records?name=orders")
    expect(page.locator(".value .badge")).to_have_text(["Avro", "orders-value v1", "hex", "orders-value v1"])
    valid, malformed = page.locator(".record").all()
    for row in (valid, malformed):
        row.locator("summary").press("Enter")
    expect(malformed).to_contain_text("Cannot decode as Avro: field buyer.age")
    assert json.loads(valid.locator("pre").text_content()) == {"buyer": {"age": 42}}
    valid.get_by_role("link", name="orders-value, version 1").click()
    expect(page.locator("dd")).to_have_text(["1", str(schema_id), "Avro", "BACKWARD"])
    page.get_by_role("link", name="customer").click()
    expect(page).to_have_title("customer · chronik")
    assert json.loads(page.locator("pre").text_content()) == json.loads(CUSTOMER)


@needs_chromium
def test_the_schema_browser_searches_and_shows_markup_as_text(cluster, registry, page):
    registry.register("other", '"int"')
    for text in (MARKUP, "second"):
        registry.register("%3Cb%3E%26%23", json.dumps({"description": text}), schemaType="JSON")
    page.goto(cluster.http_url)
    page.get_by_role("link", name="Schemas").click()
    expect(page.locator("td:first-child a")).to_have_text(["<b>&#", "other"])
    page.get_by_label("Search").fill("<B")
    expect(page.locator("td:first-child a")).to_have_text(["<b>&#"])
    page.get_by_role("link", name="<b>&#").click()
    expect(page.locator("pre")).to_contain_text("second")
    page.get_by_role("link", name="Version 1").click()
    expect(page.locator("pre")).to_contain_text(json.dumps(MARKUP))
    expect(page.locator("main img, main b")).to_have_count(0)
