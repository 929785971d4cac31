"""`chronik schemas`, and decoding in `chronik consume`."""

import json

import pytest

import chronik
from chronik import cli
from tests.support.cli import run
from tests.support.ports import free_ports

pytestmark = pytest.mark.chronik(nodes=1, schema_registry=True)

ORDER = {"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}
WITH_NOTE = ORDER | {"fields": [*ORDER["fields"], {"name": "note", "type": "string"}]}


@pytest.fixture
def schemas(chronik_cluster, capsys, monkeypatch):
    """Runs `chronik schemas`, asserts its exit status, and returns its output and its errors."""
    monkeypatch.setenv("CHRONIK_COMMAND_CONFIG", "")
    monkeypatch.setenv("SCHEMA_REGISTRY_URL", chronik_cluster.schema_registry_url)

    def call(line, *extra, code=0):
        capsys.readouterr()
        status = cli.main(["schemas", *line.split(), *map(str, extra)])
        output = "".join(capsys.readouterr())
        assert status == code, output
        return output

    return call


def test_the_life_of_a_subject(schemas, tmp_path):
    first, second = tmp_path / "1.avsc", tmp_path / "2.avsc"
    first.write_text(json.dumps(ORDER))
    second.write_text(json.dumps(WITH_NOTE))
    assert "is compatible" in schemas("check a/b", first)
    assert schemas("register a/b", first) == "registered a/b version 1 with id 1\n"
    assert "READER_FIELD_MISSING_DEFAULT_VALUE" in schemas("check a/b", second, code=1)
    assert "error 409" in schemas("register a/b", second, code=1)
    assert (schemas("level a/b --set forward"), schemas("level")) == ("FORWARD\n", "BACKWARD\n")
    assert json.loads(schemas("check --json a/b", second))["compatible"]
    row = {"subject": "a/b", "version": 2, "id": 2, "format": "avro"}
    assert json.loads(schemas("register --json a/b", second)) == row
    assert (json.loads(schemas("--json")), json.loads(schemas("list other --json"))) == ([row], [])
    assert schemas("list").split() == ["SUBJECT", "VERSION", "ID", "FORMAT", "a/b", "2", "2", "avro"]
    assert (json.loads(schemas("show a/b")), json.loads(schemas("show a/b --version 1"))) == (WITH_NOTE, ORDER)

    assert schemas("delete a/b --version 2 --yes") == "deleted version 2 of a/b\n"
    assert json.loads(schemas("show a/b --json"))["versions"] == [1]
    assert json.loads(schemas("show --id 2")) == WITH_NOTE
    schemas("delete a/b --permanent --yes")
    assert "40403" in schemas("show --id 2", code=1)
    assert "40401" in schemas("delete a/b --permanent --yes", code=1)


def test_references_and_completion(schemas, tmp_path, capsys):
    (tmp_path / "money.proto").write_text('syntax = "proto3"; message Money { int64 cents = 1; }')
    (order := tmp_path / "order.proto").write_text('syntax = "proto3"; import "m.proto"; message O { Money m = 1; }')
    schemas("register money", tmp_path / "money.proto")
    assert "m.proto" in schemas("check orders", order, code=1)
    schemas("register orders --reference m.proto=money", order)
    references = json.loads(schemas("show orders --json"))["references"]
    assert references == [{"name": "m.proto", "subject": "money", "version": 1}]
    assert cli.main(["__complete", "chronik schemas show mo"]) == 0
    assert capsys.readouterr().out == "money\n"


def test_invalid_arguments_and_unreachable_registries(schemas, chronik_cluster, tmp_path):
    closed = f"http://alice:hunter2@127.0.0.1:{free_ports(1)[0]}"
    output = schemas("list --schema-registry", closed, code=1)
    assert "cannot reach the Schema Registry" in output
    assert "hunter2" not in output
    assert schemas("--json --schema-registry", f"{closed},{chronik_cluster.schema_registry_url}") == "[]\n"
    assert "not a valid URL" in schemas("list --schema-registry ftp://localhost", code=2)
    assert "either SUBJECT" in schemas("show", code=2)
    assert "cannot read the schema" in schemas("register a", tmp_path / "missing.avsc", code=1)


def test_the_registry_is_reached_with_the_tls_and_sasl_properties(schemas, tmp_path):
    with chronik.Cluster(1, schema_registry=True, security="SASL_SSL", users={"alice": "secret"}) as cluster:
        properties = [f"-X{name}={value}" for name, value in cluster.client_config("alice").items()]
        line = f"list --json --schema-registry {cluster.schema_registry_url}"
        assert schemas(line, *properties) == "[]\n"
        assert "error 401" in schemas(line, *properties, "-Xbasic.auth.user.info=alice:wrong", code=1)
        assert "CERTIFICATE_VERIFY_FAILED" in schemas(line, code=1)


def test_consume_decodes_records_and_shows_the_others_with_the_reason(chronik_cluster, monkeypatch):
    cluster, url = chronik_cluster, chronik_cluster.schema_registry_url
    good = cluster.produce("orders", {"id": 1}, key="k", schema=ORDER, key_schema='"string"').value
    cluster.produce_many("orders", [good[:5], "plain", None], key="text")

    result = run(cluster, "consume orders -K = --schema-registry", url)
    assert result.output.splitlines() == [b'"k"={"id":1}', b"text=" + good[:5], b"text=plain", b"text="]
    assert "cannot decode the value at offset 1 of orders/0: field id" in result.errors
    assert "offset 2 of orders/0: Unknown magic byte" in result.errors

    monkeypatch.setenv("SCHEMA_REGISTRY_URL", url)
    verbose = run(cluster, "consume orders --verbose").lines
    assert 'value {"id":1}' in verbose
    assert sum(line.startswith("error cannot decode the value") for line in verbose) == 1
    assert run(cluster, "consume orders --raw --count 1").output == good + b"\n"

    exported = run(cluster, "consume orders --json")
    decoded, truncated, *_ = exported.objects
    assert (decoded["key_decoded"], decoded["value_decoded"]) == ("k", {"id": 1})
    assert "field id" in truncated["value_error"]
    run(cluster, "produce copy", input=exported.output)
    assert [record.value for record in cluster.records("copy")] == [good, good[:5], b"plain", None]

    monkeypatch.setenv("SCHEMA_REGISTRY_URL", f"127.0.0.1:{free_ports(1)[0]}")
    assert "cannot reach" in run(cluster, "consume orders --json").objects[0]["value_error"]
