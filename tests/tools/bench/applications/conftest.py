"""Selects asyncio for the async tests, and records how a test failed so that the benchmark can compare replays."""

from __future__ import annotations

from pathlib import Path

import pytest


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--failure-file", type=Path, help="write the exception type and line of a failure to this file")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_makereport(item: pytest.Item, call: pytest.CallInfo[None]) -> None:
    path = item.config.getoption("--failure-file")
    if path is None or call.when != "call" or call.excinfo is None:
        return
    # An exception without a frame in the application's file comes from a plugin, and is not the application's failure.
    if lines := [entry.lineno + 1 for entry in call.excinfo.traceback if entry.path == item.path]:
        path.write_text(f"{call.excinfo.typename} at line {lines[-1]}")
