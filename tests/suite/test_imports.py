"""Imports inside `tests/` go in one direction: from tests to tools, to the client drivers, to `support`."""

from __future__ import annotations

import ast
import importlib.util
from collections.abc import Iterator
from pathlib import Path

from tests.support.paths import ROOT

# A module may import from its own layer and the layers before it. All other modules are tests and must not be imported.
LAYERS = ["support", "clients", "tools"]


def layer_of(module: str) -> int:
    parts = module.split(".")
    is_test = any(part.startswith("test_") or part == "conftest" for part in parts)
    return LAYERS.index(parts[1]) if parts[1] in LAYERS and not is_test else len(LAYERS)


def imports_of(source: str, module: str) -> Iterator[str]:
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            origin = importlib.util.resolve_name("." * node.level + (node.module or ""), module.rpartition(".")[0])
            yield from (f"{origin}.{alias.name}" for alias in node.names)


def forbidden_imports(source: str, module: str) -> list[str]:
    highest = min(layer_of(module), len(LAYERS) - 1)
    return [name for name in imports_of(source, module) if name.startswith("tests.") and layer_of(name) > highest]


def module_of(path: Path) -> str:
    return ".".join(path.relative_to(ROOT).with_suffix("").parts)


def test_no_module_imports_a_test_or_a_higher_layer():
    found = {
        module_of(path): forbidden_imports(path.read_text(), module_of(path)) for path in (ROOT / "tests").rglob("*.py")
    }
    assert "tests.support.paths" in found
    assert {module: names for module, names in found.items() if names} == {}


def test_forbidden_imports_are_detected():
    assert forbidden_imports("from tests.cli.test_commands import run", "tests.cli.test_files")
    assert forbidden_imports("from . import test_java", "tests.clients.test_sarama")
    assert forbidden_imports("import tests.tools.chaos", "tests.support.ports")
    assert not forbidden_imports("from ..support import ports", "tests.tools.stored_data")
