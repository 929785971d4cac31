"""A client of the Schema Registry's REST API."""

import contextlib
import functools
import json
from collections.abc import Callable, Container, Mapping
from http import HTTPStatus
from typing import Any
from urllib.parse import quote, urlencode

from .. import _chronik
from .._common import clock
from ..errors import AddressError, ChronikError, ClusterTimeoutError, InvalidValueError, NotFoundError
from . import limits

type Transport = Callable[[str, str, bytes], tuple[int, bytes]]
"""Sends a method, a path with its query, and a body. Returns the status and the body of the response."""
type Definition = dict[str, Any]
"""A schema as in the REST API: ``schema``, and optionally ``schemaType`` and ``references``."""

LEVELS = ("BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE", "NONE")


class AccessDeniedError(ChronikError):
    """The user lacks a permission for the request."""


_ERRORS: dict[int, type[ChronikError]] = {
    HTTPStatus.FORBIDDEN: AccessDeniedError,
    HTTPStatus.NOT_FOUND: NotFoundError,
    HTTPStatus.CONFLICT: InvalidValueError,
    HTTPStatus.UNPROCESSABLE_ENTITY: InvalidValueError,
}


class Registry:
    """A Schema Registry. Nothing is cached by id, because a test cluster reuses ids after a reset."""

    def __init__(self, transport: Transport, timeout: float, *, reconnects: bool = False) -> None:
        """``timeout`` is how many seconds a request is repeated while the responses have the status 429 or 5xx."""
        self._transport, self._timeout, self._reconnects = transport, timeout, reconnects
        self._has_responded = False

    def without_retries(self) -> Registry:
        """Returns a client of the same registry that sends each request once."""
        return Registry(self._transport, 0)

    def with_reconnects(self) -> Registry:
        """Returns a client that also repeats a request after a network error, once it has reached the registry."""
        return Registry(self._transport, self._timeout, reconnects=True)

    def request(
        self, method: str, *path: str | int, body: object = None, tolerate: Container[int] = (), **query: str | bool
    ) -> Any:
        """Returns the parsed response, or raises the registry's error. Empty and false parameters are omitted.

        The result is None if the response has one of the statuses in ``tolerate``.
        """
        target = "".join(f"/{quote(str(segment), safe='', errors='replace')}" for segment in path)
        if parameters := {name: "true" if value is True else value for name, value in query.items() if value}:
            target += f"?{urlencode(parameters, errors='replace')}"
        content = b"" if body is None else encode_body(body)
        subject = str(path[1] if path[0] in ("subjects", "config", "mode") and path[1:] else query.get("subject", ""))
        deadline, delay = clock.monotonic() + self._timeout, limits.RETRY_SECONDS
        while True:
            try:
                status, response = self._transport(method, target, content)
            except AddressError as error:
                if not (self._reconnects and self._has_responded):
                    raise
                message = str(error)
            else:
                self._has_responded = True
                if status in tolerate:
                    return None
                if status == HTTPStatus.NO_CONTENT:
                    return {}
                if status == HTTPStatus.OK:
                    with contextlib.suppress(ValueError, RecursionError):
                        return json.loads(response)
                message = _error_message(status, response, f"{method} {target}", subject)
                if not _is_retriable(status):
                    raise _ERRORS.get(status, ChronikError)(message)
            if (remaining := deadline - clock.monotonic()) <= 0:
                raise ClusterTimeoutError(f"{message}; gave up after {self._timeout:g} s")
            clock.sleep(min(delay, remaining))
            delay = min(2 * delay, limits.RETRY_SECONDS_MAX)

    def version(self, subject: str, number: int | None = None, *, deleted: bool = False) -> Definition:
        """Returns a version of a subject, by default the latest, with its ``id`` and ``version``."""
        found: Definition = self.request("GET", "subjects", subject, "versions", number or "latest", deleted=deleted)
        return found

    def register(self, subject: str, definition: Definition, *, normalize: bool = False) -> int:
        """Registers a schema unless the subject already has it, and returns its id."""
        return int(self.request("POST", "subjects", subject, "versions", body=definition, normalize=normalize)["id"])

    def reference(self, name: str, subject: str, number: int | None, referrer: str) -> dict[str, object]:
        """Returns an entry of ``references`` for a schema of the subject ``referrer``. None is the latest version."""
        number = number or self.version(in_context_of(referrer, subject))["version"]
        return {"name": name, "subject": subject, "version": number}

    def schema_of_record(self, id: str, subject: str, *, is_guid: bool) -> _chronik.Schema:
        """Fetches and parses the schema that a record names. ``subject`` is the default subject of its topic."""
        path = ("schemas", "guids" if is_guid else "ids", id)
        found = self.request("GET", *path, subject=subject)
        if not found.get("references"):
            return self.parse(found, subject)
        # References are relative to the schema's context, which need not be that of `subject`.
        if is_guid:
            owners = [f":{use['context']}:{subject}" for use in self.request("GET", *path, "ids")]
        else:
            owners = self.request("GET", *path, "subjects", subject=subject, deleted=True)
        return self.parse(found, owners[0] if owners else subject)

    def parse(self, definition: Definition, subject: str) -> _chronik.Schema:
        """Fetches the references of a schema of ``subject``, and parses it."""
        return parse_with_references(definition, subject, functools.partial(self.version, deleted=True))


def parse_with_references(
    definition: Definition, subject: str, fetch: Callable[[str, int], Definition]
) -> _chronik.Schema:
    """Parses a schema of ``subject``. ``fetch`` returns a version of another subject."""
    dependencies: list[tuple[str, str]] = []
    seen: set[str] = set()
    # A depth-first walk, because the parser needs each schema after those that it refers to.
    stack = [("", subject, definition, iter(definition.get("references") or ()))]
    while stack:
        name, owner, current, references = stack[-1]
        if (reference := next(references, None)) is None:
            stack.pop()
            dependencies.append((name, current["schema"]))
        elif reference["name"] not in seen:
            seen.add(reference["name"])
            if len(seen) > limits.REFERENCES_MAX:
                raise InvalidValueError(f"the schema has more than {limits.REFERENCES_MAX:,} references")
            target = in_context_of(owner, reference["subject"])
            found = fetch(target, reference["version"])
            stack.append((reference["name"], target, found, iter(found.get("references") or ())))
    return _parse(format_of(definition), definition["schema"], tuple(dependencies[:-1]))


def format_of(definition: Mapping[str, Any]) -> str:
    """Returns the format of a schema. Confluent's registry omits it for Avro."""
    return str(definition.get("schemaType") or "AVRO")


def in_context_of(referrer: str, subject: str) -> str:
    """Qualifies a subject without a context with that of the subject that refers to it. The default is not named."""
    if not subject.startswith(":.") and referrer.startswith(":."):
        subject = f":{referrer.split(':')[1]}:{subject}"
    return subject.removeprefix(":.:")


def encode_body(body: object) -> bytes:
    """Returns JSON in UTF-8. Escaping all other scripts would multiply their size, which registries limit."""
    return json.dumps(body, ensure_ascii=False).encode(errors="backslashreplace")


def _is_retriable(status: int) -> bool:
    is_server_error = status >= HTTPStatus.INTERNAL_SERVER_ERROR and status != HTTPStatus.NOT_IMPLEMENTED
    return is_server_error or status == HTTPStatus.TOO_MANY_REQUESTS


def _error_message(status: int, response: bytes, request: str, subject: str) -> str:
    try:
        error = json.loads(response)
        # chronik's registry has Confluent's message, and adds the remedy in a field of its own.
        parts = (part.rstrip(".") for part in (error["message"], error.get("advice")) if part)
        message = f"{'. '.join(parts)} (Schema Registry error {error['error_code']})"
    except ValueError, LookupError, TypeError, AttributeError, RecursionError:
        remedy = (
            "check the credentials" if status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN) else "check the URL"
        )
        message = f"the HTTP {status} response to {request} is not a Schema Registry's; {remedy}"
    # Many of Confluent's messages, such as that for an incompatible schema, do not name the subject.
    if subject and not any(f"{mark}{subject}{mark}" in message for mark in "'\""):
        return f"subject {subject!r}: {message}"
    return message


@functools.lru_cache(limits.PARSED_SCHEMAS_MAX)
def _parse(format: str, text: str, dependencies: tuple[tuple[str, str], ...]) -> _chronik.Schema:
    return _chronik.Schema(format, text, dependencies)
