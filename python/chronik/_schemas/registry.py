"""A client of the Schema Registry's REST API."""

from __future__ import annotations

import functools
import json
from collections.abc import Callable
from http import HTTPStatus
from typing import Any, TypeAlias
from urllib.parse import quote, urlencode

from .. import _chronik
from .._common import clock
from ..errors import ChronikError, ClusterTimeoutError, InvalidValueError, NotFoundError
from . import limits

Transport: TypeAlias = Callable[[str, str, bytes], tuple[int, bytes]]
"""Sends a method, a path with its query, and a body. Returns the status and the body of the response."""
Definition: TypeAlias = dict[str, Any]
"""A schema as in the REST API: ``schema``, and optionally ``schemaType`` and ``references``."""

_ERRORS: dict[int, type[ChronikError]] = {
    HTTPStatus.NOT_FOUND: NotFoundError,
    HTTPStatus.CONFLICT: InvalidValueError,
    HTTPStatus.UNPROCESSABLE_ENTITY: InvalidValueError,
}


class Registry:
    """A Schema Registry. Nothing is cached by id, because a test cluster reuses ids after a reset."""

    def __init__(self, transport: Transport, timeout: float) -> None:
        """``timeout`` is how many seconds a request is repeated while the responses have a 5xx status."""
        self._transport, self._timeout = transport, timeout

    def without_retries(self) -> Registry:
        """Returns a client of the same registry that sends each request once."""
        return Registry(self._transport, 0)

    def request(self, method: str, *path: str | int, body: object = None, **query: str | bool) -> Any:
        """Returns the parsed response, or raises the registry's error. Empty and false parameters are omitted."""
        target = "".join(f"/{quote(str(segment), safe='', errors='replace')}" for segment in path)
        if parameters := {name: "true" if value is True else value for name, value in query.items() if value}:
            target += f"?{urlencode(parameters, errors='replace')}"
        content = b"" if body is None else json.dumps(body).encode()
        deadline = clock.monotonic() + self._timeout
        while True:
            status, response = self._transport(method, target, content)
            try:
                result = json.loads(response)
                if status == HTTPStatus.OK:
                    return result
                # chronik's registry has Confluent's message, and adds the remedy in a field of its own.
                parts = (part.rstrip(".") for part in (result["message"], result.get("advice")) if part)
                message = f"{'. '.join(parts)} (Schema Registry error {result['error_code']})"
            except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
                message = f"the HTTP {status} response to {method} {target} is not a Schema Registry's; check the URL"
            # Many of Confluent's messages, such as that for an incompatible schema, do not name the subject.
            subject = str(path[1] if path[0] == "subjects" and path[1:] else query.get("subject", ""))
            if subject and not any(f"{mark}{subject}{mark}" in message for mark in "'\""):
                message = f"subject {subject!r}: {message}"
            if status < HTTPStatus.INTERNAL_SERVER_ERROR:
                raise _ERRORS.get(status, ChronikError)(message)
            if clock.monotonic() >= deadline:
                raise ClusterTimeoutError(f"{message}; gave up after {self._timeout:g} s")
            clock.sleep(limits.RETRY_SECONDS)

    def version(self, subject: str, number: int | None = None, *, deleted: bool = False) -> Definition:
        """Returns a version of a subject, by default the latest, with its ``id`` and ``version``."""
        found: Definition = self.request("GET", "subjects", subject, "versions", number or "latest", deleted=deleted)
        return found

    def register(self, subject: str, definition: Definition, *, normalize: bool = False) -> int:
        """Registers a schema unless the subject already has it, and returns its id."""
        return int(self.request("POST", "subjects", subject, "versions", body=definition, normalize=normalize)["id"])

    def reference(self, name: str, subject: str, number: int | None, referrer: str) -> dict[str, object]:
        """Returns an entry of ``references`` for a schema of the subject ``referrer``. None is the latest version."""
        number = number or self.version(_in_context_of(referrer, subject))["version"]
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
                target = _in_context_of(owner, reference["subject"])
                found = self.version(target, reference["version"], deleted=True)
                stack.append((reference["name"], target, found, iter(found.get("references") or ())))
        return _parse(format_of(definition), definition["schema"], tuple(dependencies[:-1]))


def format_of(definition: Definition) -> str:
    """Returns the format of a schema. Confluent's registry omits it for Avro."""
    return str(definition.get("schemaType", "AVRO"))


def _in_context_of(referrer: str, subject: str) -> str:
    """Qualifies a subject without a context with that of the subject that refers to it."""
    if subject.startswith(":.") or not referrer.startswith(":."):
        return subject
    return f":{referrer.split(':')[1]}:{subject}"


@functools.lru_cache(limits.PARSED_SCHEMAS_MAX)
def _parse(format: str, text: str, dependencies: tuple[tuple[str, str], ...]) -> _chronik.Schema:
    return _chronik.Schema(format, text, dependencies)
