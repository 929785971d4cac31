"""Markers for tests that are in the extended tier only because of their duration."""

from collections.abc import Collection, Iterable

import pytest


def slow(reason: str) -> pytest.MarkDecorator:
    """Marks an extended test that needs no other program. `-m "extended(slow=True)"` selects these tests."""
    return pytest.mark.extended(reason=reason, slow=True)


def with_slow(values: Iterable[object], slow_values: Collection[object], reason: str) -> list[object]:
    """Returns `values` for `parametrize`, with those that are in `slow_values` marked as slow."""
    return [pytest.param(value, marks=slow(reason)) if value in slow_values else value for value in values]
