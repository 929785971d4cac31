"""Writes a cluster's timeline as one HTML file. The extension module renders the page."""

import json
import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from .. import _chronik
from .._common.private_files import write_private_text
from ..errors import ClusterStateError, InvalidTypeError, SystemRefusedError
from .base import RuntimeHandle, runtime_of
lazy from .event_log import EventLog

Note = tuple[int, Mapping[str, Any]]
"""A ``clock.monotonic_ns()`` timestamp and an event from outside the cluster, such as the failure of a test."""


class Events(NamedTuple):
    """The events of a timeline."""

    lines: str
    """One JSON object per line."""
    began_ns: int
    """The start of the timeline, as ``clock.monotonic_ns()``. The times of the events are relative to it."""


def events_of(cluster: RuntimeHandle) -> Events:
    """Returns the events that a running or stopped cluster has recorded."""
    runtime = runtime_of(cluster)
    engine = runtime.latest_engine()
    lines = engine.timeline_events()
    if lines is None:
        raise ClusterStateError("the cluster does not record a timeline; create it without timeline=False")
    logs = {id: engine.node_logs(id) for id in runtime.nodes}
    return Events(runtime.steps.merge_events(lines, logs), runtime.steps.began_ns)


def render(cluster: RuntimeHandle) -> str:
    """Returns the cluster's timeline as a self-contained HTML page."""
    return _chronik.timeline_page(events_of(cluster).lines, [])


def write(
    cluster: RuntimeHandle, path: str | os.PathLike[str], *, title: str | None = None, notes: Iterable[Note] = ()
) -> Path:
    """Writes the timeline of a cluster, running or stopped, and returns the absolute path."""
    events = events_of(cluster)
    histories = list(runtime_of(cluster).history_logs)
    return write_events(path, events.lines, events.began_ns, histories=histories, title=title, notes=notes)


def write_events(
    path: str | os.PathLike[str],
    events: str,
    began_ns: int,
    *,
    histories: Iterable[EventLog] = (),
    title: str | None = None,
    notes: Iterable[Note] = (),
) -> Path:
    """Writes the HTML page for ``events``, creating missing directories, and returns the absolute path.

    ``events`` are JSON lines whose times are relative to ``began_ns``.
    """
    if not isinstance(path, (str, os.PathLike)):
        raise InvalidTypeError(f"path={path!r} is not a path; pass a file name, such as 'timeline.html'")
    added = [{**event, "at_us": (at_ns - began_ns) // 1000} for at_ns, event in notes]
    if title is not None:
        added.append({"kind": "timeline", "title": str(title)})
    lines = "\n".join([events, *map(json.dumps, added)])
    page = _chronik.timeline_page(lines, [(history.text().encode(), began_ns) for history in histories])
    file = Path(path).absolute()
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        write_private_text(file, page)
    except OSError as error:
        raise SystemRefusedError(
            f"cannot write the timeline to {file}: {error.strerror}; choose a file in a writable directory"
        ) from error
    return file
