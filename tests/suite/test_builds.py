"""The unoptimized builds of the Makefile share their crates, and lint all code while they compile it."""

import json
import re
import shlex
import subprocess
from pathlib import Path

import pytest

from tests.support.paths import ROOT


def output_of(*command: str | Path) -> str:
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout


def resolved_features(variable: str, edges: str) -> set[str]:
    """Returns each crate with its features, for the packages that a variable of the Makefile selects."""
    selection = output_of("make", "--silent", f"--eval=print: ; @echo $({variable})", "print")
    options = ["--locked", "--offline", "--prefix=none", "--format={p} {f}", f"--edges={edges}"]
    tree = output_of("cargo", "tree", *options, *shlex.split(selection))
    return {re.sub(r" \(\*\)$", "", line) for line in tree.splitlines() if line}


def test_the_extension_module_has_the_features_that_the_tests_have():
    product = resolved_features("PRODUCT", "normal,build")
    assert any(line.startswith("tokio ") for line in product)
    assert product - resolved_features("FIRST_TIER", "normal,build,dev") == set(), (
        "a test enables another feature of these crates, so `make test` would compile them again after `make demo`; "
        "enable it in the feature `testing` of chronik-node"
    )


def test_every_library_has_a_unit_test_target_through_which_it_is_linted():
    packages = json.loads(output_of("cargo", "metadata", "--locked", "--no-deps", "--format-version=1"))["packages"]
    libraries = [target for package in packages for target in package["targets"] if target["kind"] == ["lib"]]
    assert libraries
    assert [library["name"] for library in libraries if not library["test"]] == []


@pytest.mark.parametrize("kind", [["--test"], ["--crate-type", "bin"], ["--crate-type", "cdylib"]], ids=" ".join)
def test_the_compiler_reports_a_lint_without_failing(tmp_path, kind):
    # Clippy denies this lint by default.
    source = tmp_path / "sample.rs"
    source.write_text("pub fn is_equal(number: u8) -> bool { number == number }\npub fn main() { is_equal(1); }\n")
    command = [ROOT / ".ci" / "clippy-rustc", "rustc", source, *kind, "--emit=metadata", "--out-dir", tmp_path]
    result = subprocess.run(command, capture_output=True, text=True, check=True)
    assert "warning: equal expressions as operands" in result.stderr
