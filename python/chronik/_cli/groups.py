"""``chronik groups``: lists, describes, resets and deletes consumer groups."""

from argparse import Namespace

from .._common.counts import format_count
from .._kafka.client.brokers import Brokers, require_partitions
from .._kafka.client.coordinator import GroupState, commit, delete_group, group_names, read_group
from .._kafka.client.offsets import Offsets, TopicPartition, list_available_offsets, resolve_position
from .._kafka.client.progress import partition_lag
from .._kafka.protocol.messages import EARLIEST, LATEST, FieldDict
from ..errors import ChronikError, KafkaError, NotFoundError
from .failures import format_error
from .terminal import Progress, confirm, format_table, print_notice, print_result

# The lag in each partition of a group's topics, sorted. It is None if the partition is unavailable.
type _Lags = dict[TopicPartition, int | None]


def list_group_names(brokers: Brokers) -> list[str]:
    """Returns the sorted names of the groups on all brokers."""

    def attempt() -> list[str]:
        brokers.metadata([])
        return sorted({name for node in brokers.nodes for name in group_names(brokers, node)})

    return brokers.retry(attempt)


def list_all(brokers: Brokers, options: Namespace) -> None:
    """Prints one row per group, with its type, state, member count and total lag."""
    names = [name for name in list_group_names(brokers) if options.search in name]
    states = []
    with Progress("reading", "group", len(names)) as progress:
        for done, name in enumerate(names):
            progress.show(done)
            try:
                states.append(read_group(brokers, name))
            except KafkaError as error:
                print_notice(f"skipped a group: {format_error(error)}")
    _, all_lags = _read_lags(brokers, states)
    rows = list(map(_summary_row, states, all_lags, strict=True))
    print_result(options.json, rows, format_table(rows, "name", "type", "state", "members", "lag"))


def describe(brokers: Brokers, options: Namespace) -> None:
    """Prints the members of a group, and its committed offset and lag in each partition."""
    state = read_group(brokers, options.group)
    group = state.group
    if group.state == "Dead" and not state.offsets:
        raise NotFoundError(f"group {group.name!r} does not exist; list the groups with `chronik groups`")
    ends, (lags,) = _read_lags(brokers, [state])
    offsets = [
        {
            "topic": key[0],
            "partition": key[1],
            "committed": state.offsets.get(key),
            "end_offset": ends.get(key),
            "lag": lags[key],
            "clients": [member.client_id for member in group.members if key in member.partitions],
        }
        for key in lags
    ]
    members = [
        {
            "member": member.member_id,
            "client": member.client_id,
            "host": member.host,
            "partitions": len(member.partitions),
            "assignment": [
                {"topic": topic, "partition": partition_id} for topic, partition_id in sorted(member.partitions)
            ],
        }
        for member in group.members
    ]
    summary = _summary_row(state, lags)
    lag = "unknown" if summary["lag"] is None else f"{summary['lag']:,}"
    lines = [f"group {group.name} ({group.type}): {group.state}, {format_count(len(members), 'member')}, lag {lag}"]
    if offsets:
        lines += ["", *format_table(offsets, "topic", "partition", "committed", "end_offset", "lag", "clients")]
    if members:
        lines += ["", *format_table(members, "client", "host", "partitions", "member")]
    print_result(options.json, summary | {"members": members, "offsets": offsets}, lines)
    if any((each or 0) < 0 for each in lags.values()):
        print_notice("a negative lag is a committed offset beyond the end; correct it with `chronik groups reset`")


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
        keys += [(topic, partition_id) for partition_id in options.partitions or partitions]
    offsets = resolve_position(brokers, keys, options.to)
    if not options.dry_run:
        state.require_empty()
        commit(brokers, state.group, offsets)
    rows = [
        {"topic": key[0], "partition": key[1], "old_offset": state.offsets.get(key), "new_offset": offset}
        for key, offset in offsets.items()
    ]
    print_result(options.json, rows, format_table(rows, "topic", "partition", "old_offset", "new_offset"))
    if options.dry_run:
        print_notice("nothing was changed (--dry-run)")


def delete(brokers: Brokers, options: Namespace) -> None:
    """Deletes groups and their committed offsets, after confirmation."""
    if not (options.yes or confirm(f"Delete {', '.join(options.groups)} and all committed offsets?")):
        raise ChronikError("nothing was deleted")
    for name in options.groups:
        delete_group(brokers, name)
        print_result(options.json, {"name": name, "deleted": True}, [f"deleted group {name}"])


def _read_lags(brokers: Brokers, states: list[GroupState]) -> tuple[Offsets, list[_Lags]]:
    """Returns the end offsets of the groups' topics, and the lags of each group."""
    topics = [{topic for topic, _ in state.offsets} | state.group.topics for state in states]
    # A topic that is missing, or that the user may not describe, has no partitions in the response.
    described = brokers.retry(lambda: brokers.metadata(set().union(*topics)))["topics"]
    counts = {topic["name"]: len(topic["partitions"]) for topic in described}
    keys = [
        sorted({*state.offsets, *((topic, number) for topic in own for number in range(counts.get(topic, 0)))})
        for state, own in zip(states, topics, strict=True)
    ]
    ends = list_available_offsets(brokers, set().union(*keys), LATEST)
    starts = list_available_offsets(brokers, ends, EARLIEST)
    return ends, [
        {key: partition_lag(state, key, starts[key], ends[key]) if key in starts else None for key in own}
        for state, own in zip(states, keys, strict=True)
    ]


def _summary_row(state: GroupState, lags: _Lags) -> FieldDict:
    group, known = state.group, [max(0, lag) for lag in lags.values() if lag is not None]
    # The total lag is unknown if the lag of any partition is, because a partial sum would understate it.
    lag = sum(known) if known and len(known) == len(lags) else None
    return {"name": group.name, "type": group.type, "state": group.state, "members": len(group.members), "lag": lag}
