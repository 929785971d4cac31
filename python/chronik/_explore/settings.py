"""The options of a search."""

from collections.abc import Sequence
from dataclasses import dataclass


@dataclass(frozen=True)
class Settings:
    """The options of a search.

    Attributes:
        depth: The number of faults per schedule, 1 or 2.
        runs: The most schedules to try, or None for those that show a client something new.
        without: Kinds of faults to leave out.
        also: Optional kinds to include, and kinds under which every failure counts.
        clients: Shell patterns for the IDs of the clients that faults may hit, or None for all clients.
        duplicates: Whether a failed check is accepted if the data differs only by repeats.
        accept: The names of the findings that are accepted.
        known: The names in the baseline file.
        jobs: The most concurrent runs, or None for many unless the runs share a resource.
        stops_at_first: Whether the search ends at its first finding.
    """

    depth: int = 1
    runs: int | None = None
    without: Sequence[str] = ()
    also: Sequence[str] = ()
    clients: Sequence[str] | None = None
    duplicates: bool = False
    accept: Sequence[str] = ()
    known: Sequence[str] = ()
    jobs: int | None = None
    stops_at_first: bool = False
