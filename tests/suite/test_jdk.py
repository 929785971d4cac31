"""The Java builds name a JDK or Maven that is too old, instead of failing in the compiler."""

import sys

import pytest

from tests.support.jdk import missing_tool

pytestmark = pytest.mark.skipif(sys.platform == "win32", reason="uses shell scripts")
CURRENT = {"java": "openjdk 25.0.3 2026-04-21 LTS", "javac": "javac 25", "mvn": "Apache Maven 3.10.3 (4234abdc)"}


@pytest.mark.parametrize(
    ("banners", "missing"),
    [
        ({}, None),
        ({"java": "openjdk 26-ea 2026-03-17", "mvn": "Apache Maven 4.0.0"}, None),
        ({"java": "openjdk 17.0.15 2025-04-15"}, "JDK 25 or newer"),
        ({"java": ""}, "JDK 25 or newer"),  # Java 8 rejects `--version`
        ({"javac": None}, "JDK 25 or newer"),
        ({"mvn": "Apache Maven 3.9.11"}, "Maven 3.10 or newer"),
    ],
)
def test_an_old_tool_counts_as_missing(tmp_path, monkeypatch, banners, missing):
    for program, banner in (CURRENT | banners).items():
        if banner is not None:
            (tmp_path / program).write_text(f"#!/bin/sh\necho '{banner}'")
            (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    assert missing_tool() == missing
