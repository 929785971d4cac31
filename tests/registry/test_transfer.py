"""`chronik schemas export` and `import`, and test clusters that start with an export."""

import contextlib
import io
import json
import os
import signal
import socket
import threading
from urllib.parse import parse_qsl, urlencode, urlsplit

import pytest

import chronik
from chronik import cli
from chronik._cluster.base import runtime_of
from chronik._schemas import export_file, exporting, importing, limits
from chronik._schemas.import_plan import plan_import
from chronik._schemas.registry import Registry as Client
from chronik._schemas.workers import Workers
from chronik.testing import wait_for
from tests.support.cli import shared_parser
from tests.support.paths import ROOT
from tests.support.platforms import needs_signals
from tests.support.registry import Registry, optional, record

STORED = ROOT / "tests/data/schema-exports/format-1.json"
V1, V2 = record("a"), record("a", optional("b"))
ITEM, ORDER = record("sku", name="Item"), record({"name": "item", "type": "Item"})


def entry(subject, version, id, schema=V1, **fields):
    return {"subject": subject, "version": version, "id": id, "schema": schema, **fields}


def refers_to(subject, version=1):
    return [{"name": "Item", "subject": subject, "version": version}]


def document(*versions, settings=()):
    return {"format": "chronik schemas", "formatVersion": 1, "settings": list(settings), "versions": list(versions)}


@pytest.fixture
def cluster():
    with chronik.Cluster(1, schema_registry=True) as cluster:
        yield cluster


@pytest.fixture
def registry(cluster):
    return Registry.of(cluster)


@pytest.fixture
def schemas(cluster, capsys, monkeypatch, tmp_path):
    """Runs `chronik schemas`, asserts its exit status, and returns its output. A dict is passed as a file."""
    monkeypatch.setattr("chronik._cli.arguments.build_parser", shared_parser)
    monkeypatch.setenv("CHRONIK_COMMAND_CONFIG", "")
    monkeypatch.setenv("SCHEMA_REGISTRY_URL", cluster.schema_registry_url)

    def to_argument(value):
        if isinstance(value, dict):
            (path := tmp_path / "given.json").write_text(json.dumps(value))
            return str(path)
        return str(value)

    def call(line, *extra, code=0):
        capsys.readouterr()
        status = cli.main(["schemas", *line.split(), *map(to_argument, extra)])
        output = capsys.readouterr()
        assert status == code, output
        return output.out if "--json" in line or line.split()[:2] == ["export", "-"] else output.out + output.err

    return call


def client_of(cluster, change):
    """Returns a client whose requests go through `change`, which also gets the function that serves them."""
    serve = runtime_of(cluster).running_engine().registry_request
    return Client(lambda *request: change(serve, *request), 30).with_reconnects()


def import_through(cluster, change, export, count=1):
    client, workers = client_of(cluster, change), Workers(count)
    plan = plan_import(exporting.Reader(client, workers), export, "check", validate=True)
    assert plan.conflicts == []
    return importing.apply(client, workers, plan)


def importing_subjects(registry, subjects):
    return [name for name in subjects if registry.get(f"/mode/{name}?defaultToGlobal=true")["mode"] == "IMPORT"]


def test_the_stored_export_is_imported_and_exported_again_unchanged(schemas, registry, tmp_path):
    assert (
        schemas("import --dry-run", STORED)
        == "would import 10 versions and the settings of 7 scopes (3 soft-deleted)\n"
    )
    assert registry.get("/subjects?deleted=true") == []
    assert schemas("import", STORED) == "imported 10 versions and the settings of 7 scopes (3 soft-deleted)\n"
    assert registry.get("/subjects/orders/versions/3")["id"] == 40
    assert registry.get("/subjects/orders-value/versions?deletedOnly=true") == [1]

    copy = tmp_path / "copy.json"
    assert schemas("export", copy) == f"exported 10 versions of 8 subjects to {copy}\n"
    assert copy.read_text() == STORED.read_text()
    assert schemas("import", copy) == "imported 0 versions (10 already present)\n"


def test_a_later_export_adds_versions_and_deletions_even_to_a_read_only_subject(schemas, registry):
    item = entry("item", 1, 5, ITEM, deleted=True)
    schemas("import", document(item, entry("s", 1, 1), settings=[{"scope": "s", "mode": "READONLY"}]))
    old_order = entry("a-order", 1, 6, ORDER, references=refers_to("item"), deleted=True)
    schemas("import", document(item, old_order, entry("s", 1, 1, deleted=True), entry("s", 2, 2, V2)))
    assert (registry.get("/subjects"), registry.get("/subjects/s/versions")) == (["s"], [2])
    assert registry.get("/schemas/ids/6")["references"] == refers_to("item")
    assert registry.get("/mode/s") == {"mode": "READONLY"}


def test_subjects_that_refer_to_each_other_are_ordered_by_version(schemas, registry):
    batch = record({"name": "order", "type": "Order"}, name="Batch")
    references = [{"name": "Order", "subject": "b", "version": 1}]
    versions = [
        entry("a", 2, 3, batch, references=references),
        entry("b", 1, 2, ORDER, references=refers_to("a"), deleted=True),
        entry("a", 1, 1, ITEM),
    ]
    assert "version 1 of 'b' is not deleted, because a live version refers" in schemas("import", document(*versions))
    assert [found["id"] for found in registry.get("/schemas")] == [1, 3, 2]


def test_all_conflicts_are_reported_before_anything_is_written(schemas, registry):
    for subject, text in [("taken", V1), ("changed", V2), ("gone", V1), ("item", ITEM), ("hidden", V1)]:
        registry.register(subject, text)
    registry.register("order", ORDER, references=refers_to("item"))
    registry.ok("DELETE", "/subjects/gone")
    registry.ok("PUT", "/config/alias", alias="taken")
    registry.ok("PUT", "/config/taken", compatibility="FULL")
    registry.ok("PUT", "/mode/:.frozen:", mode="READONLY_OVERRIDE")
    expected = [
        (entry(":.frozen:s", 1, 1), "cannot be written, because the mode of context '.frozen' is READONLY_OVERRIDE"),
        (entry("alias", 1, 20), "belongs to a subject that is an alias of 'taken'"),
        (entry("broken", 1, 21, "{"), "is not valid: "),
        (entry("changed", 1, 2, ITEM), "has another schema in the registry"),
        (entry("dangling", 1, 22, ORDER, references=refers_to("x")), "refers to version 1 of 'x', which is neither"),
        (
            entry("dependent", 1, 23, ORDER, references=refers_to("broken")),
            "refers to version 1 of 'broken', which has",
        ),
        (entry("gone", 1, 1), "is soft-deleted in the registry"),
        (entry("huge", 1, 24, " " * limits.REQUEST_BYTES_MAX), "has 1,048,"),
        (
            entry("item", 1, 3, ITEM, deleted=True),
            "is soft-deleted in the file, but the registry's schema with the id 4",
        ),
        (entry("same-id", 1, 2, ITEM), "has the id 2, which the registry uses for another schema in 'changed'"),
        (entry("taken", 1, 9), "has the id 9 in the file, but 1 in the registry"),
        (entry("twice", 1, 30, V2), "has the id 30, which version 1 of 'fine' has for another schema in the file"),
        (entry("zero", 1, 0), "has the id 0"),
    ]
    full = {"compatibilityLevel": "NONE"}
    settings = [
        {"scope": "", "config": full},
        {"scope": "hidden", "config": {"alias": "x"}},
        {"scope": "taken", "config": full},
    ]
    file = document(entry("fine", 1, 30), *(version for version, _ in expected), settings=settings)
    before = schemas("export -")

    conflicts = json.loads(schemas("import --json", file, code=1))["conflicts"]
    for conflict, (version, reason) in zip(conflicts[:-3], expected, strict=True):
        assert conflict.startswith(f"version 1 of {version['subject']!r} {reason}")
    assert conflicts[-3:] == [
        'the compatibilityLevel of the default context is "NONE" in the file, but "BACKWARD" in the registry',
        "subject 'hidden' is an alias in the file, which would hide its versions in the registry",
        'the compatibilityLevel of subject \'taken\' is "NONE" in the file, but "FULL" in the registry',
    ]
    assert schemas("export -") == before

    assert "imported 1 version (13 skipped" in schemas("import --skip-conflicts --settings keep", file)
    assert (registry.get("/subjects/fine/versions/1")["id"], registry.get("/config/taken")) == (
        30,
        {"compatibilityLevel": "FULL"},
    )
    schemas("import --skip-conflicts --settings replace", file)
    assert registry.get("/config") == registry.get("/config/taken") == full


def test_a_schema_that_the_registry_prints_differently_is_no_conflict(schemas, registry):
    registry.register("s", V1)
    spaced = json.dumps(json.loads(V1), indent=2)
    output = schemas("import", document(entry("s", 1, 1, spaced), entry("t", 4, 1, spaced, guid="other")))
    assert "imported 1 version (1 already present)" in output
    assert "another guid to 1 of the versions, such as version 4 of 't'" in output


def test_a_context_avoids_conflicts_of_ids(schemas, registry):
    registry.register("s", V1)
    file = document(entry("item", 1, 1, ITEM), entry("order", 1, 2, ORDER, references=refers_to("item")))
    assert "nothing was imported, because of 2 conflicts" in schemas("import", file, code=1)
    schemas("import --context old", file)
    assert registry.get("/subjects") == [":.old:item", ":.old:order", "s"]
    assert "names a context" in schemas("import --context old", STORED, code=1)


def test_an_export_of_some_subjects_has_their_references(schemas, tmp_path):
    schemas("import", STORED)
    exported = json.loads(schemas("export - --subject orders-* --no-settings"))
    assert [(found["subject"], found["version"]) for found in exported["versions"]] == [
        ("item", 1),
        ("orders-value", 1),
        ("orders-value", 3),
    ]
    assert exported["settings"] == []
    (kept := tmp_path / "kept.json").write_text("earlier")
    assert "no subject matches 'order'" in schemas("export --subject order", kept, code=1)
    assert [path.read_text() for path in tmp_path.iterdir()] == ["earlier"]
    assert "cannot write" in schemas("export", tmp_path / "missing" / "file.json", code=1)


def test_a_corrupt_file_is_rejected_with_the_place(schemas, registry, tmp_path, monkeypatch):
    (truncated := tmp_path / "truncated.json").write_text("".join(STORED.read_text().splitlines(True)[:-1]))
    cycle = entry("a", 1, 1, references=refers_to("a"))
    for file, message in [
        (truncated, "is truncated or not JSON"),
        (tmp_path / "missing.json", "cannot read the schemas"),
        (json.loads(V1), "is not an export of schemas"),
        (document() | {"formatVersion": 2}, "has the format version 2"),
        (document(entry("s", 1, 1), entry("s", "2", 2)), "versions[1]: \"version\" is '2'; expected an integer"),
        (document(entry("s", 1, 1, {"type": "int"})), "expected a string"),
        (document(entry("s", 1, None)), 'has no "id"'),
        (document(entry("s", 1, 1, delted=True)), "unknown field 'delted'"),
        (document(entry("s", 1, 1, references=[{"name": "x"}])), 'references[0] has no "subject"'),
        (document(entry("s", 1, 1), entry(":.:s", 1, 2)), "has version 1 of 's' twice"),
        (document(settings=[{"scope": "", "mode": "OFF"}]), "\"mode\" is 'OFF'"),
        (document(cycle), "refers to itself"),
    ]:
        assert message in schemas("import", file, code=1)
    monkeypatch.setattr(limits, "EXPORT_BYTES_MAX", 100)
    assert "more than 100 bytes" in schemas("import", STORED, code=1)
    assert registry.get("/subjects?deleted=true") == []


def test_errors_and_lost_responses_are_retried(cluster, schemas, monkeypatch):
    monkeypatch.setattr(limits, "RETRY_SECONDS", 0)
    faults = [{"error": 429}, {"error": 50002, "after": True}, {"drop_response": True}]
    outputs = []
    for command in (["import", STORED], ["export -"]):
        with contextlib.ExitStack() as stack:
            # The first request must succeed, because a registry that has never responded is not waited for.
            interceptions = [
                stack.enter_context(
                    cluster.intercept(api="SchemaRegistry", skip=1, probability=0.3, seed=seed, **fault)
                )
                for seed, fault in enumerate(faults)
            ]
            outputs.append(schemas(*command))
        assert all(interception.count for interception in interceptions)
    assert outputs[1] == STORED.read_text()


def test_a_response_that_is_cut_off_counts_as_a_network_error(schemas):
    def respond():
        with listener.accept()[0] as connection, connection.makefile("rb") as request:
            while request.readline().strip():
                pass
            connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 20\r\n\r\n[]")

    with socket.create_server(("127.0.0.1", 0)) as listener:
        (server := threading.Thread(target=respond, daemon=True)).start()
        output = schemas(f"list --schema-registry 127.0.0.1:{listener.getsockname()[1]}", code=1)
        server.join()
    assert "closed in the middle of a response" in output


@pytest.mark.parametrize(("workers", "failure"), [(1, KeyboardInterrupt), (4, chronik.InvalidValueError)])
def test_no_subject_stays_in_import_mode_after_a_failure(cluster, registry, schemas, workers, failure):
    def fail(serve, method, target, body):
        if (method, target) != ("POST", "/subjects/orders-value/versions"):
            return serve(method, target, body)
        assert importing_subjects(registry, ["orders-value"])
        if failure is KeyboardInterrupt:
            raise KeyboardInterrupt
        return 422, b'{"error_code": 42201, "message": "Invalid schema"}'

    export = export_file.read(STORED)
    with pytest.raises(failure):
        import_through(cluster, fail, export, workers)
    assert importing_subjects(registry, {subject.replace("/", "%2F") for subject, _ in export.versions}) == []
    schemas("import", STORED)
    assert schemas("export -") == STORED.read_text()


@needs_signals
@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM"])
def test_a_signal_stops_an_import_after_the_modes_are_restored(schemas, registry, monkeypatch, name):
    register, run = importing._Writer._register, Workers.run
    pools = []

    def register_during_signal(writer, version):
        if version.key == ("s0", 1):
            os.kill(os.getpid(), getattr(signal, name))
        wait_for(lambda: pools[-1]._is_stopping, 60)
        register(writer, version)

    monkeypatch.setattr(Workers, "run", lambda self, *arguments: pools.append(self) or run(self, *arguments))
    monkeypatch.setattr(importing._Writer, "_register", register_during_signal)
    subjects = [f"s{index}" for index in range(6)]
    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        schemas("import --concurrency 2", document(*(entry(s, n, 1) for s in subjects for n in (1, 2))), code=130)
    finally:
        signal.signal(signal.SIGINT, previous)
    assert importing_subjects(registry, subjects) == []
    assert 1 <= len(registry.get("/schemas")) <= 2


def test_a_mode_that_cannot_be_restored_is_named_and_ended_by_the_next_import(cluster, registry, schemas):
    def keep_modes(serve, method, target, body):
        return (403, b"") if method == "DELETE" else serve(method, target, body)

    file = document(entry("s", 1, 1))
    with pytest.raises(chronik.ChronikError, match="'s' may still be in the mode IMPORT"):
        import_through(cluster, keep_modes, export_file.decode(io.BytesIO(json.dumps(file).encode()).read, "file"))
    assert importing_subjects(registry, ["s"])
    schemas("import", file)
    assert registry.code("GET", "/mode/s") == 40409


def limited_registry(serve, method, target, body):
    """Like other registries, it lacks optional routes and fields, caps its lists, and cannot change modes."""
    path, query = urlsplit(target).path, dict(parse_qsl(urlsplit(target).query))
    if path in ("/contexts", "/schemas"):
        return 404, b"<html>Not Found</html>"
    if path.startswith("/mode"):
        return (200, b'{"mode": "READWRITE"}') if method == "GET" else (405, b"")
    status, content = serve(method, f"{path}?{urlencode(query | {'limit': 2})}", body)
    response = json.loads(content)
    if isinstance(response, dict) and "schema" in response:
        response = {name: response[name] for name in ("subject", "version", "id", "schema")} | {"references": None}
    return status, json.dumps(response).encode()


def test_a_registry_with_fewer_routes_can_be_exported_but_not_written(cluster, registry, monkeypatch):
    monkeypatch.setattr(limits, "PAGE_ITEMS", 2)
    for subject, text in [*((f"s{index}", V1) for index in range(5)), ("s0", V2), ("s0", record())]:
        registry.register(subject, text)
    registry.ok("DELETE", "/subjects/s0/versions/3")
    reader = exporting.Reader(client_of(cluster, limited_registry), Workers())
    export = exporting.export(reader, [], with_settings=True)
    assert (len(export.versions), reader.warnings) == (7, [])
    assert [key for key, version in export.versions.items() if version.is_deleted] == [("s0", 3)]
    assert export.settings == {"": export_file.DEFAULT_SETTINGS}

    cluster.reset()
    with pytest.raises(chronik.ChronikError, match=r"^cannot set the mode IMPORT.*HTTP 405.*URL$"):
        import_through(cluster, limited_registry, export)
    assert registry.get("/subjects") == []


def test_a_registry_that_assigns_other_ids_stops_the_import(cluster):
    def renumber(serve, method, target, body):
        return (200, b'{"id": 77}') if method == "POST" else serve(method, target, body)

    with pytest.raises(chronik.ChronikError, match="with the id 77 instead of"):
        import_through(cluster, renumber, export_file.read(STORED))


def test_a_user_exports_what_the_acls_allow_over_tls(schemas):
    acls = [chronik.Acl("alice", "describe", topic="orders")]
    with chronik.Cluster(1, schemas=STORED, security="SASL_SSL", users={"alice": "secret"}, acls=acls) as secured:
        properties = [f"-X{name}={value}" for name, value in secured.client_config("alice").items()]
        exported = json.loads(schemas("export - --schema-registry", secured.schema_registry_url, *properties))
    assert {found["subject"] for found in exported["versions"]} == {":.team:orders-value", "item", "orders-value"}
    assert "" not in [found["scope"] for found in exported["settings"]]


def test_a_cluster_has_its_schemas_after_the_start_and_after_a_reset(tmp_path):
    with chronik.Cluster(1, schemas=STORED) as cluster:
        for _ in range(2):
            assert cluster.produce("payments", {"cents": 5}, schema="payments-value").value[:5] == b"\0\0\0\0\x33"
            assert Registry.of(cluster).register("new", V1) == (62, 1)
            cluster.reset()
    (path := tmp_path / "schemas.json").write_text(json.dumps(document(entry("s", 1, 1, references=refers_to("x")))))
    with pytest.raises(chronik.InvalidValueError, match="cannot import the schemas: version 1 of 's' refers to"):
        chronik.Cluster(1, schemas=path).start()
    with pytest.raises(chronik.InvalidTypeError, match="is not a path"):
        chronik.Cluster(schemas={"s": V1})


@pytest.mark.chronik(nodes=1, schemas="../data/schema-exports/format-1.json")
def test_the_path_in_the_marker_is_relative_to_the_test(chronik_cluster):
    assert Registry.of(chronik_cluster).get("/schemas/ids/40/subjects") == ["orders-value"]


def test_dry_run_finds_what_the_registry_would_reject(schemas, registry):
    versions = [entry("x" * 2000, 1, 1), entry("a\nb", 1, 1), entry("t", 1, 2, metadata={"properties": 5})]
    configs = {"typo": {"compatibilityLevl": "NONE"}, "type": {"normalize": "yes"}}
    file = document(entry("s", 1, 1), *versions, settings=[{"scope": s, "config": c} for s, c in configs.items()])
    assert "5 conflicts" in schemas("import --dry-run", file, code=1)
    schemas("import --skip-conflicts", file)
    assert registry.get("/subjects") == ["s"]


def test_export_of_an_alias_has_its_target(schemas, registry):
    registry.register("target", V1)
    registry.register("other", V1)
    registry.ok("PUT", "/config/short", alias="target")
    assert [found["subject"] for found in json.loads(schemas("export - --subject short"))["versions"]] == ["target"]
