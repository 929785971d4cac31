"""Executes the calls of pytest-xdist workers on the engine of the cluster that they share.

A worker runs the Python half of ``chronik.Cluster`` itself, and forwards the calls of the extension module. Predicates,
files, warnings and scopes therefore stay in the process of the test. Both processes run the same installation of
chronik, so these routes are not a public interface.
"""

import base64
import collections
import functools
from collections.abc import Callable
from typing import Any, Final

from .. import _chronik
from .._cluster.base import runtime_of
from .._kafka.connection.in_process import first_response
from ..cluster import Cluster
from ..errors import InvalidTypeError, InvalidValueError, NotFoundError
from .handles import Handles

EXCLUSIVE_METHODS: Final = ("start", "stop", "stop_in_background", "snapshot", "restore", "reset", "begin_timeline")
"""The methods that no worker may call, because they replace or end the state that all workers use."""


class EngineCalls:
    """Executes ``engine/METHOD``, ``engine/HANDLE/METHOD``, ``first_response`` and ``describe``."""

    def __init__(self, cluster: Cluster) -> None:
        """The cluster must be running when a call arrives."""
        self._runtime = runtime_of(cluster)
        self._handles = Handles(lambda value: isinstance(value, _chronik.Interception) and not value.is_active())

    def dispatch(self, path: list[str], given: dict[str, Any]) -> object:
        """Calls a method with the list ``arguments``, which is in the form of :func:`encode`, as is the result."""
        function, arguments = self._find(path), decode(given.get("arguments", []))
        try:
            if path in (["engine", "intercept"], ["engine", "block_client"]):
                return {"handle": self._handles.add(lambda _: function(*arguments))}
            return encode(function(*arguments))
        except (TypeError, ValueError, OverflowError) as error:
            raise (InvalidTypeError if isinstance(error, TypeError) else InvalidValueError)(str(error)) from None

    def _find(self, path: list[str]) -> Callable[..., object]:
        target: object
        match path:
            case ["describe"]:
                return lambda: (self._runtime.options, self._runtime.steps.began_ns)
            case ["first_response"]:
                return self._first_response
            case ["engine", name]:
                target = self._runtime.running_engine()
            case ["engine", id, name] if id.isdecimal():
                target = self._handles.get(int(id))
            case _:
                target, name = None, "/".join(path)
        if name.startswith("_") or name in EXCLUSIVE_METHODS or not hasattr(target, name):
            raise NotFoundError(f"unknown method {name!r}")
        method: Callable[..., object] = getattr(target, name)
        return method

    def _first_response(self, requests: list[tuple[Any, ...]], seconds: float) -> bytes | None:
        """Starts requests, each given as the engine's method and its arguments, and waits for the first response."""
        pending: list[Any] = [self._find(["engine", name])(*arguments) for name, *arguments in requests]
        return first_response(pending, seconds, lambda: False)


def encode(value: Any) -> object:
    """Converts an argument or a result of the engine to JSON. Each JSON object has one field, which names its type."""
    if isinstance(value, str | int | float | None):
        return value
    if isinstance(value, bytes):
        return {"bytes": base64.b64encode(value).decode()}
    if isinstance(value, list):
        return [encode(item) for item in value]
    if isinstance(value, dict):
        return {"dict": [[encode(key), encode(item)] for key, item in value.items()]}
    if isinstance(value, tuple) and not hasattr(value, "_fields"):
        return {"tuple": [encode(item) for item in value]}
    if not type(value).__module__.startswith("chronik."):
        raise InvalidTypeError(f"{value!r} is not a valid argument; expected a str or a number")
    # A named tuple, or an object of the extension module that has only properties.
    names = getattr(value, "_fields", None) or [name for name in dir(value) if not name.startswith("_")]
    return {"fields": {name: encode(getattr(value, name)) for name in names}}


def decode(value: Any) -> Any:
    """Reverses :func:`encode`. An object becomes a named tuple with the same attributes."""
    match value:
        case list():
            return [decode(item) for item in value]
        case {"bytes": text}:
            return base64.b64decode(text)
        case {"dict": pairs}:
            return {decode(key): decode(item) for key, item in pairs}
        case {"tuple": items}:
            return tuple(decode(items))
        case {"fields": fields}:
            return _named_tuple(tuple(fields))(*map(decode, fields.values()))
    return value


@functools.lru_cache
def _named_tuple(names: tuple[str, ...]) -> Callable[..., object]:
    return collections.namedtuple("Fields", names)
