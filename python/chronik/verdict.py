"""The result of a consistency check, which both ``History.check`` and ``HistoryError`` carry."""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True)
class Verdict:
    """The result of a consistency check. It is true if the checker found no anomaly.

    Attributes:
        events: The number of events that were checked.
        anomalies: The number of violations by rule; empty if there are none.
        text: A report with each violated rule, the events involved and the expected result.
    """

    events: int
    anomalies: Mapping[str, int]
    text: str

    def __bool__(self) -> bool:
        return not self.anomalies

    def __str__(self) -> str:
        return self.text
