"""Reads the contents of any Schema Registry.

Versions are read one by one, with the routes that every implementation has. The other routes are optional.
"""

import fnmatch
import reprlib
from collections.abc import Callable, Iterable, Mapping, Sequence
from http import HTTPStatus
from typing import Any, Final

from ..errors import ChronikError, NotFoundError
from . import export_file, limits
from .export_file import (
    ALL_CONTEXTS,
    DEFAULT_CONTEXT,
    DEFAULT_SETTINGS,
    LEVEL_FIELD,
    NO_SETTINGS,
    Export,
    Key,
    Settings,
    Version,
    context_of,
    describe_scope,
    describe_version,
)
from .registry import AccessDeniedError, Registry, in_context_of
from .workers import Workers

NOT_FOUND: Final = (HTTPStatus.NOT_FOUND,)
# How registries respond to a route or a parameter that they do not have.
UNSUPPORTED: Final = (
    HTTPStatus.BAD_REQUEST,
    HTTPStatus.NOT_FOUND,
    HTTPStatus.METHOD_NOT_ALLOWED,
    HTTPStatus.UNPROCESSABLE_ENTITY,
    HTTPStatus.NOT_IMPLEMENTED,
)
# Apicurio lists only this many subjects by default, and its release 2 has no paging.
_APICURIO_SUBJECTS_MAX: Final = 1_000


class Reader:
    """Reads parts of a registry, and validates the responses."""

    def __init__(self, registry: Registry, workers: Workers) -> None:
        self.registry, self.workers = registry, workers
        self.warnings: list[str] = []
        self._bytes = 0

    def subjects(self) -> tuple[set[str], list[str] | None]:
        """Returns the subjects, including soft-deleted ones, and the contexts if the registry has that feature."""
        subjects = set(self._list(str, "subjects", deleted=True) or ())
        if len(subjects) == _APICURIO_SUBJECTS_MAX:
            self.warnings.append(
                f"the registry lists exactly {len(subjects):,} subjects; if it has more, raise its limit, such as "
                "Apicurio's ccompat.max-subjects"
            )
        names = self._list(str, "contexts", tolerate=(*UNSUPPORTED, HTTPStatus.FORBIDDEN))
        contexts = None if names is None else list(map(export_file.parse_context, names))
        # Some registries list only the default context unless a prefix names another.
        for context in {*(contexts or ())} - {DEFAULT_CONTEXT, *map(context_of, subjects)}:
            listed = self._list(str, "subjects", deleted=True, subjectPrefix=context) or ()
            subjects.update(subject for subject in listed if subject.startswith(context))
        return subjects, contexts

    def aliases(self) -> set[str]:
        """Returns the aliases of live subjects. They have no versions, so they are not in the list of subjects."""
        latest = self._list(
            dict,
            "schemas",
            tolerate=(*UNSUPPORTED, HTTPStatus.FORBIDDEN),
            summarize=lambda found: (str(found.get("subject")), *map(str, found.get("aliases") or ())),
            subjectPrefix=":*:",
            aliases=True,
            latestOnly=True,
            limit=str(limits.PAGE_ITEMS),
        )
        return {in_context_of(subject, alias) for subject, *aliases in latest or () for alias in aliases}

    def settings(self, scopes: Iterable[str]) -> dict[str, Settings | None]:
        """Returns what is set on each scope, or None if the user may not read it."""
        ordered = sorted(scopes)
        return dict(zip(ordered, self.workers.map("reading settings", "subject", self._settings, ordered), strict=True))

    def version_states(self, subjects: Iterable[str]) -> dict[Key, bool]:
        """Returns for each version of the subjects whether it is soft-deleted."""
        listed = self.workers.map("listing versions", "subject", self._version_states, sorted(subjects))
        return {key: is_deleted for states in listed for key, is_deleted in states.items()}

    def versions(self, states: Mapping[Key, bool | None]) -> dict[Key, Version]:
        """Returns the versions that exist. If a state is None, it is taken from the response."""
        found = self.workers.map("reading", "version", lambda key: self._version(key, states[key]), sorted(states))
        return {version.key: version for version in found if version is not None}

    def _settings(self, scope: str) -> Settings | None:
        try:
            config, mode = (self._object(route, *filter(None, [scope])) for route in ("config", "mode"))
        except AccessDeniedError:
            return None
        # Karapace also uses the name that the level has in a request.
        level = config.pop("compatibility", None)
        config = export_file.without_empty({LEVEL_FIELD: level} | config)
        # Google's registry has a mode of its own for "not set".
        return Settings(dict(sorted(config.items())), mode["mode"] if mode.get("mode") in export_file.MODES else None)

    def _version_states(self, subject: str) -> dict[Key, bool]:
        path = ("subjects", subject, "versions")
        # In this order, a version that is registered in between does not appear to be deleted.
        numbers = self._list(int, *path, tolerate=NOT_FOUND, deleted=True) or ()
        live = self._list(int, *path, tolerate=NOT_FOUND) or ()
        return {(subject, number): True for number in numbers} | {(subject, number): False for number in live}

    def _version(self, key: Key, is_deleted: bool | None) -> Version | None:
        subject, number = key
        found = self._object(
            "subjects", subject, "versions", number, tolerate=NOT_FOUND, deleted=is_deleted is not False
        )
        # An alias responds with the version of another subject. Some registries omit the context.
        if not found or found.get("subject") not in (None, subject, subject.removeprefix(context_of(subject))):
            return None
        entry = {name: found.get(name) for name in export_file.VERSION_FIELDS} | {"subject": subject, "version": number}
        if is_deleted is not None:
            entry["deleted"] = is_deleted
        for reference in entry["references"] if isinstance(entry["references"], list) else ():
            # Older registries store -1 for the latest version.
            if isinstance(reference, dict) and reference.get("version") == -1:
                latest = self.registry.version(in_context_of(subject, str(reference.get("subject"))))
                reference["version"] = latest["version"]
        version = export_file.to_version(f"the registry's {describe_version(key)}", entry)
        self._bytes += len(version.definition["schema"])
        check_size(self._bytes)
        return version

    def _object(self, *path: str | int, tolerate: Sequence[int] = UNSUPPORTED, deleted: bool = False) -> dict[str, Any]:
        found = self.registry.request("GET", *path, tolerate=tolerate, deleted=deleted)
        if not isinstance(found, (dict, type(None))):
            raise _unexpected(path, found)
        return found or {}

    def _list(
        self,
        kind: type,
        *path: str,
        tolerate: Sequence[int] = (),
        summarize: Callable[[Any], Any] = lambda item: item,
        **query: Any,
    ) -> list[Any] | None:
        """Returns all pages of a list, because registries cap a response silently. None is a tolerated error."""
        items: dict[Any, None] = {}
        while len(items) <= limits.LIST_ITEMS_MAX:
            count = len(items)
            page = self.registry.request(
                "GET", *path, tolerate=UNSUPPORTED if count else tolerate, offset=str(count or ""), **query
            )
            if page is None:
                return list(items) or None
            if not isinstance(page, list) or not all(isinstance(item, kind) for item in page):
                raise _unexpected(path, page)
            items.update(dict.fromkeys(map(summarize, page)))
            # A registry without paging returns the same items again.
            if len(page) < limits.PAGE_ITEMS or len(items) == count:
                return list(items)
        raise ChronikError(f"the registry's /{'/'.join(path)} has more than {limits.LIST_ITEMS_MAX:,} entries")


def check_size(count: int) -> None:
    """Rejects an export that an import could not read."""
    if count > limits.EXPORT_BYTES_MAX:
        raise ChronikError(f"the schemas have more than {limits.EXPORT_BYTES_MAX:,} bytes; select fewer subjects")


def _unexpected(path: Sequence[str | int], response: object) -> ChronikError:
    target = "/".join(map(str, path))
    return ChronikError(f"the response {reprlib.repr(response)} to /{target} is not a Schema Registry's; check the URL")


def export(reader: Reader, patterns: Sequence[str], *, with_settings: bool) -> Export:
    """Reads the subjects that match a pattern, or all without one, and the versions that they refer to."""
    listed, contexts = reader.subjects()
    selected = listed | (reader.aliases() if with_settings else set())
    # A subject that has only settings cannot be listed, but it can be named.
    named = {pattern for pattern in patterns if pattern not in selected and not {*"*?["} & {*pattern}}
    if patterns:
        selected = {subject for subject in selected if any(_matches(subject, pattern) for pattern in patterns)}
    scopes = selected | named
    if with_settings:
        scopes |= {*map(context_of, scopes), *(() if patterns else [DEFAULT_CONTEXT, *(contexts or ())])}
        scopes |= set() if contexts is None else {ALL_CONTEXTS}
    settings = _own_settings(reader, scopes if with_settings else set(), listed & selected)
    for pattern in patterns:
        if pattern not in settings and not any(_matches(found, pattern) for found in selected):
            raise NotFoundError(f"no subject matches {pattern!r}; list the subjects with `chronik schemas`")

    targets = {
        in_context_of(scope, str(found.config["alias"])) for scope, found in settings.items() if "alias" in found.config
    }
    # An alias is useless without its target.
    if missing := (targets & listed) - selected:
        selected |= missing
        settings = _own_settings(reader, {*missing, *map(context_of, missing)}, missing) | settings

    # A request for the versions of an alias would return those of its target.
    aliases = {scope for scope, found in settings.items() if "alias" in found.config}
    reader.warnings += [f"subject {name!r} is an alias, which hides its own versions" for name in aliases & listed]
    states = reader.version_states((selected & listed) - aliases)
    versions = added = reader.versions(states)
    requested = set(states)
    while references := {key for version in added.values() for key in version.references} - requested:
        requested |= references
        added = reader.versions(dict.fromkeys(references))
        versions = versions | added
    reader.warnings += [
        f"{describe_version(key)} is listed or referred to, but the registry does not return it"
        for key in sorted(requested - versions.keys())
    ]
    return Export(versions, settings)


def _matches(subject: str, pattern: str) -> bool:
    return subject == pattern or fnmatch.fnmatchcase(subject, pattern)


def _own_settings(reader: Reader, scopes: set[str], subjects: set[str]) -> dict[str, Settings]:
    """Returns the settings of the scopes that have any, without those that the registry only repeats or assumes."""
    read = reader.settings(scopes)
    reader.warnings += [
        f"the settings of {describe_scope(scope)} are not exported, because the user may not read them"
        for scope, found in read.items()
        if found is None
    ]
    settings = {scope: found for scope, found in read.items() if found is not None}
    # Karapace has no modes for subjects, and responds with the global one.
    global_mode = settings.get(DEFAULT_CONTEXT, NO_SETTINGS).mode
    if all(settings.get(subject, NO_SETTINGS).mode == global_mode for subject in subjects):
        settings |= {subject: settings[subject]._replace(mode=None) for subject in subjects & settings.keys()}
    if settings.get(ALL_CONTEXTS) == DEFAULT_SETTINGS:
        del settings[ALL_CONTEXTS]
    return {scope: found for scope, found in settings.items() if found != NO_SETTINGS}
