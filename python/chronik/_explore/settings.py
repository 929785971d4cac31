"""The options of a search."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from fnmatch import fnmatchcase

from .catalogue import KINDS
from .roles import ERRORS
from .tokens import Fault, Schedule


@dataclass(frozen=True)
class Settings:
    """The options of a search.

    Attributes:
        depth: The number of faults per schedule, 1 or 2.
        runs: The most schedules to try, or None for those that show a client something new.
        without: Kinds of faults to leave out, together with their variants and their errors.
        also: Optional kinds to include, and kinds under which every failure counts.
        clients: Shell patterns for the IDs of the clients that faults may hit, or None for all clients.
        duplicates: Whether a failed check is accepted if the data differs only by repeats.
        accept: The names of the findings that are accepted.
        known: The names in the baseline file, each with the schedule that has shown it.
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
    known: Mapping[str, Schedule] = field(default_factory=dict)
    jobs: int | None = None
    stops_at_first: bool = False

    def tries(self, kind: str) -> bool:
        """Whether the search includes a kind of fault."""
        return kind not in self.without and (kind in self.also or not KINDS[kind].is_optional)

    def allows(self, fault: Fault) -> bool:
        """Whether a fault may be tried."""
        error = ERRORS.get(fault.named_error)
        return self.tries(fault.kind) and {KINDS[fault.kind].part_of, error and error.part_of}.isdisjoint(self.without)

    def includes(self, client: str) -> bool:
        """Whether faults may hit a client."""
        return self.clients is None or any(fnmatchcase(client, pattern) for pattern in self.clients)
