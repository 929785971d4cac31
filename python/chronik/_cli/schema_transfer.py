"""``chronik schemas export`` and ``chronik schemas import``: copy a Schema Registry through a file."""

import contextlib
import os
import signal
import sys
import threading
from argparse import Namespace
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import BinaryIO

from .._common import clock
from .._common.counts import format_count
from .._platform import system
from .._schemas import export_file, exporting, importing
from .._schemas.import_plan import Plan, count_versions, move_to_context, plan_import
from .._schemas.registry import AccessDeniedError, Registry
from .._schemas.workers import Workers
from ..errors import ChronikError, InvalidValueError, SystemRefusedError
from . import limits
from .terminal import Progress, can_redraw, print_notice, print_result


def export(registry: Registry, options: Namespace) -> None:
    """Writes the registry's contents to a file, or to standard output."""
    reader = exporting.Reader(registry.with_reconnects(), Workers(options.concurrency, _track))
    with _open_output(options.file) as output:
        contents = exporting.export(reader, options.subjects, with_settings=not options.no_settings)
        size = 0
        for chunk in export_file.encode(contents):
            size += output.write(chunk)
            exporting.check_size(size)
    _warn(reader.warnings)
    subjects, versions = len({subject for subject, _ in contents.versions}), len(contents.versions)
    summary = f"exported {format_count(versions, 'version')} of {format_count(subjects, 'subject')}"
    if options.file == "-":
        print_notice(summary)
    else:
        fields = {"subjects": subjects, "versions": versions, "warnings": reader.warnings}
        print_result(options.json, fields, [f"{summary} to {options.file}"])


def import_(registry: Registry, options: Namespace) -> None:
    """Adds the contents of a file to the registry, unless they conflict with what it has."""
    is_piped = options.file == "-"
    contents = export_file.decode(sys.stdin.buffer.read, "the input") if is_piped else export_file.read(options.file)
    if options.context:
        contents = move_to_context(contents, options.context)
    registry, workers = registry.with_reconnects(), Workers(options.concurrency, _track)
    reader = exporting.Reader(registry, workers)
    plan = plan_import(reader, contents, options.settings, validate=not options.no_validate)
    for conflict in plan.conflicts:
        print_notice(f"chronik: conflict: {conflict}")
    is_blocked = bool(plan.conflicts) and not options.skip_conflicts
    warnings = [*reader.warnings, *plan.warnings]
    if not (is_blocked or options.dry_run):
        try:
            with _interrupted_by_stop_signal():
                warnings += importing.apply(registry, workers, plan)
        except (ChronikError, KeyboardInterrupt) as error:
            is_rejected = isinstance(error, InvalidValueError | AccessDeniedError)
            remedy = "correct the following error, and then repeat it" if is_rejected else "repeat it"
            print_notice(f"chronik: the import is incomplete; {remedy} to continue where it stopped")
            raise
    _warn(warnings)
    fields = {
        "applied": not (is_blocked or options.dry_run),
        "imported": count_versions(plan.registrations),
        "deleted": count_versions(plan.deletions),
        "unchanged": plan.unchanged,
        "settings": sorted(plan.settings),
        "conflicts": plan.conflicts,
        "warnings": warnings,
    }
    print_result(options.json, fields, [] if is_blocked else [_summary(plan, is_dry_run=options.dry_run)])
    if is_blocked:
        raise ChronikError(
            f"nothing was imported, because of {format_count(len(plan.conflicts), 'conflict')}; resolve them, or see "
            "--context, --settings and --skip-conflicts"
        )


def _summary(plan: Plan, *, is_dry_run: bool) -> str:
    versions = format_count(count_versions(plan.registrations), "version")
    counts = {
        "soft-deleted": count_versions(plan.deletions),
        "already present": plan.unchanged,
        "skipped because of a conflict": len(plan.conflicts),
    }
    details = ", ".join(f"{count:,} {state}" for state, count in counts.items() if count)
    settings = f" and the settings of {format_count(len(plan.settings), 'scope')}" if plan.settings else ""
    return f"{'would import' if is_dry_run else 'imported'} {versions}{settings}{f' ({details})' if details else ''}"


def _warn(warnings: Iterable[str]) -> None:
    for warning in warnings:
        print_notice(f"chronik: warning: {warning}")


@contextlib.contextmanager
def _track(label: str, noun: str, total: int) -> Iterator[Callable[[int], None]]:
    """Shows a progress bar in a terminal, and otherwise prints a line from time to time."""
    notice_at = clock.monotonic() + limits.TRANSFER_NOTICE_SECONDS

    def print_progress(done: int) -> None:
        nonlocal notice_at
        if (now := clock.monotonic()) >= notice_at:
            notice_at = now + limits.TRANSFER_NOTICE_SECONDS
            print_notice(f"{label}: {done:,} of {format_count(total, noun)}")

    with Progress(label, noun, total) as bar:
        yield bar.show if can_redraw(sys.stderr) else print_progress


@contextlib.contextmanager
def _open_output(name: str) -> Iterator[BinaryIO]:
    """Opens the output before the export begins. A regular file is replaced only by a complete export."""
    if name == "-":
        yield sys.stdout.buffer
        return
    path = Path(os.path.realpath(name))
    is_replaced = os.path.isfile(name) or not os.path.exists(name)
    written = path.with_name(f".{path.name}.{os.getpid()}.tmp") if is_replaced else Path(name)
    try:
        with written.open("wb") as file:
            yield file
            if is_replaced:
                file.flush()
                os.fsync(file.fileno())
        if is_replaced:
            written.replace(path)
    except OSError as error:
        if isinstance(error, ChronikError):
            raise
        raise SystemRefusedError(f"cannot write {name}: {error.strerror}; check the path") from None
    finally:
        if is_replaced:
            with contextlib.suppress(OSError):
                written.unlink()


@contextlib.contextmanager
def _interrupted_by_stop_signal() -> Iterator[None]:
    """Treats the signal with which a job is cancelled like Ctrl-C, so that the import restores the modes."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    previous = signal.signal(system.STOP_SIGNAL, signal.default_int_handler)
    try:
        yield
    finally:
        signal.signal(system.STOP_SIGNAL, previous)
