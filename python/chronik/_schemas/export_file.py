"""The contents of a Schema Registry as values, and the file of ``chronik schemas export`` that stores them.

The file is one JSON document, so a truncated file does not parse. ``docs/internals/data-format.md`` specifies it.
"""

import json
import os
import reprlib
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from .._common.suggestions import did_you_mean
from ..errors import InvalidValueError, SystemRefusedError
from . import limits
from .registry import LEVELS, Definition, format_of, in_context_of

FORMAT: Final = "chronik schemas"
FORMAT_VERSION: Final = 1
LEVEL_FIELD: Final = "compatibilityLevel"
DEFAULT_CONTEXT: Final = ""
# The scope whose settings apply to all contexts.
ALL_CONTEXTS: Final = ":.__GLOBAL:"
_NUMBER_MAX: Final = 2**31 - 1
MODES: Final = ("READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT", "FORWARD")

type Key = tuple[str, int]
"""A subject with its context, and a version number."""


class Version(NamedTuple):
    """One version of a subject."""

    subject: str
    number: int
    id: int
    definition: Definition
    is_deleted: bool
    guid: str | None

    @property
    def key(self) -> Key:
        return self.subject, self.number

    @property
    def registration(self) -> dict[str, Any]:
        """The body of the request that imports this version."""
        return self.definition | {"id": self.id, "version": self.number}

    @property
    def references(self) -> list[Key]:
        """The versions that this one refers to directly."""
        references = self.definition.get("references", ())
        return [(in_context_of(self.subject, found["subject"]), found["version"]) for found in references]


class Settings(NamedTuple):
    """What is set on a scope, which is a subject or a context. ``config`` has the fields of ``GET /config``."""

    config: dict[str, Any]
    mode: str | None


NO_SETTINGS: Final = Settings({}, None)
DEFAULT_SETTINGS: Final = Settings({LEVEL_FIELD: "BACKWARD"}, "READWRITE")


class Export(NamedTuple):
    """The versions of a registry, and its settings by scope."""

    versions: dict[Key, Version]
    settings: dict[str, Settings]


def context_of(scope: str) -> str:
    """Returns the scope of the context that a subject belongs to, such as ``:.team:``."""
    return in_context_of(scope, "")


def parse_context(name: str) -> str:
    """Returns the scope of a context that is written as ``team``, ``.team`` or ``:.team:``."""
    return context_of(f":.{name.strip(':').removeprefix('.')}:")


def describe_scope(scope: str) -> str:
    """Names a subject or a context in a message."""
    if scope != context_of(scope):
        return f"subject {scope!r}"
    return {DEFAULT_CONTEXT: "the default context", ALL_CONTEXTS: "all contexts"}.get(scope, f"context {scope[1:-1]!r}")


def describe_version(key: Key) -> str:
    """Names a version in a message."""
    return f"version {key[1]} of {key[0]!r}"


def without_empty(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Drops the fields that one registry omits and another returns as null or empty."""
    return {name: value for name, value in fields.items() if value not in (None, "", [], {})}


def to_definition(fields: Mapping[str, Any]) -> Definition:
    """Returns the fields that make up a schema, in a form that can be compared between registries."""
    references = fields.get("references") or ()
    return without_empty(
        {
            "schemaType": format_of(fields),
            "references": [{name: found[name] for name in _REFERENCE} for found in references],
            "metadata": without_empty(fields.get("metadata") or {}),
            "ruleSet": without_empty(fields.get("ruleSet") or {}),
        }
    ) | {"schema": fields["schema"]}


def encode(export: Export) -> Iterator[bytes]:
    """Yields the file. Entries are sorted and take one line each, so that two exports can be compared with diff."""
    settings = sorted(export.settings.items())
    lists = {
        "settings": ({"scope": scope} | without_empty(found._asdict()) for scope, found in settings),
        "versions": (_version_entry(export.versions[key]) for key in sorted(export.versions)),
    }
    yield f'{{"format": "{FORMAT}", "formatVersion": {FORMAT_VERSION}'.encode()
    for name, entries in lists.items():
        yield f',\n"{name}": ['.encode()
        for index, entry in enumerate(entries):
            yield f"{',' if index else ''}\n{json.dumps(entry)}".encode()
        yield b"\n]"
    yield b"}\n"


def _version_entry(version: Version) -> dict[str, Any]:
    entry = {"subject": version.subject, "version": version.number, "id": version.id, "guid": version.guid}
    return without_empty(entry | {"deleted": version.is_deleted or None}) | version.definition


def read(path: str | os.PathLike[str]) -> Export:
    """Reads and validates a file."""
    try:
        with open(path, "rb") as file:
            return decode(file.read, os.fspath(path))
    except OSError as error:
        raise SystemRefusedError(f"cannot read the schemas {path}: {error.strerror}; check the path") from None


def decode(read_bytes: Callable[[int], bytes], name: str) -> Export:
    """Reads and validates a stream. Errors begin with ``name``."""
    content = bytearray()
    while chunk := read_bytes(limits.EXPORT_CHUNK_BYTES):
        content += chunk
        if len(content) > limits.EXPORT_BYTES_MAX:
            raise InvalidValueError(f"{name} has more than {limits.EXPORT_BYTES_MAX:,} bytes; export fewer subjects")
    try:
        document = json.loads(content)
    except (ValueError, RecursionError) as error:
        raise InvalidValueError(f"{name} is truncated or not JSON: {error}; repair it, or export it again") from None
    if not isinstance(document, dict) or document.get("format") != FORMAT:
        raise InvalidValueError(f"{name} is not an export of schemas; create one with `chronik schemas export`")
    if (found := document.get("formatVersion")) != FORMAT_VERSION:
        raise InvalidValueError(
            f"{name} has the format version {reprlib.repr(found)}, but this release reads only {FORMAT_VERSION}; "
            "upgrade chronik"
        )
    _check(name, document, _DOCUMENT, required=("versions",))
    export = Export({}, {})
    for index, entry in enumerate(document["versions"]):
        version = to_version(f"{name}, versions[{index}]", entry)
        if export.versions.setdefault(version.key, version) is not version:
            raise InvalidValueError(f"{name} has {describe_version(version.key)} twice; remove one")
    for index, entry in enumerate(document.get("settings") or ()):
        _check(f"{name}, settings[{index}]", entry, _SETTINGS, required=("scope",))
        scope = in_context_of("", entry["scope"])
        if scope in export.settings:
            raise InvalidValueError(f"{name} has the settings of {describe_scope(scope)} twice; remove one")
        export.settings[scope] = Settings(without_empty(entry.get("config") or {}), entry.get("mode"))
    return export


def to_version(origin: str, entry: Any) -> Version:
    """Validates an entry of ``versions``. Errors begin with ``origin``."""
    _check(origin, entry, VERSION_FIELDS, required=("subject", "version", "id", "schema"))
    for index, reference in enumerate(entry.get("references") or ()):
        _check(f"{origin}.references[{index}]", reference, _REFERENCE, required=tuple(_REFERENCE))
    subject, is_deleted = in_context_of("", entry["subject"]), bool(entry.get("deleted"))
    return Version(subject, entry["version"], entry["id"], to_definition(entry), is_deleted, entry.get("guid"))


# What a field must be, in words and as a test.
type _Rule = tuple[str, Callable[[Any], bool]]
_TEXT: Final[_Rule] = ("a string", lambda value: isinstance(value, str))
_LIST: Final[_Rule] = ("an array", lambda value: isinstance(value, list))
_OBJECT: Final[_Rule] = ("an object", lambda value: isinstance(value, dict))
_NUMBER: Final[_Rule] = (f"an integer from 1 to {_NUMBER_MAX}", lambda n: type(n) is int and 1 <= n <= _NUMBER_MAX)
_SUBJECT: Final[_Rule] = ("a subject", lambda value: isinstance(value, str) and value != context_of(value))
_DOCUMENT: Final = {"format": _TEXT, "formatVersion": _NUMBER, "settings": _LIST, "versions": _LIST}
_REFERENCE: Final = {"name": _TEXT, "subject": _SUBJECT, "version": _NUMBER}
VERSION_FIELDS: Final[dict[str, _Rule]] = {
    "subject": _SUBJECT,
    "version": _NUMBER,
    # Some registries start at 0. The plan of an import reports that id, so that the rest can still be imported.
    "id": (f"an integer from 0 to {_NUMBER_MAX}", lambda n: type(n) is int and 0 <= n <= _NUMBER_MAX),
    "guid": _TEXT,
    "deleted": ("true or false", lambda value: isinstance(value, bool)),
    "schemaType": _TEXT,
    "references": _LIST,
    "metadata": _OBJECT,
    "ruleSet": _OBJECT,
    "schema": _TEXT,
}
_SETTINGS: Final[dict[str, _Rule]] = {
    "scope": _TEXT,
    "config": (
        f"an object whose {LEVEL_FIELD} is one of {', '.join(LEVELS)}",
        lambda value: isinstance(value, dict) and value.get(LEVEL_FIELD) in (None, *LEVELS),
    ),
    "mode": (f"one of {', '.join(MODES)}", lambda value: value in MODES),
}


def _check(origin: str, entry: object, rules: Mapping[str, _Rule], required: tuple[str, ...]) -> None:
    if not isinstance(entry, dict):
        raise InvalidValueError(f"{origin} is {reprlib.repr(entry)}; expected an object")
    for name, value in entry.items():
        if name not in rules:
            raise InvalidValueError(
                f"{origin} has the unknown field {reprlib.repr(name)}; expected one of {', '.join(rules)}"
                + did_you_mean(name, list(rules))
            )
        expected, is_valid = rules[name]
        if value is not None and not is_valid(value):
            raise InvalidValueError(f'{origin}: "{name}" is {reprlib.repr(value)}; expected {expected}')
    for name in required:
        if entry.get(name) is None:
            raise InvalidValueError(f'{origin} has no "{name}"; expected {rules[name][0]}')
