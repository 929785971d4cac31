"""``chronik cluster elect``: holds preferred or unclean leader elections."""

from __future__ import annotations

from argparse import Namespace

from .. import _chronik
from .._kafka.client.brokers import Brokers, require_partitions
from .._kafka.exceptions import raise_for_error
from .._kafka.protocol.messages import FieldDict
from ..errors import ChronikError
from .failures import UsageError
from .terminal import confirm, format_count, print_result

_PREFERRED, _UNCLEAN = 0, 1


def elect(brokers: Brokers, options: Namespace) -> None:
    """Prints the result for each partition.

    Fails if an election fails, or if none of the partitions qualifies for the requested unclean election.
    """
    if options.allow_empty and not options.unclean:
        raise UsageError("--allow-empty requires --unclean")
    selected = _select_partitions(brokers, options)
    scope = "all partitions" if selected is None else f"the selected partitions of {options.topic}"
    prompt = f"Rebuild {scope} that have no majority? Acknowledged records may be lost."
    if options.allow_empty:
        prompt += " Partitions without a running replica lose all their records."
    if options.unclean and not (options.yes or confirm(prompt)):
        raise ChronikError("no election was held")
    rows = _request_elections(brokers, options, selected)
    lines = [f"{row['topic']}/{row['partition']}: {row['message'] or row['error'] or 'elected'}" for row in rows]
    if not lines and not options.unclean:
        lines = ["every partition is led by its preferred replica"]
    print_result(options.json, rows, lines)
    needed = [row for row in rows if row["error"] != "ELECTION_NOT_NEEDED"]
    if failed := sum(not row["elected"] for row in needed):
        raise ChronikError(f"the election failed for {failed:,} of {format_count(len(needed), 'partition')}")
    if options.unclean and not needed:
        raise ChronikError("no unclean election was held, because every selected partition has a live majority")


def _select_partitions(brokers: Brokers, options: Namespace) -> list[FieldDict] | None:
    """Returns the partitions for the request, or None for all."""
    if options.topic is None:
        if options.partition is not None:
            raise UsageError("--partition requires --topic")
        return None
    partitions = list(brokers.partitions(options.topic))
    if options.partition is not None:
        require_partitions(options.topic, options.partition, len(partitions))
        partitions = sorted(set(options.partition))
    return [{"topic": options.topic, "partitions": partitions}]


def _request_elections(brokers: Brokers, options: Namespace, selected: list[FieldDict] | None) -> list[FieldDict]:
    # The request is not retried: a second one would find nothing to do, and hide what the first one lost.
    response = brokers.request_controller(
        "ElectLeaders",
        election_type=_UNCLEAN if options.unclean else _PREFERRED,
        topic_partitions=selected,
        allow_empty=options.allow_empty,
    )
    raise_for_error(response["error_code"], "electing leaders")
    rows = [
        {
            "topic": topic["topic"],
            "partition": result["partition_id"],
            "elected": result["error_code"] == 0,
            "error": _chronik.error_name(result["error_code"]) if result["error_code"] else None,
            "message": result["error_message"],
        }
        for topic in response["replica_election_results"]
        for result in topic["partition_result"]
    ]
    return sorted(rows, key=lambda row: (row["topic"], row["partition"]))
