"""Turns the result of a search into pytest's reports. A test has one entry, however often it has run."""

import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import pytest

from ..._cluster.summaries import printable
from ..._explore import report
from ..._explore.search import Result
from ..._explore.tokens import format_token
from ..._explore.trace import Outcome
from .. import timelines
from .jobs import Details, details_of

Section = tuple[str, str]
# The options that a replay leaves out: those of the search, of the selection, and of files that it would overwrite.
_OMITTED_FLAG: Final = re.compile(
    r"--chronik-(explore(=\d)?|baseline-update)|-[xqv]+|--exitfirst|--lf|--last-failed|--sw|--cov(=.*)?"
)
_OMITTED_WITH_VALUE: Final = re.compile(
    r"--chronik-(explore-\w+|baseline)|-k|--maxfail|--deselect|--basetemp|--junit-?xml|--cov-(fail-under|report)"
)


class Presentation:
    """The reports of one explored test."""

    def __init__(self, item: pytest.Item, result: Result, earlier: Mapping[str, Sequence[str]]) -> None:
        """``earlier`` has the tests in which each finding has already been reported."""
        self._item, self._result, self._earlier = item, result, earlier
        self.wording = wording_for(item)

    def reports(self) -> list[pytest.TestReport]:
        """Returns the reports of the ordinary run. With findings, its call has failed."""
        recording = self._result.recording
        reports = self._load_reports(recording, "")
        if recording.failure is not None and not reports:
            # The run hung, or its process died.
            text, sections = self._describe_run(recording, "")
            reports = [
                self._new_report("setup"),
                self._new_report("call", text, sections),
                self._new_report("teardown"),
            ]
        elif self._result.findings:
            # The earlier reports of the call are those of subtests.
            last = max(index for index, each in enumerate(reports) if each.when == "call")
            reports[last] = self._failed_call(reports[last])
            # The JUnit report takes the properties from the teardown.
            for each in reports[last:]:
                each.user_properties += [("chronik_faults", format_token(f.schedule)) for f in self._result.findings]
        return reports

    def describe_uncounted(self) -> list[str]:
        """Returns a line for each failure that is not a finding, with its reason."""
        return report.describe_uncounted(
            self._result, lambda number, outcome: self._keep_timelines(outcome, f"-warning-{number}")
        )

    def _failed_call(self, passed: pytest.TestReport) -> pytest.TestReport:
        """Explains every finding. Only the first has its full details, and a replay shows those of the others."""
        findings, blocks = self._result.findings, []
        new = [finding for finding in findings if finding.diagnosis.name not in self._earlier]
        for number, finding in enumerate(new, start=1):
            lines = report.describe_finding(finding, title_of(self._item), self.wording)
            paths = self._keep_timelines(finding.outcome, f"-finding-{number}")
            blocks.append("\n".join([*lines, *(f"  Timeline: {path.as_uri()}" for path in paths)]))
        for finding in findings:
            if tests := self._earlier.get(cause := finding.diagnosis.name):
                replay = self.wording.replay(format_token(finding.schedule))
                headline = f"The finding {cause} of {tests[0]} also fails this test."
                accept = self.wording.accept(cause)
                failure = printable(finding.diagnosis.failure.summary)
                blocks.append(f"{headline}\n  Failure: {failure}\n  Replay: {replay}\n  Accept: {accept}")
        sections: list[Section] = []
        if new:
            text, sections = self._describe_run(new[0].outcome, "-finding-1")
            blocks.append(f"Under {format_token(new[0].schedule)}:\n{text}")
        message = f"{findings[0].diagnosis.name} under {format_token(findings[0].schedule)}"
        failed = self._new_report("call", _Explanation("\n\n".join(blocks), message), sections)
        failed.duration = passed.duration
        failed.user_properties = list(passed.user_properties)
        return failed

    def _describe_run(self, outcome: Outcome, suffix: str) -> tuple[str, list[Section]]:
        """Returns the traceback of a failed run, or else its summary, and its sections."""
        assert outcome.failure is not None
        details = details_of(outcome)
        sections = list(details.sections)
        if not suffix:
            sections += [("chronik timeline", path.as_uri()) for path in self._keep_timelines(outcome, suffix)]
        reports = self._load_reports(outcome, suffix)
        for failed in (each for each in reports if each.failed):
            return failed.longreprtext, sections + [
                entry for entry in failed.sections if entry[0] != "chronik timeline"
            ]
        return outcome.failure.summary, sections + (reports[-1].sections if reports else [])

    def _load_reports(self, outcome: Outcome, suffix: str) -> list[pytest.TestReport]:
        config, details = self._item.config, details_of(outcome)
        text = json.dumps(details.reports)
        for kept in self._keep_files(details, suffix):
            original = details.directory / kept.name.replace(f"{suffix}{kept.suffix}", kept.suffix)
            for old, new in ((original.as_uri(), kept.as_uri()), (str(original), str(kept))):
                text = text.replace(json.dumps(old)[1:-1], json.dumps(new)[1:-1])
        reports = [config.hook.pytest_report_from_serializable(config=config, data=data) for data in json.loads(text)]
        for each in reports:
            # JSON has turned these tuples into lists.
            each.location, each.sections = tuple(each.location), list(map(tuple, each.sections))
            each.user_properties = list(map(tuple, each.user_properties))
            each.longrepr = tuple(each.longrepr) if isinstance(each.longrepr, list) else each.longrepr
        return reports

    def _keep_timelines(self, outcome: Outcome, suffix: str) -> list[Path]:
        return [path for path in self._keep_files(details_of(outcome), suffix) if path.suffix == ".html"]

    def _keep_files(self, details: Details, suffix: str) -> list[Path]:
        """Copies the timelines and snapshots of a run to where those of other tests are, and returns the copies."""
        kept = []
        for path in sorted([*details.directory.glob("*.html"), *details.directory.glob("*.chronik")]):
            directory = timelines.directory_of(self._item.config)
            try:
                directory.mkdir(parents=True, exist_ok=True)
                kept.append(Path(shutil.copy(path, directory / f"{path.stem}{suffix}{path.suffix}")))
            except OSError:
                kept.append(path)
        return kept

    def _new_report(self, when: Any, text: Any = None, sections: Sequence[Section] = ()) -> pytest.TestReport:
        item = self._item
        keywords = dict.fromkeys(item.keywords, 1)
        outcome: Any = "passed" if text is None else "failed"
        return pytest.TestReport(item.nodeid, item.location, keywords, outcome, text, when, list(sections))  # type: ignore[arg-type]


@dataclass
class _Explanation:
    """The text of a failure, in the form in which pytest and its JUnit report look for a message of one line."""

    text: str
    message: str

    @property
    def reprcrash(self) -> _Explanation:
        return _Explanation(self.message, self.message)

    def toterminal(self, writer: Any) -> None:
        for line in self.text.splitlines():
            writer.line(line, red=line.startswith(("FAILED ", "E  ")), bold=line.startswith("FAILED "))

    def __str__(self) -> str:
        return self.text


def wording_for(item: pytest.Item) -> report.Wording:
    """Returns the commands and options that a report offers for a test."""
    quote = subprocess.list2cmdline if os.name == "nt" else shlex.join
    return report.Wording(
        replay=lambda token: quote(
            [*_program(), title_of(item), *_kept_options(item.config), "--chronik-replay", token]
        ),
        accept=lambda name: f"@pytest.mark.chronik_explore(accept={json.dumps([name])})",
        clients=lambda ids: f"@pytest.mark.chronik_explore(clients={json.dumps(ids)})",
    )


def _program() -> list[str]:
    """Returns the command that started pytest. Only ``python -m`` lets the tests import from the current directory."""
    if os.path.basename(sys.argv[0]) == "__main__.py":
        return ["python" if shutil.which("python") == sys.executable else sys.executable, "-m", "pytest"]
    is_script = Path(sys.argv[0]).stem == "pytest"
    return [sys.argv[0] if is_script and os.name != "nt" and shutil.which("pytest") != sys.argv[0] else "pytest"]


def _kept_options(config: pytest.Config) -> list[str]:
    words, kept = list(map(str, reversed(config.invocation_params.args))), []
    # The last occurrence, because an earlier one may be the value of an option.
    for path in {*config.option.file_or_dir, "--"}.intersection(words):
        words.remove(path)
    while words:
        word = words.pop()
        if _OMITTED_WITH_VALUE.fullmatch(word) or (word == "--cov" and words and not words[-1].startswith("-")):
            del words[-1:]
        elif not (_OMITTED_FLAG.fullmatch(word) or _OMITTED_WITH_VALUE.fullmatch(word.partition("=")[0])):
            kept.append(word)
    return kept


def title_of(item: pytest.Item) -> str:
    """Returns the test's ID as the command line in the current directory needs it."""
    path = str(item.path)
    # On Windows, a path on another drive has no relative form.
    with contextlib.suppress(ValueError):
        path = os.path.relpath(path, item.config.invocation_params.dir)
    return f"{path}::{item.nodeid.partition('::')[2]}"
