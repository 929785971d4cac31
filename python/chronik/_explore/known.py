"""The baseline file, which lists the known findings of each test."""

import dataclasses
from collections.abc import Callable
from pathlib import Path
from typing import Final

from .._cluster.summaries import printable
from ..errors import InvalidValueError
from . import diagnosis
from .acceptance import identity
from .search import Search
from .settings import Settings
from .tokens import Schedule, format_token, parse_token

_HEADER: Final = "# Known findings of chronik's exploration. Each line has a test, a finding's name and a token.\n"


class KnownFindings:
    """The entries of a baseline file. Errors are raised as ``InvalidValueError``.

    Attributes:
        lines: What the summary reports about the entries.
    """

    def __init__(self, path: Path | None, update_option: str, *, updates: bool) -> None:
        """Reads the file, which only an update may lack. Without a path, no finding is known."""
        self._path, self._update_option, self._updates = path, update_option, updates
        self._entries: dict[str, dict[str, Schedule]] = {}
        self.lines: list[str] = []
        if path is None and updates:
            raise InvalidValueError(f"{update_option} needs a file; add {update_option.removesuffix('-update')} PATH")
        if path is not None and (path.exists() or not updates):
            self._read(path)
        self._write()

    def extend(self, test: str, settings: Settings) -> Settings:
        """Returns settings that also accept the known findings of a test. An update needs the whole search."""
        stops_at_first = settings.stops_at_first and not self._updates
        return dataclasses.replace(
            settings, known=dict(self._entries.get(printable(test), {})), stops_at_first=stops_at_first
        )

    def review(self, test: str, search: Search) -> None:
        """Notes the entries that a search has disproved. An update removes them, and adds and accepts the findings."""
        result, entries = search.result, self._entries.setdefault(test := printable(test), {})
        for name in [name for name in entries if identity(name) not in result.names]:
            # An update that removed an intermittent finding would make a later exploration fail.
            if entries[name] in result.verdicts and not (self._updates and search.recurs(name, entries[name])):
                self._remove(test, name)
        while self._updates and result.findings:
            finding = result.findings.pop(0)
            entries[finding.diagnosis.name] = finding.schedule
            finding.reason = f"{finding.diagnosis.name} was added to the baseline"
            result.uncounted.append(finding)
        self._write()

    def review_tests(self, is_deleted: Callable[[str], bool]) -> None:
        """Does the same for the entries of tests that no longer exist."""
        for test in filter(is_deleted, self._entries):
            for name in list(self._entries[test]):
                self._remove(test, name)
        self._write()

    def _remove(self, test: str, name: str) -> None:
        del self._entries[test][name]
        remedy = "it was removed" if self._updates else f"{self._update_option} removes it"
        self.lines.append(printable(f"the baseline's finding {name} of {test} no longer occurs; {remedy}"))

    def _read(self, path: Path) -> None:
        try:
            text = path.read_text(encoding="utf-8-sig")
        except (OSError, UnicodeError) as error:
            reason = getattr(error, "strerror", "it is not UTF-8")
            remedy = "name a UTF-8 text file" if path.exists() else f"{self._update_option} creates a missing file"
            raise InvalidValueError(f"cannot read the baseline {path}: {reason}; {remedy}") from None
        for number, line in enumerate(map(str.strip, text.split("\n")), start=1):
            if line and not line.startswith("#"):
                # Only the test's name can contain spaces.
                fields, origin = line.rsplit(maxsplit=2), f"{path}:{number}"
                if len(fields) != 3 or not diagnosis.NAME.fullmatch(fields[1]):
                    raise InvalidValueError(f"{origin}: cannot parse {line[:200]!r}; expected TEST NAME TOKEN")
                self._entries.setdefault(fields[0], {})[fields[1]] = parse_token(origin, fields[2])

    def _write(self) -> None:
        if self._path is None or not self._updates:
            return
        entries = ((test, *entry) for test, names in self._entries.items() for entry in names.items())
        lines = sorted(f"{test}  {name}  {format_token(schedule)}\n" for test, name, schedule in entries)
        try:
            self._path.write_text(_HEADER + "".join(lines), encoding="utf-8", newline="\n")
        except OSError as error:
            raise InvalidValueError(
                f"cannot write the baseline {self._path}: {error.strerror}; choose another file"
            ) from None
