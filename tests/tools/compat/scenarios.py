"""Runs the scenarios in `tests/clients` and groups their outcomes by client and scenario class."""

import importlib

import pytest

from tests.clients import scenarios
from tests.clients.builds import HERE as CLIENTS

from .report import FAILED, FEATURES, PASSED, SKIPPED, ClientResult

WORKERS = 2
CLASSES = [getattr(scenarios, name) for feature in FEATURES for name in feature.classes]


class OutcomeCollector:
    """A pytest plugin that records the outcome of every test."""

    def __init__(self) -> None:
        self.by_test: dict[str, str] = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Records the setup, call or teardown phase of a test. A failure or skip overrides a pass."""
        if report.failed:
            self.by_test[report.nodeid] = FAILED
        elif report.skipped:
            self.by_test[report.nodeid] = SKIPPED
        else:
            self.by_test.setdefault(report.nodeid, PASSED)


def run_all() -> list[ClientResult]:
    """Runs every scenario of every client, through regular and through pinned addresses."""
    outcomes = OutcomeCollector()
    pytest.main([str(CLIENTS), "--all-pinned", "-q", "-n", str(WORKERS), "--dist", "worksteal"], plugins=[outcomes])
    results: dict[tuple[str, str], ClientResult] = {}
    for test, outcome in outcomes.by_test.items():
        file, client_class, function = test.split("::")
        module = importlib.import_module(f"tests.clients.{file.rsplit('/', 1)[-1].removesuffix('.py')}")
        client = getattr(module, client_class)
        result = results.setdefault((client.name, client.version), ClientResult(client.name, client.version))
        scenario = scenario_class_of(function)
        # A scenario can have several tests, and a pass must not hide a failure.
        if result.outcomes.get(scenario) != FAILED:
            result.outcomes[scenario] = outcome
    return list(results.values())


def clients_of(module: str) -> list[type[scenarios.Client]]:
    """Returns the test classes in a module of `tests/clients` that define a client program."""
    members = vars(importlib.import_module(f"tests.clients.{module}")).values()
    return [member for member in members if isinstance(member, type) and "recipe" in vars(member)]


def scenario_class_of(function: str) -> str:
    """Returns the name of the scenario class that defines a test function, which may have parameters in brackets."""
    name = function.partition("[")[0]
    return next(scenario.__name__ for scenario in CLASSES if name in vars(scenario))
