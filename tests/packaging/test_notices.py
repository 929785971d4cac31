"""THIRD-PARTY-NOTICES, which `make notices` generates."""

import subprocess
import sys

import pytest

from tests.support.paths import ROOT

ALL_TARGETS = pytest.mark.extended(reason="downloads the crates of the other platforms")


@pytest.mark.parametrize(
    "options", [pytest.param(["--host"], id="host"), pytest.param([], id="all", marks=ALL_TARGETS)]
)
def test_the_notices_list_every_linked_crate(options: list[str]):
    command = [sys.executable, ROOT / "packaging" / "third_party_notices.py", "--check", *options]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr


@pytest.mark.parametrize(
    "holder",
    [
        pytest.param("Meta Platforms", id="zstd"),
        pytest.param("Microsoft Corporation, Daan Leijen", id="mimalloc"),
        pytest.param("the fiat-crypto authors", id="ring"),
        pytest.param("The Rust Project Developers (see", id="std"),
        pytest.param("musl as a whole", id="musl"),
    ],
)
def test_the_notices_cover_code_that_is_not_a_crate(holder: str):
    assert holder in (ROOT / "THIRD-PARTY-NOTICES").read_text(encoding="utf-8")
