"""The generated files under docs/ match their sources, and the docstrings that they show are complete."""

import ast
import dataclasses
import importlib
import inspect
import re

import pytest

import chronik
from tests.support.markdown import code_blocks
from tests.tools.manual import api_reference, cluster_defaults, control_reference
from tests.tools.manual.reference_layout import PAGES, TASKS

PUBLIC = {name: value for page in PAGES for name, value in api_reference.entries(page).items()}
CLASSES = {value.__name__: value for value in PUBLIC.values() if inspect.isclass(value)}
REMEDY = "run: .venv/bin/python -m tests.tools.manual"


def describes(docstring: str, name: str) -> bool:
    """Whether a docstring has an entry for an argument or attribute."""
    return bool(re.search(rf"^ +\**(\w+, )*{name}(, \w+)*:", docstring, re.MULTILINE))


def field_names(owner: type) -> list[str]:
    """Returns the public fields of a dataclass or named tuple."""
    if dataclasses.is_dataclass(owner):
        return [field.name for field in dataclasses.fields(owner) if not field.name.startswith("_")]
    return list(getattr(owner, "_fields", ()))


def test_the_defaults_of_test_clusters_are_current():
    assert cluster_defaults.PATH.read_text() == cluster_defaults.render(), REMEDY


def test_the_reference_of_the_control_api_is_current():
    assert control_reference.PATH.read_text() == control_reference.render(), REMEDY


def test_the_python_reference_is_current():
    assert {path: path.read_text() for path in api_reference.FOLDER.iterdir()} == api_reference.render_pages(), REMEDY


def test_the_layout_shows_every_exported_name_once():
    exported = {name for page in PAGES for name in importlib.import_module(page.module).__all__}
    assert sorted(name for page in PAGES for name in page.names.split()) == sorted(exported - {"__version__"})


@pytest.mark.parametrize("owner", TASKS)
def test_the_layout_gives_every_member_one_task(owner):
    assert sorted(" ".join(TASKS[owner].values()).split()) == list(api_reference.members(CLASSES[owner]))


def test_every_field_is_documented():
    fields = [(owner, name) for owner in CLASSES.values() for name in field_names(owner)]
    assert (chronik.LogLine, "level") in fields
    assert [f"{owner.__name__}.{name}" for owner, name in fields if not describes(inspect.getdoc(owner), name)] == []


def test_every_public_name_has_a_docstring():
    documented = {}
    for name, value in PUBLIC.items():
        if inspect.isclass(value) or inspect.isfunction(value):
            documented[name] = value
        if inspect.isclass(value):
            documented |= {f"{name}.{key}": member for key, member in api_reference.members(value).items()}
    assert "chronik.Cluster.create_topic" in documented
    assert [name for name, value in documented.items() if not inspect.getdoc(value)] == []


@pytest.mark.parametrize("owner", [chronik.Cluster, chronik.Node, chronik.Interception])
def test_every_argument_is_documented(owner):
    methods = {name: member for name, member in api_reference.members(owner).items() if inspect.isfunction(member)}
    described = [(name, method, inspect.getdoc(method)) for name, method in methods.items()]
    if owner is chronik.Cluster:
        described.append(("Cluster", owner.__init__, inspect.getdoc(owner)))
    missing = [
        f"{name}({argument})"
        for name, method, text in described
        for argument in inspect.signature(method).parameters
        if argument not in ("self", "cls") and not describes(text, argument)
    ]
    assert missing == []


def test_the_examples_are_python_and_use_methods_that_exist():
    examples = [
        block for page in api_reference.FOLDER.iterdir() for block in code_blocks(page) if block.language == "python"
    ]
    used = {
        node.attr
        for block in examples
        for node in ast.walk(ast.parse(block.text))
        if isinstance(node, ast.Attribute) and getattr(node.value, "id", "") in ("cluster", "chronik_cluster")
    }
    assert "create_topic" in used
    assert used <= set(dir(chronik.Cluster))
