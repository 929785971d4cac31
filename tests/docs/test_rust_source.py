"""Checks the structure of the Rust sources: references in headers, width, imports, dependencies and test binaries."""

import re
import subprocess

import pytest

from tests.support.paths import ROOT, rust_crates
from tests.support.rust_imports import Crate

TEST_FILE = re.compile(r"tests/[\w/{},]+\.(?:rs|py)")


def rust_sources():
    listed = subprocess.run(
        ["git", "ls-files", "rust/*.rs", ":!rust/vendor", ":!rust/raft-proto"],
        cwd=ROOT,
        capture_output=True,
        text=True,
        check=False,
    )
    files = [ROOT / name for name in listed.stdout.splitlines()]
    files = [file for file in files if file.is_file()]
    if not files:
        pytest.skip("not a git checkout")
    return files


def expand_braces(name):
    """Expands braces in a file name: `a/{b,c}.rs` becomes `a/b.rs` and `a/c.rs`."""
    braces = re.search(r"\{([^}]*)\}", name)
    return [name.replace(braces[0], expanded) for expanded in braces[1].split(",")] if braces else [name]


def test_headers_name_tests_that_exist():
    missing, reference_count = [], 0
    for file in rust_sources():
        crate = next(folder for folder in file.parents if (folder / "Cargo.toml").is_file())
        header = " ".join(line for line in file.read_text().splitlines() if line.startswith("//!"))
        for name in (expanded for found in TEST_FILE.findall(header) for expanded in expand_braces(found)):
            reference_count += 1
            if not (crate / name).is_file() and not (ROOT / name).is_file():
                missing.append(f"{file.relative_to(ROOT)} names {name}")
    assert reference_count > 50, "the references are not found any more"
    assert not missing, "\n".join(missing)


# rustfmt wraps at 110 columns, but silently skips a statement with a longer string, and most macros.
CODE_COLUMNS_MAX = 120


def test_code_lines_are_wrapped():
    too_long = [
        f"{file.relative_to(ROOT)}:{number}"
        for file in rust_sources()
        for number, line in enumerate(file.read_text(encoding="utf-8").splitlines(), start=1)
        if len(line) > CODE_COLUMNS_MAX and not line.lstrip().startswith("//")
    ]
    assert not too_long, f"wrap these lines at {CODE_COLUMNS_MAX} columns; a string continues after a backslash"


PRODUCT_CRATES = [folder.name for folder in rust_crates() if folder.parent == ROOT / "rust"]
# Types whose methods are spread over child modules. Such a child module may import its parent even though the parent
# imports a field's type from it.
SPLIT_TYPES = {"chronik-replica": ["Replica", "RaftMember"]}
# A fetch in progress uses `BrokerParts`, which owns the fetch sessions, so it is a layer above the rest of its folder.
SEPARATE_FOLDERS = {"chronik-broker": [("api", "fetch", "request")]}


@pytest.mark.parametrize("crate", PRODUCT_CRATES)
def test_crate_has_no_import_cycles(crate):
    files = Crate(ROOT / "rust" / crate / "src")
    assert files.imports, "the sources are not found any more"
    remedy = "import each other; move what they share into a file of its own"
    assert files.import_cycles(SPLIT_TYPES.get(crate, ())) == [], f"these files {remedy}"
    assert files.folder_cycles(SEPARATE_FOLDERS.get(crate, ())) == [], f"these folders {remedy}"


def test_product_crates_are_found():
    assert {*SPLIT_TYPES, *SEPARATE_FOLDERS} <= set(PRODUCT_CRATES)


def test_broker_imports_point_down_its_layers():
    broker = Crate(ROOT / "rust/chronik-broker/src")
    assert sum(map(len, broker.imports.values())) > len(broker.imports), "the imports are not found any more"
    layers = broker.top_level_imports()
    assert layers[("api",)] - {("limits",)} == {("shard",), ("state",)}
    assert layers[("shard",)] - {("limits",)} == {("state",)}
    assert layers[("state",)] - {("limits",)} == set()


def test_import_cycle_is_detected(tmp_path):
    (tmp_path / "part").mkdir()
    (tmp_path / "lib.rs").write_text("mod part;\npub use part::Left;\n")
    (tmp_path / "part" / "mod.rs").write_text("mod left;\nmod right;\npub(crate) use left::Left;\n")
    (tmp_path / "part" / "left.rs").write_text("use super::right::{self, Right};\n")
    (tmp_path / "part" / "right.rs").write_text("use crate::part::{Left, other};\n")
    assert Crate(tmp_path).import_cycles() == [["part/left", "part/right"]]
    (tmp_path / "part" / "right.rs").write_text("// use crate::part::Left;\n")
    assert Crate(tmp_path).import_cycles() == []


def test_import_through_the_root_of_a_crate_is_followed(tmp_path):
    (tmp_path / "lib.rs").write_text("pub use left::Left;\npub use right::Right;\n")
    (tmp_path / "left.rs").write_text("use crate::{Other, Right};\n")
    (tmp_path / "right.rs").write_text("use crate::Left;\n")
    assert Crate(tmp_path).import_cycles() == [["left", "right"]]


def test_cycle_between_folders_is_detected(tmp_path):
    (tmp_path / "part").mkdir()
    (tmp_path / "part" / "high.rs").write_text("use crate::middle::*;\n")
    (tmp_path / "middle.rs").write_text("use crate::part::low::Low;\n")
    (tmp_path / "part" / "low.rs").write_text("")
    assert Crate(tmp_path).import_cycles() == []
    assert Crate(tmp_path).folder_cycles() == [["middle", "part"]]
    assert Crate(tmp_path).folder_cycles(separate=[("part", "high")]) == []


def test_only_inline_test_modules_hide_imports(tmp_path):
    (tmp_path / "left.rs").write_text("use crate::right::Right;\n")
    (tmp_path / "right.rs").write_text("#[cfg(test)]\nmod tests;\nuse crate::left::Left;\n")
    assert Crate(tmp_path).import_cycles() == [["left", "right"]]
    (tmp_path / "right.rs").write_text("#[cfg(test)]\nmod tests {\n    use crate::left::Left;\n}\n")
    assert Crate(tmp_path).import_cycles() == []


def test_only_children_that_continue_an_impl_may_import_their_parent(tmp_path):
    part = tmp_path / "part"
    part.mkdir()
    (tmp_path / "lib.rs").write_text("mod part;\n")
    (part / "mod.rs").write_text("struct Whole(left::Left, right::Right);\n")
    continuation = "use super::Whole;\nimpl Whole {}\n"
    (part / "left.rs").write_text(continuation)
    (part / "right.rs").write_text("use super::left::Left;\n" + continuation)
    cycle = [["part", "part/left", "part/right"]]
    assert Crate(tmp_path).import_cycles(["Whole"]) == []
    assert Crate(tmp_path).import_cycles() == cycle
    (part / "left.rs").write_text("use super::right::Right;\n" + continuation)
    assert Crate(tmp_path).import_cycles(["Whole"]) == cycle
    (part / "left.rs").write_text("use super::Whole;\nfn take(whole: &Whole) {}\n")
    assert Crate(tmp_path).import_cycles(["Whole"]) == cycle


def test_product_crates_depend_on_no_development_crate():
    manifests = [ROOT / "Cargo.toml", *ROOT.glob("rust/chronik-*/Cargo.toml")]
    paths = [path for manifest in manifests for path in re.findall(r'path = "(.*?)"', manifest.read_text())]
    assert "rust/chronik-mutants" in paths
    assert not [path for path in paths if "/dev/" in path]


def test_every_integration_test_file_is_compiled():
    roots = list(ROOT.glob("rust/*/tests/integration.rs"))
    assert roots
    for root in roots:
        modules = re.findall(r"^mod (\w+);", root.read_text(), re.MULTILINE)
        binaries = re.findall(r'\[\[test]]\nname = "(\w+)"', (root.parents[1] / "Cargo.toml").read_text())
        unlisted = {file.stem for file in root.parent.glob("*.rs")} - {*modules, *binaries}
        assert not unlisted, f"add these modules to {root}"
