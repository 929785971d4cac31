"""The engine of a cluster in another process, as a pytest-xdist worker calls it. ``engine`` is the other side."""

import contextlib
import functools
import json
import os
import weakref
from collections import deque
from collections.abc import Callable
from http.client import HTTPConnection, HTTPException
from typing import Any, NoReturn
from urllib.parse import urlsplit

from .. import _chronik, errors
from .._common import clock
from .._kafka.client.in_process import InProcessBrokers
from . import limits
from .engine import EXCLUSIVE_METHODS, decode, encode

# pytest shows the arguments of frames that are not hidden, and these may contain passwords and the token.
__tracebackhide__ = True

_Idle = deque[tuple[HTTPConnection, int, float]]
"""Connections, each with the process that opened it and the time until which it can be used again."""


class RemoteEngine:
    """Has the methods of ``_chronik.Cluster``. Any thread may call them."""

    def __init__(self, url: str) -> None:
        """Connects at the first call."""
        self._url = urlsplit(url)
        self._idle: _Idle = deque()
        weakref.finalize(self, _close_all, self._idle)

    def __getattr__(self, name: str) -> Callable[..., Any]:
        if name.startswith("_") or not hasattr(_chronik.Cluster, name):
            raise AttributeError(name)
        if name in EXCLUSIVE_METHODS:
            return lambda *_: raise_unavailable(name)
        return functools.partial(self.call, f"engine/{name}")

    def send_request(self, node: int, frame: bytes) -> tuple[object, ...]:
        """Returns the request, which :class:`RemoteBrokers` sends when it waits for the response."""
        return "send_request", node, frame

    def watch_for_topic(self, topic: str, limit_ms: int) -> tuple[object, ...]:
        """As :meth:`send_request`."""
        return "watch_for_topic", topic, limit_ms

    def call(self, path: str, *arguments: object) -> Any:
        """Returns the result of a call in the other process, or raises its error."""
        content = self._post(path, json.dumps({"arguments": encode(list(arguments))}).encode())
        match content:
            case {"error": {"code": code, "message": message}}:
                raise errors.KafkaError(message, code)
            case {"error": {"type": kind, "message": message}}:
                raise getattr(errors, kind, errors.ChronikError)(message)
            case {"result": {"handle": id}}:
                return _RemoteHandle(self, id)
        return decode(content["result"])

    def _post(self, path: str, body: bytes) -> Any:
        connection = self._take_connection()
        try:
            connection.request("POST", f"{self._url.path}/{path}", body)
            content = json.loads(connection.getresponse().read())
        except BaseException as error:
            connection.close()
            if isinstance(error, OSError | HTTPException):
                raise errors.AddressError(f"no response from the pytest-xdist controller process: {error}") from None
            raise
        if len(self._idle) < limits.CLIENT_IDLE_CONNECTIONS_MAX:
            self._idle.append((connection, os.getpid(), clock.monotonic() + limits.CLIENT_IDLE_SECONDS))
        else:
            connection.close()
        return content

    def _take_connection(self) -> HTTPConnection:
        with contextlib.suppress(IndexError):
            while True:
                connection, pid, expiry = self._idle.pop()
                if pid == os.getpid() and clock.monotonic() < expiry:
                    return connection
                connection.close()
        return HTTPConnection(self._url.netloc, timeout=limits.CLIENT_RESPONSE_SECONDS)


class _RemoteHandle:
    """Has the methods of ``_chronik.Interception``."""

    def __init__(self, engine: RemoteEngine, id: int) -> None:
        self._engine, self._id = engine, id

    def __getattr__(self, name: str) -> Callable[..., Any]:
        if name.startswith("_"):
            raise AttributeError(name)
        return functools.partial(self._engine.call, f"engine/{self._id}/{name}")


class RemoteBrokers(InProcessBrokers):
    """The internal client for a :class:`RemoteEngine`. As in process, faults and ACLs do not apply to its requests."""

    def _first_response(self, requests: list[_chronik.PendingResponse], seconds: float) -> bytes | None:
        if self._is_aborted:
            raise errors.AddressError("the request was cancelled")
        engine: Any = self._engine
        response: bytes | None = engine.call("first_response", requests, seconds)
        return response


def raise_unavailable(method: str) -> NoReturn:
    """Raises the error for a method of ``Cluster`` that would take the cluster away from the other workers."""
    raise errors.ClusterStateError(
        f"Cluster.{method} is not available in a pytest-xdist worker, because all workers share the cluster of "
        "chronik_listen; use the chronik_cluster fixture in this test, or run it with -n 0"
    )


def _close_all(idle: _Idle) -> None:
    for connection, _, _ in idle:
        connection.close()
