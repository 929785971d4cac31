"""The Schema Registry authorizes a subject with the ACLs of its topic."""

import pytest

import chronik
from chronik import Acl
from tests.support.registry import Registry, record

FORBIDDEN = 40301
ITEM = record("sku", name="Item")
ORDER = record({"name": "item", "type": "Item"})
ACLS = [
    Acl("admin", "all", topic="*"),
    Acl("admin", "all", cluster=True),
    Acl("reader", "read", topic="orders"),
    Acl("writer", "write", topic="orders"),
    Acl("owner", "delete", topic="orders"),
    Acl("owner", "alter_configs", topic="orders"),
]


def reference(subject):
    return [{"name": "Item", "subject": subject, "version": 1}]


@pytest.fixture
def users():
    names = ("admin", "reader", "writer", "owner", "guest")
    passwords = dict.fromkeys(names, "secret")
    with chronik.Cluster(1, schema_registry=True, security="SASL_PLAINTEXT", users=passwords, acls=ACLS) as cluster:
        users = {name: Registry(Registry.of(cluster).web.with_credentials(name, "secret")) for name in names}
        users["admin"].register("item", ITEM)
        users["admin"].register("orders-value", ORDER, references=reference("item"))
        users["admin"].register(":.hr:salaries-value", record("amount", name="Item"))
        yield users


def test_each_route_needs_its_operation_on_the_topic_or_the_cluster(users):
    readers = ["admin", "reader", "writer", "owner"]
    association = {"resourceName": "orders", "resourceNamespace": "n", "resourceId": "r"}
    for allowed, method, path, fields in [
        (readers, "GET", "/subjects/orders-value/versions", {}),
        (readers, "GET", "/subjects/orders-key/versions/1", {}),
        (readers, "GET", "/subjects/orders-value/metadata", {}),
        (readers, "POST", "/subjects/orders-value", {"schema": ITEM}),
        (readers, "POST", "/compatibility/subjects/orders-value/versions", {"schema": ITEM}),
        (readers, "POST", "/compatibility/subjects/orders-value/versions/1", {"schema": ITEM}),
        (readers, "GET", "/schemas/ids/2", {}),
        (readers, "GET", "/config/orders-value", {}),
        (readers, "GET", "/mode/orders-value", {}),
        (readers, "GET", "/associations/resources/-/orders", {}),
        (["admin", "writer"], "POST", "/subjects/orders-key/versions", {"schema": '"int"'}),
        (["admin", "owner"], "DELETE", "/subjects/orders-key/versions/1", {}),
        (["admin", "owner"], "DELETE", "/subjects/orders-key", {}),
        (["admin", "owner"], "PUT", "/config/orders-value", {"compatibility": "FULL"}),
        (["admin", "owner"], "DELETE", "/config/orders-value", {}),
        (["admin", "owner"], "PUT", "/mode/orders-value", {"mode": "READWRITE"}),
        (["admin", "owner"], "DELETE", "/mode/orders-value", {}),
        (["admin"], "GET", "/config", {}),
        (["admin"], "PUT", "/config", {"compatibility": "FULL"}),
        (["admin"], "PUT", "/mode/:.hr:", {"mode": "READWRITE"}),
        (["admin"], "DELETE", "/contexts/.hr", {}),
        (["admin"], "GET", "/contexts/.hr/schemas/ids/1", {}),
        (["admin"], "POST", "/associations", association | {"associations": [{"subject": "orders-value"}]}),
    ]:
        assert [name for name, user in users.items() if user.call(method, path, **fields)[0] != 403] == allowed, path
    assert users["reader"].code("DELETE", "/associations/resources/r") == FORBIDDEN
    _, error = users["reader"].call("POST", "/subjects/orders-value/versions", schema=ITEM)
    assert error["message"] == "User is denied operation Write on Subject: orders-value"
    assert "User:reader the operation Write on topic 'orders'" in error["advice"]


def test_lists_leave_out_what_the_client_may_not_read(users):
    reader = users["reader"]
    users["admin"].register("secret", ORDER, references=reference("item"))
    assert reader.get("/subjects") == reader.get("/schemas/ids/2/subjects") == ["orders-value"]
    assert [found["subject"] for found in reader.get("/schemas?subjectPrefix=:*:")] == ["orders-value"]
    assert (reader.get("/contexts"), users["admin"].get("/contexts")) == (["."], [".", ".hr"])
    assert users["guest"].get("/subjects") == users["guest"].get("/schemas") == []


def test_references_of_a_readable_schema_are_readable_but_grant_nothing_else(users):
    users["admin"].register("item", record(name="Item"))
    reader, writer = users["reader"], users["writer"]
    assert reader.get("/subjects/item/versions/1")["schema"] == reader.get("/schemas/ids/1")["schema"] == ITEM
    assert reader.code("GET", "/subjects/item/versions/2") == reader.code("GET", "/schemas/ids/3") == FORBIDDEN
    path = "/subjects/orders-key/versions"
    assert writer.code("POST", path, schema=ORDER, references=reference(":.hr:salaries-value")) == FORBIDDEN
    writer.ok("POST", path, schema=ORDER, references=reference("item"))
    users["owner"].ok("PUT", "/config/orders", alias=":.hr:salaries-value")
    assert reader.code("GET", "/subjects/orders/versions/1") == FORBIDDEN


def test_highest_ids_need_a_permission_on_the_cluster(users):
    writer, admin = users["writer"], users["admin"]
    users["owner"].ok("PUT", "/mode/orders-key", mode="IMPORT")
    for schema_id in (2**30 + 1, 2**31 - 1):
        assert writer.code("POST", "/subjects/orders-key/versions", schema='"int"', id=schema_id) == FORBIDDEN
    assert writer.register("orders-key", '"int"', id=2**30) == (2**30, 1)
    assert admin.register("other", '"long"') == (2**30 + 1, 1)
    assert admin.register("orders-key", '"float"', id=2**30 + 5) == (2**30 + 5, 2)
    # An id that the context has already reached uses nothing up.
    assert writer.register("orders-key", '"double"', id=2**30 + 2) == (2**30 + 2, 3)
