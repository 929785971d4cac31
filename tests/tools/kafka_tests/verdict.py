"""Compares results with the list of expected failures."""

from collections.abc import Iterable, Sequence

from .catalogue import ExpectedFailure
from .results import FAILED, NOT_RUN, PASSED, Result


def expectation(result: Result, expected: Iterable[ExpectedFailure]) -> ExpectedFailure | None:
    return next((entry for entry in expected if result.method in entry.tests or result.name in entry.tests), None)


def problem(result: Result, expected: Iterable[ExpectedFailure]) -> str | None:
    """Returns why a result is unexpected, or None."""
    entry = expectation(result, expected)
    if result.status == NOT_RUN:
        return f"{result.name} did not run"
    if result.status != FAILED:
        return f"{result.name} {result.status}, but is listed in expected.toml" if entry else None
    if entry is None:
        return f"{result.name} failed: {result.message}"
    if not any(error in result.message for error in entry.errors):
        return f"{result.name} failed with an error that expected.toml does not list: {result.message}"
    return None


def problems(results: Sequence[Result], expected: Sequence[ExpectedFailure], whole_classes: Iterable[str]) -> list[str]:
    """Returns every reason to fail a run. `whole_classes` are the classes of which all methods were selected."""
    found = [text for result in results if (text := problem(result, expected))]
    for name in whole_classes:
        own = [result for result in results if result.class_name == name]
        if not any(result.status in (PASSED, FAILED) for result in own):
            found.append(f"{name} ran no test")
        known = {result.method for result in own} | {result.name for result in own}
        listed = {test for entry in expected for test in entry.tests if test.startswith(f"{name}.")}
        found += [f"{test} is listed in expected.toml, but has no result" for test in sorted(listed - known)]
    return found
