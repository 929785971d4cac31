"""The faults that are in effect in one run of a cluster. This module only keeps state; ``faults`` applies it.

A fault gives a setting to one or more parts: an isolation, for example, cuts two directions of each link of a node. A
part has the setting of its newest fault, and is healthy without one. Faults can therefore end in any order.
"""

import enum
import itertools
import threading
from collections.abc import Callable, Collection, Iterable
from typing import Any, Final, NamedTuple

from .steps import FaultSpan

FAULTS_MAX: Final = 4096
# The attribute of an exception that lists the faults of each table. It holds plain data, so the exception can still be
# pickled, and it is discarded with an exception that is caught.
_NOTED_FAULTS: Final = "_chronik_faults"
_table_ids = itertools.count()


class Kind(enum.IntEnum):
    """What a fault affects. Faults end in this order, because ending a later kind may need a working majority."""

    INTERCEPTION = enum.auto()
    CERTIFICATE = enum.auto()
    DISK = enum.auto()
    BANDWIDTH = enum.auto()
    DELAY = enum.auto()
    LOSS = enum.auto()
    CUT = enum.auto()
    FREEZE = enum.auto()
    STOP = enum.auto()
    VOTE = enum.auto()
    QUOTA = enum.auto()


class Part(NamedTuple):
    """One thing that a fault affects. ``key`` identifies it, as the IDs of two nodes identify a link."""

    kind: Kind
    key: tuple[Any, ...] = ()


class Entry:
    """One injected fault.

    Attributes:
        text: The description for messages and the timeline.
        settings: The setting of each part that it still affects. ``None`` makes a part healthy despite older faults.
        span: Shows it on the timeline while it has an effect.
        has_span: False for the faults of nodes, because the timeline shows the states of nodes.
        is_used_up: Returns whether it has ended by itself, as an interception with ``times`` does.
    """

    def __init__(self, text: str, settings: dict[Part, Any], is_used_up: Callable[[], bool] = lambda: False) -> None:
        """Creates a fault that is not in a table yet."""
        self.text, self.settings, self.is_used_up = text, settings, is_used_up
        self.last_kind = max((part.kind for part in settings), default=Kind.INTERCEPTION)
        self.has_span = self.last_kind not in (Kind.FREEZE, Kind.STOP, Kind.VOTE)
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

    def settings(self, parts: Iterable[Part]) -> dict[Part, Any]:
        """Returns the setting that each of the parts must have, which is ``None`` for a healthy one."""
        newest = self._newest_settings()
        return {part: newest.get(part) for part in parts}

    def texts(self) -> list[str]:
        """Describes the faults of nodes, and the other faults that have an effect."""
        with self._lock:
            shown = [entry for entry in self._entries if entry.span or not entry.has_span]
        return [entry.text for entry in shown if entry.last_kind != Kind.INTERCEPTION]

    def all_texts(self) -> list[str]:
        """Like :meth:`texts`, but also describes the active interceptions."""
        with self._lock:
            entries = [entry for entry in self._entries if entry.last_kind == Kind.INTERCEPTION and entry.settings]
        return [*self.texts(), *(f"interception of {entry.text}" for entry in entries if not entry.is_used_up())]

    def note_on(self, error: BaseException | None) -> None:
        """Stores the faults in an exception that is about to end some of them. The innermost block decides."""
        if error is not None and (texts := self.all_texts()):
            vars(error).setdefault(_NOTED_FAULTS, {}).setdefault(self.id, texts)

    def blocks(self, kind: Kind, nodes: Collection[int]) -> bool:
        """Whether faults keep the cluster from restoring a part of this kind.

        Removing a quota needs a majority of the nodes. A readmission may need any node, because partitions differ.
        """
        outages = [part for part, setting in self._newest_settings().items() if _is_outage(part.kind, setting)]
        keys = [set(part.key) for part in outages if set(part.key) <= set(nodes)]
        if kind != Kind.QUOTA:
            return kind == Kind.VOTE and bool(keys)
        wiped = [part.key for part in (*self._newest_settings(), *self.deferred) if part.kind == Kind.VOTE]
        up = [node for node in nodes if {node} not in keys and (node,) not in wiped]
        return not any(2 * sum({node, other} not in keys for other in up) > len(nodes) for node in up)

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
            newest = self._newest_settings()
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

    def _newest_settings(self) -> dict[Part, Any]:
        with self._lock:
            return {part: setting for entry in self._entries for part, setting in entry.settings.items()}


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


def _is_outage(kind: Kind, setting: Any) -> bool:
    """Whether a setting makes a node or a link unusable, and not only slow."""
    is_total = (kind, setting) in ((Kind.DISK, "stalled"), (Kind.LOSS, 1))
    return is_total or kind in (Kind.CUT, Kind.FREEZE, Kind.STOP)
