"""``chronik groups``: lists, describes, resets and deletes consumer groups."""

from __future__ import annotations

from argparse import Namespace

from .._kafka.client.brokers import Brokers, require_partitions
from .._kafka.client.coordinator import GroupState, commit, delete_group, group_names, read_group
from .._kafka.client.offsets import Offsets, known_offsets, resolve
from .._kafka.protocol.messages import LATEST, FieldDict
from ..errors import ChronikError, KafkaError, NotFoundError
from .failures import explain
from .terminal import Progress, confirm, counted, note, report, table


def all_names(brokers: Brokers) -> list[str]:
    """The groups of all brokers."""

    def attempt() -> list[str]:
        brokers.metadata([])
        return sorted({name for node in brokers.nodes for name in group_names(brokers, node)})

    return brokers.retry(attempt)


def list_all(brokers: Brokers, options: Namespace) -> None:
    """A row for each group."""
    names = [name for name in all_names(brokers) if options.search in name]
    states = []
    with Progress("reading", "group", len(names)) as progress:
        for done, name in enumerate(names):
            progress.show(done)
            try:
                states.append(read_group(brokers, name))
            except KafkaError as error:
                note(f"skipped a group: {explain(error)}")
    ends = known_offsets(brokers, {key for state in states for key in state.offsets}, LATEST)
    rows = [_summary(state, ends) for state in states]
    report(options.json, rows, table(rows, "name", "type", "state", "members", "lag"))


def describe(brokers: Brokers, options: Namespace) -> None:
    """The partitions of a group with their lag, and its members."""
    state = read_group(brokers, options.group)
    group = state.group
    if group.state == "Dead" and not state.offsets:
        raise NotFoundError(f"group {group.name!r} does not exist; list the groups with `chronik groups`")
    keys = sorted(set(state.offsets).union(*(member.partitions for member in group.members)))
    ends = known_offsets(brokers, keys, LATEST)
    lags = _lags(state, ends)
    offsets = [
        {
            "topic": key[0],
            "partition": key[1],
            "committed": state.offsets.get(key),
            "end_offset": ends.get(key),
            "lag": lags.get(key),
            "clients": [member.client_id for member in group.members if key in member.partitions],
        }
        for key in keys
    ]
    members = [
        {
            "member": member.member_id,
            "client": member.client_id,
            "host": member.host,
            "partitions": len(member.partitions),
            "assignment": [{"topic": topic, "partition": number} for topic, number in sorted(member.partitions)],
        }
        for member in group.members
    ]
    summary = _summary(state, ends)
    lag = "unknown" if summary["lag"] is None else f"{summary['lag']:,}"
    lines = [f"group {group.name} ({group.type}): {group.state}, {counted(len(members), 'member')}, lag {lag}"]
    if offsets:
        lines += ["", *table(offsets, "topic", "partition", "committed", "end_offset", "lag", "clients")]
    if members:
        lines += ["", *table(members, "client", "host", "partitions", "member")]
    report(options.json, summary | {"members": members, "offsets": offsets}, lines)


def reset(brokers: Brokers, options: Namespace) -> None:
    """Resets the offsets of a group, and shows the old and new offsets."""
    state = read_group(brokers, options.group)
    topics = sorted(set(options.topics) or {topic for topic, _ in state.offsets})
    if not topics:
        raise NotFoundError(f"group {options.group!r} has no committed offsets; check its name, or use --topic")
    keys = []
    for topic in topics:
        partitions = brokers.partitions(topic)
        require_partitions(topic, options.partitions, len(partitions))
        keys += [(topic, number) for number in options.partitions or partitions]
    offsets = resolve(brokers, keys, options.to)
    if not options.dry_run:
        state.require_empty()
        commit(brokers, state.group, offsets)
    rows = [
        {"topic": key[0], "partition": key[1], "old_offset": state.offsets.get(key), "new_offset": offset}
        for key, offset in offsets.items()
    ]
    report(options.json, rows, table(rows, "topic", "partition", "old_offset", "new_offset"))
    if options.dry_run:
        note("nothing was changed (--dry-run)")


def delete(brokers: Brokers, options: Namespace) -> None:
    """Deletes groups."""
    if not (options.yes or confirm(f"Delete {', '.join(options.groups)} and all committed offsets?")):
        raise ChronikError("nothing was deleted")
    for name in options.groups:
        delete_group(brokers, name)
        report(options.json, {"name": name, "deleted": True}, [f"deleted group {name}"])


def _lags(state: GroupState, ends: Offsets) -> Offsets:
    return {key: max(0, ends[key] - offset) for key, offset in state.offsets.items() if key in ends} | state.lags


def _summary(state: GroupState, ends: Offsets) -> FieldDict:
    group, lags = state.group, _lags(state, ends)
    # A partial sum would understate the lag.
    lag = sum(lags.values()) if lags and len(lags) == len(state.offsets) else None
    return {"name": group.name, "type": group.type, "state": group.state, "members": len(group.members), "lag": lag}
