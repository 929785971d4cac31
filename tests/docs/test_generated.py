"""The generated files under docs/ match their sources, and the docstrings that they show are complete."""

from __future__ import annotations

import ast
import inspect
import re

import pytest

import chronik
from tests.support.markdown import code_blocks
from tests.tools.manual import api_reference, chart


@pytest.mark.parametrize("generator", [api_reference, chart], ids=["api", "chart"])
def test_a_generated_file_is_current(generator):
    assert generator.PATH.read_text() == generator.render(), "run: .venv/bin/python -m tests.tools.manual"


def test_every_public_name_has_a_docstring():
    documented = {}
    for name, value in api_reference.public_names():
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
        if argument not in ("self", "cls") and not re.search(rf"^ +\**(\w+, )*{argument}(, \w+)*:", text, re.MULTILINE)
    ]
    assert missing == []


def test_the_examples_are_python_and_use_methods_that_exist():
    examples = [block for block in code_blocks(api_reference.PATH) if block.language == "python"]
    used = {
        node.attr
        for block in examples
        for node in ast.walk(ast.parse(block.text))
        if isinstance(node, ast.Attribute) and getattr(node.value, "id", "") in ("cluster", "chronik_cluster")
    }
    assert "create_topic" in used
    assert used <= set(dir(chronik.Cluster))
