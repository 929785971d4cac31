"""The HTTP server of the control API. It listens on loopback, and serves each connection on its own thread."""

import contextlib
import json
import re
import secrets
import socket
import socketserver
import threading
from collections.abc import Callable
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import Any, Final, NoReturn

from .._common import clock
from .._common.counts import format_count
from .._common.exact_json import ExactFloat
from ..errors import (
    ChronikError,
    ClusterStateError,
    InternalError,
    InvalidTypeError,
    InvalidValueError,
    KafkaError,
    NotFoundError,
    SystemRefusedError,
    TopicExistsError,
)
from . import limits

Dispatch = Callable[[list[str], dict[str, Any]], object]
"""Takes the path segments after the token and the keyword arguments. Returns a result that JSON can represent."""

STATUSES: Final[dict[type[Exception], HTTPStatus]] = {
    InvalidValueError: HTTPStatus.BAD_REQUEST,
    InvalidTypeError: HTTPStatus.BAD_REQUEST,
    NotFoundError: HTTPStatus.NOT_FOUND,
    ClusterStateError: HTTPStatus.CONFLICT,
    TopicExistsError: HTTPStatus.CONFLICT,
    InternalError: HTTPStatus.INTERNAL_SERVER_ERROR,
    # Includes timeouts. Their status is not 408, because some HTTP clients then repeat the request.
    ChronikError: HTTPStatus.UNPROCESSABLE_ENTITY,
    Exception: HTTPStatus.INTERNAL_SERVER_ERROR,
}
_HOST: Final = "127.0.0.1"
_LOOPBACK_HOST: Final = re.compile(r"(127\.0\.0\.1|localhost)(:\d+)?", re.IGNORECASE)
# Browsers add these to a request, and scripts cannot remove them. Node.js sends Sec-Fetch-Mode, so that one is allowed.
_BROWSER_HEADERS: Final = ("Origin", "Sec-Fetch-Site")

# Its attribute `warnings` exists while the thread executes a call.
_current_call = threading.local()


def add_warning(text: str) -> None:
    """Adds a warning to the response of the call that this thread is executing, if there is one."""
    collected = getattr(_current_call, "warnings", None)
    if collected is not None and len(collected) < limits.WARNINGS_MAX:
        collected.append(text)


class RequestError(Exception):
    """A request is rejected before its body has been read completely, so its connection cannot be used again."""

    def __init__(self, status: HTTPStatus, message: str) -> None:
        """Creates the error from the status and the message of the response."""
        super().__init__(message)
        self.status = status


class ControlServer(socketserver.ThreadingTCPServer):
    """Serves the control API from its creation until :meth:`close`.

    Attributes:
        url: The URL of the API, which ends with the token.
    """

    daemon_threads = True
    request_queue_size = limits.CONNECTIONS_MAX

    def __init__(self, dispatch: Dispatch) -> None:
        """Starts to listen on a free port."""
        try:
            super().__init__((_HOST, 0), _Handler)
        except OSError as error:
            raise SystemRefusedError(f"cannot serve the control API on {_HOST}: {error.strerror}") from error
        self.dispatch = dispatch
        self.token = secrets.token_hex(16)
        self.url = f"http://{_HOST}:{self.server_address[1]}/{self.token}"
        self._connections: set[Any] = set()
        self._is_closed = False
        self._thread = threading.Thread(target=self._accept, name="chronik-control", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Closes the port and the connections. A call that is still running gets no response."""
        self._is_closed = True
        # A connection wakes the accepting thread on every platform, which closing its socket does not.
        with contextlib.suppress(OSError):
            socket.create_connection((_HOST, self.server_address[1]), limits.DRAIN_SECONDS).close()
        self._thread.join(limits.DRAIN_SECONDS)
        self.server_close()
        for connection in list(self._connections):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def _accept(self) -> None:
        while not self._is_closed:
            self.handle_request()

    def verify_request(self, request: Any, client_address: object) -> bool:
        """Accepts a connection unless there are too many."""
        self._connections.add(request)
        if len(self._connections) > limits.CONNECTIONS_MAX:
            message = f"the control API has {limits.CONNECTIONS_MAX} connections; reuse one HTTP client for all calls"
            error = RequestError(HTTPStatus.TOO_MANY_REQUESTS, message)
            with contextlib.suppress(OSError):
                request.sendall(_response(error.status, _describe(error), closes=True))
            return False
        return not self._is_closed

    def close_request(self, request: Any) -> None:
        """Closes a connection."""
        self._connections.discard(request)
        request.close()


class _Handler(BaseHTTPRequestHandler):
    """Serves the requests of one connection."""

    server: ControlServer
    protocol_version = "HTTP/1.1"
    timeout = limits.IDLE_SECONDS
    disable_nagle_algorithm = True

    def handle(self) -> None:
        # A client may disconnect at any time, for example when its test times out.
        with contextlib.suppress(OSError):
            try:
                super().handle()
            except RequestError as error:
                self.wfile.write(_response(error.status, _describe(error), closes=True))
                self._drain()

    def parse_request(self) -> bool:
        is_parsed = super().parse_request()
        if is_parsed:
            self._check_head()
        return is_parsed

    def handle_expect_100(self) -> bool:
        self._check_head()
        return super().handle_expect_100()

    def send_error(self, code: int, message: str | None = None, explain: str | None = None) -> NoReturn:
        """Replaces the HTML page with which the base class responds to malformed HTTP."""
        status = HTTPStatus(code) if code < HTTPStatus.INTERNAL_SERVER_ERROR else HTTPStatus.BAD_REQUEST
        raise RequestError(status, f"the request is not valid HTTP/1.1: {message or HTTPStatus(code).phrase}")

    def log_message(self, format: str, *args: object) -> None:
        """Logs nothing, because standard error belongs to the tests, and paths contain the token."""

    def do_POST(self) -> None:
        body = self._read_chunks() if "Transfer-Encoding" in self.headers else self._read(self._content_length())
        warnings: list[str] = []
        _current_call.warnings = warnings
        try:
            content = {"result": self.server.dispatch(self.path.split("/")[2:], _parse_arguments(body))}
            status = HTTPStatus.OK
        except Exception as error:
            content = _describe(error)
            status = next(STATUSES[kind] for kind in type(error).__mro__ if kind in STATUSES)
        if warnings:
            content["warnings"] = warnings
        self.wfile.write(_response(status, content, closes=self.close_connection))

    def _check_head(self) -> None:
        for name in _BROWSER_HEADERS:
            if name in self.headers:
                message = f"the request has the header {name}, as from a browser; call the API from the test process"
                raise RequestError(HTTPStatus.FORBIDDEN, message)
        if not _LOOPBACK_HOST.fullmatch(host := self.headers.get("Host", _HOST)):
            raise RequestError(HTTPStatus.FORBIDDEN, f"the host {host!r} is not allowed; use {_HOST} or localhost")
        token = self.path.removeprefix("/").partition("/")[0]
        if not secrets.compare_digest(token.encode(), self.server.token.encode()):
            message = "the token in the URL is missing or wrong; append /METHOD to the whole of CHRONIK_CONTROL_URL"
            raise RequestError(HTTPStatus.FORBIDDEN, message)
        if self.command != "POST":
            message = f"the HTTP method {self.command} is not allowed; use POST, also to read a value"
            raise RequestError(HTTPStatus.METHOD_NOT_ALLOWED, message)
        if "?" in self.path:
            message = "the URL has a query; pass the arguments as a JSON object in the body"
            raise RequestError(HTTPStatus.BAD_REQUEST, message)
        self._content_length()

    def _content_length(self) -> int:
        text = ",".join(self.headers.get_all("Content-Length", ["0"])).strip()
        if not re.fullmatch(r"[0-9]{1,20}", text):
            raise RequestError(HTTPStatus.BAD_REQUEST, f"Content-Length {text!r} is not a number of bytes")
        return _check_size(int(text))

    def _read_chunks(self) -> bytes:
        body = bytearray()
        while match := re.fullmatch(rb"([0-9a-fA-F]+)(;.*)?\r\n", self.rfile.readline(limits.CHUNK_HEADER_BYTES_MAX)):
            size = int(match[1], 16)
            _check_size(len(body) + size)
            body += self._read(size)
            if self._read(2) != b"\r\n":
                break
            if size == 0:
                return bytes(body)
        raise RequestError(HTTPStatus.BAD_REQUEST, "the chunked body is malformed; send it with Content-Length")

    def _read(self, size: int) -> bytes:
        data = self.rfile.read(size)
        if len(data) < size:
            raise RequestError(
                HTTPStatus.BAD_REQUEST, f"the body ends {format_count(size - len(data), 'byte')} before its length"
            )
        return data

    def _drain(self) -> None:
        """Discards unread input. Closing a socket that has some resets the connection, which loses the response."""
        self.connection.shutdown(socket.SHUT_WR)
        self.connection.settimeout(limits.DRAIN_SECONDS)
        deadline = clock.monotonic() + limits.DRAIN_SECONDS
        while self.connection.recv(limits.DRAIN_READ_BYTES) and clock.monotonic() < deadline:
            pass


def _check_size(size: int) -> int:
    if size > limits.BODY_BYTES_MAX:
        message = f"the body is too large: {size:,} bytes, but the limit is {limits.BODY_BYTES_MAX:,}; split the call"
        raise RequestError(HTTPStatus.REQUEST_ENTITY_TOO_LARGE, message)
    return size


def _parse_arguments(body: bytes) -> dict[str, Any]:
    expected = 'expected a JSON object of keyword arguments, such as {"topic": "orders"}'
    try:
        arguments = json.loads(
            body.strip() or b"{}", parse_float=ExactFloat, parse_constant=_reject_constant, object_pairs_hook=_to_dict
        )
    except RecursionError:
        raise InvalidValueError(f"the JSON in the body is nested too deeply; {expected}") from None
    except ValueError as error:
        raise InvalidValueError(f"the body is not valid JSON: {error}; {expected}") from None
    if not isinstance(arguments, dict):
        raise InvalidTypeError(f"the body is not a JSON object; {expected}")
    return arguments


def _reject_constant(name: str) -> NoReturn:
    raise ValueError(f"{name} is not a number")


def _to_dict(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for name, value in pairs:
        if name in fields:
            raise ValueError(f"the name {name!r} occurs twice in an object")
        fields[name] = value
    return fields


def _describe(error: Exception) -> dict[str, object]:
    message = str(error)
    if len(message) > limits.MESSAGE_CHARACTERS_MAX:
        # The offending value is in the middle, and the remedy at the end.
        kept = limits.MESSAGE_CHARACTERS_MAX // 2
        message = f"{message[:kept]} ... {message[-kept:]}"
    code = {"code": error.code} if isinstance(error, KafkaError) else {}
    return {"error": {"type": type(error).__name__, "message": message, **code}}


def _response(status: HTTPStatus, content: object, *, closes: bool) -> bytes:
    body = json.dumps(content).encode() + b"\n"
    head = [f"HTTP/1.1 {status.value} {status.phrase}", "Content-Type: application/json"]
    head += [f"Content-Length: {len(body)}", f"Connection: {'close' if closes else 'keep-alive'}"]
    if status == HTTPStatus.METHOD_NOT_ALLOWED:
        head.append("Allow: POST")
    return "\r\n".join([*head, "", ""]).encode() + body
