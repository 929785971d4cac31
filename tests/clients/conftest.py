"""Repeats the client scenarios through pinned addresses."""

import pytest

from tests.support.tiers import slow

from .scenarios import CHOOSE_THEIR_ADDRESS


@pytest.fixture
def is_pinned() -> bool:
    """The value for the tests that are not repeated."""
    return False


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if metafunc.cls is None or metafunc.function in CHOOSE_THEIR_ADDRESS:
        return
    is_selected = any(metafunc.function in vars(scenario).values() for scenario in metafunc.cls.pinned_scenarios)
    if is_selected or metafunc.config.getoption("--all-pinned"):
        marks = [] if metafunc.definition.get_closest_marker("extended") else [slow("repeats a scenario")]
        variants = [pytest.param(False, id="regular"), pytest.param(True, id="pinned", marks=marks)]
        metafunc.parametrize("is_pinned", variants)
