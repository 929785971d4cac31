"""Builds the timeline page of a chaos run from node state changes, server logs and the client history."""

import json
import re
import time
from collections import deque
from collections.abc import Mapping
from datetime import datetime
from pathlib import Path

from chronik._cluster import timeline
from chronik.testing import History
from chronik.testing.history import log_of

CHANGES_MAX = 10_000
LINES_PER_NODE_MAX = 2_000
LOG_LINE = re.compile(r"^(\d{4}-[\d-]+T[\d:.]+)Z +([A-Z]+) (.*)", re.MULTILINE)


class Timeline:
    """Collects node state changes. The timeline starts when this object is created."""

    def __init__(self) -> None:
        self._start_ns, self._start_unix = time.monotonic_ns(), time.time()
        self._changes: deque[timeline.Note] = deque(maxlen=CHANGES_MAX)
        self._change_count = 0

    def record_node_state(self, id: int, state: str, cause: str) -> None:
        """Records that a node is now `running`, `frozen` or `down`."""
        self._change_count += 1
        self._changes.append((time.monotonic_ns(), {"kind": "node", "node": id, "state": state, "text": cause}))

    def write(self, path: Path, title: str, history: History, logs: Mapping[int, str], problems: list[str]) -> None:
        notes = list(self._changes)
        omitted = self._change_count - len(notes)
        for id, log in logs.items():
            lines = LOG_LINE.findall(log)
            omitted += len(lines[:-LINES_PER_NODE_MAX])
            for stamp, level, text in lines[-LINES_PER_NODE_MAX:]:
                seconds = datetime.fromisoformat(f"{stamp}+00:00").timestamp() - self._start_unix
                line = {"kind": "log", "node": id, "level": level, "text": text}
                notes.append((self._start_ns + int(seconds * 1e9), line))
        for problem in problems:
            notes.append((time.monotonic_ns(), {"kind": "failure", "text": problem.split("\n")[0], "details": problem}))
        header = json.dumps({"kind": "timeline", "unix_ms": self._start_unix * 1000, "changes_left_out": omitted})
        timeline.write_events(path, header, self._start_ns, histories=[log_of(history)], title=title, notes=notes)
