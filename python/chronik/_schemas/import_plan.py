"""Compares an export with a registry, and decides what an import writes and in which order. It writes nothing."""

import graphlib
import itertools
import json
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any, Literal

from ..errors import InvalidValueError
from . import import_rules, limits
from .export_file import (
    ALL_CONTEXTS,
    DEFAULT_CONTEXT,
    DEFAULT_SETTINGS,
    NO_SETTINGS,
    Export,
    Key,
    Settings,
    Version,
    context_of,
    describe_scope,
    describe_version,
    parse_context,
    to_definition,
)
from .exporting import NOT_FOUND, UNSUPPORTED, Reader
from .registry import AccessDeniedError, Definition, encode_body, parse_with_references

type SettingsPolicy = Literal["check", "replace", "keep"]
type Stage = list[list[Version]]
"""Lists of versions of one subject each. They depend only on earlier stages, so they can be written concurrently."""


@dataclass
class Plan:
    """The changes of an import. They leave out whatever has a conflict, or depends on a version that has one.

    Attributes:
        settings: The parts of each scope's settings that change.
        modes: The modes that subjects have of their own, to which they return after the mode IMPORT.
        left_importing: The subjects that a killed import has left in the mode IMPORT.
        unchanged: The number of versions that the registry already has.
    """

    registrations: list[Stage] = field(default_factory=list)
    deletions: list[Stage] = field(default_factory=list)
    settings: dict[str, Settings] = field(default_factory=dict)
    modes: dict[str, str | None] = field(default_factory=dict)
    left_importing: list[str] = field(default_factory=list)
    unchanged: int = 0
    conflicts: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


def count_versions(stages: list[Stage]) -> int:
    """Returns the number of versions in all stages."""
    return sum(len(versions) for stage in stages for versions in stage)


def move_to_context(export: Export, name: str) -> Export:
    """Moves an export of the default context to another, which has ids of its own."""
    context = parse_context(name)
    settings = {scope: found for scope, found in export.settings.items() if scope != ALL_CONTEXTS}
    references = (
        found["subject"] for version in export.versions.values() for found in version.definition.get("references", ())
    )
    for scope in itertools.chain(settings, (subject for subject, _ in export.versions), references):
        if scope.startswith(":."):
            raise InvalidValueError(f"cannot move {scope!r}, which names a context; export only the default context")
    moved = (version._replace(subject=context + version.subject) for version in export.versions.values())
    return Export(
        {version.key: version for version in moved}, {context + scope: found for scope, found in settings.items()}
    )


def plan_import(reader: Reader, export: Export, policy: SettingsPolicy, *, validate: bool) -> Plan:
    """With ``validate``, a version or a setting that chronik's registry would reject is a conflict."""
    return _Planner(reader, export, validate).plan(policy)


class _Planner:
    def __init__(self, reader: Reader, export: Export, validate: bool) -> None:
        """Reads the parts of the registry that the export concerns."""
        self._reader, self._export, self._validate = reader, export, validate
        self._versions = dict(export.versions)
        self._plan = Plan()
        self._subjects = {subject for subject, _ in export.versions}
        self._listed, contexts = reader.subjects()
        others = self._listed - self._subjects
        # The contexts whose settings also apply to subjects that the export does not have.
        self._shared_contexts = {*map(context_of, others), *([ALL_CONTEXTS] if others else [])}
        scopes = self._subjects | export.settings.keys()
        self._settings = reader.settings({*scopes, *map(context_of, scopes), *([ALL_CONTEXTS] if contexts else [])})
        keys = {*export.versions, *(key for version in export.versions.values() for key in version.references)}
        subjects = {subject for subject, _ in keys if subject in self._listed and not self._alias_of(subject)}
        states = reader.version_states(subjects)
        self._existing = reader.versions({key: is_deleted for key, is_deleted in states.items() if key in keys})
        # The first version with each id, with which the others must agree.
        self._owners: dict[tuple[str, int], Version] = {}
        for version in export.versions.values():
            self._owners.setdefault((context_of(version.subject), version.id), version)

    def plan(self, policy: SettingsPolicy) -> Plan:
        order = self._order()
        reasons = self._reader.workers.map("checking", "version", self._find_conflict, order)
        conflicts = {key: reason for key, reason in zip(order, reasons, strict=True) if reason}
        for key in order:
            if key not in conflicts and key not in self._existing and (reason := self._check_schema(key, conflicts)):
                conflicts[key] = reason
        self._plan.conflicts += [f"{describe_version(key)} {reason}" for key, reason in sorted(conflicts.items())]
        self._plan_versions([key for key in order if key not in conflicts])
        for subject in sorted(self._subjects):
            mode = self._current(subject).mode
            self._plan.modes[subject] = None if mode == "IMPORT" else mode
            self._plan.left_importing += [subject] if mode == "IMPORT" else []
        if policy != "keep":
            for scope, settings in sorted(self._export.settings.items()):
                self._plan_settings(scope, settings, may_replace=policy == "replace")
        return self._plan

    # Versions.

    def _order(self) -> list[Key]:
        """Returns each version after its references and, if that is possible, after its subject's earlier versions."""
        graph = {
            key: [found for found in version.references if found in self._versions]
            for key, version in sorted(self._versions.items())
        }
        earlier = {key: [before] for before, key in itertools.pairwise(graph) if before[0] == key[0]}
        try:
            return list(
                graphlib.TopologicalSorter({key: graph[key] + earlier.get(key, []) for key in graph}).static_order()
            )
        except graphlib.CycleError:
            pass
        try:
            return list(graphlib.TopologicalSorter(graph).static_order())
        except graphlib.CycleError as error:
            key = error.args[1][0]
            raise InvalidValueError(
                f"{describe_version(key)} refers to itself; remove the cycle of references"
            ) from None

    def _find_conflict(self, key: Key) -> str | None:
        """Returns why the registry cannot have a version, as the rest of a sentence about it."""
        version, existing = self._versions[key], self._existing.get(key)
        if self._validate and existing is None and (problem := import_rules.check_version(version)):
            return problem
        if alias := self._alias_of(version.subject):
            return f"belongs to a subject that is an alias of {alias!r} in the registry"
        if existing is not None:
            if existing.id != version.id:
                return f"has the id {version.id} in the file, but {existing.id} in the registry"
            if existing.definition != version.definition and not self._is_found_in(version.subject, version):
                return "has another schema in the registry"
            if existing.is_deleted and not version.is_deleted:
                return "is soft-deleted in the registry, but not in the file"
            if existing.is_deleted or not version.is_deleted:
                return None
        for scope in (context_of(version.subject), ALL_CONTEXTS):
            if self._current(scope).mode == "READONLY_OVERRIDE":
                return f"cannot be written, because the mode of {describe_scope(scope)} is READONLY_OVERRIDE"
        return self._find_id_conflict(version) if existing is None else self._find_deletion_conflict(version)

    def _find_deletion_conflict(self, version: Version) -> str | None:
        path = ("subjects", version.subject, "versions", version.number, "referencedby")
        for id in self._reader.registry.request("GET", *path, tolerate=UNSUPPORTED) or ():
            if (context_of(version.subject), id) not in self._owners:
                return f"is soft-deleted in the file, but the registry's schema with the id {id} refers to it"
        return None

    def _find_id_conflict(self, version: Version) -> str | None:
        context, request = context_of(version.subject), self._reader.registry.request
        owner = self._owners[context, version.id]
        if version.id == 0:
            return "has the id 0, which the REST API takes for no id"
        if owner.definition != version.definition:
            return f"has the id {version.id}, which {describe_version(owner.key)} has for another schema in the file"
        path = ("schemas", "ids", version.id)
        try:
            found = request("GET", *path, tolerate=NOT_FOUND, subject=context)
        except AccessDeniedError:
            return f"has the id {version.id}, which the registry uses for a schema that the user may not read"
        if found is None or (definition := to_definition(found)) == version.definition:
            return None
        uses = request("GET", *path, "versions", tolerate=UNSUPPORTED, subject=context, deleted=True)
        if uses and self._is_found_in(uses[0]["subject"], version):
            # The registry has printed the schema differently, and accepts only its own text for the id.
            self._versions[version.key] = version._replace(definition=definition)
            return None
        user = f" in {uses[0]['subject']!r}" if uses else ""
        return f"has the id {version.id}, which the registry uses for another schema{user}"

    def _is_found_in(self, subject: str, version: Version) -> bool:
        """Whether the registry considers the schema equal to the one with its id. Texts differ between registries."""
        found = self._reader.registry.request(
            "POST", "subjects", subject, body=version.definition, tolerate=UNSUPPORTED, deleted=True
        )
        return found is not None and found.get("id") == version.id

    def _check_schema(self, key: Key, conflicts: dict[Key, str]) -> str | None:
        """Like ``_find_conflict``, for the references and the text of a new version."""
        version = self._versions[key]
        for target in version.references:
            if target in conflicts:
                return f"refers to {describe_version(target)}, which has a conflict"
            if target not in self._versions and (target not in self._existing or self._existing[target].is_deleted):
                return f"refers to {describe_version(target)}, which is neither in the file nor in the registry"
        if self._validate:
            if (size := len(encode_body(version.registration))) > limits.REQUEST_BYTES_MAX:
                return f"has {size:,} bytes, and the limit of a request is {limits.REQUEST_BYTES_MAX:,}"
            try:
                parse_with_references(version.definition, version.subject, self._definition_of)
            except InvalidValueError as error:
                return f"is not valid: {error}"
        return None

    def _definition_of(self, subject: str, number: int) -> Definition:
        known = self._versions.get((subject, number)) or self._existing.get((subject, number))
        return known.definition if known else self._reader.registry.version(subject, number, deleted=True)

    def _plan_versions(self, order: list[Key]) -> None:
        # A reference must be live while its referrer is registered, and for as long as the referrer is live.
        needed_now: set[Key] = set()
        needed_live: set[Key] = set()
        register: set[Key] = set()
        delete: set[Key] = set()
        for key in reversed(order):
            version, existing = self._versions[key], self._existing.get(key)
            if existing is None or (existing.is_deleted and key in needed_now):
                register.add(key)
                needed_now.update(version.references)
            elif existing.is_deleted:
                continue
            if version.is_deleted and key not in needed_live:
                delete.add(key)
                continue
            needed_live.update(version.references)
            if version.is_deleted:
                self._plan.warnings.append(
                    f"{describe_version(key)} is not deleted, because a live version refers to it"
                )
        self._plan.registrations = self._stages(key for key in order if key in register)
        deletions = self._stages(key for key in order if key in delete)
        self._plan.deletions = [[versions[::-1] for versions in stage] for stage in reversed(deletions)]
        self._plan.unchanged = len(order) - len(register | delete)

    def _stages(self, order: Iterable[Key]) -> list[Stage]:
        """Puts each version into the first stage that is after those of its references in other subjects."""
        stages: dict[int, dict[str, list[Version]]] = defaultdict(lambda: defaultdict(list))
        stage_of: dict[Key, int] = {}
        subject_stages: dict[str, int] = defaultdict(int)
        for key in order:
            version = self._versions[key]
            after = (stage_of[found] + (found[0] != key[0]) for found in version.references if found in stage_of)
            stage_of[key] = subject_stages[key[0]] = max([subject_stages[key[0]], *after])
            stages[stage_of[key]][key[0]].append(version)
        return [list(stages[number].values()) for number in sorted(stages)]

    # Settings.

    def _current(self, scope: str) -> Settings:
        return self._settings.get(scope) or NO_SETTINGS

    def _alias_of(self, subject: str) -> str | None:
        """Returns the alias that hides a subject's versions in the registry."""
        return self._current(subject).config.get("alias")

    def _plan_settings(self, scope: str, settings: Settings, *, may_replace: bool) -> None:
        name = describe_scope(scope)
        if settings.mode in ("IMPORT", "FORWARD"):
            self._plan.warnings.append(f"the mode {settings.mode} of {name} is not copied")
            settings = settings._replace(mode=None)
        if self._validate and (problem := import_rules.check_settings(scope, settings.config)):
            self._plan.conflicts.append(f"{name} {problem}")
            return
        if self._settings[scope] is None:
            self._plan.conflicts.append(f"the settings of {name} cannot be read by the user")
            return
        current = _fields(self._current(scope)._replace(mode=self._plan.modes.get(scope, self._current(scope).mode)))
        changed = {setting: value for setting, value in _fields(settings).items() if current.get(setting) != value}
        # The default context always has values, and other subjects rely on those of a context even if none is set.
        defaults = _fields(DEFAULT_SETTINGS) if scope in (DEFAULT_CONTEXT, ALL_CONTEXTS) else {}
        is_shared = scope in self._shared_contexts
        conflicts = [
            f"the {setting} of {name} is {json.dumps(value)} in the file, but "
            f"{json.dumps(current[setting]) if setting in current else 'not set'} in the registry"
            for setting, value in changed.items()
            if not may_replace and (is_shared or current.get(setting) not in (None, defaults.get(setting)))
        ]
        if "alias" in changed and scope in self._listed:
            conflicts.append(f"{name} is an alias in the file, which would hide its versions in the registry")
        self._plan.conflicts += conflicts
        if changed and not conflicts:
            config = settings.config if changed.keys() - {"mode"} else {}
            self._plan.settings[scope] = Settings(config, changed.get("mode"))


def _fields(settings: Settings) -> dict[str, Any]:
    return settings.config | ({"mode": settings.mode} if settings.mode else {})
