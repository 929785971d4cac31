"""The pytest option `--strict-skips`, and the list of skips that it accepts.

A test is skipped when a program that it needs is missing. That suits a developer's machine, but in CI it would hide
that a test no longer runs.
"""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import NamedTuple

import pytest


class AllowedSkip(NamedTuple):
    """An accepted skip. `test` and `message` are patterns in which `*` matches any text; both must match."""

    test: str
    message: str
    reason: str


ALLOWED = [
    AllowedSkip(
        test="tests/cli/test_powershell.py::*",
        message="no pwsh",
        reason="PowerShell is optional; the completions themselves are also tested with bash",
    ),
    AllowedSkip(
        test="tests/cli/test_terminal.py::test_tab_completes_*",
        message="no zsh",
        reason="CI does not install zsh; the same test runs with bash",
    ),
    AllowedSkip(
        test="tests/cli/test_terminal.py::test_tab_completes_*",
        message="no fish",
        reason="CI does not install fish; the same test runs with bash",
    ),
    AllowedSkip(
        test="tests/packaging/test_deployment.py::test_the_static_binary_*",
        message="target/server/chronik-server is *",
        reason="only `make server` builds the static binary",
    ),
    AllowedSkip(
        test="tests/packaging/test_deployment.py::test_the_image_is_healthy_*static_binary*",
        message="target/server/chronik-server is *",
        reason="only `make server` builds the static binary; the same test runs with the dynamically linked one",
    ),
    AllowedSkip(
        test="tests/packaging/test_deployment.py::test_the_image_is_healthy_*",
        message="a PID namespace needs *",
        reason="creating a PID namespace requires root, and containers usually forbid it",
    ),
    AllowedSkip(
        test="tests/packaging/test_deployment.py::test_systemd_accepts_the_unit_*",
        message="systemd is not installed",
        reason="container images usually do not include systemd",
    ),
    AllowedSkip(
        test="tests/packaging/test_helm.py::test_pods_*",
        message="*mount namespace*",
        reason="many containers and distributions forbid unprivileged user namespaces",
    ),
    AllowedSkip(
        test="tests/packaging/test_helm.py::*_release_0_5*",
        message="the git history lacks release 0.5",
        reason="a shallow clone has no earlier releases",
    ),
    AllowedSkip(
        test="tests/server/test_full_disk.py::*",
        message="*mount namespace*",
        reason="many containers and distributions forbid unprivileged user namespaces",
    ),
    AllowedSkip(
        test="tests/server/test_kafka_integration.py::*",
        message="cannot create a network namespace: *",
        reason="many containers and distributions forbid unprivileged user namespaces",
    ),
    AllowedSkip(
        test="tests/*slow_parts*",
        message="*needs seccomp notifications*",
        reason="emulators and some container runtimes do not implement them",
    ),
]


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
        if not any(fnmatchcase(report.nodeid, skip.test) and fnmatchcase(message, skip.message) for skip in ALLOWED):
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
