"""Replaces pytest's loop over the tests with one that explores each of them."""

from __future__ import annotations

import contextlib
import json
import warnings
from collections.abc import Iterator
from typing import Final

import pytest

from ..._cluster.base import runtime_of
from ..._common import clock, hooks
from ..._explore import report
from ..._explore.search import Phase, Result, Search, Verdict
from ..._explore.tokens import Schedule, format_token, parse_token
from ...errors import ChronikError, ChronikWarning
from .. import timelines
from . import runner
from .options import Options, read_settings
from .presentation import Presentation, details_of, title_of, wording_for
from .replay import ReplayPlugin, schedule_of_marker

_CACHE_KEY: Final = "chronik/explore"
_CACHED_TOKENS_MAX: Final = 10


class _Observer(report.ProgressLine):
    """Shows the progress in pytest's terminal, and notes when each schedule first failed."""

    def __init__(self, item: pytest.Item, *, is_quiet: bool) -> None:
        """``is_quiet`` discards all other output, because clients in this process log every failed connection."""
        plugins = item.config.pluginmanager
        self._terminal = plugins.getplugin("terminalreporter")
        self._writer = None if self._terminal is None else item.config.get_terminal_writer()
        self._capture = plugins.getplugin("capturemanager") if is_quiet else None
        super().__init__(self._show, title_of(item), is_verbose=item.config.getoption("verbose") > 0)
        self.began = clock.monotonic()
        self.failed_after: dict[Schedule, float] = {}
        if self._capture is not None:
            self._capture.resume_global_capture()

    def close(self) -> None:
        super().close()
        if self._capture is not None:
            self._capture.suspend_global_capture()
            self._capture.read_global_capture()

    def begin_phase(self, phase: Phase, runs: int | None) -> None:
        if phase == "faults" and self._terminal is not None and self._writer is not None:
            with self._uncaptured():
                self._terminal.ensure_newline()
            # With -q, pytest does not know that its letters have left a line open.
            self._show("\n" if self._writer.width_of_current_line else "")
        super().begin_phase(phase, runs)

    def end_run(self, schedule: Schedule, verdict: Verdict) -> None:
        if verdict == "failed":
            self.failed_after.setdefault(schedule, clock.monotonic() - self.began)
        super().end_run(schedule, verdict)

    def _show(self, text: str) -> None:
        if self._terminal is not None:
            with self._uncaptured():
                self._terminal.write(text, flush=True)

    def _uncaptured(self) -> contextlib.AbstractContextManager[object]:
        return contextlib.nullcontext() if self._capture is None else self._capture.global_and_fixture_disabled()


class ExplorePlugin:
    """Explores the selected tests, and lists the results."""

    def __init__(self, config: pytest.Config, options: Options, replay: ReplayPlugin) -> None:
        """``replay`` injects the faults in runs that are forks."""
        self._config, self._options, self._replay = config, options, replay
        self._lines: list[str] = []
        self._defects: set[str] = set()
        self._report_file = None if options.report is None else config.invocation_params.dir / options.report

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        """Explores each test. pytest's own loop handles collection errors and ``--collect-only``."""
        option = self._config.option
        if option.collectonly or (session.testsfailed and not option.continue_on_collection_errors):
            return None
        for item in session.items:
            read_settings(item, self._options)
        self._write_report("", "w")
        # The threads of a cluster that an import or `chronik_listen` has started would be missing in a fork.
        is_forking = runner.can_fork() and not any(cluster.is_running for cluster in hooks.started)
        directory = timelines.temporary_directory(self._config) / "chronik-explore"
        with self._releasing_ports() as shares_ports:
            launch = runner.Launch(self._options.jobs, self._replay if is_forking else None, shares_ports)
            for number, item in enumerate(session.items, start=1):
                self._explore(item, runner.ProcessRunner(item, directory / str(number), launch), is_quiet=shares_ports)
                if session.shouldfail:
                    raise session.Failed(session.shouldfail)
                if session.shouldstop:
                    raise session.Interrupted(session.shouldstop)
        return True

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """Lists what was tried for each test, and what was not."""
        if self._lines:
            terminalreporter.section("chronik explore")
        for line in self._lines:
            terminalreporter.line(line)

    @contextlib.contextmanager
    def _releasing_ports(self) -> Iterator[bool]:
        """Stops the clusters whose fixed ports the runs need, and yields whether there are any.

        They start again afterwards, because ``atexit`` handlers may flush their clients.
        """
        clusters = [c for c in hooks.started if c.is_running and any(runtime_of(c).options.ports or ())]
        if clusters and self._options.jobs > 1:
            raise pytest.UsageError(
                f"concurrent runs cannot share the fixed ports {clusters[0].bootstrap_servers}; omit "
                "--chronik-explore-jobs, or use chronik_listen = auto with chronik_env"
            )
        for cluster in clusters:
            cluster.stop()
        try:
            yield bool(clusters)
        finally:
            for cluster in clusters:
                with contextlib.suppress(ChronikError):
                    cluster.start()

    def _explore(self, item: pytest.Item, processes: runner.ProcessRunner, *, is_quiet: bool) -> None:
        observer = _Observer(item, is_quiet=is_quiet)
        search = Search(processes, observer, read_settings(item, self._options))
        obstacle = "it replays the faults of its marker" if schedule_of_marker(item) else None
        try:
            with contextlib.closing(observer):
                result = search.run(self._cached_failures(item), obstacle)
        except KeyboardInterrupt:
            self._note_interruption(item, search.result)
            raise
        presentation = Presentation(item, result)
        texts = presentation.warnings()
        for defect, schedule in result.defects.items():
            if defect.text not in self._defects:
                self._defects.add(defect.text)
                texts.append(
                    f"known defect: {defect.text}; replay: {presentation.wording.replay(format_token(schedule))}"
                )
        item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
        for each in presentation.reports():
            item.ihook.pytest_runtest_logreport(report=each)
        item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)
        self._warn(item, result, texts)
        self._lines.append(f"{item.nodeid}: {report.summarize(result)}")
        self._cache_failures(item, [finding.schedule for finding in (*result.findings, *result.unconfirmed)])
        self._write_report(json.dumps(_as_json(item, result, observer, texts)) + "\n", "a")

    def _note_interruption(self, item: pytest.Item, result: Result) -> None:
        self._lines.append(f"{item.nodeid}: interrupted after {len(result.verdicts):,} schedules")
        for suspect in result.suspects:
            replay = wording_for(item).replay(format_token(suspect.schedule))
            self._lines.append(f"  {suspect.diagnosis.kind}, not confirmed yet: {replay}")
        if result.suspects:
            self._cache_failures(item, [suspect.schedule for suspect in result.suspects])

    def _warn(self, item: pytest.Item, result: Result, texts: list[str]) -> None:
        """Shows the warnings of the first run, which pytest has filtered there, and those of the search."""
        path, line, _ = item.reportinfo()
        recorded = [] if result.recording is None else details_of(result.recording).warnings
        messages = [
            warnings.WarningMessage(text, type(name, (Warning,), {}), file, number)
            for name, text, file, number in recorded
        ]
        messages += [warnings.WarningMessage(text, ChronikWarning, str(path), (line or 0) + 1) for text in texts]
        for message in messages:
            arguments = {"warning_message": message, "when": "runtest", "nodeid": item.nodeid, "location": None}
            item.ihook.pytest_warning_recorded.call_historic(kwargs=arguments)

    def _cached_failures(self, item: pytest.Item) -> list[Schedule]:
        schedules = []
        tokens = self._read_cache().get(item.nodeid)
        for token in tokens if isinstance(tokens, list) else ():
            with contextlib.suppress(ChronikError):
                schedules.append(parse_token("pytest's cache", token))
        return schedules

    def _cache_failures(self, item: pytest.Item, schedules: list[Schedule]) -> None:
        cache, tokens = getattr(self._config, "cache", None), self._read_cache()
        if cache is not None and (tokens.pop(item.nodeid, None) or schedules):
            found = {item.nodeid: list(map(format_token, schedules[:_CACHED_TOKENS_MAX]))} if schedules else {}
            cache.set(_CACHE_KEY, tokens | found)

    def _read_cache(self) -> dict[str, object]:
        cache = getattr(self._config, "cache", None)
        tokens = None if cache is None else cache.get(_CACHE_KEY, None)
        return tokens if isinstance(tokens, dict) else {}

    def _write_report(self, text: str, mode: str) -> None:
        if self._report_file is not None:
            try:
                with self._report_file.open(mode, encoding="utf-8") as file:
                    file.write(text)
            except OSError as error:
                raise pytest.UsageError(
                    f"cannot write --chronik-explore-report {self._report_file}: {error.strerror}; choose another file"
                ) from None


def _as_json(item: pytest.Item, result: Result, observer: _Observer, texts: list[str]) -> dict[str, object]:
    findings = [
        {
            "token": format_token(finding.schedule),
            "kind": finding.diagnosis.kind,
            "run": finding.run,
            "seconds": round(observer.failed_after[finding.schedule], 3),
        }
        for finding in result.findings
    ]
    return {
        "test": item.nodeid,
        "skipped": result.skipped,
        "runs": len(result.verdicts),
        "seconds": round(clock.monotonic() - observer.began, 3),
        "findings": findings,
        "warnings": texts,
        "not_tried": result.not_tried,
    }
