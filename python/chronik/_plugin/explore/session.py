"""Replaces pytest's loop: runs all tests once, and then explores those that use Kafka."""

import contextlib
import functools
import json
import warnings
from collections.abc import Iterator
from typing import Final

import pytest

from ..._cluster.summaries import printable
from ..._common import clock
from ..._common.counts import format_count
from ..._explore import limits, report
from ..._explore.search import NO_REQUESTS, NO_TIME, Phase, Result, Search, Share, obstacle_of
from ..._explore.tokens import format_token
from ..._explore.trace import Outcome
from .. import timelines
from . import coverage_data, forking, memory
from .jobs import details_of
from .options import as_usage_error, read_baseline, read_budget, read_settings
from .presentation import Presentation, title_of, wording_for
from .replay import ReplayPlugin, schedule_of_marker
from .runner import Launcher

_CACHED_TOKENS_MAX: Final = 10
_CACHED_TRIED_MAX: Final = 1000
# The summary only counts the tests without Kafka if there are more.
_LISTED_WITHOUT_KAFKA_MAX: Final = 5
_NOTHING_EXPLORED: Final = "--chronik-explore has explored no test; the section 'chronik explore' has the reasons"


class _Observer(report.ProgressLine):
    """Shows the progress in pytest's terminal."""

    def __init__(self, item: pytest.Item, *, is_quiet: bool) -> None:
        """``is_quiet`` discards all other output, because clients in this process log every failed connection."""
        plugins = item.config.pluginmanager
        self._terminal = plugins.getplugin("terminalreporter")
        self._writer = None if self._terminal is None else item.config.get_terminal_writer()
        self._capture = plugins.getplugin("capturemanager") if is_quiet else None
        super().__init__(self._show, title_of(item), is_verbose=item.config.getoption("verbose") > 0)
        if self._capture is not None:
            self._capture.resume_global_capture()

    def close(self) -> None:
        super().close()
        if self._capture is not None:
            self._capture.suspend_global_capture()
            self._capture.read_global_capture()

    def begin_phase(self, phase: Phase) -> None:
        if not self._has_begun and self._terminal is not None and self._writer is not None:
            with self._uncaptured():
                self._terminal.ensure_newline()
            # With -q, pytest does not know that its letters have left a line open.
            self._show("\n" if self._writer.width_of_current_line else "")
        super().begin_phase(phase)

    def _show(self, text: str) -> None:
        if self._terminal is not None:
            with self._uncaptured():
                self._terminal.write(text, flush=True)

    def _uncaptured(self) -> contextlib.AbstractContextManager[object]:
        return contextlib.nullcontext() if self._capture is None else self._capture.global_and_fixture_disabled()


class ExplorePlugin:
    """Explores the selected tests, and lists the results."""

    def __init__(self, config: pytest.Config, replay: ReplayPlugin) -> None:
        """``replay`` injects the faults in runs that are forks."""
        self._config, self._replay, self._budget = config, replay, read_budget(config)
        self._lines: list[str] = []
        self._without_kafka: list[str] = []
        self._tests_by_finding: dict[str, list[str]] = {}
        self._accepted: set[str] = set()
        self._names: set[str] = set()
        self._has_explored = False
        self._collected: set[str] = set()
        with as_usage_error():
            self._known = read_baseline(config)

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        """Notes a test, which may still be deselected."""
        self._collected.add(printable(item.nodeid))

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        """Explores each test. pytest's own loop handles collection errors and ``--collect-only``."""
        option = self._config.option
        if option.collectonly or (session.testsfailed and not option.continue_on_collection_errors):
            return None
        # pytest's cache does not exist yet when the plugin is registered.
        self._failed, self._done = (memory.Memory(self._config, key) for key in (memory.FAILED, memory.DONE))
        for item in session.items:
            read_settings(item)
        self._write_report("", "w")
        directory = timelines.temporary_directory(self._config) / "chronik-explore"
        with contextlib.ExitStack() as stack:
            how = stack.enter_context(forking.suspend_clusters(self._config))
            if how.fixed_ports and (option.chronik_explore_jobs or 1) > 1:
                raise pytest.UsageError(
                    f"concurrent runs cannot share the fixed ports {how.fixed_ports}; omit --chronik-explore-jobs, or "
                    "use auto ports with chronik_env"
                )
            if how.fixed_ports:
                option.chronik_explore_jobs = 1
            if how.obstacle is not None:
                self._lines.append(f"each run starts a new pytest, which is slower than a fork: {how.obstacle}")
            launcher = stack.enter_context(contextlib.closing(Launcher(session, self._replay, how, directory)))
            for item, outcome, share in self._take_turns(self._run_ordinarily(session, launcher, stack)):
                self._explore(item, outcome, share, launcher, is_quiet=bool(how.fixed_ports and how.obstacle))
        with as_usage_error():
            self._known.review_tests(self._is_deleted)
        if session.items and not self._has_explored:
            session.shouldfail = _NOTHING_EXPLORED
            raise session.Failed(_NOTHING_EXPLORED)
        return True

    def pytest_terminal_summary(self, terminalreporter: "pytest.TerminalReporter") -> None:
        """Lists what was tried for each test and what was not, and the findings."""
        others = self._without_kafka
        if len(others) > _LISTED_WITHOUT_KAFKA_MAX:
            others = [format_count(len(others), "test")]
        lines = [*(f"{name}: not explored: {NO_REQUESTS}" for name in others), *self._lines]
        lines += [*report.describe_unused(sorted(self._accepted), self._names), *self._known.lines]
        for cause, (first, *more) in self._tests_by_finding.items():
            lines.append(
                f"finding {cause} in {first}" + (f" and {format_count(len(more), 'more test')}" if more else "")
            )
        if lines:
            terminalreporter.section("chronik explore")
        for line in lines:
            terminalreporter.line(line)

    def _is_deleted(self, test: str) -> bool:
        """Whether a test's file is missing, or was collected completely and lacks the test."""
        file = test.partition("::")[0]
        is_partial = any("::" in word for word in self._config.args) or self._config.getoption("lf", False)
        is_collected = not is_partial and any(other.startswith(f"{file}::") for other in self._collected)
        return test not in self._collected and (is_collected or not (self._config.rootpath / file).exists())

    def _run_ordinarily(
        self, session: pytest.Session, launcher: Launcher, at_end: contextlib.ExitStack
    ) -> list[tuple[pytest.Item, Outcome]]:
        """Runs all tests, reports those that cannot be explored, and returns the others."""
        explorable = []
        with contextlib.closing(launcher.run_ordinarily(session.items)) as outcomes:
            for item, outcome in zip(session.items, outcomes, strict=True):
                if (coverage := details_of(outcome).coverage) is not None:
                    at_end.callback(coverage_data.merge, coverage)
                obstacle = "it replays the faults of its marker" if schedule_of_marker(item) else obstacle_of(outcome)
                if obstacle is None:
                    explorable.append((item, outcome))
                else:
                    self._report(item, Result(outcome, obstacle))
        return explorable

    def _take_turns(
        self, explorable: list[tuple[pytest.Item, Outcome]]
    ) -> Iterator[tuple[pytest.Item, Outcome, Share | None]]:
        """Gives each test an equal share of the time that is left. The tests that failed before come first."""
        if self._budget is None:
            yield from ((item, outcome, None) for item, outcome in explorable)
            return
        end = clock.monotonic() + self._budget - limits.ENDING_SECONDS
        explorable.sort(key=lambda entry: (not self._failed.get(entry[0]), self._done.position(entry[0])))
        for index, (item, outcome) in enumerate(explorable):
            if (now := clock.monotonic()) < end or not self._has_explored:
                deadline = now + (end - now) / (len(explorable) - index)
                yield item, outcome, Share(deadline, end, self._done.get(item), not self._has_explored)
            else:
                self._report(item, Result(outcome, NO_TIME))

    def _explore(
        self, item: pytest.Item, ordinary: Outcome, share: Share | None, launcher: Launcher, *, is_quiet: bool
    ) -> None:
        observer, runner = _Observer(item, is_quiet=is_quiet), functools.partial(launcher.run_all, item)
        settings, began = read_settings(item), clock.monotonic()
        search = Search(runner, observer, self._known.extend(item.nodeid, settings), ordinary, share)
        try:
            with contextlib.closing(observer):
                result = search.run(self._failed.get(item), is_recorded=details_of(ordinary).is_first)
                with as_usage_error():
                    self._known.review(item.nodeid, search)
        except KeyboardInterrupt:
            self._note_interruption(item, search.result)
            raise
        self._has_explored |= result.skipped is None
        self._accepted.update(() if result.skipped else settings.accept)
        self._names |= result.names
        failed = [finding.schedule for finding in (*result.findings, *result.uncounted)]
        failed = [each for each in failed if result.verdicts.get(each, "failed") == "failed"]
        self._failed.set(item, failed[:_CACHED_TOKENS_MAX])
        if share is not None:
            # A run that was cut off counts too. Otherwise one that is longer than the share would come first each time.
            older = [each for each in share.earlier if each not in result.started]
            self._done.set(item, [*older, *result.started][-_CACHED_TRIED_MAX:])
        self._report(item, result, clock.monotonic() - began)

    def _report(self, item: pytest.Item, result: Result, seconds: float = 0) -> None:
        presentation = Presentation(item, result, self._tests_by_finding)
        texts = presentation.describe_uncounted()
        item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
        for each in presentation.reports():
            if result.skipped not in (None, NO_REQUESTS):
                each.user_properties.append(("chronik_not_explored", result.skipped))
            each.user_properties += [("chronik_not_counted", text) for text in texts]
            item.ihook.pytest_runtest_logreport(report=each)
        item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
        self._warn(item, result)
        if result.skipped == NO_REQUESTS:
            self._without_kafka.append(item.nodeid)
        else:
            self._lines.append(f"{item.nodeid}: {report.summarize(result)}")
            self._lines += [f"  not counted: {text}" for text in texts]
            self._lines += [f"  {line}" for line in [report.describe_serial(result, "--chronik-explore-jobs")] if line]
        for finding in result.findings:
            self._tests_by_finding.setdefault(finding.diagnosis.name, []).append(item.nodeid)
        self._write_report(json.dumps(_as_json(item, result, seconds, texts)) + "\n", "a")
        if item.session.shouldfail:
            raise item.session.Failed(item.session.shouldfail)
        if item.session.shouldstop:
            raise item.session.Interrupted(item.session.shouldstop)

    def _note_interruption(self, item: pytest.Item, result: Result) -> None:
        self._lines += report.describe_interruption(item.nodeid, result, wording_for(item))
        if result.suspects:
            self._failed.set(item, [suspect.schedule for suspect in result.suspects[:_CACHED_TOKENS_MAX]])

    def _warn(self, item: pytest.Item, result: Result) -> None:
        """Shows the warnings of the first run, which pytest has filtered there."""
        for name, text, file, number in details_of(result.recording).warnings:
            message = warnings.WarningMessage(text, type(name, (Warning,), {}), file, number)
            arguments = {"warning_message": message, "when": "runtest", "nodeid": item.nodeid, "location": None}
            item.ihook.pytest_warning_recorded.call_historic(kwargs=arguments)

    def _write_report(self, text: str, mode: str) -> None:
        if (name := self._config.getoption("chronik_explore_report")) is not None:
            try:
                with (self._config.invocation_params.dir / name).open(mode, encoding="utf-8") as file:
                    file.write(text)
            except OSError as error:
                raise pytest.UsageError(
                    f"cannot write --chronik-explore-report {name}: {error.strerror}; choose another file"
                ) from None


def _as_json(item: pytest.Item, result: Result, seconds: float, texts: list[str]) -> dict[str, object]:
    findings = [
        {
            "token": format_token(finding.schedule),
            "kind": finding.diagnosis.kind,
            "name": finding.diagnosis.name,
            "names": [finding.diagnosis.name],
            "same": list(map(format_token, finding.similar)),
            "run": finding.run,
            "seconds": round(finding.seconds, 3),
        }
        for finding in result.findings
    ]
    return {
        "test": item.nodeid,
        "skipped": result.skipped,
        "runs": len(result.verdicts),
        "seconds": round(seconds, 3),
        "findings": findings,
        "warnings": texts,
        "left": result.left,
        "not_tried": result.not_tried,
    }
