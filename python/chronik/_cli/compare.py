"""``chronik cluster compare``: prints what differs between two clusters, and fails if anything does."""

import contextlib
import sys
from argparse import Namespace
from collections.abc import Iterator, Sequence

from .._common.counts import format_count
from .._compare.differences import EXISTS, Difference, find_differences
from .._compare.inventory import PARTS
from .._compare.reading import ClusterReader
from .._compare.selection import Names, Selection
from .._kafka.client.brokers import Brokers
from .._kafka.exceptions import SettingsError
from ..errors import ChronikError, NotFoundError
from . import limits
from .failures import UsageError, format_error
from .properties import load_target_settings
from .terminal import print_result


def compare(brokers: Brokers, options: Namespace) -> None:
    """Reads both clusters and prints their differences. What cannot be read also counts as a failure."""
    selection = Selection(
        parts=[part for part in PARTS if part in (options.only or PARTS)] + ["records"] * options.records,
        topics=Names(options.topics, options.excluded_topics),
        groups=Names(options.groups, options.excluded_groups),
        settings=Names(excluded=options.excluded_settings),
    )
    with contextlib.closing(Brokers(load_target_settings(options))) as target_brokers:
        readers = _connect("source", brokers, selection), _connect("target", target_brokers, selection)
        if readers[0].cluster_id == readers[1].cluster_id:
            raise UsageError(
                "the source and the target have the same cluster ID; check --bootstrap-server and --target"
            )
        names = readers[0].topics.keys() | readers[1].topics.keys()
        selected = {name for name in names if name in selection.topics}
        internal = selected - readers[0].application_topics - readers[1].application_topics - set(options.topics)
        source, target = (reader.read(selected - internal) for reader in readers)
    differences = find_differences(source, target, selection)
    unread = [
        {"cluster": side, **entry._asdict()}
        for side, inventory in (("source", source), ("target", target))
        for entry in inventory.unread
    ]
    if not unread:
        _require_matches("topic", options.topics, selected)
        if source.groups is not None and target.groups is not None:
            _require_matches("group", options.groups, source.groups.keys() | target.groups.keys())
    result = {
        "equal": not (differences or unread),
        "parts": selection.parts,
        "differences": [difference._asdict() for difference in differences],
        "unread": unread,
        "internal_topics": sorted(internal),
    }
    lines = [
        *_format_differences(differences),
        *(f"cannot read the {entry['part']} of the {entry['cluster']}: {entry['reason']}" for entry in unread),
    ]
    print_result(options.json, result, lines or [f"no differences in {', '.join(selection.parts)}"])
    if not result["equal"]:
        # The summary goes to standard error, and must follow the lines in a shared pipe.
        sys.stdout.flush()
        incomplete = ", but the comparison is incomplete" if unread else ""
        raise ChronikError(f"found {format_count(len(differences), 'difference')}{incomplete}")


def _connect(side: str, brokers: Brokers, selection: Selection) -> ClusterReader:
    try:
        return ClusterReader(brokers, selection, format_error)
    except SettingsError:
        raise
    except ChronikError as error:
        raise ChronikError(f"cannot read the {side}: {format_error(error)}") from None


def _require_matches(kind: str, patterns: Sequence[str], names: set[str]) -> None:
    """Raises NotFoundError for a pattern that selects nothing, because a typo would make any clusters equal."""
    for pattern in patterns:
        matching = Names([pattern])
        if not any(name in matching for name in names):
            raise NotFoundError(
                f"--{kind} {pattern!r} selects no {kind} in either cluster; check it with `chronik {kind}s`"
            )


def _format_differences(differences: Sequence[Difference]) -> Iterator[str]:
    """Yields one line per difference, or one for many topics, as when a broker's default differs."""
    topics_by_change: dict[Difference, list[str]] = {}
    for difference in differences:
        is_topic_setting = (difference.part, difference.kind) == ("settings", "topic")
        key = difference._replace(name="") if is_topic_setting else difference
        topics_by_change.setdefault(key, []).append(difference.name)
    for change, names in topics_by_change.items():
        if change.item == EXISTS:
            text = f"only in the {'source' if change.source else 'target'}"
        else:
            source, target = ("none" if value is None else value for value in (change.source, change.target))
            text = f"{change.item} is {source} in the source and {target} in the target"
        if len(names) > limits.COMPARE_TOPICS_NAMED_MAX:
            yield f"{len(names):,} topics ({', '.join(names[: limits.COMPARE_TOPICS_NAMED_MAX])}, ...): {text}"
        else:
            yield from (f"{change.kind} {name}".rstrip() + f": {text}" for name in names)
