"""``chronik schemas``: lists, shows, registers, checks and deletes schemas, and sets the compatibility level."""

import contextlib
import json
import re
import sys
from argparse import Namespace
from pathlib import Path

from .._schemas.registry import Definition, Registry, format_of
from .._schemas.sources import read_definition
from ..errors import ChronikError, NotFoundError
from .failures import UsageError
from .terminal import confirm, format_table, print_result


def parse_reference(text: str) -> tuple[str, str, int | None]:
    """Parses ``NAME=SUBJECT`` or ``NAME=SUBJECT:VERSION``."""
    if not (parts := re.fullmatch(r"([^=]+)=(.+?)(?::([1-9][0-9]{0,8}))?", text)):
        raise ValueError(f"{text!r} is not a reference; expected NAME=SUBJECT or NAME=SUBJECT:VERSION")
    return parts[1], parts[2], int(parts[3]) if parts[3] else None


def list_all(registry: Registry, options: Namespace) -> None:
    """Prints one row per subject, with its latest version."""
    rows = []
    for subject in sorted(registry.request("GET", "subjects")):
        if options.search in subject:
            # The subject may have been deleted since it was listed.
            with contextlib.suppress(NotFoundError):
                rows.append(_version_row(registry.version(subject)))
    print_result(options.json, rows, format_table(rows, "subject", "version", "id", "format"))


def show(registry: Registry, options: Namespace) -> None:
    """Prints the text of a version, or of the schema with an id."""
    if (options.subject is None) == (options.id is None) or (options.subject is None and options.version):
        raise UsageError("expected either SUBJECT, optionally with --version, or --id")
    if options.id is None:
        found = registry.version(options.subject, options.version)
        fields = _version_row(found) | {"versions": registry.request("GET", "subjects", options.subject, "versions")}
    else:
        found = registry.request("GET", "schemas", "ids", options.id)
        fields = {"id": options.id, "format": format_of(found).lower()}
    text = found["schema"]
    fields |= {"references": found.get("references", []), "schema": text}
    if format_of(found) != "PROTOBUF":
        with contextlib.suppress(ValueError, RecursionError):
            text = json.dumps(json.loads(text), indent=2, ensure_ascii=False)
    print_result(options.json, fields, text.rstrip("\n").split("\n"))


def register(registry: Registry, options: Namespace) -> None:
    """Registers a schema, and prints its version and id."""
    definition = _read_definition(registry, options)
    registry.register(options.subject, definition, normalize=options.normalize)
    row = _version_row(
        registry.request("POST", "subjects", options.subject, body=definition, normalize=options.normalize)
    )
    print_result(options.json, row, [f"registered {options.subject} version {row['version']} with id {row['id']}"])


def check(registry: Registry, options: Namespace) -> None:
    """Checks a schema at the subject's compatibility level without registering it. Fails if it is incompatible."""
    subject, definition = options.subject, _read_definition(registry, options)
    # An invalid schema is an error even if the subject has no version to compare it with.
    registry.parse(definition, subject)
    path = ("compatibility", "subjects", subject, "versions", *filter(None, [options.version]))
    result = registry.request("POST", *path, body=definition, verbose=True, normalize=options.normalize)
    is_compatible, messages = result["is_compatible"], result.get("messages", [])
    fields = {"subject": subject, "compatible": is_compatible, "messages": messages}
    print_result(options.json, fields, [f"the schema is compatible with {subject}"] if is_compatible else messages)
    if not is_compatible:
        raise ChronikError(f"the schema is not compatible with {subject}; change it, or see `chronik schemas level`")


def delete(registry: Registry, options: Namespace) -> None:
    """Deletes a subject or one of its versions."""
    subject, version = options.subject, options.version
    what = f"subject {subject}" if version is None else f"version {version} of {subject}"
    manner = " permanently" if options.permanent else ""
    if not (options.yes or confirm(f"Delete {what}{manner}?")):
        raise ChronikError("nothing was deleted")
    path = ("subjects", subject) if version is None else ("subjects", subject, "versions", version)
    if options.permanent:
        # The registry requires a soft deletion first, which may already have happened.
        with contextlib.suppress(NotFoundError):
            registry.request("DELETE", *path)
    deleted = registry.request("DELETE", *path, permanent=options.permanent)
    fields = {"subject": subject, "versions": deleted if version is None else [deleted], "permanent": options.permanent}
    print_result(options.json, fields, [f"deleted {what}{manner}"])


def level(registry: Registry, options: Namespace) -> None:
    """Prints the compatibility level that applies to a subject or to the registry, after changing it on request."""
    path = ("config", *filter(None, [options.subject]))
    if options.level:
        registry.request("PUT", *path, body={"compatibility": options.level})
    current = registry.request("GET", *path, defaultToGlobal=True)["compatibilityLevel"]
    print_result(options.json, {"subject": options.subject, "level": current}, [current])


def _version_row(found: Definition) -> dict[str, object]:
    return {name: found[name] for name in ("subject", "version", "id")} | {"format": format_of(found).lower()}


def _read_definition(registry: Registry, options: Namespace) -> Definition:
    source = (
        sys.stdin.buffer.read().decode("utf-8-sig", "surrogateescape") if options.file == "-" else Path(options.file)
    )
    definition = read_definition(source, options.format)
    references = [
        registry.reference(name, subject, number, options.subject) for name, subject, number in options.references
    ]
    return definition | {"references": references}
