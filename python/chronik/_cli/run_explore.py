"""``chronik run --explore`` and ``--replay``: the search of ``_explore`` for a test in any language."""

import contextlib
import math
import shlex
import subprocess
import sys
import tempfile
from argparse import Namespace
from collections.abc import Generator, Iterable, Iterator
from pathlib import Path
from typing import Final, NamedTuple

from .._cluster import timeline
from .._cluster.summaries import output_lines
from .._common import clock
from .._explore import limits, report
from .._explore.conductor import Conductor
from .._explore.known import KnownFindings
from .._explore.search import Result, Search, Share, Terms
from .._explore.settings import Settings
from .._explore.tokens import Schedule, check_kind, format_token, parse_token
from .._explore.trace import Failure, Outcome
from .._platform import processes
from ..cluster import Cluster
from ..errors import ChronikError, InvalidValueError
from .failures import UsageError
from .run_cluster import running_cluster
from .run_setup import Setup, describe_applications, report_start_failure
from .terminal import print_lines, print_notice

_OUTPUT_BYTES_MAX: Final = 1 << 20
_POLL_SECONDS: Final = 0.02
_UNCACHED: Final = "; check that it uses the address in its variables, and that no result is cached (go test -count=1)"


@contextlib.contextmanager
def _as_usage_error() -> Iterator[None]:
    try:
        yield
    except InvalidValueError as error:
        raise UsageError(str(error)) from None


class Replay:
    """The faults of ``--replay``."""

    def __init__(self, token: str) -> None:
        """Raises ``UsageError`` if the token is malformed."""
        with _as_usage_error():
            self._conductor = Conductor(parse_token("--replay", token))

    def begin(self, cluster: Cluster) -> None:
        """Injects the faults into a running cluster."""
        self._conductor.attach(cluster)

    def finish(self, status: int) -> int:
        """Describes the faults, and returns the command's exit status, or 1 if it passed without one of them."""
        self._conductor.close()
        unreached = report.describe_unreached(self._conductor.trace, self._conductor.schedule)
        for line in (*report.describe_faults(self._conductor.trace), *filter(None, [unreached])):
            print_notice(f"chronik: {line}")
        return status or int(unreached is not None)


class _Details(NamedTuple):
    """The output of a failed run, and its timeline."""

    lines: list[str]
    timeline: Path


class _CommandRunner:
    """Runs the command against a new cluster for each schedule."""

    def __init__(self, words: list[str], setup: Setup, directory: Path) -> None:
        self._words, self._setup, self._directory = words, setup, directory
        self._count = 0

    def run_all(self, schedules: Iterable[Schedule], terms: Terms) -> Generator[tuple[Schedule, Outcome]]:
        waiting, running = iter(schedules), dict[Generator[Outcome | None], Schedule]()
        with contextlib.ExitStack() as stack:
            while not terms.is_over():
                if len(running) < terms.jobs and (schedule := next(waiting, None)) is not None:
                    running[stack.enter_context(contextlib.closing(self._run(schedule, terms.seconds)))] = schedule
                if not running:
                    return
                for run in list(running):
                    if (outcome := next(run)) is not None:
                        run.close()
                        yield running.pop(run), outcome
                clock.sleep(_POLL_SECONDS)

    def _run(self, schedule: Schedule, seconds: float) -> Generator[Outcome | None]:
        """Yields None while the command is running, and then the outcome."""
        self._count += 1
        conductor, cluster, number = Conductor(schedule), self._setup.create_cluster(), self._count
        with running_cluster(cluster, shows_warnings=number == 1), tempfile.TemporaryFile() as output:
            conductor.attach(cluster)
            with self._setup.environment(cluster) as environment:
                try:
                    process, group = processes.spawn_group(self._words, environment, None, output)
                except (OSError, ValueError) as error:
                    raise SystemExit(report_start_failure(self._words[0], error)) from None
                with process, contextlib.closing(group), _terminating(process, group):
                    deadline = clock.wait_time() + seconds
                    while process.poll() is None and clock.wait_time() < deadline:
                        yield None
                    outcome = conductor.finish(_describe_status(process.poll(), seconds))
            outcome.resources = {"a command whose files and connections chronik cannot see"}
            if outcome.failure is not None:
                output.seek(max(0, output.seek(0, 2) - _OUTPUT_BYTES_MAX))
                lines = ["--- output of the command ---", *output_lines(output.read().decode(errors="replace"))]
                path = timeline.write(cluster, self._directory / f"run-{number}.html", title=shlex.join(self._words))
                outcome.details = _Details(lines + describe_applications(cluster), path)
        yield outcome


@contextlib.contextmanager
def _terminating(process: subprocess.Popen[bytes], group: processes.ProcessGroup) -> Iterator[None]:
    """Gives a command that is still running at the end of a ``with`` block the time to clean up."""
    try:
        yield
    finally:
        # Python runs its `finally` blocks only after the first of these signals.
        for request in (group.interrupt, group.terminate):
            if process.poll() is None:
                request()
                with contextlib.suppress(subprocess.TimeoutExpired):
                    process.wait(limits.TEARDOWN_SECONDS_MAX / 2)


def _describe_status(status: int | None, seconds: float) -> Failure | None:
    if status is None:
        return Failure("hang", "hang", f"the command hung, and was ended after {seconds:.0f} s")
    if status < 0:
        return Failure("error", f"status {status}", f"the command was killed by signal {-status}")
    return Failure("check", f"status {status}", f"the command exited with status {status}") if status else None


def explore_command(options: Namespace, setup: Setup) -> int:
    """Explores the command. Returns 1 if there is a finding, or if the command cannot be explored."""
    path = Path(options.baseline) if options.baseline else None
    with _as_usage_error():
        settings = _read_settings(options, setup)
        known = KnownFindings(path, "--baseline-update", updates=options.baseline_update)
    title, wording = shlex.join(options.words), _wording(options)

    def show(text: str) -> None:
        if not options.quiet:
            sys.stderr.write(text)
            sys.stderr.flush()

    with tempfile.TemporaryDirectory(prefix="chronik-runs-") as directory:
        runner = _CommandRunner(options.words, setup, Path(directory))
        ((_, ordinary),) = runner.run_all([()], Terms())
        end = clock.monotonic() + (options.explore_time or math.inf) - limits.ENDING_SECONDS
        progress = report.ProgressLine(show, title, is_verbose=False)
        search = Search(runner.run_all, progress, known.extend(title, settings), ordinary, Share(end, end))
        try:
            with contextlib.closing(progress):
                result = search.run()
                known.review(title, search)
        except KeyboardInterrupt:
            for line in report.describe_interruption("chronik", search.result, wording):
                print_notice(line)
            raise
        _show_result(result, title, wording)
    serial = report.describe_serial(result, "--explore-jobs")
    for line in (*report.describe_unused(settings.accept, result.names), *known.lines, *filter(None, [serial])):
        print_lines(line)
    return int(bool(result.findings))


def _read_settings(options: Namespace, setup: Setup) -> Settings:
    for name in ("without", "also"):
        for kind in getattr(options, f"explore_{name}"):
            check_kind(f"--explore-{name}", kind)
    if setup.has_fixed_ports() and (options.explore_jobs or 1) > 1:
        raise UsageError("concurrent runs cannot share fixed ports; omit --explore-jobs, or use --port auto")
    return Settings(
        options.explore,
        options.explore_runs,
        options.explore_without,
        options.explore_also,
        options.explore_client or None,
        options.explore_duplicates,
        options.explore_accept,
        jobs=1 if setup.has_fixed_ports() else options.explore_jobs,
    )


def _wording(options: Namespace) -> report.Wording:
    kept = [
        *(
            (f"--{name}", str(value))
            for name in ("port", "nodes", "host", "durability", "open", "schemas")
            if (value := getattr(options, name)) is not None
        ),
        *(("--env", entry) for entry in options.env),
        *(("--set", entry) for entry in options.settings),
        *(("--topic", entry) for entry in options.topics),
        *(("--application", entry) for entry in options.applications),
        *(("--control",),) * options.control,
    ]
    for flag, port in (("--http", options.http), ("--schema-registry", options.schema_registry)):
        kept += [(flag if port is True else f"{flag}={port}",)] if port else []
    words = [word for option in kept for word in option]
    return report.Wording(
        replay=lambda token: shlex.join(["chronik", "run", *words, "--replay", token, "--", *options.words]),
        accept=lambda name: shlex.join(["--explore-accept", name]),
        clients=lambda ids: shlex.join(word for id in ids for word in ("--explore-client", id)),
    )


def _show_result(result: Result, title: str, wording: report.Wording) -> None:
    if result.skipped is not None:
        if result.recording.failure is not None:
            print_lines(*_details_of(result.recording).lines)
        remedy = "" if result.recording.trace.has_requests or result.recording.failure else _UNCACHED
        raise ChronikError(f"{title} was {report.summarize(result)}{remedy}")
    for finding in result.findings:
        print_lines(*report.describe_finding(finding, title, wording))
        print_lines(f"  Timeline: {_keep_timeline(finding.outcome).as_uri()}", "")
    if result.findings:
        print_lines(
            f"Under {format_token(result.findings[0].schedule)}:", *_details_of(result.findings[0].outcome).lines, ""
        )
    for text in report.describe_uncounted(result, lambda _, outcome: [_keep_timeline(outcome)]):
        print_lines(f"not counted: {text}")
    print_lines(report.summarize(result))


def _keep_timeline(outcome: Outcome) -> Path:
    """Only the timelines that the report links to outlast the exploration."""
    return _details_of(outcome).timeline.copy_into(tempfile.mkdtemp(prefix="chronik-explore-"))


def _details_of(outcome: Outcome) -> _Details:
    assert isinstance(outcome.details, _Details)
    return outcome.details
