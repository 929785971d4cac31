"""Imports go in one direction: from tests to tools, to the client drivers, to `support`, and inside the package."""

import ast
import graphlib
import importlib.util
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.paths import ROOT

# A module may import from its own layer and the layers before it. All other modules are tests and must not be imported.
LAYERS = ["support", "clients", "tools"]
# The public API ties these two together: `Cluster.as_async()` returns an `AsyncCluster`, and `AsyncCluster()` creates a
# `Cluster`. They count as one module, so a cycle through either of them and any third module is still an error.
PAIRED_MODULES = {"chronik.aio": "chronik.cluster"}


def layer_of(module: str) -> int:
    parts = module.split(".")
    is_test = any(part.startswith("test_") or part == "conftest" for part in parts)
    return LAYERS.index(parts[1]) if parts[1] in LAYERS and not is_test else len(LAYERS)


def statements_in(node: ast.AST) -> Iterator[ast.AST]:
    """Like `ast.walk`, but skips expressions, which are most of the nodes and cannot contain an import."""
    for block in ("body", "orelse", "finalbody", "handlers", "cases"):
        for child in getattr(node, block, ()):
            yield child
            yield from statements_in(child)


def imports_of(source: str, module: str) -> Iterator[str]:
    for node in statements_in(ast.parse(source)):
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


def import_order(sources: dict[str, str]) -> list[str]:
    """Sorts modules so that each follows those that it imports anywhere in its source, or raises `CycleError`."""
    graph: dict[str, set[str]] = {}
    for module, source in sources.items():
        importer = PAIRED_MODULES.get(module, module)
        imported = graph.setdefault(importer, set())
        for name in imports_of(source, module):
            parts = name.split(".")
            prefixes = [".".join(parts[:end]) for end in range(1, len(parts) + 1)]
            loaded = [file for prefix in prefixes for file in (prefix, f"{prefix}.__init__") if file in sources]
            # An import also runs the packages above its target, except those that contain the importing module.
            packages = [file for file in loaded[:-1] if not module.startswith(file.removesuffix("__init__"))]
            imported.update({PAIRED_MODULES.get(file, file) for file in (*packages, *loaded[-1:])} - {importer})
    return list(graphlib.TopologicalSorter(graph).static_order())


def test_the_package_has_no_import_cycle():
    paths = [path for path in (ROOT / "python").rglob("*") if path.suffix in (".py", ".pyi")]
    order = import_order({module_of(path).removeprefix("python."): path.read_text() for path in paths})
    assert order.index("chronik._chronik") < order.index("chronik.node") < order.index("chronik.cluster")


@pytest.mark.parametrize(
    "source",
    [
        "if TYPE_CHECKING:\n    from .high import High",
        "def use():\n    from . import high",
        "lazy from .high import High",
        "from . import High",
        "from .sub.leaf import Leaf",
    ],
)
def test_import_cycles_are_detected(source):
    sources = {
        "top.__init__": "from .high import High",
        "top.high": "from . import low",
        "top.sub.__init__": "import top.high",
        "top.sub.leaf": "",
    }
    assert import_order(sources | {"top.low": ""})
    with pytest.raises(graphlib.CycleError):
        import_order(sources | {"top.low": source})


@pytest.mark.parametrize("importer", ["aio", "cluster"])
@pytest.mark.parametrize("imported", ["aio", "cluster"])
def test_a_cycle_through_the_paired_modules_is_detected(importer, imported):
    sources = {"chronik.aio": "import chronik.cluster", "chronik.cluster": "import chronik.aio", "chronik.node": ""}
    sources[f"chronik.{importer}"] += "; import chronik.node"
    assert import_order(sources)
    with pytest.raises(graphlib.CycleError):
        import_order(sources | {"chronik.node": f"import chronik.{imported}"})
