"""The kinds of faults. Injecting or ending one changes a cluster's ``FaultTable``, and the engine follows the table."""

import enum
import warnings
from collections.abc import Callable, Collection
from contextlib import ExitStack
from typing import Any, Literal, NamedTuple

from .. import _chronik
from ..errors import ChronikWarning
from .fault_table import Entry, Part
from .runtime import Runtime

type Key = tuple[Any, ...]
type Settings = dict[Key, Any]
type Apply = Callable[[Runtime, Settings], None]


class Rules(NamedTuple):
    """How the faults of one kind begin and end.

    Attributes:
        affects: ``heal()`` ends the faults of disks and links. Except for clients, a key consists of node IDs.
        apply: Gives the engine the settings by their keys. A setting of ``None`` ends the fault.
        outage: The setting that makes the node or the link unusable, if there is one.
        is_lag: Whether the other settings only slow replicas down, as a test of follower reads arranges.
        on_reset: Whether ``reset()`` ends the fault, keeps it, or forgets it because the engine's reset ends it.
        stage: Faults that end together do so in rising stages, because ending one may need a working majority.
        is_blocked: Whether other faults keep it from ending. It then ends with the last of them.
        after_end: Runs after a fault has ended, with the keys that it affected.
    """

    affects: Literal["clients", "disk", "link", "node"]
    apply: Apply
    outage: object = None
    is_lag: bool = False
    on_reset: Literal["end", "keep", "forget"] = "end"
    stage: int = 0
    is_blocked: Callable[[Runtime], bool] = lambda _: False
    after_end: Callable[[Runtime, list[Key]], None] = lambda *_: None


def _each(call: Callable[[_chronik.Cluster, Key, Any], None]) -> Apply:
    """Applies settings with one call of the engine per key."""

    def apply(runtime: Runtime, settings: Settings) -> None:
        for key, setting in settings.items():
            call(runtime.running_engine(), key, setting)

    return apply


def _set_cuts(runtime: Runtime, settings: Settings) -> None:
    # All links change at the same instant.
    for is_cut in {bool(setting) for setting in settings.values()}:
        links = [link for link, setting in settings.items() if bool(setting) == is_cut]
        runtime.running_engine().set_links_cut(links, is_cut)


def _set_quotas(runtime: Runtime, settings: Settings) -> None:
    # One request per client or user, so that its rates are accepted or rejected together.
    for client_id, user in {key[:2] for key in settings}:
        rates = {key[2]: rate for key, rate in settings.items() if key[:2] == (client_id, user)}
        runtime.running_engine().set_quota(client_id, user, rates)


def _end_throttling(runtime: Runtime, keys: list[Key]) -> None:
    for client_id, user in {key[:2] for key in keys}:
        runtime.running_engine().end_throttling(client_id, user)


def _thaw_nodes(runtime: Runtime, settings: Settings) -> None:
    for (node,), is_frozen in settings.items():
        if not is_frozen and runtime.running_engine().node(node).is_running:
            set_frozen(runtime, node, False)


def _restart_nodes(runtime: Runtime, settings: Settings) -> None:
    for (node,), is_stopped in settings.items():
        if not is_stopped and not runtime.running_engine().node(node).is_running:
            restart(runtime, node)
            if runtime.faults.newest_settings().get(Part(Kind.FREEZE, (node,))):
                set_frozen(runtime, node, True)


def _readmit_nodes(runtime: Runtime, settings: Settings) -> None:
    for (node,), is_wiped in settings.items():
        # `has_vote` is no guide here: it is true until the node has learned that its disk was replaced.
        if not is_wiped and runtime.running_engine().node(node).is_running:
            readmit(runtime, node)


def _outages(runtime: Runtime) -> list[set[int]]:
    """Returns the nodes and the links that are unusable, and not only slow."""
    parts = [part for part, setting in runtime.faults.newest_settings().items() if _is_outage(part.kind, setting)]
    return [set(part.key) for part in parts if set(part.key) <= runtime.nodes.keys()]


def _lacks_majority(runtime: Runtime) -> bool:
    table, outages = runtime.faults, _outages(runtime)
    wiped = [part.key for part in (*table.newest_settings(), *table.deferred) if part.kind is Kind.VOTE]
    up = [node for node in runtime.nodes if {node} not in outages and (node,) not in wiped]
    return not any(2 * sum({node, other} not in outages for other in up) > len(runtime.nodes) for node in up)


class Kind(enum.Enum):
    """What a fault affects. The order of the members means nothing."""

    DISK = Rules(
        "disk",
        _each(lambda engine, key, us: engine.delay_syncs(key[0], None if us == "stalled" else us or 0)),
        outage="stalled",
        is_lag=True,
    )
    BANDWIDTH = Rules("link", _each(lambda engine, key, bps: engine.limit_bandwidth(key[0], key[1], bps)), is_lag=True)
    DELAY = Rules(
        "link", _each(lambda engine, key, ms: engine.delay(key[0], key[1], ms or 0)), is_lag=True, on_reset="keep"
    )
    LOSS = Rules(
        "link", _each(lambda engine, key, p: engine.drop_ratio(key[0], key[1], p or 0.0)), outage=1, on_reset="keep"
    )
    CUT = Rules("link", _set_cuts, outage=True, on_reset="keep")

    # These four begin in the methods of `Node` and `Cluster`, because a node, for example, can stop in several ways.
    INTERCEPTION = Rules("clients", _each(lambda _, key, __: key[0].remove()), on_reset="forget")
    FREEZE = Rules("node", _thaw_nodes, outage=True, on_reset="forget", stage=1)
    STOP = Rules("node", _restart_nodes, outage=True, on_reset="forget", stage=2)
    # A readmission may need any node, because partitions have different replicas.
    VOTE = Rules("node", _readmit_nodes, on_reset="forget", stage=3, is_blocked=lambda runtime: any(_outages(runtime)))

    CERTIFICATE = Rules(
        "clients", _each(lambda engine, _, name: engine.use_certificate(name or "valid")), on_reset="forget"
    )
    QUOTA = Rules(
        "clients", _set_quotas, on_reset="forget", stage=4, is_blocked=_lacks_majority, after_end=_end_throttling
    )


def inject(runtime: Runtime, text: str, kind: Kind, settings: Settings) -> Entry:
    """Gives settings to parts of one kind, by their keys. A fault that the engine rejects leaves no trace."""
    runtime.running_engine()
    entry = Entry(text, {Part(kind, key): setting for key, setting in settings.items()})
    is_outage = any(_is_outage(kind, setting) for setting in settings.values())
    runtime.announce_fault(text, prepares=kind.value.is_lag and not is_outage)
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
        for kind in sorted(Kind, key=lambda kind: kind.value.stage, reverse=True):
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


def _is_outage(kind: Kind, setting: object) -> bool:
    return setting is not None and setting == kind.value.outage


def _end_kind(runtime: Runtime, kind: Kind, selects: Callable[[Entry, Part], bool]) -> None:
    released = runtime.faults.release(lambda entry, part: part.kind == kind and selects(entry, part))
    deferred = {part for part in list(runtime.faults.deferred) if part.kind == kind}
    parts = list(dict.fromkeys([*(part for _, part, _ in released), *deferred]))
    if not parts:
        return
    for text in dict.fromkeys(entry.text for entry, _, _ in released if entry.has_span and not entry.is_interception):
        runtime.announce_fault(f"end of the {text}", prepares=True)
    if kind.value.is_blocked(runtime):
        # The call that ends the last fault in the way completes this.
        runtime.faults.deferred.update(parts)
        return
    runtime.faults.deferred -= deferred
    try:
        _synchronize(runtime, kind, parts)
    except Exception:
        runtime.faults.restore(released)
        raise
    kind.value.after_end(runtime, [part.key for part in parts])


def _synchronize(runtime: Runtime, kind: Kind, parts: list[Part]) -> None:
    """Applies the table's settings of these parts, again if another thread has changed them in the meantime.

    A lock would not do, because a call can wait for a majority that only another thread's call brings back.
    """
    runtime.running_engine()
    # A part whose node was removed needs no call.
    parts = [part for part in parts if kind.value.affects == "clients" or set(part.key) <= runtime.nodes.keys()]
    applied = None
    while (settings := runtime.faults.settings(parts)) != applied:
        kind.value.apply(runtime, {part.key: setting for part, setting in settings.items()})
        applied = settings
