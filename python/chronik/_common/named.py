"""Values that carry the name of their type, which selects the branch of an Avro union.

They compare and print like the plain values. The native module imports this one.
"""

from typing import Any


class Named:
    """A dict, str or bytes with the name of its type."""

    type_name: str


class NamedDict(Named, dict[Any, Any]):
    """A record or a map."""


class NamedStr(Named, str):
    """A symbol or a string."""


class NamedBytes(Named, bytes):
    """A fixed or bytes."""


_CLASSES: dict[type, Any] = {dict: NamedDict, str: NamedStr, bytes: NamedBytes}


def with_name(name: str, value: object) -> Any:
    """Returns a copy of a dict, str or bytes that has the name, and any other value unchanged."""
    if type(value) not in _CLASSES:
        return value
    named = _CLASSES[type(value)](value)
    named.type_name = name
    return named
