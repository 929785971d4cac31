"""Carries out the plan of an import: registers versions with their ids, soft-deletes some, and copies the settings.

A subject is in the mode IMPORT only while its versions are written, so other subjects stay writable, and an import
that is killed leaves at most one subject per worker in that mode.
"""

from collections.abc import Callable

from ..errors import ChronikError, ClusterTimeoutError, InvalidValueError
from . import limits
from .export_file import ALL_CONTEXTS, LEVEL_FIELD, Export, Version, context_of, describe_version
from .exporting import NOT_FOUND, Reader
from .import_plan import Plan, Stage, count_versions, plan_import
from .registry import Registry
from .workers import Workers


def seed(registry: Registry, export: Export) -> list[str]:
    """Imports into the registry of a test cluster, and returns the warnings."""
    workers = Workers()
    plan = plan_import(Reader(registry, workers), export, "replace", validate=False)
    if plan.conflicts:
        more = len(plan.conflicts) - limits.NAMED_MAX
        shown = "; ".join(plan.conflicts[: limits.NAMED_MAX]) + (f"; and {more:,} more" if more > 0 else "")
        raise InvalidValueError(f"cannot import the schemas: {shown}; remove those versions from the file")
    return [*plan.warnings, *apply(registry, workers, plan)]


def apply(registry: Registry, workers: Workers, plan: Plan) -> list[str]:
    """Makes the changes, and returns warnings about what the registry has not taken over."""
    return _Writer(registry, workers, plan).write()


class _Writer:
    def __init__(self, registry: Registry, workers: Workers, plan: Plan) -> None:
        self._registry, self._workers, self._plan = registry, workers, plan
        self._importing: set[str] = set()
        self._other_guids: list[Version] = []
        self._ignored_settings: set[str] = set()

    def write(self) -> list[str]:
        try:
            self._workers.map("restoring modes", "subject", self._restore_mode, self._plan.left_importing)
            self._write_stages("importing", self._plan.registrations, self._register)
            self._write_stages("deleting", self._plan.deletions, self._delete)
        except (ChronikError, KeyboardInterrupt) as error:
            if not self._importing:
                raise
            raise ChronikError(
                f"{str(error) or 'interrupted'}; {', '.join(map(repr, sorted(self._importing)))} may still be in the "
                "mode IMPORT, which repeating the import ends"
            ) from None
        # The configuration comes first, and the widest mode last, because a read-only mode can reject other changes.
        settings = self._plan.settings
        self._workers.map("configuring", "subject", self._configure, [s for s in settings if settings[s].config])
        modes = [scope for scope in settings if settings[scope].mode]
        contexts = sorted((scope for scope in modes if scope == context_of(scope)), key=ALL_CONTEXTS.__eq__)
        self._workers.map("setting modes", "subject", self._set_mode, [s for s in modes if s not in contexts])
        for context in contexts:
            self._set_mode(context)
        warnings = [f"the registry ignores the setting {name}" for name in sorted(self._ignored_settings)]
        if self._other_guids:
            warnings.append(
                f"the registry has given another guid to {len(self._other_guids):,} of the versions, such as "
                f"{describe_version(self._other_guids[0].key)}; records that name them by guid cannot be decoded"
            )
        return warnings

    def _write_stages(self, label: str, stages: list[Stage], write: Callable[[Version], None]) -> None:
        def write_subject(versions: list[Version]) -> None:
            subject = versions[0].subject
            try:
                self._enter_import_mode(subject)
                for version in versions:
                    write(version)
                    self._workers.advance()
            finally:
                if subject in self._importing:
                    self._restore_mode(subject)

        with self._workers.phase(label, "version", count_versions(stages)):
            for stage in stages:
                self._workers.run(write_subject, stage)

    def _enter_import_mode(self, subject: str) -> None:
        # Noted first, because a request that fails may still have taken effect.
        self._importing.add(subject)
        try:
            # Without `force`, a subject that has versions is rejected, and Confluent removes soft-deleted ones.
            self._registry.request("PUT", "mode", subject, body={"mode": "IMPORT"}, force=True)
        except ClusterTimeoutError:
            raise
        except ChronikError as error:
            self._importing.remove(subject)
            raise ChronikError(f"cannot set the mode IMPORT, without which ids cannot be kept: {error}") from None

    def _restore_mode(self, subject: str) -> None:
        if mode := self._plan.modes[subject]:
            self._registry.request("PUT", "mode", subject, body={"mode": mode})
        else:
            self._registry.request("DELETE", "mode", subject, tolerate=NOT_FOUND)
        self._importing.discard(subject)

    def _register(self, version: Version) -> None:
        try:
            found = self._registry.request("POST", "subjects", version.subject, "versions", body=version.registration)
        except InvalidValueError as error:
            raise InvalidValueError(f"cannot import {describe_version(version.key)}: {error}") from None
        # Older registries respond with the id alone.
        id, number = found.get("id"), found.get("version") or version.number
        if (id, number) != (version.id, version.number):
            raise ChronikError(
                f"the registry has stored {describe_version(version.key)} as version {number} with the id {id} instead "
                f"of {version.id}; delete it there, and import into a registry that keeps ids in the mode IMPORT"
            )
        if version.guid and found.get("guid") not in (None, version.guid):
            self._other_guids.append(version)

    def _delete(self, version: Version) -> None:
        # The version is not found if the request was repeated after its response was lost.
        self._registry.request("DELETE", "subjects", version.subject, "versions", version.number, tolerate=NOT_FOUND)

    def _configure(self, scope: str) -> None:
        config = self._plan.settings[scope].config
        body = {"compatibility" if name == LEVEL_FIELD else name: value for name, value in config.items()}
        echo = self._registry.request("PUT", "config", *filter(None, [scope]), body=body)
        self._ignored_settings.update(name for name, value in body.items() if value and name not in echo)

    def _set_mode(self, scope: str) -> None:
        self._registry.request("PUT", "mode", *filter(None, [scope]), body={"mode": self._plan.settings[scope].mode})
