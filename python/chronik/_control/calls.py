"""Finds the object and the method that the path of a request names, and calls the method."""

import re
from contextlib import AbstractContextManager, ExitStack
from typing import Any, Final

from .._chronik import Snapshot
from .._cluster.base import runtime_of
from .._common.suggestions import did_you_mean
from ..cluster import Cluster
from ..errors import ChronikError, InvalidTypeError, InvalidValueError, NotFoundError
from ..fault import Fault, has_effect
from .handles import Handles
from .routes import HANDLE, Route, routes_of
from .values import ResultEncoder, to_arguments

REMOVE: Final = "remove"
"""The method that every handle has."""


class Calls:
    """Executes the routes on one cluster."""

    def __init__(self, cluster: Cluster) -> None:
        """The cluster must be running when a call arrives."""
        self._cluster = cluster
        self._handles = Handles(lambda value: isinstance(value, Fault) and not has_effect(value))

    def dispatch(self, path: list[str], given: dict[str, Any]) -> object:
        """Executes ``[handles/ID/][nodes/ID/]METHOD``."""
        target: object = self._cluster
        if path[:1] == ["handles"] and len(path) > 2:
            id, path = _parse_id("handle", path[1]), path[2:]
            target = self._handles.get(id)
            if path == [REMOVE]:
                self._remove(id, target, given)
                return None
        if path[:1] == ["nodes"] and len(path) > 2 and isinstance(target, Cluster):
            try:
                target, path = target.node(_parse_id("node", path[1])), path[2:]
            except InvalidValueError as error:
                raise NotFoundError(str(error)) from None
        route = _find_route(target, "/".join(path))
        try:
            return self._call(route, target, given)
        except ChronikError:
            raise
        except (TypeError, ValueError, OverflowError, RecursionError) as error:
            # The extension module and the standard library reject some values with Python's own exceptions.
            kind = InvalidTypeError if isinstance(error, TypeError) else InvalidValueError
            raise kind(f"an argument of {route.name} is invalid: {error}") from None

    def _call(self, route: Route, target: object, given: dict[str, Any]) -> object:
        function, arguments = route.bind(target), to_arguments(route, given, self._handles)
        if route.result == HANDLE:
            return self._handles.add(lambda block: _enter(block, function(**arguments)))
        result = function(**arguments)
        return ResultEncoder(runtime_of(self._cluster).registry()).encode(result)

    def _remove(self, id: int, value: object, given: dict[str, Any]) -> None:
        if given:
            raise InvalidTypeError(f"{REMOVE} has no argument {next(iter(given))!r}; it takes none")
        # A snapshot holds all data of the cluster, and a fault through an ended scope would never end.
        self._handles.end(id, keep=not isinstance(value, Snapshot | Cluster))


def _enter(block: ExitStack, value: object) -> object:
    return block.enter_context(value) if isinstance(value, AbstractContextManager) else value


def _parse_id(kind: str, text: str) -> int:
    if not re.fullmatch(r"[0-9]{1,18}", text):
        raise NotFoundError(f"{text!r} in the path is not the id of a {kind}; expected a number")
    return int(text)


def _find_route(target: object, name: str) -> Route:
    routes = routes_of(target)
    if name in routes:
        return routes[name]
    expected = f"; expected one of {', '.join(sorted(routes) or [REMOVE])}"
    if not name.startswith("_") and hasattr(type(target), name):
        raise NotFoundError(f"the control API does not offer the method {name!r}{expected}")
    raise NotFoundError(f"unknown method {name!r}{did_you_mean(name, routes) or expected}")
