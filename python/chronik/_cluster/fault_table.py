"""The faults that are in effect in one run of a cluster. This module only keeps state; ``faults`` applies it.

A fault gives a setting to one or more parts: an isolation, for example, cuts two directions of each link of a node. A
part has the setting of its newest fault, and is healthy without one. Faults can therefore end in any order.
"""

import itertools
import threading
from collections.abc import Callable, Iterable
from typing import Any, Final, NamedTuple

from .steps import FaultSpan

FAULTS_MAX: Final = 4096
# The attribute of an exception that lists the faults of each table. It holds plain data, so the exception can still be
# pickled, and it is discarded with an exception that is caught.
_NOTED_FAULTS: Final = "_chronik_faults"
_table_ids = itertools.count()


class Part(NamedTuple):
    """One thing that a fault affects. ``key`` identifies it, as the IDs of two nodes identify a link."""

    kind: Any  # a `faults.Kind`
    key: tuple[Any, ...] = ()


class Entry:
    """One injected fault.

    Attributes:
        text: The description for messages and the timeline.
        settings: The setting of each part that it still affects. ``None`` makes a part healthy despite older faults.
        span: Shows it on the timeline while it has an effect.
        has_span: False for the faults of nodes, because the timeline shows the states of nodes.
        is_used_up: For an interception, returns whether it has ended by itself, as one with ``times`` does.
    """

    def __init__(
        self, text: str, settings: dict[Part, Any], is_used_up: Callable[[], bool] | None = None, has_span: bool = True
    ) -> None:
        """Creates a fault that is not in a table yet."""
        self.text, self.settings, self.has_span = text, settings, has_span
        self.is_interception = is_used_up is not None
        self.is_used_up = is_used_up or (lambda: False)
        self.span: FaultSpan | None = None


class FaultTable:
    """The faults in the order of their injection. Any thread may call its methods.

    Attributes:
        id: Identifies the table in the result of :func:`noted_faults`.
        deferred: The parts whose faults have ended, but which other faults keep from becoming healthy.
    """

    def __init__(self) -> None:
        """Starts without faults."""
        # Reentrant, because a signal handler may end a fault.
        self._lock = threading.RLock()
        self._entries: list[Entry] = []
        self.id = next(_table_ids)
        self.deferred: set[Part] = set()

    def add(self, entry: Entry) -> None:
        """Adds the newest fault. At the limit, the faults that no longer have an effect are forgotten."""
        with self._lock:
            self._entries.append(entry)
            if len(self._entries) > FAULTS_MAX:
                newest = {part: other for other in self._entries for part in other.settings}
                for other in self._entries:
                    if other.is_used_up() or all(newest[part] is not other for part in other.settings):
                        other.settings.clear()
                self._drop_ended()

    def newest_settings(self) -> dict[Part, Any]:
        """Returns the setting of each part that a fault affects."""
        with self._lock:
            return {part: setting for entry in self._entries for part, setting in entry.settings.items()}

    def settings(self, parts: Iterable[Part]) -> dict[Part, Any]:
        """Returns the setting that each of the parts must have, which is ``None`` for a healthy one."""
        newest = self.newest_settings()
        return {part: newest.get(part) for part in parts}

    def texts(self) -> list[str]:
        """Describes the faults of nodes, and the other faults that have an effect."""
        with self._lock:
            shown = [entry for entry in self._entries if entry.span or not entry.has_span]
        return [entry.text for entry in shown if not entry.is_interception]

    def all_texts(self) -> list[str]:
        """Like :meth:`texts`, but also describes the active interceptions."""
        with self._lock:
            entries = [entry for entry in self._entries if entry.is_interception and entry.settings]
        return [*self.texts(), *(f"interception of {entry.text}" for entry in entries if not entry.is_used_up())]

    def note_on(self, error: BaseException | None) -> None:
        """Stores the faults in an exception that is about to end some of them. The innermost block decides."""
        if error is not None and (texts := self.all_texts()):
            vars(error).setdefault(_NOTED_FAULTS, {}).setdefault(self.id, texts)

    def release(self, selects: Callable[[Entry, Part], bool]) -> list[tuple[Entry, Part, Any]]:
        """Ends the effect of faults on the selected parts, and returns what it has removed."""
        with self._lock:
            selected = [(entry, part) for entry in self._entries for part in entry.settings if selects(entry, part)]
            return [(entry, part, entry.settings.pop(part)) for entry, part in selected]

    def restore(self, released: Iterable[tuple[Entry, Part, Any]]) -> None:
        """Reverses :meth:`release`, so that a fault that could not be ended stays active."""
        with self._lock:
            for entry, part, setting in released:
                entry.settings[part] = setting
                if entry not in self._entries:
                    self._entries.append(entry)

    def update_spans(self, begin_span: Callable[[str], FaultSpan]) -> None:
        """Makes the timeline show exactly the faults that have an effect, and drops those that have ended."""
        with self._lock:
            newest = self.newest_settings()
            for entry in self._entries:
                has_effect = any(value is not None and newest[part] == value for part, value in entry.settings.items())
                if has_effect and entry.has_span:
                    entry.span = entry.span or begin_span(entry.text)
                elif entry.span is not None:
                    entry.span.end()
                    entry.span = None
            self._drop_ended()

    def _drop_ended(self) -> None:
        for entry in self._entries:
            if not entry.settings and entry.span is not None:
                entry.span.end()
        self._entries = [entry for entry in self._entries if entry.settings]


def noted_faults(error: BaseException | None) -> dict[int, list[str]]:
    """Returns the faults that were in effect when an exception, or one in its group, was raised, by table id."""
    if error is None:
        return {}
    noted = dict(vars(error).get(_NOTED_FAULTS, {}))
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            for id, texts in noted_faults(member).items():
                noted[id] = list(dict.fromkeys([*noted.get(id, []), *texts]))
    return noted
