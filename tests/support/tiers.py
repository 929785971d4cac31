"""Markers that assign a test to a tier because of its duration."""

from collections.abc import Collection, Iterable

import pytest


def slow(reason: str) -> pytest.MarkDecorator:
    """Marks an extended test that needs no other program. `-m "extended(slow=True)"` selects these tests."""
    return pytest.mark.extended(reason=reason, slow=True)


def long(reason: str) -> pytest.MarkDecorator:
    """Marks a test that takes minutes of CPU time. `make test-long` runs it instead of `make test-extended`."""
    return pytest.mark.extended(reason=reason, long=True)


def with_slow(values: Iterable[object], slow_values: Collection[object], reason: str) -> list[object]:
    """Returns `values` for `parametrize`, with those that are in `slow_values` marked as slow."""
    return [pytest.param(value, marks=slow(reason)) if value in slow_values else value for value in values]
