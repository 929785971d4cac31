"""The rules of the Schema Registry's REST API, on one node."""

import hashlib
import json
import uuid

import pytest

import chronik
from tests.support.registry import Registry, optional, record

V1, V2, V3 = record("a"), record("a", optional("b")), record("a", optional("b"), optional("c"))
ITEM = record("sku", name="Item")
ORDER = record({"name": "item", "type": "Item"})
ITEM_V1 = [{"name": "Item", "subject": "item", "version": 1}]


@pytest.fixture
def registry():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        yield Registry.of(cluster)


def test_equal_schemas_share_an_id_and_a_guid(registry):
    spaced = json.dumps(json.loads(V1), indent=2)
    guid = str(uuid.UUID(bytes=hashlib.md5(V1.encode()).digest()))
    schema = {"guid": guid, "schemaType": "AVRO", "schema": V1}
    version = {"subject": "s", "version": 1, "id": 1, **schema}
    assert registry.ok("POST", "/subjects/s/versions", schema=spaced, unknown=1, references=None) == version
    assert [registry.register("s", text) for text in (V2, V1)] == [(2, 2), (1, 1)]
    assert registry.register("dir%2Ffile.avsc", V1) == (1, 1)

    assert registry.get("/subjects/s/versions/1") == registry.ok("POST", "/subjects/s", schema=spaced) == version
    assert [registry.get(f"/subjects/s/versions/{name}")["id"] for name in ("latest", "-1")] == [2, 2]
    assert registry.get("/schemas/ids/1?subject=") == registry.get(f"/schemas/guids/{guid}") == schema
    assert registry.get("/schemas/ids/1?fetchMaxId=True")["maxId"] == 2
    assert registry.get("/schemas/ids/1/schema") == registry.get("/subjects/s/versions/1/schema") == json.loads(V1)
    assert registry.get("/schemas/ids/1/subjects") == ["dir/file.avsc", "s"]
    assert registry.get("/schemas/ids/2/versions") == [{"subject": "s", "version": 2}]
    assert registry.get(f"/schemas/guids/{guid}/ids") == [{"context": ".", "id": 1}]


def test_one_text_in_two_formats_has_two_guids(registry):
    text = '{"type":"string","doc":"x"}'
    for name in ("AVRO", "JSON"):
        guid = registry.ok("POST", f"/subjects/{name}/versions", schema=text, schemaType=name)["guid"]
        assert registry.get(f"/schemas/guids/{guid}")["schemaType"] == name
    assert "409 " in registry.error("POST", "/subjects/AVRO/versions", schema=text, schemaType="JSON")


def test_protobuf_text_and_descriptor_are_one_schema(registry):
    registry.register("p", 'syntax = "proto3"; message M { int32 a = 1; }', schemaType="PROTOBUF")
    descriptor = registry.get("/schemas/ids/1?format=serialized")["schema"]
    assert "message M" not in descriptor
    assert registry.register("q", descriptor, schemaType="PROTOBUF") == (1, 1)
    assert "message M" in registry.get("/subjects/q/versions/1")["schema"]


def test_lists_are_filtered_and_paged(registry):
    for subject, text in [("a1", V1), ("a1", V2), ("a2", V1), ("b", V1)]:
        registry.register(subject, text)
    assert registry.get("/subjects?subjectPrefix=a") == ["a1", "a2"]
    assert registry.get("/subjects?offset=1&limit=1") == ["a2"]
    assert registry.get("/subjects/a1/versions?offset=0&limit=-1") == [1, 2]
    latest = registry.get("/schemas?subjectPrefix=a&latestOnly=true")
    assert [(found["subject"], found["version"]) for found in latest] == [("a1", 2), ("a2", 1)]
    assert len(registry.get("/schemas")) == 4
    assert sorted(registry.get("/schemas/types")) == ["AVRO", "JSON", "PROTOBUF"]


def test_errors_have_confluents_exact_texts_and_codes(registry):
    for subject in ("s", "gone", "frozen", "importing", ":.team:s"):
        registry.register(subject, V1)
    registry.register("item", ITEM)
    registry.register("order", ORDER, references=ITEM_V1)
    registry.ok("DELETE", "/subjects/gone")
    registry.ok("PUT", "/mode/frozen", mode="READONLY")
    registry.ok("PUT", "/mode/importing?force=true", mode="IMPORT")
    v2 = {"schema": V2}
    soft, not_soft = (
        "was soft deleted.Set permanent=true to delete permanently",
        "was not deleted first before being permanently deleted",
    )
    for request, fields, expected in [
        ("GET /subjects/x/versions", {}, "40401 Subject 'x' not found."),
        ("POST /subjects/x", v2, "40401 Subject 'x' not found."),
        ("DELETE /subjects/x", {}, "40401 Subject 'x' not found."),
        ("DELETE /config/s", {}, "40401 Subject 's' not found."),
        ("GET /subjects/s/versions/2", {}, "40402 Version 2 not found."),
        ("POST /compatibility/subjects/x/versions/1", v2, "40402 Version 1 not found."),
        ("GET /schemas/ids/9", {}, "40403 Schema 9 not found"),
        ("GET /schemas/guids/x", {}, "40403 Schema x not found"),
        ("POST /subjects/s", v2, "40403 Schema not found"),
        ("GET /subjects/s/metadata?key=a&value=b", {}, "40403 Schema not found"),
        ("DELETE /subjects/gone", {}, f"40404 Subject 'gone' {soft}"),
        ("DELETE /subjects/s?permanent=true", {}, f"40405 Subject 's' {not_soft}"),
        ("DELETE /subjects/gone/versions/1", {}, f"40406 Subject 'gone' Version 1 {soft}"),
        ("DELETE /subjects/s/versions/1?permanent=true", {}, f"40407 Subject 's' Version 1 {not_soft}"),
        ("GET /config/s", {}, "40408 Subject 's' does not have subject-level compatibility configured"),
        ("GET /mode/s", {}, "40409 Subject 's' does not have subject-level mode configured"),
        ("POST /subjects/s/versions", {}, "42201 Empty schema"),
        ("POST /subjects/s/versions", v2 | {"schemaType": "XML"}, "42201 Invalid schema type XML"),
        ("POST /subjects/s/versions", v2 | {"version": 7}, "42201 Version is not one more than previous version"),
        (
            "GET /subjects/s/versions/0",
            {},
            "42202 The specified version '0' is not a valid version id. "
            'Allowed values are between [1, 2^31-1] and the string "latest"',
        ),
        (
            "PUT /config",
            {"compatibility": "SOME"},
            "42203 Invalid compatibility level. Valid values are none, backward, forward, full, "
            "backward_transitive, forward_transitive, and full_transitive",
        ),
        ("PUT /mode", {"mode": "FORWARD"}, "42204 Invalid mode. Valid values are READWRITE, READONLY, and IMPORT."),
        ("PUT /mode", {"mode": "IMPORT"}, "42205 Cannot import since found existing subjects"),
        ("POST /subjects/frozen/versions", v2, "42205 Subject frozen is in read-only mode"),
        ("POST /subjects/s/versions", v2 | {"id": 9}, "42205 Subject s is not in import mode"),
        ("POST /subjects/importing/versions", v2, "42205 Subject importing is not in read-write mode"),
        ("POST /subjects/importing/versions", v2 | {"id": 1}, "42205 Overwrite new schema with id 1 is not permitted."),
        (
            "DELETE /subjects/item",
            {},
            "42206 One or more references exist to the schema {magic=1,keytype=SCHEMA,subject=item,version=1}.",
        ),
        ("POST /subjects/__GLOBAL/versions", v2, "42208 The specified subject '__GLOBAL' is not valid."),
        ("DELETE /contexts/.team", {}, "42211 The specified context '.team' is not empty."),
        ("GET /exporters", {}, "404 HTTP 404 Not Found"),
        ("GET /schemas/ids/x", {}, "404 HTTP 404 Not Found"),
        ("PUT /subjects/s/versions", {}, "405 HTTP 405 Method Not Allowed"),
    ]:
        assert registry.error(*request.split(), **fields) == expected, request


def test_advice_is_a_separate_field_that_java_clients_do_not_get(registry):
    error = {"error_code": 40401, "message": "Subject 'x' not found."}
    assert registry.call("GET", "/subjects/x/versions")[1] == error | {"advice": "GET /subjects lists the subjects."}
    assert json.loads(registry.web.request("/subjects/x/versions", headers={"User-Agent": "Java/11.0.2"})[2]) == error
    with chronik.Cluster(1, schema_registry=True) as cluster, pytest.raises(chronik.NotFoundError, match="lists the"):
        cluster.produce("t", {"a": 1}, schema="x")


def test_errors_without_a_fixed_text_begin_with_confluents_wording(registry):
    registry.register("s", V1)
    deep = '{"type":"array","items":' * 10_000 + '"int"' + "}" * 10_000
    for expected, method, path, fields in [
        ("409 Schema being registered is incompatible", "POST", "/subjects/s/versions", {"schema": record("z")}),
        ("42201 Invalid schema", "POST", "/subjects/s/versions", {"schema": deep}),
        ("42201 Invalid schema", "POST", "/subjects/o/versions", {"schema": ORDER, "references": ITEM_V1}),
        ("42203 Invalid compatibility level", "PUT", "/config", {"compatability": "FULL"}),
        ("42208 The specified subject 'a\\n'", "POST", "/subjects/a%0A/versions", {"schema": V1}),
        ("42208 ", "POST", "/subjects/__GLOBAL/versions", {"schema": V1}),
        ("42208 ", "POST", f"/subjects/{'s' * 1025}/versions", {"schema": V1}),
        ("400 Invalid request body", "POST", "/subjects/s/versions", {"schema": {"type": "int"}}),
        ("400 Invalid limit", "GET", "/subjects?limit=x", {}),
        ("400 Too many query parameters", "GET", "/subjects?" + "a=1&" * 200, {}),
    ]:
        assert registry.error(method, path, **fields).startswith(expected), path
    assert "line 2" in registry.error("POST", "/subjects/s/versions", schema='{"type":\n}')
    assert registry.get("/subjects") == ["s"]


def test_media_types(registry):
    def post(content_type, accept="*/*"):
        headers = {"Content-Type": content_type, "Accept": accept}
        status, headers, _ = registry.web.request("/subjects/s/versions", "POST", headers, json.dumps({"schema": V1}))
        return status, headers["Content-Type"]

    registry.register("s", V1)
    assert post("application/octet-stream") == (200, "application/vnd.schemaregistry.v1+json")
    assert post("application/json; charset=utf-8", "text/html, application/json;q=0.9") == (200, "application/json")
    assert post("text/plain")[0] == 415


def test_soft_deletion_hides_a_version_but_keeps_its_id(registry):
    registry.register("s", V1)
    registry.register("s", V2)
    assert registry.code("DELETE", "/subjects/s/versions/2?permanent=true") == 40407
    assert registry.ok("DELETE", "/subjects/s/versions/latest") == 2
    assert registry.code("DELETE", "/subjects/s/versions/2") == 40406
    queries = ("", "deleted=true", "deletedOnly=true")
    assert [registry.get(f"/subjects/s/versions?{query}") for query in queries] == [[1], [1, 2], [2]]
    assert (registry.code("GET", "/subjects/s/versions/2"), registry.get("/schemas/ids/2")["schema"]) == (40402, V2)
    assert registry.code("POST", "/subjects/s", schema=V2) == 40403
    assert registry.ok("POST", "/subjects/s?deleted=true", schema=V2)["deleted"] is True
    assert registry.register("s", V2) == (2, 3)
    assert registry.get("/subjects/s/versions?deleted=true") == [1, 3]


def test_permanent_deletion_removes_ids_and_settings_and_never_reuses_an_id(registry):
    registry.register("s", V1)
    registry.ok("PUT", "/config/s", compatibility="FULL")
    assert registry.code("DELETE", "/subjects/s?permanent=true") == 40405
    assert registry.ok("DELETE", "/subjects/s") == [1]
    assert registry.code("DELETE", "/subjects/s") == 40404
    assert (registry.get("/subjects"), registry.get("/subjects?deleted=true")) == ([], ["s"])
    assert registry.ok("DELETE", "/subjects/s?permanent=true") == [1]
    assert (registry.code("GET", "/schemas/ids/1"), registry.code("GET", "/config/s")) == (40403, 40408)
    assert registry.register("s", V1) == (2, 1)


def test_references_resolve_transitively_and_protect_their_targets(registry):
    registry.register("item", ITEM)
    registry.register("order", ORDER, references=[ITEM_V1[0] | {"version": -1}])
    assert registry.get("/schemas/ids/2")["references"] == ITEM_V1
    batch = record({"name": "order", "type": "Order"}, name="Batch")
    registry.register("batch", batch, references=[{"name": "Order", "subject": "order", "version": 1}])
    assert registry.get("/subjects/item/versions/1/referencedby") == [2]
    registry.purge("/subjects/batch")
    assert registry.code("DELETE", "/subjects/item") == 42206
    registry.ok("DELETE", "/subjects/order")
    registry.ok("DELETE", "/subjects/item")
    assert registry.code("DELETE", "/subjects/item?permanent=true") == 42206
    assert registry.code("POST", "/subjects/other/versions", schema=ORDER, references=ITEM_V1) == 42201
    assert registry.register("item", ITEM) == (1, 2)
    assert registry.get("/subjects/item/versions?deleted=true") == [1, 2]


def test_compatibility_levels(registry):
    # Version 1 requires the field `a`, and version 2 has a default for it.
    candidates = {
        "adds_optional": record(optional("a"), optional("b")),
        "drops_a": record(),
        "adds_required": record("a", "b"),
        "changes_type": record({"name": "a", "type": "string"}),
    }
    registry.register("s", V1)
    registry.register("s", record(optional("a")))
    for level, expected in {
        "NONE": list(candidates),
        "BACKWARD": ["adds_optional", "drops_a"],
        "FORWARD": ["adds_optional", "drops_a", "adds_required"],
        "FORWARD_TRANSITIVE": ["adds_optional", "adds_required"],
        "FULL": ["adds_optional", "drops_a"],
        "FULL_TRANSITIVE": ["adds_optional"],
    }.items():
        registry.ok("PUT", "/config", compatibility=level)
        path = "/compatibility/subjects/s/versions"
        accepted = [
            name for name, text in candidates.items() if registry.ok("POST", path, schema=text)["is_compatible"]
        ]
        assert accepted == expected, level

    registry.ok("PUT", "/config", compatibility="BACKWARD_TRANSITIVE")
    registry.register("t", V1)
    registry.register("t", V2)
    assert "writer: version 1" in registry.error("POST", "/subjects/t/versions", schema=record("a", "b"))
    registry.ok("DELETE", "/subjects/t/versions/1")
    registry.register("t", record("a", "b"))


def test_compatibility_with_one_version(registry):
    def check(version, schema, query=""):
        return registry.ok("POST", f"/compatibility/subjects/s/versions/{version}{query}", schema=schema)

    assert check("latest", V1) == {"is_compatible": True}
    registry.register("s", V1)
    registry.register("s", V2)
    assert check(2, record("a", "b"), "?verbose=true") == {"is_compatible": True, "messages": []}
    assert "writer: version 1" in check(1, record("a", "b"), "?verbose=true")["messages"][0]
    assert check(1, "{", "?verbose=true")["messages"][0].startswith("Invalid schema")
    assert registry.code("POST", "/compatibility/subjects/s/versions/1", schema="{") == 42201
    assert registry.code("POST", "/compatibility/subjects/s/versions/3", schema=V1) == 40402


def test_configuration_and_mode_are_inherited_from_the_context_and_the_global_scope(registry):
    for route, field, result, default, values, missing in [
        ("config", "compatibility", "compatibilityLevel", "BACKWARD", ["NONE", "FULL", "FORWARD"], 40408),
        ("mode", "mode", "mode", "READWRITE", ["READONLY", "IMPORT", "READWRITE"], 40409),
    ]:
        assert (registry.get(f"/{route}"), registry.code("GET", f"/{route}/s")) == ({result: default}, missing)
        scopes = list(zip([f"/{route}/:.__GLOBAL:", f"/{route}", f"/{route}/s"], values, strict=True))
        for path, value in scopes:
            assert registry.ok("PUT", path, **{field: value.lower()}) == {field: value}
            assert registry.get(f"/{route}/s?defaultToGlobal=true") == {result: value}
        assert registry.get(f"/{route}/:.team:s?defaultToGlobal=true") == {result: values[0]}
        for path, value in reversed(scopes):
            assert registry.ok("DELETE", path) == {result: value}
        assert registry.code("DELETE", f"/{route}/s") == 40401


def test_normalization(registry):
    first, second, kind = '{"x":1,"y":2}', '{"y":2,"x":1}', {"schemaType": "JSON"}
    assert registry.register("s", second, **kind) == (1, 1)
    assert registry.code("POST", "/subjects/s", schema=first, **kind) == 40403
    assert registry.ok("POST", "/subjects/s?normalize=true", schema=first, **kind)["id"] == 1
    assert registry.register("s", first, "?normalize=False", **kind) == (2, 2)
    registry.ok("PUT", "/config/t", normalize=True)
    assert registry.register("t", second, **kind) == registry.register("t", first, **kind) == (2, 1)


def test_a_schema_is_found_as_java_clients_print_it(registry):
    tags = {"type": "array", "items": "string"}
    proto, oneof, field = 'syntax = "proto3"; message M {{ {} {} }}', "oneof o { int32 a = 1; }", "int32 b = 2;"
    registry.register("item", ITEM)
    for subject, kind, written, references, printed in (
        ("array", "AVRO", json.dumps(tags | {"name": "tag"}), [], json.dumps(tags)),
        ("inline", "AVRO", ORDER, ITEM_V1, record({"name": "item", "type": json.loads(ITEM)})),
        ("oneof", "PROTOBUF", proto.format(oneof, field), [], proto.format(field, oneof)),
    ):
        path = f"/subjects/{subject}"
        version = registry.ok("POST", f"{path}/versions", schema=written, schemaType=kind, references=references)
        assert registry.ok("POST", path, schema=printed, schemaType=kind) == version
        assert registry.ok("POST", f"{path}/versions", schema=printed, schemaType=kind) == version


def test_equivalent_versions_are_each_found_by_their_own_text(registry):
    texts = {10: '{"type":"string","x":1,"y":2}', 20: '{"type":"string","y":2,"x":1}'}
    registry.ok("PUT", "/mode/s", mode="IMPORT")
    for id, text in texts.items():
        registry.register("s", text, id=id)
    for id, text in texts.items():
        spaced = json.dumps(json.loads(text))
        assert [registry.ok("POST", "/subjects/s", schema=form)["id"] for form in (text, spaced)] == [id, id]


def test_invalid_avro_names_and_defaults_need_an_import_or_a_setting(registry):
    texts = (record("a", name="orders-db.Order"), record({"name": "a", "type": "int", "default": None}))
    for number, text in enumerate(texts, 1):
        old, lenient = f"old{number}", f"lenient{number}"
        assert registry.code("POST", f"/subjects/{old}/versions", schema=text) == 42201
        assert registry.code("POST", f"/compatibility/subjects/{old}/versions", schema=text) == 42201

        registry.ok("PUT", f"/mode/{old}", mode="IMPORT")
        imported = registry.register(old, text, id=100 * number)
        registry.ok("DELETE", f"/mode/{old}")
        assert registry.register(old, text) == imported
        assert registry.ok("POST", f"/subjects/{old}", schema=text)["id"] == 100 * number

        assert registry.ok("PUT", f"/config/{lenient}", validateNewSchemas=False) == {"validateNewSchemas": False}
        registry.ok("PUT", f"/config/{lenient}", compatibility="FULL")
        assert registry.register(lenient, text)[1] == 1


def test_metadata_and_rule_sets_are_inherited_and_merged(registry):
    rule = {"name": "positive", "kind": "CONDITION", "expr": "message.a > 0"}
    metadata, rules = {"properties": {"owner": "a b"}, "tags": {"a": ["PII"]}}, {"domainRules": [rule]}
    registry.register("s", V1)
    assert registry.register("s", V1, metadata=metadata, ruleSet=rules) == (2, 2)
    assert registry.register("s", V2) == registry.register("s", V2) == (3, 3)
    assert registry.register("s", V1)[1] == 2
    inherited = registry.get("/schemas/ids/3")
    assert (inherited["metadata"], inherited["ruleSet"]) == (metadata, rules)

    strict = rule | {"expr": "message.a > 1"}
    registry.ok("PUT", "/config/s", defaultMetadata={"properties": {"owner": "nobody", "tier": "1"}})
    registry.ok("PUT", "/config/s", overrideRuleSet={"domainRules": [strict], "migrationRules": []})
    merged = registry.ok("POST", "/subjects/s/versions", schema=V2)
    assert merged["metadata"]["properties"] == {"owner": "a b", "tier": "1"}
    assert (merged["version"], merged["ruleSet"]) == (4, {"domainRules": [strict]})
    assert registry.register("s", None, metadata={"properties": {"owner": "c"}}) == (5, 5)
    assert registry.get("/subjects/s/metadata?key=owner&value=a+b&key=tier&value=1")["version"] == 4
    assert registry.code("GET", "/subjects/s/metadata?key=owner&value=d") == 40403


def test_compatibility_group_compares_only_versions_with_the_same_property(registry):
    registry.ok("PUT", "/config/s", compatibilityGroup="major")
    registry.register("s", V1, metadata={"properties": {"major": "1"}})
    registry.register("s", record("z"), metadata={"properties": {"major": "2"}})
    assert registry.code("POST", "/subjects/s/versions", schema=V2) == 409
    registry.register("s", V2, metadata={"properties": {"major": "1"}})


def test_alias_stands_for_another_subject(registry):
    registry.ok("PUT", "/config/old", alias="new")
    registry.register("old", V1)
    assert (registry.get("/subjects"), registry.get("/subjects/old/versions/1")["subject"]) == (["new"], "new")
    assert registry.get("/config/old") == {"alias": "new", "compatibilityLevel": "BACKWARD"}
    assert [registry.get(f"/schemas{query}")[0].get("aliases") for query in ("", "?aliases=true")] == [None, ["old"]]
    registry.ok("PUT", "/config/old", alias="")
    assert registry.code("GET", "/subjects/old/versions") == 40401


def test_read_only_mode_rejects_changes_but_returns_registered_schemas(registry):
    registry.register("s", V1)
    registry.ok("PUT", "/mode", mode="READONLY")
    assert registry.register("s", V1) == (1, 1)
    assert registry.code("POST", "/subjects/s/versions", schema=V2) == registry.code("DELETE", "/subjects/s") == 42205
    registry.ok("PUT", "/mode/s", mode="READWRITE")
    registry.register("s", V2)
    registry.ok("PUT", "/mode", mode="READONLY_OVERRIDE")
    assert registry.code("POST", "/subjects/s/versions", schema=V3) == 42205


def test_import_keeps_ids_versions_and_texts(registry):
    spaced = json.dumps(json.loads(V2), indent=1)
    assert registry.code("POST", "/subjects/s/versions", schema=V1, id=5) == 42205
    registry.register("existing", V1)
    assert registry.code("PUT", "/mode", mode="IMPORT") == 42205
    registry.ok("PUT", "/mode?force=true", mode="IMPORT")
    assert [registry.register("s", spaced, id=100, version=7) for _ in range(2)] == [(100, 7)] * 2
    assert registry.register("s", record("incompatible"), id=50) == (50, 8)
    for fields in ({}, {"id": 100}, {"id": 60, "version": 7}):
        assert registry.code("POST", "/subjects/s/versions", schema=V3, **fields) == 42205
    assert registry.get("/schemas/ids/100")["schema"] == spaced
    registry.ok("PUT", "/mode", mode="READWRITE")
    assert registry.register("s", V2) == (100, 7)
    assert registry.register("t", V3) == (101, 1)


def test_contexts_have_their_own_ids(registry):
    registry.register("s", V1)
    registry.register(":.team:item", ITEM)
    created = registry.ok("POST", "/contexts/.team/subjects/order/versions", schema=ORDER, references=ITEM_V1)
    assert (created["subject"], created["id"]) == (":.team:order", 2)
    assert registry.get("/contexts") == [".", ".team"]
    assert registry.get("/subjects") == [":.team:item", ":.team:order", "s"]
    assert registry.get("/contexts/team/subjects") == registry.get("/subjects?subjectPrefix=:.team:")
    assert registry.get("/subjects?subjectPrefix=") == ["s"]
    assert registry.get("/subjects/:.:s/versions") == [1]
    for path, expected in {
        "/schemas/ids/1": V1,
        "/schemas/ids/1?subject=:.team:": ITEM,
        "/contexts/.team/schemas/ids/1": ITEM,
        "/schemas/ids/2?subject=order": ORDER,
    }.items():
        assert registry.get(path)["schema"] == expected, path
    assert (registry.code("GET", "/schemas/ids/2"), registry.code("DELETE", "/contexts/.team")) == (40403, 42211)
    registry.purge("/subjects/:.team:order")
    registry.purge("/subjects/:.team:item")
    registry.ok("DELETE", "/contexts/.team")
    assert registry.get("/contexts") == ["."]


def test_association_names_the_subject_of_a_topic_and_protects_it(registry):
    def body(**association):
        return {"resourceName": "orders", "resourceNamespace": "c1", "resourceId": "r", "associations": [association]}

    def subjects(namespace, kind="value"):
        path = f"/associations/resources/{namespace}/orders?resourceType=topic&associationType={kind}"
        return [found["subject"] for found in registry.get(path)]

    assert subjects("-") == []
    assert registry.code("POST", "/associations", **body(subject="s")) == 40401
    assert registry.code("POST", "/associations", **body(subject="s", lifecycle="STRONG")) == 42212
    registry.ok("POST", "/associations", **body(subject="s", schema={"schema": V1}))
    assert [subjects("-"), subjects("c1"), subjects("c2"), subjects("c1", "key")] == [["s"], ["s"], [], []]
    assert registry.code("DELETE", "/subjects/s") == registry.code("DELETE", "/subjects/s/versions/1") == 42206
    registry.register("t", V1)
    assert registry.code("POST", "/associations", **body(subject="t")) == 40903
    registry.ok("PUT", "/associations", **body(subject="t"))
    assert [found["subject"] for found in registry.get("/associations/resources/r")] == ["t"]
    registry.ok("DELETE", "/associations/resources/r")
    assert (subjects("-"), registry.ok("DELETE", "/subjects/t")) == ([], [1])
