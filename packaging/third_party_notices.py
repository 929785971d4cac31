"""Writes THIRD-PARTY-NOTICES, the licenses of the code that is linked into the wheels and the static server.

Usage: ``make notices``, or ``python packaging/third_party_notices.py --check [--host]``

`cargo tree` selects the linked crates, and cargo-bundle-licenses finds their licenses. That tool reads only the top
directory of a crate, so this script adds the licenses of code that a crate bundles, such as zstd's C sources. Code that
does not come from Cargo.lock, such as the standard library and musl, has a file in `licenses/components`, whose first
line is its title.
"""

import argparse
import json
import re
import subprocess
import sys
import textwrap
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
NOTICES = ROOT / "THIRD-PARTY-NOTICES"
LICENSES = ROOT / "packaging" / "licenses"
SHIPPED_PACKAGES = ["chronik-py", "chronik-server"]
WIDTH = 100

# The published archives of these crates have no license file. The values are files in `licenses/crates`.
SUPPLIED_LICENSES = {
    "fxhash": "apache.txt",
    "jsonschema-regex": "jsonschema.txt",
    "libmimalloc-sys": "mimalloc.txt",
    "mimalloc": "mimalloc.txt",
}
LICENSE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)([-.].*)?(?<!\.rs)", re.IGNORECASE)
NOTICE_FILE = re.compile(r"notice|copyright|third-party", re.IGNORECASE)
IGNORED_FILES = {
    ("zstd-sys", "zstd/COPYING"),  # the GPL, which zstd offers as an alternative to the BSD license
    ("pyo3", "pyo3-runtime/LICENSE-APACHE"),  # a Python package, which is not linked
    ("pyo3", "pyo3-runtime/LICENSE-MIT"),
}

INTRODUCTION = """\
Third-party notices for chronik

The wheels, the static server and the container image contain the third-party code that is listed
here. No single platform needs all of it. Where a crate offers a choice of licenses, this file has
the text of the one that chronik uses. NOTICE credits the third-party files in chronik's own sources.

`make notices` generates this file.
"""


def cargo(*arguments: str) -> str:
    """Runs cargo in the workspace and returns its output, or exits with its errors."""
    result = subprocess.run(["cargo", *arguments], cwd=ROOT, capture_output=True, encoding="utf-8", check=False)
    if result.returncode != 0:
        sys.exit(result.stderr)
    return result.stdout


def released_targets() -> list[str]:
    """Returns the Rust targets of a release, which deny.toml lists."""
    [targets] = re.findall(r"^targets = \[(.*?)\]", (ROOT / "deny.toml").read_text(), re.MULTILINE | re.DOTALL)
    return re.findall(r'"(.+?)"', targets)


def linked_crates(targets: list[str]) -> set[str]:
    """Returns "name version" of each third-party crate that is linked for `targets`, or without any, for this host."""
    options = [f"--package={name}" for name in SHIPPED_PACKAGES] + [f"--target={target}" for target in targets]
    tree = cargo("tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", "--color=never", *options)
    members = json.loads(cargo("metadata", "--format-version=1", "--no-deps"))["packages"]
    own = {member["name"] for member in members}
    return {
        f"{name} {version}" for name, version in re.findall(r"^(\S+) v(\S+)", tree, re.MULTILINE) if name not in own
    }


def additional_files(package: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yields the path and text of each file of a crate that applies in addition to the license that was chosen."""
    folder = Path(package["manifest_path"]).parent
    for path in sorted(folder.rglob("*")):
        name = path.relative_to(folder).as_posix()
        if not LICENSE_FILE.fullmatch(path.name) or not path.is_file() or (package["name"], name) in IGNORED_FILES:
            continue
        if path.parent != folder or NOTICE_FILE.search(name) or " AND " in package["license"]:
            yield name, path.read_text(encoding="utf-8")


def license_texts(library: dict[str, Any]) -> list[str]:
    """Returns the texts that cargo-bundle-licenses found for a crate, or else the supplied one."""
    texts: list[str] = [found["text"] for found in library["licenses"]]
    # If several licenses apply together, `additional_files` yields all of the crate's license files.
    if " AND " in library["license"]:
        return [text for text in texts if text != "NOT FOUND"]
    if texts and "NOT FOUND" not in texts:
        return texts
    name = library["package_name"]
    if name not in SUPPLIED_LICENSES:
        sys.exit(f"the crate {name} has no license file; add it to SUPPLIED_LICENSES in {Path(__file__).name}")
    return [(LICENSES / "crates" / SUPPLIED_LICENSES[name]).read_text(encoding="utf-8")]


def section(title: str, text: str) -> str:
    """Formats a text under a title, without trailing whitespace."""
    heading = textwrap.fill(title, WIDTH, break_on_hyphens=False, break_long_words=False)
    body = "\n".join(line.rstrip() for line in text.splitlines()).strip("\n")
    return f"{'=' * WIDTH}\n{heading}\n{'=' * WIDTH}\n\n{body}\n"


def generate() -> str:
    """Returns the notices for every released target."""
    linked = linked_crates(released_targets())
    metadata = json.loads(cargo("metadata", "--locked", "--format-version=1"))
    packages = {f"{package['name']} {package['version']}": package for package in metadata["packages"]}
    bundle = json.loads(cargo("bundle-licenses", "--format=json", "--prefer=MIT,Apache-2.0"))
    libraries = {f"{one['package_name']} {one['package_version']}": one for one in bundle["third_party_libraries"]}

    index = []
    # Texts that differ only in whitespace are printed once. The keys of both maps are the words of a text.
    texts: dict[tuple[str, ...], str] = {}
    users: dict[tuple[str, ...], dict[str, str]] = defaultdict(dict)
    for crate in sorted(linked):
        package = packages[crate]
        index.append(f"{crate} ({package['license']}) {package['repository'] or ''}")
        found = [(crate, text) for text in license_texts(libraries[crate])]
        found += [(f"{crate} ({name})", text) for name, text in additional_files(package)]
        for label, text in found:
            words = tuple(text.split())
            texts.setdefault(words, text)
            users[words].setdefault(crate, label)

    sections = [INTRODUCTION, section("Rust crates", "\n".join(index))]
    sections += [section(", ".join(users[words].values()), text) for words, text in texts.items()]
    for path in sorted((LICENSES / "components").glob("*.txt")):
        title, _, text = path.read_text(encoding="utf-8").partition("\n")
        sections.append(section(title, text))
    return "\n".join(sections)


def check(targets: list[str]) -> None:
    """Exits with an error if the notices lack a crate that is linked for `targets`."""
    listed = set(re.findall(r"^(\S+ \S+) \(", NOTICES.read_text(encoding="utf-8"), re.MULTILINE))
    if missing := sorted(linked_crates(targets) - listed):
        sys.exit(f"{NOTICES.name} lacks {', '.join(missing)}; run `make notices`")


def main() -> None:
    """Writes or checks the notices."""
    parser = argparse.ArgumentParser(description="Writes THIRD-PARTY-NOTICES.")
    parser.add_argument("--check", action="store_true", help="only check that the file lists every linked crate")
    parser.add_argument("--host", action="store_true", help="check only this machine's crates, to download no others")
    arguments = parser.parse_args()
    if arguments.check:
        check([] if arguments.host else released_targets())
    else:
        NOTICES.write_text(generate(), encoding="utf-8", newline="\n")


if __name__ == "__main__":
    main()
