"""Records the timeline events that originate in the test instead of in the nodes: marks and injected faults."""

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any
lazy import json

from .._common import clock
from ..errors import ChronikError
lazy from .._chronik import LogRecord

STEPS_MAX = 4096
TEXT_CHARACTERS_MAX = 1000


class FaultSpan:
    """A fault with a start and an end time, such as an interception. It is active until it is ended or used up."""

    def __init__(
        self, text: str, seed_line: str | None, used_up_after_us: Callable[[], int | None] | None, began_ns: int
    ) -> None:
        """Starts the span. For a random fault, ``seed_line`` shows the seed in the report of a failed test.

        ``used_up_after_us`` returns the duration of a fault that has reached its number of ``times``, or else None.
        """
        self._used_up_after_us = used_up_after_us
        self.seed_line = seed_line
        self.text = _sanitize_text(text)
        self.began_ns = began_ns
        self.ended_ns: int | None = None

    def end(self) -> None:
        """Ends the span, unless it has already ended."""
        if self.ended_ns is None:
            self.ended_ns = clock.monotonic_ns()

    def last_active_ns(self, now_ns: int) -> int:
        """Returns when the fault ended or was used up, or ``now_ns`` if it is still active."""
        ended_ns = now_ns if self.ended_ns is None else self.ended_ns
        duration_us = None if self._used_up_after_us is None else self._used_up_after_us()
        return ended_ns if duration_us is None else min(ended_ns, self.began_ns + duration_us * 1000)

    def event(self, origin_ns: int) -> dict[str, Any]:
        """Returns the span as an event on a timeline that began at ``origin_ns``. An active span is shown up to now."""
        ended_ns = self.last_active_ns(clock.monotonic_ns())
        at_us, end_us = (max(at_ns - origin_ns, 0) // 1000 for at_ns in (self.began_ns, ended_ns))
        return {"kind": "fault", "at_us": at_us, "end_us": end_us, "text": self.text}


def _sanitize_text(text: str) -> str:
    # A Python string may contain an unpaired surrogate, which is not valid in the timeline's JSON.
    return text[:TEXT_CHARACTERS_MAX].encode(errors="replace").decode()


class StepLog:
    """The most recent marks and faults of the current timeline."""

    def __init__(self, previous: StepLog | None = None) -> None:
        """Starts a timeline. Spans that are still active are carried over from ``previous``."""
        self.began_ns = clock.monotonic_ns()
        self._began_at = clock.unix_time()
        self._events: deque[dict[str, Any]] = deque(maxlen=STEPS_MAX)
        self._spans: deque[FaultSpan] = deque(previous.active_spans() if previous else [], maxlen=STEPS_MAX)
        self._count = len(self._spans)

    def active_spans(self) -> list[FaultSpan]:
        """Returns the spans that have neither ended nor been used up."""
        now_ns = clock.monotonic_ns()
        return [span for span in list(self._spans) if span.ended_ns is None and span.last_active_ns(now_ns) == now_ns]

    def add(self, kind: str, text: str, **fields: object) -> dict[str, Any]:
        """Records an event at the current time, and returns it. Fields that are empty or false are omitted."""
        at_us = (clock.monotonic_ns() - self.began_ns) // 1000
        given = {name: value for name, value in fields.items() if value}
        event = {"kind": kind, "at_us": at_us, "text": _sanitize_text(text), **given}
        self._events.append(event)
        self._count += 1
        return event

    def begin_span(
        self,
        text: str,
        seed_line: str | None = None,
        used_up_after_us: Callable[[], int | None] | None = None,
        began_ns: int | None = None,
    ) -> FaultSpan:
        """Records a fault that is active until ``end`` is called on the returned span."""
        span = FaultSpan(text, seed_line, used_up_after_us, began_ns or clock.monotonic_ns())
        self._spans.append(span)
        self._count += 1
        return span

    def seed_lines(self) -> list[str]:
        """Returns the seeds of the random faults on this timeline, oldest first."""
        return [span.seed_line for span in list(self._spans) if span.seed_line is not None]

    @contextmanager
    def fault(self, text: str, nodes: Sequence[int]) -> Iterator[None]:
        """Records the fault that the ``with`` block injects, or only a mark if the block raises ``ChronikError``."""
        event = self.add("fault", text, nodes=nodes)
        try:
            yield
        except ChronikError as error:
            event.pop("nodes", None)
            event.update(kind="mark", text=f"{event['text']} failed: {type(error).__name__}")
            raise

    def merge_events(self, node_events: str, logs: Mapping[int, Sequence[LogRecord]]) -> str:
        """Returns the whole timeline as JSON lines.

        It combines the events of the nodes, the marks and faults, and the lines that were logged since the timeline
        began. The first line of ``node_events`` is the header.
        """
        first, _, others = node_events.partition("\n")
        events = [*self._events, *(span.event(self.began_ns) for span in list(self._spans))]
        header = json.loads(first) | {"unix_ms": round(self._began_at * 1000)}
        header["changes_left_out"] += self._count - len(events)
        for node, lines in logs.items():
            for line in lines:
                if (at_us := round((line.at_ms / 1000 - self._began_at) * 1e6)) >= 0:
                    events.append({"kind": "log", "at_us": at_us, "node": node, "level": line.level, "text": line.text})
        return "".join(json.dumps(event) + "\n" for event in [header, *events]) + others
