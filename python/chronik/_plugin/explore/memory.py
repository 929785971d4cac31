"""What pytest's cache keeps of each test for the next exploration."""

import contextlib
from collections.abc import Iterable
from typing import Final

import pytest

from ..._explore.tokens import Schedule, format_token, parse_token
from ...errors import ChronikError

# The schedules that have failed, and those that searches with a time budget have tried, the most recent last.
FAILED: Final = "chronik/explore"
DONE: Final = "chronik/explore-done"


class Memory:
    """The schedules of each test under one key. Without pytest's cache, they last only for this session."""

    def __init__(self, config: pytest.Config, key: str) -> None:
        """Reads the cache, and ignores what is malformed."""
        self._cache, self._key = getattr(config, "cache", None), key
        tokens = None if self._cache is None else self._cache.get(key, None)
        self._tokens: dict[str, object] = tokens if isinstance(tokens, dict) else {}

    def get(self, item: pytest.Item) -> list[Schedule]:
        """Returns the schedules of a test."""
        schedules, tokens = [], self._tokens.get(item.nodeid)
        for token in tokens if isinstance(tokens, list) else ():
            with contextlib.suppress(ChronikError):
                schedules.append(parse_token("pytest's cache", token))
        return schedules

    def set(self, item: pytest.Item, schedules: Iterable[Schedule]) -> None:
        """Replaces the schedules of a test, and makes it the most recent one."""
        self._tokens.pop(item.nodeid, None)
        self._tokens[item.nodeid] = list(map(format_token, schedules))
        if self._cache is not None:
            self._cache.set(self._key, self._tokens)

    def position(self, item: pytest.Item) -> int:
        """Returns a number that is lowest for the test that has waited longest."""
        return list(self._tokens).index(item.nodeid) if item.nodeid in self._tokens else -1
