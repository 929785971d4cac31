"""The pytest option `--strict-skips`, and the skips that it accepts.

A test is skipped when a program that it needs is missing. That suits a developer's machine, but in CI it would hide
that a test no longer runs.
"""

import os
import sys
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

import pytest


class AllowedSkip(NamedTuple):
    """An accepted skip. `test` and `message` are patterns in which `*` matches any text; both must match."""

    test: str
    message: str
    reason: str

    def matches(self, test: str, message: str) -> bool:
        return fnmatchcase(test, self.test) and fnmatchcase(message, self.message)


LOCAL_SKIPS = [
    AllowedSkip(
        test="tests/packaging/test_deployment.py::*static_binary*",
        message="target/server/chronik-server is *",
        reason="the static binary needs another optimized build; a GitHub job runs `make server` for these tests",
    ),
]
NON_LINUX_SKIPS = [
    AllowedSkip(test="*", message="* /proc*", reason="only Linux has /proc"),
    AllowedSkip(test="*", message="*needs seccomp notifications*", reason="only Linux has seccomp"),
    AllowedSkip(test="*", message="*loads OpenSSL's library", reason="other systems do not provide it"),
]
WINDOWS_SKIPS = [
    AllowedSkip(test="*", message="needs Unix: *", reason="the Linux jobs run the tests that need a Unix feature"),
]


def allowed_skips(platform: str, environment: Mapping[str, str]) -> list[AllowedSkip]:
    """Returns the accepted skips for a value of `sys.platform`. On GitHub's Linux runners, every test must run."""
    return [
        *(LOCAL_SKIPS if environment.get("GITHUB_ACTIONS") != "true" else []),
        *(NON_LINUX_SKIPS if platform != "linux" else []),
        *(WINDOWS_SKIPS if platform == "win32" else []),
    ]


ALLOWED = allowed_skips(sys.platform, os.environ)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--strict-skips",
        action="store_true",
        help="fail if a test is skipped that tests/support/skips.py does not list",
    )


def pytest_configure(config: pytest.Config) -> None:
    # Skip xdist workers: the main pytest process receives all their reports and decides the exit status.
    if config.getoption("--strict-skips") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(StrictSkips())


class StrictSkips:
    """Records the skips that are not allowed, and fails the run if there are any."""

    def __init__(self) -> None:
        self._unexpected: dict[str, str] = {}

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        self._record_unexpected_skip(report)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._record_unexpected_skip(report)

    def _record_unexpected_skip(self, report: pytest.CollectReport | pytest.TestReport) -> None:
        # pytest also reports an expected failure as skipped.
        if not report.skipped or hasattr(report, "wasxfail"):
            return
        _path, _line, message = report.longrepr
        message = message.removeprefix("Skipped: ")
        if not any(skip.matches(report.nodeid, message) for skip in ALLOWED):
            self._unexpected[report.nodeid] = message

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self._unexpected and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if not self._unexpected:
            return
        terminalreporter.section("unexpected skips", red=True)
        for test, message in sorted(self._unexpected.items()):
            terminalreporter.line(f"{test}: {message}")
        terminalreporter.line("--strict-skips fails this run: install what is missing, or edit tests/support/skips.py")
