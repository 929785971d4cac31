"""Suggests the name that was probably intended when an unknown one is given."""

from collections.abc import Iterable
lazy import difflib

_SIMILARITY_MIN = 0.6
# Longer names are truncated, because the comparison takes quadratic time. This is the maximum length of a topic name.
_NAME_CHARACTERS_MAX = 249


def nearest(name: str, known: Iterable[str]) -> str | None:
    """Returns the known name that is most similar to ``name``, ignoring case, or None if none is similar."""
    by_lower_case = {candidate.lower(): candidate for candidate in known if candidate != name}
    matches = difflib.get_close_matches(name[:_NAME_CHARACTERS_MAX].lower(), by_lower_case, 1, _SIMILARITY_MIN)
    return by_lower_case[matches[0]] if matches else None


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Returns ``"; did you mean 'x'?"`` for the end of an error message, or ``""`` if no known name is similar."""
    match = nearest(name, known)
    return "" if match is None else f"; did you mean {match!r}?"
