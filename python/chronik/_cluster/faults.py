"""Injects and ends faults: changes a cluster's ``FaultTable``, and makes the engine agree with it."""

import warnings
from collections.abc import Callable, Collection
from contextlib import ExitStack
from typing import Any

from ..errors import ChronikWarning
from .fault_table import Entry, Kind, Part
from .runtime import Runtime

_KINDS_OF_NODES_AND_LINKS = (Kind.DISK, Kind.BANDWIDTH, Kind.DELAY, Kind.LOSS, Kind.FREEZE, Kind.STOP, Kind.VOTE)


def inject(runtime: Runtime, text: str, kind: Kind, settings: dict[tuple[Any, ...], Any]) -> Entry:
    """Gives settings to parts of one kind, by their keys. A fault that the engine rejects leaves no trace."""
    runtime.running_engine()
    entry = Entry(text, {Part(kind, key): setting for key, setting in settings.items()})
    runtime.announce_fault(text, prepares=_is_lag(entry))
    runtime.faults.add(entry)
    try:
        _synchronize(runtime, kind, list(entry.settings))
    except Exception:
        runtime.faults.release(lambda other, _: other is entry)
        raise
    finally:
        runtime.faults.update_spans(runtime.steps.begin_span)
    return entry


def end(runtime: Runtime, selects: Callable[[Entry, Part], bool]) -> None:
    """Ends the effect of faults on the selected parts. If one kind cannot be ended, the others still are."""
    with ExitStack() as steps:
        steps.callback(lambda: runtime.faults.update_spans(runtime.steps.begin_span))
        for kind in reversed(Kind):
            steps.callback(_end_kind, runtime, kind, selects)


def forget(runtime: Runtime, kinds: Collection[Kind], node: int | None = None) -> None:
    """Records that a call such as ``restart()`` has ended the faults of these kinds, at one node or everywhere."""

    def selects(part: Part) -> bool:
        return part.kind in kinds and (node is None or part.key == (node,))

    runtime.faults.release(lambda _, part: selects(part))
    runtime.faults.deferred -= {part for part in list(runtime.faults.deferred) if selects(part)}
    # This ends no fault, but completes the endings that those faults have deferred.
    end(runtime, lambda *_: False)


def restart(runtime: Runtime, node: int) -> None:
    """Starts a stopped node."""
    with runtime.inject_fault(f"restart of node {node}", node) as engine:
        engine.restart(node)


def set_frozen(runtime: Runtime, node: int, is_frozen: bool) -> None:
    """Pauses or resumes a running node."""
    with runtime.inject_fault(f"{'freeze' if is_frozen else 'thaw'} of node {node}", node) as engine:
        (engine.freeze if is_frozen else engine.thaw)(node)


def readmit(runtime: Runtime, node: int) -> None:
    """Makes a wiped node a voter again, and warns of the partitions that were lost with its disk."""
    with runtime.inject_fault(f"readmission of node {node}", node) as engine:
        lost_partitions = engine.readmit(node)
    if lost_partitions:
        warnings.warn(lost_partitions, ChronikWarning, stacklevel=3)


def _is_lag(entry: Entry) -> bool:
    """Whether a fault only slows replicas down, as a test of follower reads arranges."""
    return entry.last_kind in (Kind.DISK, Kind.BANDWIDTH, Kind.DELAY) and "stalled" not in entry.settings.values()


def _end_kind(runtime: Runtime, kind: Kind, selects: Callable[[Entry, Part], bool]) -> None:
    released = runtime.faults.release(lambda entry, part: part.kind == kind and selects(entry, part))
    deferred = {part for part in list(runtime.faults.deferred) if part.kind == kind}
    parts = list(dict.fromkeys([*(part for _, part, _ in released), *deferred]))
    if not parts:
        return
    if kind != Kind.INTERCEPTION:
        for text in dict.fromkeys(entry.text for entry, _, _ in released if entry.has_span):
            runtime.announce_fault(f"end of the {text}", prepares=True)
    if runtime.faults.blocks(kind, runtime.nodes):
        # The call that ends the last fault in the way completes this.
        runtime.faults.deferred.update(parts)
        return
    runtime.faults.deferred -= deferred
    try:
        _synchronize(runtime, kind, parts)
    except Exception:
        runtime.faults.restore(released)
        raise
    if kind == Kind.QUOTA:
        for client_id, user in {part.key[:2] for part in parts}:
            runtime.running_engine().end_throttling(client_id, user)


def _synchronize(runtime: Runtime, kind: Kind, parts: list[Part]) -> None:
    """Applies the table's settings of these parts, again if another thread has changed them in the meantime.

    A lock would not do, because a call can wait for a majority that only another thread's call brings back.
    """
    applied = None
    while (settings := runtime.faults.settings(parts)) != applied:
        _apply(runtime, kind, {part.key: setting for part, setting in settings.items()})
        applied = settings


def _apply(runtime: Runtime, kind: Kind, settings: dict[tuple[Any, ...], Any]) -> None:
    engine = runtime.running_engine()
    if kind == Kind.CUT:
        # All links change at the same instant. One whose node was removed needs no call, like the parts below.
        for is_cut in {bool(setting) for setting in settings.values()}:
            links = [(key[0], key[1]) for key, setting in settings.items() if bool(setting) == is_cut]
            engine.set_links_cut([link for link in links if set(link) <= runtime.nodes.keys()], is_cut)
        return
    if kind == Kind.QUOTA:
        # One request per client or user, so that its rates are accepted or rejected together.
        for entity in {key[:2] for key in settings}:
            rates = {key[2]: rate for key, rate in settings.items() if key[:2] == entity}
            engine.set_quota(entity[0], entity[1], rates)
        return
    for key, setting in settings.items():
        if kind not in _KINDS_OF_NODES_AND_LINKS or set(key) <= runtime.nodes.keys():
            _apply_to_part(runtime, kind, key, setting)


def _apply_to_part(runtime: Runtime, kind: Kind, key: tuple[Any, ...], setting: Any) -> None:
    engine = runtime.running_engine()
    match kind:
        case Kind.INTERCEPTION:
            key[0].remove()
        case Kind.CERTIFICATE:
            engine.use_certificate(setting or "valid")
        case Kind.DISK:
            engine.delay_syncs(key[0], None if setting == "stalled" else setting or 0)
        case Kind.BANDWIDTH:
            engine.limit_bandwidth(key[0], key[1], setting)
        case Kind.DELAY:
            engine.delay(key[0], key[1], setting or 0)
        case Kind.LOSS:
            engine.drop_ratio(key[0], key[1], setting or 0.0)
        case Kind.FREEZE if not setting and engine.node(key[0]).is_running:
            set_frozen(runtime, key[0], False)
        case Kind.STOP if not setting and not engine.node(key[0]).is_running:
            restart(runtime, key[0])
            if any(runtime.faults.settings([Part(Kind.FREEZE, key)]).values()):
                set_frozen(runtime, key[0], True)
        case Kind.VOTE if not setting and engine.node(key[0]).is_running:
            # `has_vote` is no guide here: it is true until the node has learned that its disk was replaced.
            readmit(runtime, key[0])
