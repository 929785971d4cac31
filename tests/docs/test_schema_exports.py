"""Runs the manual's procedure for copying a Schema Registry, and imports its example of the file."""

import shlex

import chronik
from chronik import cli
from tests.support.markdown import code_blocks
from tests.support.paths import DOCS, ROOT
from tests.support.registry import Registry


def blocks_under(page, heading):
    return [block.text for block in code_blocks(DOCS / page) if block.heading == heading]


def test_the_procedure_prints_what_the_page_shows(tmp_path, monkeypatch, capsys):
    script, output = blocks_under("operating/schema-registry.md", "Import from another registry")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CHRONIK_COMMAND_CONFIG", "")
    with (
        chronik.Cluster(1, schemas=ROOT / "tests/data/schema-exports/format-1.json") as old,
        chronik.Cluster(1, schema_registry=True) as new,
    ):
        urls = {"http://old-registry:8081": old.schema_registry_url, "http://localhost:8081": new.schema_registry_url}
        for line in script.splitlines():
            words = [urls[word] if word.startswith("http") else word for word in shlex.split(line)]
            assert cli.main(words[1:]) == 0
    assert capsys.readouterr().out == output


def test_the_example_of_the_format_can_be_imported(tmp_path):
    (text,) = blocks_under("internals/data-format.md", "Schema exports")
    (path := tmp_path / "schemas.json").write_text(text)
    with chronik.Cluster(1, schemas=path) as cluster:
        assert Registry.of(cluster).get("/schemas/ids/7/subjects") == ["orders-key"]
