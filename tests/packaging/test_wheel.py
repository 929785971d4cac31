"""The contents and size of the release wheel."""

import re
import zipfile
from pathlib import Path

import pytest

from tests.support.paths import ROOT

pytestmark = pytest.mark.extended(reason="needs the release wheel")

WHEEL_BYTES_MAX = 20_000_000


@pytest.fixture(scope="session")
def wheel() -> zipfile.ZipFile:
    """The wheel that `make wheel` built."""
    wheels = sorted((ROOT / "target" / "wheels").glob("chronik-*.whl"))
    if not wheels:
        pytest.skip("no wheel in target/wheels; `make wheel` builds it")
    return zipfile.ZipFile(wheels[-1])


@pytest.fixture(scope="session")
def module_path(wheel) -> str:
    """The path of the extension module in the wheel. On Linux it names the platform."""
    [path] = [name for name in wheel.namelist() if re.fullmatch(r"chronik/_chronik\.abi3t(-[\w-]+)?\.so", name)]
    return path


def test_one_small_wheel_serves_every_supported_python(wheel):
    name = Path(wheel.filename or "").name
    assert "-cp315-abi3.abi3t-" in name
    assert Path(wheel.filename or "").stat().st_size <= WHEEL_BYTES_MAX


def test_extension_module_has_no_symbol_table(wheel, module_path):
    # ELF section names are stored together, separated by NUL bytes. Rust's standard library also contains the string
    # ".symtab", but without the NUL delimiter, so the search includes the delimiters.
    assert b"\0.symtab\0" not in wheel.read(module_path)


def test_optimized_server_does_not_report_an_unoptimized_build(wheel, module_path):
    module = wheel.read(module_path)
    assert b"this is chronik " in module
    assert b"this build is not optimized" not in module


def test_the_wheel_holds_the_package_and_nothing_else(wheel, module_path):
    names = set(wheel.namelist())
    python = {str(path.relative_to(ROOT / "python")) for path in (ROOT / "python").rglob("*.py")}
    assert python <= names
    assert {"chronik/py.typed", "chronik/_chronik.pyi"} <= names
    rest = {name for name in names - python if not re.match(r"chronik-[\d.]+\.dist-info/|chronik\.libs/", name)}
    assert rest == {"chronik/py.typed", "chronik/_chronik.pyi", module_path}


def test_the_wheel_has_its_license_and_those_of_the_linked_code(wheel):
    licenses = {Path(name).name for name in wheel.namelist() if ".dist-info/licenses/" in name}
    assert licenses == {"LICENSE", "NOTICE", "THIRD-PARTY-NOTICES"}


def test_wheel_declares_entry_points_for_the_commands_and_the_plugin(wheel):
    entry_points = next(name for name in wheel.namelist() if name.endswith("entry_points.txt"))
    text = wheel.read(entry_points).decode()
    for line in (
        "chronik=chronik.cli:main",
        "chronik-server=chronik.cli:server",
        "chronik=chronik.pytest_plugin",
    ):
        assert line in text.replace(" ", "")
